//! A pseudo-terminal for a node's output: programs line-buffer on a terminal, but block-buffer on a pipe.

use std::io::PipeReader;
use std::os::fd::OwnedFd;

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::pty::{OpenptyResult, Winsize, openpty};
use nix::sys::termios::{SetArg, cfmakeraw, tcgetattr, tcsetattr};

/// Returns the end to read from, and the node's.
///
/// # Errors
/// No pseudo-terminal is available.
pub(super) fn open() -> nix::Result<(PipeReader, OwnedFd)> {
    // Wide enough that nothing is wrapped.
    let size = Winsize { ws_row: 50, ws_col: 1000, ws_xpixel: 0, ws_ypixel: 0 };
    let OpenptyResult { master, slave } = openpty(&size, None)?;
    for end in [&master, &slave] {
        fcntl(end, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    }
    // What is printed arrives unchanged, and nothing is echoed.
    let mut settings = tcgetattr(&slave)?;
    cfmakeraw(&mut settings);
    tcsetattr(&slave, SetArg::TCSANOW, &settings)?;
    Ok((master.into(), slave))
}
