//! Waits for several descriptors: poll(2), select(2) and epoll_wait(2).

use std::fs::File;
use std::os::fd::AsRawFd as _;

use libc::{POLLIN, POLLOUT, POLLPRI, c_int, c_short};
use nix::errno::Errno;
use tracer::old_calls;
use tracer::ptrace::Call;

use super::clock::{self, MICRO, MILLI, NEVER, RETRY};
use super::state::{Entry, Served, Simulation, Turn, Wait, Wakes};

/// No process has more descriptors.
const MOST: u32 = 1 << 20;

/// Which of the files have one of their events now.
pub fn ready<'a>(files: impl IntoIterator<Item = &'a (File, c_short)>) -> Vec<bool> {
    let asked =
        |(file, events): &(File, c_short)| libc::pollfd { fd: file.as_raw_fd(), events: *events, revents: 0 };
    let mut all = Vec::from_iter(files.into_iter().map(asked));
    // SAFETY: the list has the stated length.
    while Errno::result(unsafe { libc::poll(all.as_mut_ptr(), all.len() as _, 0) }) == Err(Errno::EINTR) {}
    all.iter().map(|file| file.revents != 0).collect()
}

/// The descriptors of a call, each with its events. `None`: its arguments are wrong, so it fails at once.
fn watched(&Call { tid, number, arguments: [a, b, c, d, ..], .. }: &Call) -> Option<Vec<(u64, c_short)>> {
    let count =
        |argument: u64| Some(argument as u32).filter(|count| *count <= MOST).map(|count| count as usize);
    match number {
        old_calls::SYS_poll | libc::SYS_ppoll => {
            let used = tid.read_words(a, count(b)?)?.into_iter().filter(|word| *word as c_int >= 0);
            Some(used.map(|word| (word, (word >> 32) as c_short)).collect())
        }
        old_calls::SYS_select | libc::SYS_pselect6 => {
            let (mut all, count) = (Vec::new(), count(a)?);
            for (set, events) in
                [(b, POLLIN), (c, POLLOUT), (d, POLLPRI)].into_iter().filter(|(set, _)| *set != 0)
            {
                let bits = tid.read_bytes(set, count.div_ceil(8))?;
                all.extend(
                    (0..count).filter(|fd| bits[fd / 8] >> (fd % 8) & 1 == 1).map(|fd| (fd as u64, events)),
                );
            }
            Some(all)
        }
        _ => Some(vec![(a, POLLIN)]),
    }
}

impl Simulation<'_> {
    pub fn poll(&mut self, entry: &Entry) -> Turn<Served> {
        let (call, tid) = (&entry.call, entry.call.tid);
        // The index of the timeout, and the unit of its fraction if it is an address. Else it is in milliseconds.
        let (index, unit) = match call.number {
            old_calls::SYS_poll => (2, None),
            libc::SYS_ppoll => (2, Some(1)),
            old_calls::SYS_select => (4, Some(MICRO)),
            libc::SYS_pselect6 => (4, Some(1)),
            libc::SYS_epoll_pwait2 => (3, Some(1)),
            _ => (3, None),
        };
        let given = call.arguments[index];
        let span = match unit {
            Some(unit) => clock::read_time(tid, given, unit),
            None => u64::try_from(given as c_int).map_or(NEVER, |ms| ms * MILLI),
        };
        let borrow = |(fd, events)| Some((self.borrow(tid, fd)?, events));
        let files = (span > 0).then(|| watched(call)?.into_iter().map(borrow).collect::<Option<Vec<_>>>());
        let Some(mut files) = files.flatten() else { return Ok(Served::Run) };
        let mut until = entry.began.saturating_add(span);
        // These calls store the time that is left, which must not be the real one.
        let rest = unit.filter(|_| call.number != libc::SYS_epoll_pwait2);
        let store_rest = |now| {
            rest.and_then(|unit| tid.write_words(given, &clock::parts(until.saturating_sub(now), unit)))
        };

        // Only the thread itself can see a signalfd, or a signal that its call unblocks.
        let is_signalled = self.thread(tid)?.is_signalled;
        let are_ready = if is_signalled { Vec::new() } else { ready(&files) };
        let (is_ready, is_select) =
            (are_ready.contains(&true), matches!(call.number, old_calls::SYS_select | libc::SYS_pselect6));
        if are_ready
            .iter()
            .zip(&files)
            .any(|(is_ready, (_, events))| *is_ready && (!is_select || *events == POLLIN))
        {
            store_rest(self.now);
            return Ok(Served::Run);
        }
        let endless = if unit.is_some() { 0 } else { u64::MAX };
        if (is_signalled || is_ready) && self.attempt(call, &[(index, endless)])?.is_some() {
            store_rest(self.now);
            return Ok(Served::Done);
        }
        if self.now < until {
            // select(2) ignores a hang-up in some of its sets, which poll(2) always reports.
            if is_ready {
                (files, until) = (Vec::new(), until.min(self.now + RETRY));
            }
            return Ok(Served::Wait(Wait { until, files, also: Wakes::Signals }));
        }
        // With no time left, the kernel clears the results and returns.
        if store_rest(self.now).is_some() {
            return Ok(Served::Run);
        }
        if let (old_calls::SYS_poll, [address, count, ..]) = (call.number, call.arguments) {
            let all = tid.read_words(address, count as u32 as usize).unwrap_or_default();
            tid.write_words(address, &Vec::from_iter(all.iter().map(|with_result| with_result << 16 >> 16)));
        }
        Ok(Served::Return(0))
    }
}
