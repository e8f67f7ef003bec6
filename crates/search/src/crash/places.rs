//! Names for the files of a node and for its crash points, which mean the same in every record.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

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

/// One of a series of calls, to be found again in another life of the program.
#[derive(Clone)]
pub struct Call {
    /// The kind of its file, and its number among the calls on that kind, from 0.
    pub file: String,
    pub number: usize,
    /// Its number in the series, which has these kinds of files.
    place: usize,
    known: Arc<BTreeSet<String>>,
}

impl Call {
    /// `files`: the kind of file of each call.
    pub fn all(files: &[String]) -> Vec<Self> {
        let (known, mut counts) = (Arc::new(BTreeSet::from_iter(files.to_vec())), BTreeMap::new());
        let call = |(place, file): (usize, &String)| {
            let number = *counts.entry(file.clone()).and_modify(|count| *count += 1).or_insert(0);
            Self { file: file.clone(), number, place, known: Arc::clone(&known) }
        };
        files.iter().enumerate().map(call).collect()
    }

    /// Is told the kind of file of each call, and says once that it is this one. A temporary file can have another name each time, so
    /// for a new kind the place in the series decides.
    pub fn seeker(self) -> impl FnMut(&str) -> bool {
        let (mut place, mut number, mut is_found) = (0, 0, false);
        move |file| {
            let is_it = if self.known.contains(file) {
                file == self.file && number == self.number
            } else {
                place == self.place
            };
            (place, number) = (place + 1, number + usize::from(file == self.file));
            is_it && !std::mem::replace(&mut is_found, true)
        }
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
    fn a_call_is_found_again_among_others_and_under_a_new_name() {
        let calls = Call::all(&["log", "tmpab", "log", "db"].map(str::to_owned));
        let found =
            |call: usize, files: &[&str]| files.iter().copied().position(calls[call].clone().seeker());
        assert_eq!(found(2, &["db", "log", "db", "log"]), Some(3));
        assert_eq!(found(1, &["log", "tmpxy", "log"]), Some(1));
        assert_eq!(found(1, &["log", "log", "db"]), None);
    }

    #[test]
    fn files_that_differ_by_their_numbers_are_of_one_kind() {
        let kind = |path: &str| Home("/run/A".into()).kind_of_file(Path::new(path));
        let kinds = ["/run/A/db/000012.log", "/run/A/MANIFEST-7", "/run/A", "/tmp/tmp8x/a.db-wal"].map(kind);
        assert_eq!(kinds, ["db/*.log", "MANIFEST-*", ".", "/tmp/*/a.db-wal"]);
    }
}
