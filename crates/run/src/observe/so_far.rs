//! Reads the history of a run that is still going on.

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;

use histories::history::recorder::Recorder;
use histories::history::{History, reader};

/// The first `length` bytes of the history at `path`, which is still being written.
///
/// # Errors
/// It cannot be read.
pub fn read_so_far(path: &Path, length: u64) -> Result<History, String> {
    let file = File::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    reader::read_from(BufReader::new(file.take(length)), path).map_err(|error| error.to_string())
}

/// All that `recorder` has been given. `None`: it cannot be read.
pub(crate) fn recorded(recorder: &Recorder) -> Option<History> {
    recorder.flush();
    read_so_far(recorder.path(), recorder.written().bytes).ok()
}
