//! Copying to a host what its node needs: its directory, and the files that its commands name.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::protocol::{Call, Entry, INITIAL, NODE, Order, PROGRAM, TEMPORARY};
use super::session::Session;
use crate::sandbox::walk::{MOST_COPIED, MOST_FILES};

/// Tells a node on a host the address on which to listen.
pub const ADDRESS_VARIABLE: &str = "HARNESS_HOST";

/// Below this place in the agent's folder, named files have the paths that they have here.
const NAMED: &str = "files";
/// What is here belongs to a machine, and a command that names it means the host's.
const OF_THE_SYSTEM: [&str; 14] = [
    "/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/nix", "/opt", "/proc", "/run", "/sbin", "/sys",
    "/usr", "/var",
];
/// Scripts with these extensions import the others in their folder.
const SCRIPTS: [&str; 10] = ["py", "js", "cjs", "mjs", "ts", "rb", "pl", "sh", "php", "lua"];
const CHUNK: u64 = 64 << 10;

/// How many more files and bytes may be sent.
struct Allowance(u64, u64);

const ALLOWANCE: Allowance = Allowance(MOST_FILES, MOST_COPIED);

impl Session {
    /// Gives the node a copy of `dir` as its directory. `copied`: the folder from which that was filled. `projects`: folders whose
    /// content is the user's. `followed`: a variable that names a file here, to which the node is to write.
    ///
    /// # Errors
    /// A file cannot be read here or written there.
    pub fn furnish(
        &self,
        (dir, copied): (&Path, Option<&Path>),
        address: Ipv4Addr,
        projects: &[PathBuf],
        followed: &str,
    ) -> Result<(), String> {
        let mut shipped = self.shipped.lock();
        (shipped.address, shipped.followed) = (Some(address), Some(followed.to_owned()));
        shipped.copied = copied.and_then(|path| path.canonicalize().ok());
        shipped.projects = projects.iter().filter_map(|path| path.canonicalize().ok()).collect();
        // Everything is below the root, and nobody's project.
        shipped.projects.retain(|path| path.parent().is_some());
        drop(shipped);
        self.put(dir, Path::new(INITIAL), &mut { ALLOWANCE })
            .map_err(|error| format!("{}: {error}", dir.display()))?;
        self.ask(Call::Stored).wait()
    }

