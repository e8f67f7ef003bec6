//! What all commands need to talk to the user: printing, and commands to type next.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::sync::OnceLock;

use output::disk;

/// Why standard output is incomplete, if it is.
static PRINT_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Prints `text` with a final line feed.
pub(in crate::cli) fn print(text: &str) {
    print_exactly(text);
    if !text.ends_with('\n') {
        print_exactly("\n");
    }
}

/// Prints `text`. The command goes on if that fails, and [`print_error`] tells of it in the end.
pub(in crate::cli) fn print_exactly(text: &str) {
    let mut out = io::stdout().lock();
    if let Err(error) = out.write_all(secrets::mask_known(text).as_bytes()).and_then(|()| out.flush())
        && disk::is_full(&error)
    {
        // The first error is enough. Others are none: the reader may have closed the pipe (`| head`) or the terminal.
        let _ = PRINT_ERROR.set(error);
    }
}

/// The error, if standard output is a file on a full disk.
pub(in crate::cli) fn print_error() -> Option<&'static io::Error> {
    PRINT_ERROR.get()
}

/// Whether standard output is a terminal or the log of a CI job. A file, or a pipe elsewhere, gets data as it is.
pub(in crate::cli) fn prints_to_log() -> bool {
    // GitHub and GitLab set the first; the others are those of Azure Pipelines and TeamCity.
    let is_ci = ["CI", "TF_BUILD", "TEAMCITY_VERSION"].iter().any(|name| std::env::var_os(name).is_some());
    let is_file = || std::fs::metadata("/dev/stdout").is_ok_and(|target| target.is_file());
    std::io::stdout().is_terminal() || is_ci && !is_file()
}

/// The command line for the harness with `words`, using the same program name as this process.
pub(in crate::cli) fn command(words: Vec<String>) -> String {
    let called = std::env::args().next().unwrap_or_else(|| "harness".to_owned());
    // Set by `cargo run`.
    let by_cargo = std::env::var_os("CARGO").is_some();
    format!("{} {}", program(&called, by_cargo), shell_words::join(words))
}

/// The command line of this process.
pub(in crate::cli) fn typed() -> String {
    command(std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect())
}

/// The shell command that started the harness.
fn program(called: &str, by_cargo: bool) -> String {
    let profile = Path::new(called).parent().and_then(Path::file_name);
    match profile.filter(|_| by_cargo).and_then(|profile| profile.to_str()) {
        Some("release") => "cargo run --release --".to_owned(),
        Some("debug") => "cargo run --".to_owned(),
        _ => shell_words::quote(called).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_name_is_preserved() {
        assert_eq!(program("target/release/harness", true), "cargo run --release --");
        assert_eq!(program("target/debug/harness", true), "cargo run --");
        assert_eq!(program("./target/release/harness", false), "./target/release/harness");
        assert_eq!(program("harness", true), "harness");
        assert_eq!(program("/opt/my tools/harness", false), "'/opt/my tools/harness'");
    }
}
