//! `harness convert FILE --to edn`: a history in another format.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};

use super::EXIT_VALID;
use super::check::MAX_ERROR;
use super::check::input::history_file;
use super::exit::{Exit, broken, usage};
use histories::history::export::{Converted, Target, convert};
use histories::history::import::{Format, ImportError, Options};
use reports::ci_log::{Escape, defuse};
use reports::style::{clean, one_line};

/// Arguments of `harness convert`.
#[derive(clap::Args, Debug)]
#[command(after_help = "\
EDN is the format of Jepsen's history.edn, which Knossos and Elle read: one event per line, as a map, with keywords for \
types, functions and the parts of transactions, and [key value] if there are several keys. Faults are :nemesis events. \
Nothing is written unless the whole history can be read.

Exit codes: 0 converted, 2 bad usage or an unreadable history, 4 the output could not be written.")]
pub struct Args {
    /// A history in any format `harness check` reads, or a run's folder
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The output format: edn or jsonl
    #[arg(long, value_name = "FORMAT")]
    to: Target,
    /// The output file [default: standard output]
    #[arg(long, short, value_name = "OUT")]
    output: Option<PathBuf>,
    /// Overwrite OUT if it exists
    #[arg(long, requires = "output")]
    force: bool,
    /// The file's format, if it is not detected from the content: jsonl, jepsen-json, jepsen-edn, porcupine-log,
    /// porcupine-kv
    #[arg(long, value_name = "FORMAT")]
    format: Option<Format>,
}

/// Runs `harness convert`.
pub fn main(args: &Args) -> Exit {
    let checked = |file: PathBuf| check_files(&file, args.output.as_deref(), args.force).map(|()| file);
    let file = &history_file(&args.file).and_then(checked).map_err(usage)?;
    let open = || -> io::Result<Box<dyn Write>> {
        Ok(match &args.output {
            Some(path) => Box::new(BufWriter::new(File::create(path)?)),
            None => Box::new(Defused(BufWriter::new(io::stdout().lock()))),
        })
    };
    let options = Options { format: args.format, keyed: None };
    match convert(file, options, args.to, open) {
        Ok(converted) => {
            print_notes(&converted);
            Ok(EXIT_VALID)
        }
        // The reader closed the pipe (`| head`): not an error.
        Err(ImportError::Refused(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(EXIT_VALID),
        Err(ImportError::Refused(error)) => {
            let where_to = args.output.as_deref().map_or("standard output".into(), Path::to_string_lossy);
            Err(broken(format!("{where_to}: cannot be written: {error}")))
        }
        Err(error) => Err(usage(clean(&one_line(&error.to_string(), MAX_ERROR)))),
    }
}

/// Standard output, which may be the log of a CI job. A command can only stand in a string, and the escapes of JSON mean
/// the same in EDN, so readers of the history get the same values.
struct Defused<W>(W);

impl<W: Write> Write for Defused<W> {
    /// Takes whole lines, as [`convert`] writes them.
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.0.write_all(defuse(&String::from_utf8_lossy(lines), Escape::Json).as_bytes())?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Checks that the input can be read twice, the second time while writing, and that the output may be written.
fn check_files(file: &Path, output: Option<&Path>, force: bool) -> Result<(), String> {
    // Opening the file will fail with a better message.
    let Ok(input) = fs::metadata(file) else { return Ok(()) };
    if !input.is_file() {
        return Err(format!(
            "{}: is not a regular file, but it must be read twice, first to check it",
            file.display()
        ));
    }
    let same = |output: &Path| matches!((fs::canonicalize(file), fs::canonicalize(output)), (Ok(one), Ok(other)) if one == other);
    if output.is_some_and(same) {
        return Err(format!("{}: is both the input and the output", file.display()));
    }
    // Pipes and /dev/null need no protection.
    let lost = |output: &&Path| !force && fs::metadata(output).is_ok_and(|there| there.is_file());
    if let Some(output) = output.filter(lost) {
        return Err(format!("{}: already exists; --force overwrites it", output.display()));
    }
    Ok(())
}

fn print_notes(converted: &Converted) {
    if converted.snapshots_left_out > 0 {
        let events = checks::counted(converted.snapshots_left_out, "event");
        eprintln!("{events} of snapshots left out: other tools do not support them");
    }
    if converted.without_time > 0 {
        let events = checks::counted(converted.without_time, "event");
        eprintln!("{events} without a time: their position among the events is used instead");
    }
    if let Some(key) = &converted.key_left_out {
        eprintln!("the only key, {}, is left out of the values", clean(key));
    }
}
