//! Tests a rubric by mutation: makes a submission of each small slip that a right solution in Python could have.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::submission::Submission;
use super::{layout, tree};
use histories::seed::Rng;
use output::OwnFiles;
use reports::style::one_line;
use workload::title;

/// The folder, in the output folder, that has them as a class.
pub const FOLDER: &str = "mutants";
/// The name of the solution itself, which sorts first.
pub const UNCHANGED: &str = "0-unchanged";

#[derive(Clone, Debug)]
pub struct Mutant {
    pub name: String,
    /// Relative to the solution's folder.
    pub file: PathBuf,
    pub line: usize,
    /// The first line of what is replaced, and its replacement.
    pub old: String,
    pub new: String,
    source: String,
}

/// The mutants of `solution`, a folder or a file, in the order of their places: all, or `count` that `seed` draws.
///
/// # Errors
/// It has no Python that can be read, or no slip; or it overlaps the output folder `out`.
pub fn of(solution: &Path, out: &Path, count: Option<usize>, seed: u64) -> Result<Vec<Mutant>, String> {
    let real = solution.canonicalize().map_err(|error| format!("{}: {error}", solution.display()))?;
    let existing =
        std::path::absolute(out).ok().and_then(|out| out.ancestors().find_map(|it| it.canonicalize().ok()));
    if existing.is_some_and(|it| it.starts_with(&real))
        || out.canonicalize().is_ok_and(|out| real.starts_with(out))
    {
        let (solution, out) = (solution.display(), out.display());
        return Err(format!(
            "the solution {solution} and the output folder {out} overlap; expected an --out elsewhere"
        ));
    }
    let mut files = match solution.is_dir() {
        true => Vec::from_iter(
            tree::files(solution)
                .map_err(|error| error.to_string())?
                .into_iter()
                .map(|(file, _)| (solution.join(&file), file)),
        ),
        false => vec![(solution.to_owned(), solution.file_name().unwrap_or_default().into())],
    };
    files.retain(|(_, file)| file.extension().is_some_and(|it| it == "py") && !layout::is_foreign(file));
    let mut all = Vec::new();
    for (path, file) in histories::sorted(files) {
        let at = |why: String| format!("{}: {why}", path.display());
        let source =
            config::decode_text(fs::read(&path).map_err(|error| at(error.to_string()))?).map_err(at)?;
        let stem = title::file_name(&file.with_extension("").to_string_lossy());
        for (number, (start, end, new)) in (1..).zip(slips(&source).map_err(at)?) {
            let line = source[..start].matches('\n').count() + 1;
            all.push(Mutant {
                name: format!("{stem}-{number:03}"),
                file: file.clone(),
                line,
                old: one_line(&source[start..end], 100),
                source: format!("{}{new}{}", &source[..start], &source[end..]),
                new: one_line(&new, 100),
            });
        }
    }
    if all.is_empty() {
        return Err(format!(
            "{} has nothing to change; expected a program in Python with functions",
            solution.display()
        ));
    }
    let mut rng = Rng::new(seed, "mutants");
    while count.is_some_and(|count| all.len() > count) {
        all.remove(rng.below(all.len() as u64) as usize);
    }
    Ok(all)
}

/// Ranges of bytes in `source`, each with its replacement. Python's own parser finds them.
fn slips(source: &str) -> Result<Vec<(usize, usize, String)>, String> {
    let ask = || {
        let mut python = Command::new("python3");
        python.args(["-I", "-c", include_str!("mutants.py")]);
        let child = python.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        child.stdin.iter().try_for_each(|mut input| input.write_all(source.as_bytes()))?;
        child.wait_with_output()
    };
    let answer = ask().map_err(|error| format!("python3 cannot be started: {error}"))?;
    serde_json::from_slice(&answer.stdout).map_err(|_| {
        let said = String::from_utf8_lossy(&answer.stderr);
        format!("Python cannot read it: {}", one_line(said.rsplit("File ").next().unwrap_or_default(), 300))
    })
}

/// Writes the solution and its `mutants` to [`FOLDER`] in `out`, in place of earlier ones.
pub fn write(
    solution: &Path,
    mutants: &[Mutant],
    out: &Path,
    most_bytes: u64,
) -> io::Result<Vec<Submission>> {
    fs::create_dir_all(out)?;
    OwnFiles::of(out).claim(Path::new(FOLDER))?;
    tree::remove(&out.join(FOLDER))?;
    let copy = |name: &str, changed: Option<&Mutant>| {
        let folder = out.join(FOLDER).join(name);
        fs::create_dir_all(&folder)?;
        match solution.is_dir() {
            true => tree::copy(solution, &folder, most_bytes).map_err(io::Error::other)?,
            false => fs::write(folder.join(solution.file_name().unwrap_or_default()), fs::read(solution)?)?,
        }
        changed.map_or(Ok(()), |mutant| fs::write(folder.join(&mutant.file), &mutant.source))?;
        Ok(Submission::at(name, &folder))
    };
    [copy(UNCHANGED, None)]
        .into_iter()
        .chain(mutants.iter().map(|mutant| copy(&mutant.name, Some(mutant))))
        .collect()
}
