//! The time and memory that a whole process takes.

use std::process::{Command, Stdio};
use std::time::Instant;

pub struct Cost {
    pub seconds: f64,
    pub peak_mb: f64,
    pub code: i32,
}

/// The peak includes this process's own at the start, which the child inherits.
pub fn cost(command: &mut Command) -> std::io::Result<Cost> {
    let began = Instant::now();
    let pid = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?.id().cast_signed();
    // SAFETY: `rusage` consists of numbers.
    let (mut status, mut usage) = (0, unsafe { std::mem::zeroed::<libc::rusage>() });
    // SAFETY: both are valid places for the answers, and nothing else waits for this child.
    if unsafe { libc::wait4(pid, &mut status, 0, &mut usage) } != pid {
        return Err(std::io::Error::last_os_error());
    }
    let code = if libc::WIFEXITED(status) { libc::WEXITSTATUS(status) } else { -1 };
    Ok(Cost { seconds: began.elapsed().as_secs_f64(), peak_mb: usage.ru_maxrss as f64 / 1e3, code })
}
