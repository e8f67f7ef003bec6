//! What programs print to pseudo-terminals. A thread of the kernel carries it to the reader, so how much fits and how much has arrived
//! depends on real time. The simulator therefore does both transfers itself: it takes each write whole, and a read gets all so far.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;

use socket2::SockRef;
use tracer::ptrace::Call;

use super::objects::Backlog;
use super::state::{Served, Simulation};
use super::transfers::is_blocking;

/// The most bytes of one buffer that are copied.
const MOST: u64 = 64 << 20;

fn without_waiting<T>(file: &File, work: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
    let (flags, was_blocking) = (SockRef::from(file), is_blocking(file));
    flags.set_nonblocking(true)?;
    let result = work(file);
    flags.set_nonblocking(!was_blocking).and(result)
}

impl Simulation<'_> {
    /// `None`, here and below: the call is left to the kernel.
    pub fn write_terminal(&mut self, call: &Call, terminal: &File, number: u32) -> Option<Served> {
        let [_, address, count, ..] = call.arguments;
        let buffers = match call.number {
            libc::SYS_write => vec![address, count],
            libc::SYS_writev if count <= libc::UIO_MAXIOV as u64 => {
                call.tid.read_words(address, 2 * count as usize)?
            }
            _ => return None,
        };
        let read = |[start, length]: &[u64; 2]| {
            (*length <= MOST).then(|| call.tid.read_bytes(*start, *length as usize))?
        };
        let bytes = buffers.as_chunks().0.iter().map(read).collect::<Option<Vec<_>>>()?.concat();
        let empty = Backlog { terminal: terminal.try_clone().ok()?, bytes: VecDeque::new() };
        self.terminals.entry(number).or_insert(empty).bytes.extend(&bytes);
        self.pass_on(number).then_some(Served::Return(bytes.len() as i64))
    }

    pub fn read_terminal(&mut self, call: &Call, master: &File) -> Option<Served> {
        let (mut number, mut bytes, [_, address, room, ..]) = (0_u32, Vec::new(), call.arguments);
        // SAFETY: the kernel writes one number.
        unsafe { libc::ioctl(master.as_raw_fd(), libc::TIOCGPTN, &raw mut number) };
        loop {
            let (before, had_backlog) = (bytes.len() as u64, self.terminals.contains_key(&number));
            // It ends with an error only once the kernel's thread has nothing left.
            let _ = without_waiting(master, |master| master.take(room - before).read_to_end(&mut bytes));
            self.pass_on(number);
            if !had_backlog || bytes.len() as u64 == before {
                break;
            }
        }
        call.tid
            .write(address, &bytes)
            .filter(|()| !bytes.is_empty())
            .map(|()| Served::Return(bytes.len() as i64))
    }

    /// Gives the kernel what fits. `false`: the terminal is closed.
    fn pass_on(&mut self, number: u32) -> bool {
        let Some(mut backlog) = self.terminals.remove(&number) else { return true };
        match without_waiting(&backlog.terminal, |mut terminal| terminal.write(backlog.bytes.as_slices().0)) {
            Ok(count) => drop(backlog.bytes.drain(..count)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                self.terminals.insert(number, backlog);
                return self.pass_on(number);
            }
            Err(_) => return false,
        }
        self.terminals.extend((!backlog.bytes.is_empty()).then_some((number, backlog)));
        true
    }
}
