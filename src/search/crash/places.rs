//! Names for the files of a node and for its crash points, which mean the same in every record.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tracer::record::{Change, Crash, Effect, Recording};

use histories::seed::Rng;

/// The most changes, from the last one backwards, that make the kind of a point.
const LAST_CHANGES: usize = 500;

/// The node's directory.
#[derive(Clone, Debug)]
pub struct Home(pub PathBuf);

impl Home {
    pub fn show(&self, path: &Path) -> String {
        match path.strip_prefix(&self.0) {
            Ok(inner) if inner.as_os_str().is_empty() => ".".to_owned(),
            inner => inner.unwrap_or(path).display().to_string(),
        }
    }

    /// The path with `*` for each word that has a digit: `000012.log` and `000013.log` are one kind of file.
    pub fn kind_of_file(&self, path: &Path) -> String {
        let letters: Vec<char> = self.show(path).chars().collect();
        let word = |word: &[char]| {
            if word.iter().any(char::is_ascii_digit) { "*".to_owned() } else { word.iter().collect() }
        };
        letters.chunk_by(|one, next| one.is_alphanumeric() == next.is_alphanumeric()).map(word).collect()
    }

    /// The call and its file, and what is not synced: the files, in which way they were changed, and about how often.
    pub fn kind_of_point(&self, recording: &Recording, crash: &Crash<'_>) -> String {
        let unsynced = crash.unsynced();
        let what = |step: &usize| {
            let step = &recording.steps[*step];
            let how = match &step.effect {
                Effect::Change(Change::Write { range, size, .. }) if range.end > *size => "append",
                Effect::Change(Change::Write { .. }) => "overwrite",
                _ => step.call,
            };
            (how, step.path.as_os_str())
        };
        let distinct: BTreeSet<_> = unsynced.iter().rev().take(LAST_CHANGES).map(what).collect();
        let changes: BTreeSet<String> = distinct
            .into_iter()
            .map(|(how, path)| format!("{how} {}", self.kind_of_file(path.as_ref())))
            .collect();
        let (point, scale) = (crash.point(), unsynced.len().max(1).ilog(4));
        format!("{} {} {changes:?} {scale}", point.call, self.kind_of_file(&point.path))
    }
}

/// A number that stands for `name` in a journal, and in every part of a search.
pub fn id(name: &str) -> u64 {
    Rng::new(0, name).bits()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_differ_by_their_numbers_are_of_one_kind() {
        let kind = |path: &str| Home("/run/A".into()).kind_of_file(Path::new(path));
        let kinds = ["/run/A/db/000012.log", "/run/A/MANIFEST-7", "/run/A", "/tmp/tmp8x/a.db-wal"].map(kind);
        assert_eq!(kinds, ["db/*.log", "MANIFEST-*", ".", "/tmp/*/a.db-wal"]);
    }
}
