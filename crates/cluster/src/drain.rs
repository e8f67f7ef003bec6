//! Copies a node's stdout and stderr to its log, so that the node never blocks on a full pipe.

use std::io::{PipeReader, PipeWriter, Read as _};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::console::Console;
use crate::log::{Lines, Log, Mark};

/// Drains the output of one life of a node. Dropping it stops the draining immediately.
#[derive(Debug)]
pub(crate) struct Drain {
    /// Disconnected when the thread has ended.
    done: Receiver<()>,
    /// Closing it stops the thread even if a process still holds the node's end of a pipe.
    _stop: PipeWriter,
}

impl Drain {
    /// Starts a thread that reads both streams to their end. `heard`: a console that receives stdout first,
    /// and the number of this life.
    pub(crate) fn start(
        node: &str,
        log: Arc<Log>,
        out: PipeReader,
        err: PipeReader,
        heard: Option<(Arc<dyn Console>, u64)>,
    ) -> std::io::Result<Self> {
        let (stopped, stop) = std::io::pipe()?;
        let (draining, done) = mpsc::channel();
        std::thread::Builder::new().name(format!("log {node}")).spawn(move || {
            drain(&log, out, err, &stopped, heard.as_ref());
            if let Some((console, life)) = &heard {
                console.closed(*life);
            }
            drop(draining);
        })?;
        Ok(Self { done, _stop: stop })
    }

    /// Waits up to `limit` until all output is in the log. Returns whether it is.
    pub(crate) fn wait(&self, limit: Duration) -> bool {
        self.done.recv_timeout(limit) == Err(RecvTimeoutError::Disconnected)
    }
}

fn drain(
    log: &Log,
    out: PipeReader,
    err: PipeReader,
    stopped: &PipeReader,
    heard: Option<&(Arc<dyn Console>, u64)>,
) {
    let mut streams = [(Some(out), Lines::new(Mark::Out)), (Some(err), Lines::new(Mark::Err))];
    let mut buffer = vec![0_u8; 64 * 1024];
    while streams.iter().any(|(pipe, _)| pipe.is_some()) {
        let ready: [bool; 3] = {
            // The slot of a closed stream is filled with the stop pipe, which is never read from.
            let fd = |index: usize| streams[index].0.as_ref().map_or(stopped.as_fd(), |pipe| pipe.as_fd());
            let wanted = [fd(0), fd(1), stopped.as_fd()];
            let mut polled = wanted.map(|fd| PollFd::new(fd, PollFlags::POLLIN));
            match poll(&mut polled, PollTimeout::NONE) {
                Ok(_) | Err(nix::errno::Errno::EINTR) => {}
                Err(_) => break,
            }
            polled.map(|fd| fd.any().unwrap_or(false))
        };
        if ready[2] {
            break;
        }
        for (place, ((pipe, lines), ready)) in streams.iter_mut().zip(ready).enumerate() {
            let Some(open) = pipe.as_mut().filter(|_| ready) else { continue };
            match open.read(&mut buffer) {
                Ok(count) if count > 0 => match heard.filter(|_| place == 0) {
                    Some((console, life)) => lines.push(log, &console.printed(*life, &buffer[..count])),
                    None => lines.push(log, &buffer[..count]),
                },
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                _ => {
                    lines.finish(log);
                    *pipe = None;
                }
            }
        }
    }
    for (_, lines) in &mut streams {
        lines.finish(log);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use std::time::Instant;

    use super::*;

    #[test]
    fn draining_ends_with_the_streams_or_when_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(Log::create(&dir.path().join("A.log"), 1000, Instant::now()).unwrap());
        let (out, mut out_writer) = std::io::pipe().unwrap();
        let (err, err_writer) = std::io::pipe().unwrap();
        let drain = Drain::start("A", Arc::clone(&log), out, err, None).unwrap();
        out_writer.write_all(b"half a li").unwrap();
        drop(out_writer);
        assert!(!drain.wait(Duration::from_millis(10)), "stderr is still open");
        drop(err_writer);
        assert!(drain.wait(Duration::from_secs(20)));
        assert_eq!(log.tail(9), ["half a li"]);

        let (out, out_writer) = std::io::pipe().unwrap();
        let (err, _err_writer) = std::io::pipe().unwrap();
        let mut drain = Drain::start("A", log, out, err, None).unwrap();
        let done = std::mem::replace(&mut drain.done, mpsc::channel().1);
        drop(drain);
        assert_eq!(done.recv_timeout(Duration::from_secs(20)), Err(RecvTimeoutError::Disconnected));
        drop(out_writer);
    }
}
