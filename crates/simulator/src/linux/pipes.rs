//! Opening a named pipe, which waits until its other end is open.

use std::fs::{self, File};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use libc::c_int;

use super::clock::NEVER;
use super::state::{Entry, Served, Simulation, Turn, Wait, Wakes};

impl Simulation<'_> {
    /// `None`: there is no named pipe at this absolute `path`.
    ///
    /// A thread that waits here is not in the kernel, so its partner would wait too. When they meet, the simulator keeps both
    /// ends open until each has made its call.
    pub fn open_pipe(&mut self, entry: &mut Entry, path: &Path, flags: c_int) -> Turn<Option<Served>> {
        let path = entry.call.tid.entry(format_args!("root{}", path.display()));
        let Some(about) = fs::metadata(&path).ok().filter(|about| about.file_type().is_fifo()) else {
            return Ok(None);
        };
        let (pipe, access) = ((about.dev(), about.ino()), flags & libc::O_ACCMODE);
        let both_ends = || File::options().read(true).write(true).open(&path).ok();
        for thread in self.threads.values_mut() {
            let Some(other) = &mut thread.entry else { continue };
            if other.opens.take_if(|other| other.0 == pipe && other.1 != access).is_some() {
                (other.held, entry.held, thread.wait) = (both_ends(), both_ends(), None);
            }
        }
        entry.opens = Some((pipe, access));
        Ok(Some(match self.attempt(&entry.call.clone(), &[])? {
            Some(_) => Served::Done,
            None => Served::Wait(Wait::new(NEVER, Wakes::Signals)),
        }))
    }
}
