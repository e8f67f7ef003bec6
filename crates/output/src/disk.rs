//! Recognises a full disk, on which neither results nor nodes can be trusted.

use std::error::Error;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::path::Path;

/// How much must fit on a disk that is not full, bytes. A write that fails may leave a few blocks free.
const ROOM: usize = 32 << 10;

/// Whether `error` or one of its causes is a full disk or an exhausted quota.
pub fn is_full(error: &(dyn Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    let mut kinds = causes.filter_map(|error| Some(error.downcast_ref::<io::Error>()?.kind()));
    kinds.any(|kind| matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
}

/// A sentence, if the disk of `folder` is full now. It tries to write, as the free space tells nothing of quotas.
pub fn full(folder: &Path) -> Option<String> {
    let error = tempfile::tempfile_in(folder).and_then(|mut file| file.write_all(&[1; ROOM])).err()?;
    is_full(&error).then(|| sentence(folder.display(), &error))
}

/// Says that `error` has shown the disk of `what` to be full.
pub fn sentence(what: impl Display, error: &io::Error) -> String {
    let why = match error.kind() {
        io::ErrorKind::QuotaExceeded => "your quota is used up",
        _ => "no space is left",
    };
    format!("the disk of {what} is full: {why}")
}
