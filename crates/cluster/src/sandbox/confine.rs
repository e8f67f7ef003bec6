//! Builds the jail of an untrusted program: a node or a build.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::{Isolation, Jail, Limits, NodeView, reach, spare_user};

/// An untrusted program.
#[derive(Clone, Copy, Debug)]
pub struct Program<'a> {
    /// Its command line.
    pub argv: &'a [String],
    /// Values of its environment variables.
    pub env: &'a [&'a str],
    /// Its own directory, which must exist. `argv` may refer to it by another name.
    pub dir: &'a Path,
    /// Its working directory.
    pub cwd: &'a Path,
    /// Where its temporary files are stored.
    pub temporary: &'a Path,
    /// Directories that it may write to and shares with others.
    pub shared: &'a [PathBuf],
    /// Directories that appear empty to it, whatever its command names in them, and files that do unless it names them.
    pub hidden: &'a [PathBuf],
    /// Selects its spare user id, if the system supports that.
    pub number: usize,
    /// Resource limits.
    pub limits: Limits,
}

impl Program<'_> {
    /// Returns the strictest jail that this machine supports, and the path of the program's directory for
    /// temporary files.
    ///
    /// # Errors
    /// Its directories cannot be prepared, or something it needs is not accessible.
    pub fn confine(&self, isolation: &Isolation) -> io::Result<(Jail, PathBuf)> {
        let dir = self.dir.canonicalize()?;
        let env = self.env.iter().copied();
        let mut shown = reach::needed(self.argv, env, &[&dir, self.dir], isolation.user)?;
        let mut hidden = Vec::from_iter(self.hidden.iter().filter(|path| !self.names_file(path)).cloned());
        shown.retain(|(source, _)| !hidden.iter().any(|hidden| source.starts_with(hidden)));
        // The working directory, if outside of its own directory.
        shown.push((self.cwd.canonicalize()?, self.cwd.to_owned()));
        shown.retain(|(source, _)| !source.starts_with(&dir));
        let mut places = vec![(dir.clone(), dir)];
        for (name, place) in [("tmp", "/tmp"), ("shm", "/dev/shm")] {
            fs::create_dir_all(self.temporary.join(name))?;
            let source = self.temporary.join(name).canonicalize()?;
            let is_free = !shown.iter().chain(&places).any(|(_, used)| used == Path::new(place));
            let place = if isolation.rooms && is_free { place.into() } else { source.clone() };
            places.push((source, place));
        }
        let own = places.iter().map(|(source, _)| source.clone()).collect();
        let temporary = places[1].1.clone();
        let user = isolation.user.then(|| spare_user(self.number));
        if let Some(user) = user {
            places.iter().try_for_each(|(source, _)| reach::chown_all(source, user))?;
            let is_closed =
                |folder: &&PathBuf| folder.metadata().is_ok_and(|about| about.mode() & 0o003 != 0o003);
            if let Some(folder) = self.shared.iter().find(is_closed).map(|folder| folder.display()) {
                return Err(io::Error::other(format!(
                    "each node is another user in the sandbox, and cannot write to the `shared` folder {folder}; `chmod o+rwx` allows it"
                )));
            }
        }
        places.extend(self.shared.iter().map(|folder| (folder.clone(), folder.clone())));
        let writable = isolation.landlock.then(|| places.iter().map(|(_, place)| place.clone()).collect());
        hidden.splice(..0, reach::private());
        if user.is_some() {
            hidden.extend(places.iter().flat_map(|(source, _)| reach::closed_parents(source)));
        }
        let room = isolation.rooms.then_some(NodeView { places, shown, hidden, user, ..NodeView::default() });
        Ok((Jail { writable, room, own, limits: self.limits, ..Jail::default() }, temporary))
    }

    /// Whether its command or a variable has the name of this file, or a path that leads to it.
    fn names_file(&self, file: &Path) -> bool {
        let texts = self.argv.iter().map(String::as_str).chain(self.env.iter().copied());
        let mut words = texts.flat_map(|text| text.split(['=', ' ', '\'', '"', ';']).chain([text]));
        file.is_file()
            && words.any(|word| {
                file.file_name() == Some(word.as_ref())
                    || word.starts_with('/') && Path::new(word).canonicalize().is_ok_and(|path| path == file)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_hidden_is_shown_because_a_command_names_it() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        let (hidden, course, own) = (root.join("hidden"), root.join("course"), root.join("own"));
        for folder in [&hidden.join("ann"), &course, &own] {
            fs::create_dir_all(folder).unwrap();
        }
        let named = [&hidden.join("ann"), &course].map(|path| path.display().to_string());
        let program = Program {
            argv: &named,
            env: &[],
            dir: &own,
            cwd: &own,
            temporary: &own,
            shared: &[],
            hidden: std::slice::from_ref(&hidden),
            number: 0,
            limits: Limits::default(),
        };
        let isolation = Isolation { rooms: true, ..Isolation::default() };
        let shown = program.confine(&isolation).unwrap().0.room.unwrap().shown;
        let sees = |folder: &Path| shown.iter().any(|(source, _)| source.starts_with(folder));
        assert!(sees(&course) && !sees(&hidden), "{shown:?}");
    }
}