    /// Writes generated files, by their relative paths, into the node's directory. `are_initial`: a wipe brings them back.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn write(&self, files: &BTreeMap<String, String>, are_initial: bool) -> Result<(), String> {
        for (name, text) in files {
            let to = Path::new(if are_initial { INITIAL } else { NODE }).join(name);
            self.put_file(self.with_agent(text).as_bytes(), &to, 0o644).map_err(|error| error.to_string())?;
        }
        self.ask(Call::Stored).wait()
    }

    /// Makes the node's directory what it was at first. Returns how many files were new or changed, and their length.
    ///
    /// # Errors
    /// Files cannot be removed or copied.
    pub fn renew(&self) -> Result<(u64, u64), String> {
        self.ask(Call::Renew).wait()
    }

    /// `argv` and `env` as they must be on the host, which gets the files that they name.
    pub(super) fn translate(
        &self,
        argv: &mut [String],
        env: &mut BTreeMap<String, String>,
    ) -> Result<(), String> {
        for word in argv {
            *word = self.with_agent(word);
            let at = if word.starts_with('-') { word.find('=').map_or(word.len(), |at| at + 1) } else { 0 };
            let (option, name) = word.split_at(at);
            if let Some(there) =
                self.send_named(Path::new(name)).map_err(|why| format!("{name} was not copied: {why}"))?
            {
                *word = format!("{option}{}", there.display());
            }
        }
        env.values_mut().for_each(|value| *value = self.with_agent(value));
        env.entry("TMPDIR".to_owned())
            .or_insert_with(|| self.host().folder.join(TEMPORARY).display().to_string());
        if let Some(address) = self.shipped.lock().address {
            env.entry(ADDRESS_VARIABLE.to_owned()).or_insert_with(|| address.to_string());
        }
        Ok(())
    }

    /// `text` with the agent in place of this program.
    fn with_agent(&self, text: &str) -> String {
        let Ok(own) = std::env::current_exe() else { return text.to_owned() };
        let (own, agent) =
            (own.display().to_string(), self.host().folder.join(PROGRAM).display().to_string());
        // Not as a part of a longer path, which the agent's folder may be.
        let is_of_path = |c: char| c.is_alphanumeric() || "/._-".contains(c);
        let (mut changed, mut from) = (String::new(), 0);
        for (at, _) in text.match_indices(&own) {
            if !text[..at].ends_with(is_of_path) && !text[at + own.len()..].starts_with(is_of_path) {
                changed.extend([&text[from..at], &agent]);
                from = at + own.len();
            }
        }
        changed + &text[from..]
    }

    /// Where the host has its copy of `path`; `None`: that is no file of the user.
    fn send_named(&self, path: &Path) -> Result<Option<PathBuf>, String> {
        let mut shipped = self.shipped.lock();
        let Some(path) =
            users_own(path, &shipped.projects).filter(|_| !path.starts_with(&self.host().folder))
        else {
            return Ok(None);
        };
        // There it has the rest of its project around it.
        if let Some(inner) = shipped.copied.as_ref().and_then(|copied| path.strip_prefix(copied).ok()) {
            return Ok(Some(self.directory().join(inner)));
        }
        let there = |path: &Path| Path::new(NAMED).join(path.strip_prefix("/").unwrap_or(path));
        if !shipped.named.contains(&path) {
            let mut left = ALLOWANCE;
            for file in with_its_modules(&path).map_err(|error| error.to_string())? {
                if !shipped.named.contains(&file) {
                    let real = file.canonicalize().and_then(|real| self.put(&real, &there(&file), &mut left));
                    real.map_err(|error| error.to_string())?;
                    shipped.named.push(file);
                }
            }
            self.ask::<()>(Call::Stored).wait()?;
        }
        Ok(Some(self.host().folder.join(there(&path))))
    }

    /// Sends a file, a link, or a folder with its content.
    fn put(&self, from: &Path, to: &Path, left: &mut Allowance) -> io::Result<()> {
        let about = from.symlink_metadata()?;
        let too_much =
            || io::Error::other(format!("it is more than {} MiB or {MOST_FILES} files", MOST_COPIED >> 20));
        let (files, bytes) =
            left.0.checked_sub(1).zip(left.1.checked_sub(about.len())).ok_or_else(too_much)?;
        *left = Allowance(files, bytes);
        if about.is_symlink() {
            self.send(&Order::Put(to.to_owned(), Entry::Link(fs::read_link(from)?)), &[]);
        } else if about.is_file() {
            self.put_file(File::open(from)?, to, about.permissions().mode() & 0o777)?;
        } else if about.is_dir() {
            self.send(&Order::Put(to.to_owned(), Entry::Folder), &[]);
            for entry in fs::read_dir(from)? {
                let name = entry?.file_name();
                let name = name
                    .to_str()
                    .ok_or_else(|| io::Error::other(format!("the name {name:?} is not UTF-8")))?;
                self.put(&from.join(name), &to.join(name), left)?;
            }
        }
        Ok(())
    }

    fn put_file(&self, mut content: impl io::Read, to: &Path, mode: u32) -> io::Result<()> {
        let mut entry = Entry::File { mode };
        loop {
            let mut chunk = Vec::new();
            let count = content.by_ref().take(CHUNK).read_to_end(&mut chunk)?;
            self.send(&Order::Put(to.to_owned(), std::mem::replace(&mut entry, Entry::More)), &chunk);
            if (count as u64) < CHUNK {
                return Ok(());
            }
        }
    }
}

/// `path` with its folder resolved, if it is a file outside the system's folders, or anything within a project.
fn users_own(path: &Path, projects: &[PathBuf]) -> Option<PathBuf> {
    let path =
        Some(path).filter(|path| path.is_absolute())?.parent()?.canonicalize().ok()?.join(path.file_name()?);
    let is_of_project = projects.iter().any(|project| path.starts_with(project) && path != *project);
    let is_of_system = OF_THE_SYSTEM.iter().any(|folder| path.starts_with(folder));
    (path.is_file() && !is_of_system || is_of_project && path.exists()).then_some(path)
}

/// `path` and, if it is a script, the others of its language beside it. Nothing else: its folder may be the user's home.
fn with_its_modules(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut all = vec![path.to_owned()];
    let is_script = path.extension().is_some_and(|own| SCRIPTS.iter().any(|known| own == *known));
    if let Some(folder) = path.parent().filter(|_| is_script) {
        for entry in fs::read_dir(folder)? {
            let other = entry?.path();
            let is_shown =
                other.file_name().and_then(|name| name.to_str()).is_some_and(|name| !name.starts_with('.'));
            if is_shown && other != path && other.extension() == path.extension() && other.is_file() {
                all.push(other);
            }
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_takes_its_modules_along_and_nothing_else_of_its_folder() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        for name in ["node.py", "store.py", ".secret.py", "key.pem"] {
            fs::write(root.join(name), "").unwrap();
        }
        fs::create_dir(root.join("lib")).unwrap();
        assert_eq!(
            with_its_modules(&root.join("node.py")).unwrap(),
            ["node.py", "store.py"].map(|it| root.join(it))
        );
        assert_eq!(with_its_modules(&root.join("key.pem")).unwrap(), [root.join("key.pem")]);

        let projects = [root.clone()];
        let is_sent = |path: &Path| users_own(path, &projects).is_some();
        assert_eq!(users_own(&root.join("lib/../node.py"), &projects), Some(root.join("node.py")));
        assert!(is_sent(&root.join("lib")));
        for path in
            [&root, &root.join("missing"), Path::new("/bin/sh"), Path::new("/tmp"), Path::new("node.py")]
        {
            assert!(!is_sent(path), "{}", path.display());
        }
    }
}
