//! Tells which files of a node are the logs that `forbid-in-log` names.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::symlinks::Symlinks;
use workload::LogRule;
use workload::fault::tree::{self, Readable, Root};

pub(super) struct Finder {
    /// Those that name files.
    pub rules: Vec<LogRule>,
    roots: Vec<Root>,
    /// The files of the image or of the machine, of which the node gets its own copy when it changes one.
    originals: PathBuf,
    /// As of the last listing.
    links: Symlinks,
    /// A link that a rule names and that leads out of the node's files, with its target.
    pub stray: Option<(PathBuf, PathBuf)>,
}

impl Finder {
    pub fn new(rules: Vec<LogRule>, roots: Vec<Root>, originals: PathBuf) -> Self {
        Self { rules, roots, originals, links: Symlinks::default(), stray: None }
    }

    /// The paths by which a pattern may mean a file: its own and those through links, also before a rotation.
    fn names(&self, path: &Path) -> Vec<PathBuf> {
        const SEPARATORS: [char; 3] = ['.', '-', '_'];
        let mut names = self.links.names(path);
        for name in names.clone() {
            // Rotation appends a separator, and a number or a date.
            let text = name.to_string_lossy();
            let stem = text.trim_end_matches(|it: char| it.is_ascii_digit() || SEPARATORS.contains(&it));
            if let Some(at) = text[stem.len()..].find(SEPARATORS) {
                names.extend(self.links.names(text[..stem.len() + at].as_ref()));
            }
        }
        names
    }

    /// The places of the rules for the file of this name.
    pub fn rules_for(&self, name: &Path) -> BTreeSet<usize> {
        let names = self.names(name);
        let is_meant = |rule: &LogRule| rule.file.iter().any(|it| names.iter().any(|name| it.matches(name)));
        (0..self.rules.len()).filter(|place| is_meant(&self.rules[*place])).collect()
    }

    /// `path` may begin where the node's files are mounted.
    pub fn may_be_log(&self, path: &Path) -> bool {
        self.links.may_lead_to(path) || !self.rules_for(path).is_empty()
    }

    /// All regular files of the node.
    pub fn list(&mut self) -> io::Result<Vec<Root>> {
        let Readable { files, links } = tree::readable(&self.roots)?;
        self.links = Symlinks(links.into_iter().collect());
        let patterns = self.rules.iter().flat_map(|rule| &rule.file);
        let stray = self.links.leading_out().find(|(link, target)| {
            self.names(link).iter().any(|name| patterns.clone().any(|pattern| pattern.leads_through(name)))
                && !files.iter().any(|(_, name)| name.starts_with(target))
                && !self.is_yet_to_come(target)
        });
        // A link to an ordinary file or folder may still lead to a file of the node's own later; what went to a device is gone.
        let is_final = |(_, target): &(PathBuf, PathBuf)| {
            target.starts_with("/proc") || target.parent().is_some_and(|it| it == "/dev" || it == "/dev/fd")
        };
        let stray = stray.map(|(link, target)| (link.clone(), target));
        self.stray = self.stray.take().filter(is_final).or(stray);
        Ok(files)
    }

    /// Where the node's own file at `path` would be, and its name.
    fn place(&self, path: &Path) -> Option<Root> {
        // The innermost mount counts.
        let candidates = self.roots.iter().filter_map(|(folder, seen_as)| {
            let mount = if seen_as.as_os_str().is_empty() { folder } else { seen_as };
            let inner = path.strip_prefix(mount).ok()?;
            Some((mount.iter().count(), (folder.join(inner), seen_as.join(inner))))
        });
        candidates.max().map(|(_, root)| root)
    }

    /// Whether `path` is a free name in a folder of the node's own, as the target of a link is until the log is opened.
    fn is_yet_to_come(&self, path: &Path) -> bool {
        let has_folder = self.place(path).is_some_and(|(own, _)| own.parent().is_some_and(Path::is_dir));
        has_folder && path.strip_prefix("/").is_ok_and(|inner| !self.originals.join(inner).exists())
    }

    /// The regular file that the node sees at `path`, if that can be told without a listing.
    pub fn locate(&self, path: &Path) -> Option<Root> {
        // No link is followed, as it may lead to files of the user.
        let is_plain = |path: &Path| path.is_file() && path.canonicalize().is_ok_and(|real| real == path);
        self.place(path).filter(|(path, _)| is_plain(path))
    }

    /// The files from before the run whose lines the log of this name may have taken over.
    pub fn originals(&self, name: &Path) -> Vec<PathBuf> {
        let Some(folder) = name.parent().and_then(|it| it.strip_prefix("/").ok()) else { return Vec::new() };
        let names = self.names(name);
        let entries = self.originals.join(folder).read_dir().into_iter().flatten().flatten();
        let related = entries.filter(|entry| {
            entry.file_type().is_ok_and(|kind| kind.is_file())
                && self.names(&name.with_file_name(entry.file_name())).iter().any(|it| names.contains(it))
        });
        related.map(|entry| entry.path()).collect()
    }
}
