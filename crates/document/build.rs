//! Lists the files of `workloads/` for `src/built_in.rs`. The folder is a link to the one at the root of the repository, so
//! that `cargo package` includes the files.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=workloads");
    let mut names = Vec::new();
    collect("", &mut names)?;
    names.sort();
    let mut list = String::from("&[\n");
    for name in names {
        let path = format!("/workloads/{name}.toml");
        let _ = writeln!(list, "({name:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),");
    }
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?);
    fs::write(out.join("built_in.rs"), list + "]\n")
}

/// Adds the names of the TOML files below `workloads/{prefix}`, without their ending.
fn collect(prefix: &str, names: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new("workloads").join(prefix))? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            collect(&format!("{name}/"), names)?;
        } else if let Some(name) = name.strip_suffix(".toml") {
            names.push(name.to_owned());
        }
    }
    Ok(())
}
