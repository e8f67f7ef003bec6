//! Calls that read from one descriptor, write to it or accept from it.

use std::fs::File;
use std::io::Read as _;

use libc::{POLLIN, POLLOUT, c_int, c_short};
use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::statfs::{PROC_SUPER_MAGIC, SYSFS_MAGIC, fstatfs};
use socket2::SockRef;
use tracer::ptrace::{Call, Tid};

use super::clock::{NEVER, RETRY};
use super::objects::{Descriptor, Kind};
use super::polls::ready;
use super::sockets::inode;
use super::state::{Entry, Served, Simulation, Turn, Wait, Wakes, fail};

/// More than a socket or a pipe holds.
const MOST_READ: u64 = 8 << 20;

pub fn is_blocking(file: &File) -> bool {
    fcntl(file, FcntlArg::F_GETFL).is_ok_and(|flags| flags & libc::O_NONBLOCK == 0)
}

/// When a call that waits for `events` gives up, by the options of its socket.
pub fn deadline(entry: &Entry, file: &File, events: c_short) -> u64 {
    let socket = SockRef::from(file);
    let limit = if events == POLLIN { socket.read_timeout() } else { socket.write_timeout() };
    limit
        .ok()
        .flatten()
        .and_then(|limit| entry.began.checked_add(limit.as_nanos().try_into().ok()?))
        .unwrap_or(NEVER)
}

