//! Lists the files of `workloads/` for `src/built_in.rs`. The folder is a link to the one at the root of the repository, so
//! that `cargo package` includes the files.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=workloads");
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?);
    for (file, ending) in [("built_in.rs", ".toml"), ("programs.rs", ".py")] {
        let mut names = Vec::new();
        collect("", ending, &mut names)?;
        names.sort();
        let mut list = String::from("&[\n");
        for name in names {
            let path = format!("/workloads/{name}{ending}");
            let _ =
                writeln!(list, "({name:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),");
        }
        fs::write(out.join(file), list + "]\n")?;
    }
    Ok(())
}

/// Adds the names of the files below `workloads/{prefix}` that have this ending, without it.
fn collect(prefix: &str, ending: &str, names: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new("workloads").join(prefix))? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            collect(&format!("{name}/"), ending, names)?;
        } else if let Some(name) = name.strip_suffix(ending) {
            names.push(name.to_owned());
        }
    }
    Ok(())
}
