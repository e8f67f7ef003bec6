//! The node's files on its host.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use super::home::OUTSIDE;
use super::tool::Tool;
use crate::remote::protocol::{Entry, INITIAL, NODE, TEMPORARY};

pub(super) fn put(path: &Path, entry: &Entry, bytes: &[u8]) -> io::Result<()> {
    let make_room = || {
        // It need not be there. A link must go, or the file would be written through it.
        let _ = fs::remove_file(path);
        path.parent().map_or(Ok(()), fs::create_dir_all)
    };
    match entry {
        Entry::Folder => fs::create_dir_all(path),
        Entry::Link(target) => make_room().and_then(|()| symlink(target, path)),
        Entry::File { mode } => {
            make_room()?;
            fs::write(path, bytes)?;
            fs::set_permissions(path, Permissions::from_mode(mode | 0o600))
        }
        Entry::More => File::options().append(true).open(path)?.write_all(bytes),
    }
}

/// Gives the node the files that it had at first. Returns how many it had created or changed, and their length.
pub(super) fn renew(folder: &Path) -> Result<(u64, u64), String> {
    let [initial, node, temporary] = [INITIAL, NODE, TEMPORARY].map(|name| folder.join(name));
    let mut written = (0, 0);
    for (own, first) in [(&node, Some(initial.as_path())), (&temporary, None), (&folder.join(OUTSIDE), None)]
    {
        if own.symlink_metadata().is_ok() {
            count(own, first, &mut written)
                .and_then(|()| fs::remove_dir_all(own))
                .map_err(|error| error.to_string())?;
        }
    }
    fs::create_dir(&temporary).map_err(|error| error.to_string())?;
    // With their times, by which a change is recognised.
    Tool::plain("cp").run(&["-a", "--", &initial.to_string_lossy(), &node.to_string_lossy()], "")?;
    Ok(written)
}

/// Adds the files at and below `path` that differ from those at `first`. Opens folders that the node has closed to its own user.
fn count(path: &Path, first: Option<&Path>, written: &mut (u64, u64)) -> io::Result<()> {
    let about = path.symlink_metadata()?;
    let marks = |about: &fs::Metadata| (about.len(), about.modified().ok());
    if about.is_dir() {
        fs::set_permissions(path, Permissions::from_mode(0o700))?;
        for entry in fs::read_dir(path)? {
            let name = entry?.file_name();
            count(&path.join(&name), first.map(|first| first.join(&name)).as_deref(), written)?;
        }
    } else if about.is_file()
        && first.and_then(|it| it.symlink_metadata().ok()).is_none_or(|it| marks(&it) != marks(&about))
    {
        *written = (written.0 + 1, written.1 + about.len());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wipe_counts_what_the_node_wrote_and_follows_no_link() {
        let (folder, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let at = |name: &str| folder.path().join(name);
        fs::write(outside.path().join("mine"), "the user's").unwrap();
        for name in ["initial/node.py", "initial/conf/a"] {
            put(&at(name), &Entry::File { mode: 0o644 }, b"first").unwrap();
        }
        assert_eq!(renew(folder.path()), Ok((0, 0)));
        fs::write(at("node/conf/a"), "changed").unwrap();
        fs::write(at("tmp/log"), "new").unwrap();
        symlink(outside.path(), at("node/out")).unwrap();
        assert_eq!(renew(folder.path()), Ok((2, 10)));
        assert_eq!(fs::read(at("node/conf/a")).unwrap(), b"first");
        assert!(outside.path().join("mine").exists() && !at("node/out").exists() && !at("tmp/log").exists());
    }
}
