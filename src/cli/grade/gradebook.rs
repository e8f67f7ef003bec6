//! `--roster`: writes the gradebook, and tells which cells have changed, and whose points are not in it.

use std::io;
use std::path::Path;

use grade::outputs::names::GRADEBOOK;
use grade::roster::Roster;
use grade::score::ClassScore;
use output::OwnFiles;
use reports::style::{clean, one_line};

/// Reads the roster, and makes sure before any run that the gradebook can be written to `out`.
pub(super) fn begin(roster: &Path, title: &str, out: &Path) -> Result<Roster, String> {
    OwnFiles::of(out).check(Path::new(GRADEBOOK), None).map_err(|error| error.to_string())?;
    Roster::read(roster, title)
}

/// Returns whether the points of all submissions were entered.
pub(super) fn write(roster: &Roster, class: &ClassScore, out: &Path) -> io::Result<bool> {
    let book = roster.fill(class);
    OwnFiles::of(out).write(Path::new(GRADEBOOK), &book.csv)?;
    let mut lines = vec![format!("The roster with the points is {}", out.join(GRADEBOOK).display())];
    lines.extend(book.changed.iter().map(|cell| format!("entered: {cell}")));
    lines.extend(book.absent.iter().map(|student| format!("no submission: {student}")));
    lines.extend(book.open.iter().map(|why| format!("not entered: {why}")));
    for line in lines {
        eprintln!("{}", one_line(&clean(&line), usize::MAX));
    }
    Ok(book.open.is_empty())
}
