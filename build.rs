//! Lists the pages of the manual, and finds the commit that is being built, for `--version` and for results. It reads Git's files,
//! because `cargo install --git` works without the `git` program.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// `git archive` replaces this text with the commit (see `.gitattributes`).
const OF_ARCHIVE: &str = "$Format:%H$";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    let found = [Some(OF_ARCHIVE.to_owned()), of_package(), of_checkout()];
    let is_hash = |text: &String| text.len() >= 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let version = env!("CARGO_PKG_VERSION");
    match found.into_iter().flatten().find(is_hash) {
        Some(commit) => {
            println!("cargo::rustc-env=HARNESS_COMMIT={commit}");
            println!("cargo::rustc-env=HARNESS_VERSION={version} ({})", &commit[..7]);
        }
        None => {
            println!("cargo::rustc-env=HARNESS_COMMIT=");
            println!("cargo::rustc-env=HARNESS_VERSION={version} (unknown commit)");
        }
    }
    list_pages()
}

/// Writes the name, the title and the text of each page that the table of contents has, for `src/cli/manual.rs`.
fn list_pages() -> io::Result<()> {
    let mut list = String::new();
    for line in read(Path::new("docs/SUMMARY.md")).ok_or(io::ErrorKind::NotFound)?.lines() {
        let Some((title, file)) =
            line.split_once('[').and_then(|(_, link)| link.strip_suffix(')')?.split_once("]("))
        else {
            continue;
        };
        let name = file.rsplit('/').next().unwrap_or(file).trim_end_matches(".md");
        let _ = write!(
            list,
            r#"({name:?}, {title:?}, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/{file}"))),"#
        );
    }
    fs::write(
        Path::new(&std::env::var_os("OUT_DIR").unwrap_or_default()).join("pages.rs"),
        format!("&[{list}]"),
    )
}

/// The commit that `cargo package` has noted.
fn of_package() -> Option<String> {
    let text = read(Path::new(".cargo_vcs_info.json"))?;
    Some(text.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
}

fn of_checkout() -> Option<String> {
    // In a linked worktree `.git` is a file that names the real folder, and the branches are in a folder that all share.
    let own = read(Path::new(".git")).and_then(|text| text.strip_prefix("gitdir: ").map(PathBuf::from));
    let own = own.unwrap_or_else(|| PathBuf::from(".git"));
    let common = own.join(read(&own.join("commondir")).unwrap_or_default());
    let head = read(&own.join("HEAD"))?;
    let Some(branch) = head.strip_prefix("ref: ") else { return Some(head) };
    read(&common.join(branch)).or_else(|| {
        // The next commit will give the branch a file of its own in this folder.
        println!("cargo::rerun-if-changed={}", common.join("refs").display());
        let packed = read(&common.join("packed-refs"))?;
        packed.lines().find_map(|line| Some(line.strip_suffix(branch)?.strip_suffix(' ')?.to_owned()))
    })
}

/// The text of a file; the build is repeated when it changes.
fn read(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    println!("cargo::rerun-if-changed={}", path.display());
    Some(text.trim().to_owned())
}
