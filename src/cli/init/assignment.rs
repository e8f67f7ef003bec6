//! Hands out an instructor's own assignment.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use super::built_in;
use super::start::tell;
use crate::cli::exit::{Exit, usage};
use crate::cli::overrides::show_errors;
use crate::cli::run::print;
use crate::cli::schema::Kind;
use crate::cli::{EXIT_USAGE, EXIT_VALID};
use config::{did_you_mean, list};
use grade::assignment;
use grade::outputs::names::RUBRIC;
use grade::{parse, tree};

pub fn hand_out(folder: &Path, to: &Path, with_rubric: bool) -> Exit {
    if !folder.join(RUBRIC).is_file() {
        let (name, known) =
            (folder.display().to_string(), built_in::ALL.each_ref().map(|system| system.name));
        let expected = format!("expected {}, or a folder with a {RUBRIC}", list(&known, "or"));
        let hint = if folder.is_dir() { expected } else { did_you_mean(&name, known, &expected) };
        return Err(usage(format!("`{name}` is no assignment; {hint}")));
    }
    if with_rubric {
        return Err(usage("--with-rubric is for a built-in assignment; copy your own folder instead"));
    }
    let Ok(rubric) = parse::read(&folder.join(RUBRIC)).inspect_err(show_errors) else {
        return Ok(EXIT_USAGE);
    };
    // Whoever passes that folder on would pass on the solutions too.
    if let (Ok(own), Ok(handout)) = (folder.canonicalize(), to.canonicalize())
        && own.starts_with(handout)
    {
        return Err(usage(format!(
            "{} has the assignment itself in it; expected another folder for the handout after it",
            to.display()
        )));
    }
    for (source, place) in assignment::handout(folder, &rubric).map_err(usage)? {
        let path = to.join(place);
        let copy = || {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            match tree::copy_file(File::open(&source)?, &source.metadata()?, &path, u64::MAX - 1) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
                copied => copied.map(|_| true),
            }
        };
        tell(&path, copy())?;
    }
    for kind in [Kind::Workload, Kind::Part, Kind::Protocol]
        .into_iter()
        .filter(|kind| folder.join(kind.file()).is_file())
    {
        let path = to.join(kind.file());
        tell(&path, output::file::create(&path, &kind.text()))?;
    }
    print("\nThis is what students get: it has no rubric, no references and no hidden items.");
    Ok(EXIT_VALID)
}
