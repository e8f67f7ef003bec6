//! Fingerprints, used to detect changes of submissions and rubrics.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::tree::{self, TreeEntry, TreeError};

/// FNV-1a, 64 bits (<http://www.isthe.com/chongo/tech/comp/fnv/>): identical on all machines and in all
/// versions. Not cryptographically secure.
#[derive(Clone, Copy, Debug)]
pub struct Fingerprint(u64);

impl Default for Fingerprint {
    fn default() -> Self {
        Fingerprint(0xcbf2_9ce4_8422_2325)
    }
}

impl Fingerprint {
    /// The fingerprint of several texts. Includes their lengths, so that different lists have different fingerprints.
    pub fn of<S: AsRef<str>>(texts: impl IntoIterator<Item = S>) -> String {
        let mut print = Fingerprint::default();
        for text in texts {
            print.text(text.as_ref());
        }
        print.hex()
    }

    fn bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }

    fn text(&mut self, text: &str) {
        self.bytes(&(text.len() as u64).to_le_bytes());
        self.bytes(text.as_bytes());
    }

    fn hex(self) -> String {
        format!("{:016x}", self.0)
    }
}

/// The fingerprint of a file's content.
pub fn file(path: &Path) -> io::Result<String> {
    let mut print = Fingerprint::default();
    match config::built_in::instead_of(path) {
        Some((_, text)) => print.bytes(text.as_bytes()),
        None => add_file(&mut print, tree::open(path)?)?,
    }
    Ok(print.hex())
}

/// The fingerprint of a workload, without a `[hints]` at its end. Hints change no mark.
pub fn workload(path: &Path) -> io::Result<String> {
    let text = match config::built_in::instead_of(path) {
        Some((_, text)) => Some(text.to_owned()),
        None => io::read_to_string(tree::open(path)?).ok(),
    };
    let Some(before) = text.as_deref().and_then(before_hints) else { return file(path) };
    let mut print = Fingerprint::default();
    print.bytes(before.as_bytes());
    Ok(print.hex())
}

/// The fingerprint of a reference's command, with the times at which the files that it names were changed.
pub fn command(text: &str) -> String {
    let words = shell_words::split(text).unwrap_or_default();
    let harness = std::env::current_exe().ok().filter(|_| text.contains("{{ harness }}"));
    let files = words.into_iter().map(PathBuf::from).chain(harness).filter(|path| path.is_file());
    let times = files.filter_map(|file| file.metadata().ok()?.modified().ok());
    Fingerprint::of(times.map(|time| format!("{time:?}")).chain([text.to_owned()]))
}

/// `None` unless `[hints]` is the last table.
fn before_hints(text: &str) -> Option<&str> {
    let (before, hints) = text.rsplit_once("\n[hints]")?;
    // It would not parse if it ended within a string.
    before.parse::<toml::Table>().ok()?;
    hints.parse::<toml::Table>().ok()?.values().all(toml::Value::is_str).then_some(before)
}

fn add_file(print: &mut Fingerprint, mut file: File) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(()),
            read => print.bytes(&buffer[..read]),
        }
    }
}

/// The fingerprint of everything below a folder: names, types, contents, execute permissions and link
/// targets. Contents beyond `most_bytes` are ignored, as such a submission is refused anyway.
pub fn folder(root: &Path, most_bytes: u64) -> Result<String, TreeError> {
    let mut print = Fingerprint::default();
    let mut bytes = 0;
    tree::read(root, &mut |path, found| {
        if !matches!(found, TreeEntry::End) {
            print.text(&path.file_name().unwrap_or_default().to_string_lossy());
        }
        match found {
            TreeEntry::Folder => print.text("folder"),
            TreeEntry::End => print.text("end"),
            TreeEntry::Link(to) => {
                print.text("link");
                print.text(&to.to_string_lossy());
            }
            TreeEntry::File(file, about) => {
                let runs = about.permissions().mode() & 0o111 != 0;
                print.text(if runs { "program" } else { "file" });
                print.bytes(&about.len().to_le_bytes());
                bytes += about.len();
                if bytes <= most_bytes {
                    add_file(&mut print, file).map_err(tree::failed(path))?;
                }
            }
            TreeEntry::Other => print.text("other"),
        }
        Ok(())
    })?;
    Ok(print.hex())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_fingerprint_of_a_folder_changes_with_everything_that_matters() {
        let folder_of = |make: &dyn Fn(&Path)| {
            let root = tempfile::tempdir().unwrap();
            fs::create_dir(root.path().join("lib")).unwrap();
            fs::write(root.path().join("node.py"), "print()").unwrap();
            make(root.path());
            folder(root.path(), 1 << 20).unwrap()
        };
        let same = folder_of(&|_| {});
        assert_eq!(same, folder_of(&|_| {}));
        let changes: [&dyn Fn(&Path); 5] = [
            &|root| fs::write(root.join("node.py"), "print(1)").unwrap(),
            &|root| fs::write(root.join("lib/x"), "").unwrap(),
            &|root| fs::rename(root.join("lib"), root.join("lob")).unwrap(),
            &|root| std::os::unix::fs::symlink("node.py", root.join("link")).unwrap(),
            &|root| fs::set_permissions(root.join("node.py"), fs::Permissions::from_mode(0o755)).unwrap(),
        ];
        for change in changes {
            assert_ne!(same, folder_of(change));
        }
    }

    #[test]
    fn lists_with_equal_concatenations_have_different_fingerprints() {
        assert_ne!(Fingerprint::of(["ab", "c"]), Fingerprint::of(["a", "bc"]));
        assert_eq!(Fingerprint::of(["a"]), Fingerprint::of(vec!["a".to_owned()]));
    }
}