impl Simulation<'_> {
    pub fn descriptor(&self, tid: Tid, fd: u64) -> Option<Descriptor> {
        const ANONYMOUS: i64 = 0x0904_1934;
        let file = self.borrow(tid, fd)?;
        let about = nix::sys::stat::fstat(&file).ok()?;
        let kind = match about.st_mode & libc::S_IFMT {
            libc::S_IFREG if about.st_blocks == 0 => match fstatfs(&file).ok()?.filesystem_type() {
                PROC_SUPER_MAGIC | SYSFS_MAGIC => Kind::Kernel,
                // Some kernels call an eventfd a regular file.
                other if other == nix::sys::statfs::FsType(ANONYMOUS as _) => Kind::Stream,
                _ => Kind::File,
            },
            libc::S_IFREG | libc::S_IFDIR => Kind::File,
            libc::S_IFCHR => match (libc::major(about.st_rdev), libc::minor(about.st_rdev)) {
                (1, 8 | 9) => Kind::Random,
                (136, number) => Kind::Terminal(number),
                (5, 2) => Kind::Master,
                _ => Kind::Stream,
            },
            _ => Kind::Stream,
        };
        Some(Descriptor { file, kind })
    }

    pub fn transfer(&mut self, entry: &mut Entry, events: c_short) -> Turn<Served> {
        let (tid, number, [fd, buffer, length, fourth, address, _]) =
            (entry.call.tid, entry.call.number, entry.call.arguments);
        let flags = match number {
            libc::SYS_recvfrom | libc::SYS_sendto | libc::SYS_recvmmsg | libc::SYS_sendmmsg => {
                Some(fourth as c_int)
            }
            libc::SYS_recvmsg | libc::SYS_sendmsg => Some(length as c_int),
            _ => None,
        };
        let descriptor = match flags {
            Some(_) => self.borrow(tid, fd).map(|file| Descriptor { file, kind: Kind::Stream }),
            None => entry.descriptor.take().or_else(|| self.descriptor(tid, fd)),
        };
        if let Some(held) = entry.held.take() {
            // A pause ends a wait that has a timeout, or that has something to return (signal(7)).
            if entry.was_paused && (entry.moved > 0 || deadline(entry, &held, events) != NEVER) {
                return Ok(if entry.moved > 0 {
                    Served::Return(entry.moved as i64)
                } else {
                    fail(libc::EINTR)
                });
            }
            let is_same = descriptor.as_ref().is_some_and(|now| inode(&now.file) == inode(&held));
            // After a pause or a signal the call is made anew, with what its number names now.
            if !is_same && !entry.was_paused && !self.is_interrupted(tid)? {
                return self.transfer_closed(entry, (held, events), flags);
            }
        }
        let Some(Descriptor { file, kind }) = descriptor else { return Ok(Served::Run) };
        let served = match kind {
            Kind::Random if number == libc::SYS_read => return self.random(tid, buffer, length),
            Kind::Kernel if number == libc::SYS_read => return self.read_kernel_file(&entry.call, &file),
            Kind::File if events == POLLOUT => return self.change_file(tid, &file),
            Kind::Terminal(terminal) => self.write_terminal(&entry.call, &file, terminal),
            Kind::Master if number == libc::SYS_read => self.read_terminal(&entry.call, &file),
            Kind::Stream if self.has_timed_out(&file) => Some(fail(libc::ETIMEDOUT)),
            Kind::Stream | Kind::Master => None,
            _ => Some(Served::Run),
        };
        if let Some(served) = served {
            return Ok(served);
        }
        if matches!(number, libc::SYS_accept | libc::SYS_accept4) && !self.is_of_first(tid) {
            self.may_linger(&file);
        }
        if events == POLLOUT && flags.is_some() && (number != libc::SYS_sendto || address != 0) {
            self.sockets.choose_port(&file);
        }
        let has = |flag| flags.is_some_and(|flags| flags & flag != 0);
        let held_back = (events == POLLOUT && has(libc::MSG_MORE)).then(|| file.try_clone().ok()).flatten();
        let is_whole = events == POLLOUT
            || has(libc::MSG_WAITALL)
                && !has(libc::MSG_PEEK)
                && SockRef::from(&file).r#type().is_ok_and(|it| it == socket2::Type::STREAM);
        let never_waits =
            has(libc::MSG_DONTWAIT) || !is_blocking(&file) || number == libc::SYS_read && length == 0;
        let mut served =
            if never_waits { Served::Run } else { self.transfer_or_wait(entry, (file, events), is_whole)? };
        if let Some(socket) = held_back {
            if matches!(served, Served::Run) {
                served = self.complete(tid).map(|_| Served::Done)?;
            }
            // TCP would send the rest by a real timer. Other protocols have no such option.
            let _ = SockRef::from(&socket).set_tcp_cork(false);
        }
        Ok(served)
    }

    /// Goes on with a call whose descriptor another thread has closed. The thread cannot name the file any more, so the simulator
    /// reads for it.
    fn transfer_closed(
        &mut self,
        entry: &mut Entry,
        mut file: (File, c_short),
        flags: Option<c_int>,
    ) -> Turn<Served> {
        let Call { tid, number, arguments: [_, buffer, length, _, address, _], .. } = entry.call;
        let until = deadline(entry, &file.0, file.1);
        if !ready([&file])[0] {
            return Ok(if self.now < until { wait(entry, file, until) } else { fail(libc::EAGAIN) });
        }
        if number != libc::SYS_read && (number, flags, address) != (libc::SYS_recvfrom, Some(0), 0) {
            return self.refuse(tid, "waits for a descriptor that another thread has closed, in a call for which that is not simulated");
        }
        let mut bytes = vec![0; length.min(MOST_READ) as usize];
        Ok(match file.0.read(&mut bytes) {
            Ok(count) => tid
                .write(buffer, &bytes[..count])
                .map_or(fail(libc::EFAULT), |()| Served::Return(count as i64)),
            Err(error) => fail(error.raw_os_error().unwrap_or(libc::EIO)),
        })
    }

    /// sendfile(2), which an interrupt would keep from doing anything, so it is not [attempted](Self::attempt).
    fn send_file(&mut self, entry: &mut Entry, file: &File) -> Turn<Option<Served>> {
        let (tid, count) = (entry.call.tid, entry.call.arguments[3]);
        loop {
            tid.set_argument(3, count - entry.moved);
            let _ = SockRef::from(file).set_nonblocking(true);
            let result = self.complete(tid);
            let _ = SockRef::from(file).set_nonblocking(false);
            let result = result?;
            tid.set_argument(3, count);
            entry.moved += result.max(0) as u64;
            let is_full = result == -i64::from(libc::EAGAIN);
            let goes_on = is_full || result > 0 && entry.moved < count;
            if goes_on {
                tid.interrupt();
            }
            if !(goes_on && self.repeat(tid)?) {
                tid.set_result(match entry.moved {
                    0 if is_full => -i64::from(libc::EINTR),
                    0 => result,
                    moved => moved as i64,
                });
                return Ok(Some(Served::Done));
            }
            if is_full {
                return Ok(None);
            }
        }
    }

    /// `is_whole`: the call returns only when it has transferred all its bytes.
    fn transfer_or_wait(&mut self, entry: &mut Entry, file: (File, c_short), is_whole: bool) -> Turn<Served> {
        let (call, tid) = (entry.call, entry.call.tid);
        let is_ready = ready([&file])[0];
        let is_small = matches!(call.number, libc::SYS_write | libc::SYS_sendto)
            && call.arguments[2] <= libc::PIPE_BUF as u64;
        let is_plain = !is_whole && call.number != libc::SYS_recvmmsg;
        if is_ready && entry.moved == 0 && (is_small || is_plain) {
            return Ok(Served::Run);
        }
        let sends_file = call.number == libc::SYS_sendfile;
        if sends_file && let Some(served) = self.send_file(entry, &file.0)? {
            return Ok(served);
        }
        while !sends_file && (!is_plain || self.thread(tid)?.is_signalled) {
            let (changed, left) = rest_of(entry).filter(|_| is_whole).unwrap_or_default();
            let Some(result) = self.attempt(&call, &changed)? else { break };
            entry.moved += result.max(0) as u64;
            if result <= 0 || result as u64 >= left || !self.repeat(tid)? {
                tid.set_result(if entry.moved > 0 { entry.moved as i64 } else { result });
                return Ok(Served::Done);
            }
        }
        let until = deadline(entry, &file.0, file.1);
        Ok(if self.now >= until {
            if entry.moved > 0 { Served::Return(entry.moved as i64) } else { fail(libc::EAGAIN) }
        } else if !is_plain && ready([&file])[0] {
            // A device may do nothing while an interrupt is pending.
            if SockRef::from(&file.0).r#type().is_err() {
                return self.refuse(tid, "writes to a device in a way that is not simulated");
            }
            // It waits for something that poll(2) does not show, such as room at the receiver of a datagram.
            Served::Wait(Wait::new(until.min(self.now + RETRY), Wakes::Signals))
        } else {
            wait(entry, file, until)
        })
    }
}

