//! The messages that passed the links: `messages.csv` in the run's folder, also used for the diagrams of the report.
//!
//! ```text
//! from,to,kind,bytes,sent_ms,received_ms
//! A,B,tcp,212,1042.118,1042.131
//! B,A,udp,90,1043.002,
//! ```
//!
//! Times are in ms since the start of the history. `received_ms` is empty if the message was lost or its receiver had
//! gone. Rows are in the order in which their outcome was known.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::context::RunContext;
use network::Transfer;

/// How often new messages are written.
const WRITE_EVERY: Duration = Duration::from_millis(200);
const MAX_ROWS: u64 = 500_000;

/// Writes the file on a separate thread until it is dropped.
pub struct MessageLog {
    /// Dropped to end it.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<io::Result<u64>>>,
}

impl MessageLog {
    /// Starts to write to `path`.
    pub fn start(shared: &Arc<RunContext>, path: &Path) -> io::Result<Self> {
        let mut writer = Writer { out: BufWriter::new(File::create(path)?), rows: 0, beyond: 0 };
        writer.out.write_all(b"from,to,kind,bytes,sent_ms,received_ms\n")?;
        let (stop, stopped) = mpsc::channel();
        let shared = Arc::clone(shared);
        let write = move || loop {
            let last = stopped.recv_timeout(WRITE_EVERY) != Err(RecvTimeoutError::Timeout);
            writer.take(&shared)?;
            if last {
                writer.out.flush()?;
                return Ok(writer.beyond);
            }
        };
        let thread = std::thread::Builder::new().name("messages".into()).spawn(write)?;
        Ok(MessageLog { stop: Some(stop), thread: Some(thread) })
    }

    /// Ends the thread; returns the number of messages beyond the maximum, which are not in the file.
    pub fn end(mut self) -> io::Result<u64> {
        self.join().unwrap_or(Ok(0))
    }

    fn join(&mut self) -> Option<io::Result<u64>> {
        drop(self.stop.take());
        // A panic of the thread has been printed already.
        self.thread.take()?.join().ok()
    }
}

impl Drop for MessageLog {
    fn drop(&mut self) {
        let _ = self.join();
    }
}

struct Writer {
    out: BufWriter<File>,
    rows: u64,
    beyond: u64,
}

impl Writer {
    fn take(&mut self, shared: &RunContext) -> io::Result<()> {
        let epoch = shared.recorder.clock();
        let mut written = Ok(());
        let beyond = shared.network.take_transfers(|from, to, transfer| {
            if self.rows >= MAX_ROWS || written.is_err() {
                self.beyond += 1;
                return;
            }
            self.rows += 1;
            written = self.row(epoch, from, to, &transfer);
        });
        self.beyond += beyond;
        written
    }

    fn row(&mut self, epoch: Instant, from: &str, to: &str, transfer: &Transfer) -> io::Result<()> {
        let ms = |at: Instant| at.saturating_duration_since(epoch).as_secs_f64() * 1e3;
        let kind = if transfer.datagram { "udp" } else { "tcp" };
        write!(self.out, "{from},{to},{kind},{},{:.3},", transfer.bytes, ms(transfer.received))?;
        match transfer.handed_on {
            Some(at) => writeln!(self.out, "{:.3}", ms(at)),
            None => writeln!(self.out),
        }
    }
}
