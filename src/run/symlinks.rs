//! The symbolic links among a node's files. They are resolved by their texts, since the node may see another root than the harness.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Links can form circles.
const MAX_HOPS: usize = 40;

#[derive(Debug, Default)]
pub(super) struct Symlinks {
    /// Each link with its target.
    now: BTreeMap<PathBuf, PathBuf>,
    /// Each target with all links that ever led to it. An old one may have lines yet to be read.
    ever: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

/// `path` with `new` in the place of its beginning `old`.
fn moved(path: &Path, old: &Path, new: &Path) -> PathBuf {
    new.iter().chain(path.iter().skip(old.iter().count())).collect()
}

impl Symlinks {
    pub fn update(&mut self, links: Vec<(PathBuf, PathBuf)>) {
        self.now = links.into_iter().collect();
        for (link, target) in &self.now {
            self.ever.entry(target.clone()).or_default().insert(link.clone());
        }
    }

    /// `path`, and the other paths that lead to it.
    pub fn names(&self, path: &Path) -> Vec<PathBuf> {
        let mut names = vec![path.to_owned()];
        for at in 0..MAX_HOPS {
            let Some(name) = names.get(at).cloned() else { break };
            for (target, links) in name.ancestors().filter_map(|it| self.ever.get_key_value(it)) {
                names.extend(links.iter().map(|link| moved(&name, target, link)));
            }
        }
        names
    }

    /// The links that end outside of the node's directory, and where.
    pub fn leading_out(&self) -> impl Iterator<Item = (&PathBuf, PathBuf)> {
        let hop = |path: &PathBuf| {
            let (link, target) = path.ancestors().find_map(|it| self.now.get_key_value(it))?;
            Some(moved(path, link, target))
        };
        self.now.keys().filter_map(move |link| {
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
        let mut links = Symlinks::default();
        let all = [
            ("logs", "d"),
            ("d/a.log", "now"),
            ("now", "x"),
            ("o", "o"),
            ("b.log", "far/b"),
            ("far", "/mnt"),
        ];
        links.update(all.map(|(link, target)| (link.into(), target.into())).into());
        assert_eq!(links.names("x".as_ref()), ["x", "now", "d/a.log", "logs/a.log"].map(PathBuf::from));
        assert!(links.names("o".as_ref()).iter().all(|name| name == Path::new("o")));
        assert_eq!(Vec::from_iter(links.leading_out().map(|it| it.1)), ["/mnt/b", "/mnt"].map(PathBuf::from));
    }
}