fn wait(entry: &mut Entry, file: (File, c_short), until: u64) -> Served {
    entry.held = file.0.try_clone().ok();
    Served::Wait(Wait { until, files: vec![file], also: Wakes::Signals })
}

/// The arguments with which a call transfers what it has not yet, and how much that is.
fn rest_of(&Entry { call, moved, .. }: &Entry) -> Option<(Vec<(usize, u64)>, u64)> {
    let (tid, [_, address, count, ..]) = (call.tid, call.arguments);
    let mut header = Vec::new();
    let (list, count) = match call.number {
        libc::SYS_write | libc::SYS_sendto | libc::SYS_recvfrom => {
            return Some((vec![(1, address.wrapping_add(moved)), (2, count - moved)], count - moved));
        }
        libc::SYS_writev => (address, count),
        libc::SYS_sendmsg | libc::SYS_recvmsg => {
            header = tid.read_words(address, size_of::<libc::msghdr>() / 8)?;
            (header[2], header[3])
        }
        _ => return None,
    };
    let buffers = tid.read_words(list, 2 * count.min(libc::UIO_MAXIOV as u64) as usize)?;
    let (mut end, mut next) = (0_u64, None);
    for [start, length] in buffers.as_chunks().0 {
        end = end.checked_add(*length)?;
        next =
            next.or_else(|| (end > moved).then(|| [start.wrapping_add(length - (end - moved)), end - moved]));
    }
    if moved == 0 {
        return Some((Vec::new(), end));
    }
    // The rest goes buffer by buffer, as the stack may have no room for a copy of the list.
    let copy = call.scratch(&[&next?[..], &header].concat())?;
    if header.is_empty() {
        return Some((vec![(1, copy), (2, 1)], end - moved));
    }
    // Control messages have gone with the first part.
    tid.write_words(copy + 32, &[copy, 1, 0, 0])?;
    Some((vec![(1, copy + 16)], end - moved))
}
