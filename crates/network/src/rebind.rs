//! Binding an address that was in use a moment ago.

use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant};

use socket2::Socket;

/// How long an address closed by this process may stay in use.
const FREED_WITHIN: Duration = Duration::from_millis(500);

/// Retries `bind` until the address is free, blocking for at most [`FREED_WITHIN`]. A socket closed by this
/// process can stay open a moment longer: a child that was forked but has not called exec yet holds a copy.
pub(super) fn once_free(bind: impl Fn() -> io::Result<Socket>) -> io::Result<Socket> {
    let begun = Instant::now();
    loop {
        match bind() {
            Err(error) if error.kind() == ErrorKind::AddrInUse && begun.elapsed() < FREED_WITHIN => {
                thread::sleep(Duration::from_millis(1));
            }
            settled => return settled,
        }
    }
}
