//! Puts the user's own program into the folder of a finding, so that it can be sent as a whole.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const MAX_BYTES: u64 = 64 << 20;
/// Of a script that is searched for the names of its modules.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;
const INSTALLED: [&str; 8] = ["/usr", "/bin", "/sbin", "/lib", "/opt", "/etc", "/nix", "/snap"];

/// Whether a receiver would not have this file anyway.
fn is_own(path: &Path) -> bool {
    let search = std::env::var_os("PATH").unwrap_or_default();
    let is_in_path = std::env::split_paths(&search).any(|folder| path.parent() == Some(&folder));
    let is_installed = |path: &Path| INSTALLED.iter().any(|folder| path.starts_with(folder));
    path.is_absolute()
        && !is_in_path
        && path.metadata().is_ok_and(|about| about.is_file() && about.len() <= MAX_BYTES)
        && path
            .canonicalize()
            .is_ok_and(|real| !is_installed(&real) && std::env::current_exe().ok() != Some(real))
}

/// The files beside a script that have its ending, and whose names it mentions.
fn modules(script: &Path) -> Vec<PathBuf> {
    let is_short =
        script.extension().is_some() && script.metadata().is_ok_and(|about| about.len() <= MAX_SCRIPT_BYTES);
    let text = is_short.then(|| fs::read_to_string(script).ok()).flatten().unwrap_or_default();
    let words = histories::sorted(
        text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|it| !it.is_empty()),
    );
    let beside =
        |word: &str| script.with_file_name(word).with_extension(script.extension().unwrap_or_default());
    words.into_iter().map(beside).filter(|path| is_own(path)).collect()
}

/// Copies those of `named` that are the user's own files to `folder`, with their modules, unless they hold a secret.
/// Returns the name of each copy there.
pub fn carry(named: Vec<PathBuf>, folder: &Path) -> io::Result<BTreeMap<PathBuf, String>> {
    let (mut waiting, mut copies) = (named, BTreeMap::new());
    waiting.retain(|path| is_own(path));
    while let Some(path) = waiting.pop() {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if !folder.join(&name).exists() && !secrets::has_known(&fs::read(&path)?) {
            fs::create_dir_all(folder)?;
            fs::copy(&path, folder.join(&name))?;
            waiting.extend(modules(&path));
            copies.insert(path, name);
        }
    }
    Ok(copies)
}
