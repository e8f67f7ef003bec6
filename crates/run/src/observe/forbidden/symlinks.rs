//! The symbolic links among a node's files. They are resolved by their texts, since the node may see another root than the harness.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Links can form circles.
const MAX_HOPS: usize = 40;

/// Each link with its target.
#[derive(Debug, Default)]
pub(super) struct Symlinks(pub BTreeMap<PathBuf, PathBuf>);

/// `path` with `new` in the place of its beginning `old`.
fn moved(path: &Path, old: &Path, new: &Path) -> PathBuf {
    new.iter().chain(path.iter().skip(old.iter().count())).collect()
}

impl Symlinks {
    /// Whether a link may lead to `path` or to a folder above it, wherever the node's files are mounted.
    pub fn may_lead_to(&self, path: &Path) -> bool {
        self.0.values().any(|target| target.file_name().is_none_or(|name| path.iter().any(|it| it == name)))
    }

    /// `path`, and the other paths that lead to it.
    pub fn names(&self, path: &Path) -> Vec<PathBuf> {
        let mut names = vec![path.to_owned()];
        for at in 0..MAX_HOPS {
            let Some(name) = names.get(at).cloned() else { break };
            let leading_there = self.0.iter().filter(|(_, target)| name.starts_with(target));
            names.extend(leading_there.map(|(link, target)| moved(&name, target, link)));
        }
        names
    }

    /// The links that end outside of the node's directory, and where.
    pub fn leading_out(&self) -> impl Iterator<Item = (&PathBuf, PathBuf)> {
        let hop = |path: &PathBuf| {
            let (link, target) = path.ancestors().find_map(|it| self.0.get_key_value(it))?;
            Some(moved(path, link, target))
        };
        self.0.keys().filter_map(move |link| {
            let end = std::iter::successors(hop(link), hop).take(MAX_HOPS).last()?;
            (end.is_absolute() || end.starts_with("..")).then_some((link, end))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chains_are_followed_through_folders_and_circles_end() {
        let all = [
            ("logs", "d"),
            ("d/a.log", "now"),
            ("now", "x"),
            ("o", "o"),
            ("b.log", "far/b"),
            ("far", "/mnt"),
        ];
        let links = Symlinks(all.map(|(link, target)| (link.into(), target.into())).into());
        assert_eq!(links.names("x".as_ref()), ["x", "now", "d/a.log", "logs/a.log"].map(PathBuf::from));
        assert!(links.names("o".as_ref()).iter().all(|name| name == Path::new("o")));
        assert_eq!(Vec::from_iter(links.leading_out().map(|it| it.1)), ["/mnt/b", "/mnt"].map(PathBuf::from));
    }
}
