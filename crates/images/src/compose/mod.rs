//! Compose files, as Compose itself reads them: `docker compose config --format json` merges files, fills in variables
//! and `env_file`, and writes each key in its long form.

pub mod keys;
mod project;

use std::path::{Path, PathBuf};

pub use project::{Condition, Hook, Network, Project, Service, Volume};

use crate::Error;
use crate::tool::{Tool, read_text};

/// Names Compose's command, which may have arguments.
const VARIABLE: &str = "HARNESS_COMPOSE";

/// The names under which Compose finds a file in a folder, in its order.
pub const NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// The same for the file that overrides it, whichever of those names it has.
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The Compose file of a folder, with the one that overrides it.
pub fn files_in(folder: &Path) -> Vec<PathBuf> {
    let first = |names: [&str; 4]| names.iter().map(|name| folder.join(name)).find(|file| file.exists());
    first(NAMES).map_or_else(Vec::new, |file| [file].into_iter().chain(first(OVERRIDES)).collect())
}

/// The command that prints the project of `files` for [`Project::parse`]. It needs no engine.
///
/// # Errors
/// Compose is not installed, or only its first version, which cannot print JSON.
pub fn command(files: &[PathBuf]) -> Result<Vec<String>, Error> {
    let prints_json = |tool: &Tool| {
        let version = tool.run(&["version", "--short"], "");
        version.is_ok_and(|[version, _]| !version.starts_with("1."))
    };
    let tool = Tool::find(VARIABLE, &["docker compose", "docker-compose"], prints_json).ok_or_else(|| {
        Error::with_help(
            "Compose 2 or later reads Compose files, and neither `docker compose` nor `docker-compose` is that here",
            "install it: `sudo apt-get install docker-compose-v2` on Ubuntu, `sudo apt-get install docker-compose` on \
             Debian 13, or `conda install -c conda-forge docker-compose`. It needs no daemon",
        )
    })?;
    let named = files.iter().flat_map(|file| ["--file".to_owned(), file.display().to_string()]);
    Ok(tool.0.into_iter().chain(named).chain(["config", "--format", "json"].map(str::to_owned)).collect())
}

/// Reads Compose files, and returns Compose's warnings too. A single file that ends in `.json` is taken to be what
/// [`command`] has printed.
///
/// # Errors
/// Compose is missing, or refuses the files.
pub fn read(files: &[PathBuf]) -> Result<(Project, Vec<String>), Error> {
    if let [file] = files
        && file.extension().is_some_and(|end| end == "json")
    {
        let text = read_text(file).map_err(|error| Error::new(format!("{}: {error}", file.display())))?;
        secrets::learn_file(file, &text);
        return Ok((Project::parse(&text)?, Vec::new()));
    }
    files.iter().for_each(|file| learn_secrets(file));
    let [json, said] = Tool(command(files)?).run::<&str>(&[], "Compose refuses the file")?;
    let printed: serde_json::Value = serde_json::from_str(&json).unwrap_or_default();
    let services = printed["services"].as_object().into_iter().flat_map(|all| all.values());
    for (name, value) in services.filter_map(|service| service["environment"].as_object()).flatten() {
        // Compose prints each `$` twice.
        secrets::learn_as_read(name, &value.as_str().unwrap_or_default().replace("$$", "$"));
    }
    let mut warnings = unset_variables(&said);
    if let [file, left_out] =
        &files.first().and_then(|file| file.parent()).map(files_in).unwrap_or_default()[..]
        && files.contains(file)
        && !files.contains(left_out)
    {
        let name = left_out.file_name().unwrap_or_default().display();
        warnings.push(format!(
            "{name} is not merged, as with `docker compose --file`; name the folder to merge it"
        ));
    }
    Ok((Project::parse(&json)?, warnings))
}

/// Learns the credentials of a Compose file, and the values that it takes from files of variables and from the environment.
fn learn_secrets(file: &Path) {
    let text = read_text(file).unwrap_or_default();
    let lists = text.split("env_file").skip(1).flat_map(|rest| {
        let mut lines = rest.lines();
        lines.next().into_iter().chain(lines.take_while(|line| line.trim_start().starts_with('-')))
    });
    let names = lists.flat_map(|line| line.split([' ', ':', ',', '[', ']', '"', '\''])).chain([".env"]);
    for named in names.map(|name| file.with_file_name(name)).filter(|named| named.is_file()) {
        secrets::learn_file(&named, &read_text(&named).unwrap_or_default());
    }
    secrets::learn_file(file, &text);
    for name in text
        .split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
    {
        let value = std::env::var(name)
            .ok()
            .filter(|value| secrets::is_private(name, value) && !text.contains(value));
        value.iter().for_each(|value| secrets::learn(name, value));
    }
}

/// Compose's warnings of variables that it has replaced by nothing.
fn unset_variables(said: &str) -> Vec<String> {
    let name = |line: &str| {
        Some(line.split_once("The \\\"")?.1.split_once("\\\" variable is not set")?.0.to_owned())
    };
    let names: std::collections::BTreeSet<String> = said.lines().filter_map(name).collect();
    names.into_iter().map(|name| format!("the variable {name} is not set, so it is empty")).collect()
}
