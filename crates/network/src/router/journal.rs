//! A file with every message as it was sent or received.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::time::Instant;

/// The file ends when it has this many bytes.
const MAX_BYTES: usize = 256 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Send,
    Receive,
}

histories::named!(Moment { Send = "send", Receive = "recv" });

#[derive(Debug)]
pub struct Journal {
    out: BufWriter<File>,
    moments: Vec<Moment>,
    epoch: Instant,
    bytes: usize,
}

impl Journal {
    /// Records messages at these `moments`, with times since `epoch`.
    pub fn create(path: &Path, moments: &[Moment], epoch: Instant) -> io::Result<Self> {
        Ok(Self { out: BufWriter::new(File::create(path)?), moments: moments.to_vec(), epoch, bytes: 0 })
    }

    pub(super) fn wants(&self, moment: Moment) -> bool {
        self.bytes < MAX_BYTES && self.moments.contains(&moment)
    }

    /// A full disk loses lines here, and fails the run elsewhere.
    pub(super) fn add(&mut self, moment: Moment, line: &[u8]) {
        self.bytes += line.len();
        let at_s = self.epoch.elapsed().as_secs_f64();
        let _ = write!(self.out, "{at_s:>10.3} {moment} {}", secrets::mask(&String::from_utf8_lossy(line)));
        if self.bytes >= MAX_BYTES {
            let _ = writeln!(self.out, "{at_s:>10.3} ---  the limit of {MAX_BYTES} bytes is reached");
        }
    }

    pub(super) fn flush(&mut self) {
        let _ = self.out.flush();
    }
}
