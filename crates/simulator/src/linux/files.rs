//! Keeps files from telling of the real machine and the real time, and notes which ones programs read.

use std::fs::{self, File};
use std::io::{Seek as _, SeekFrom};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use histories::seed::Rng;
use libc::c_int;
use tracer::ptrace::{Call, Tid};

use super::clock::{self, SECOND};
use super::objects::Kind;
use super::state::{Entry, Served, Simulation, Turn, fail};

/// The bytes of memory that the machine seems to have, all free.
pub const MEMORY: u64 = 8 << 30;

/// The indices of words in the result of a call: the inode, and the times of the last write, the last change and others.
type Layout = (usize, [usize; 4]);
pub const STAT: Layout = (1, [11, 13, 9, 9]);
pub const STATX: Layout = (4, [14, 12, 8, 10]);

impl Simulation<'_> {
    pub fn open(&mut self, entry: &mut Entry, folder: c_int, name: u64, flags: c_int) -> Turn<Served> {
        let tid = entry.call.tid;
        let mut path = PathBuf::from(&*String::from_utf8_lossy(&tid.read_path(name).unwrap_or_default()));
        // A JVM would look at the files of all others on the machine.
        if path.to_string_lossy().starts_with("/tmp/hsperfdata_") {
            return Ok(fail(libc::EACCES));
        }
        if path.is_relative() {
            let link = if folder == libc::AT_FDCWD { "cwd".to_owned() } else { format!("fd/{folder}") };
            path = fs::read_link(tid.entry(link)).unwrap_or_default().join(path);
        }
        if flags & (libc::O_DIRECTORY | libc::O_PATH) == 0
            && !["/proc", "/sys", "/dev"].iter().any(|it| path.starts_with(it))
        {
            if let Some(served) = self.open_pipe(entry, &path, flags)? {
                return Ok(served);
            }
            if flags & (libc::O_WRONLY | libc::O_TRUNC) == 0 && !path.starts_with(&self.job.place) {
                self.inputs.insert(path.display().to_string());
            }
        }
        if flags & (libc::O_CREAT | libc::O_TRUNC) != 0 {
            let fd = self.complete(tid)?;
            let opened = self.descriptor(tid, fd as u64).filter(|it| it.kind == Kind::File);
            // One that was there already keeps its time.
            let is_new = |about: libc::stat| {
                about.st_size == 0
                    && (about.st_mtime, about.st_mtime_nsec) == (about.st_ctime, about.st_ctime_nsec)
            };
            opened
                .filter(|it| nix::sys::stat::fstat(&it.file).is_ok_and(is_new))
                .inspect(|it| self.stamp(&it.file));
            return Ok(Served::Done);
        }
        Ok(Served::Run)
    }

    pub fn change_file(&mut self, tid: Tid, file: &File) -> Turn<Served> {
        if self.complete(tid)? > 0 {
            self.stamp(file);
        }
        Ok(Served::Done)
    }

    /// Programs compare the times of files with their clock, as for a lease.
    fn stamp(&mut self, file: &File) {
        self.stamps.insert(clock::parts(self.job.epoch + self.now, 1));
        // Only the owner may do that.
        let _ = file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_nanos(self.job.epoch + self.now));
    }

    /// Hides the real times of a file that has changed in the simulation. A change that was not [stamped](Self::stamp) gets the time at
    /// which it was first seen.
    pub fn stat(&mut self, tid: Tid, address: u64, (inode, times): Layout) -> Turn<Served> {
        // The first program does not compare them with its clock, and looks at many files.
        if self.is_of_first(tid) {
            return Ok(Served::Run);
        }
        let Some(mut words) = (self.complete(tid)? == 0).then(|| tid.read_words(address, 16)).flatten()
        else {
            return Ok(Served::Done);
        };
        let [mut written, changed, ..] = times.map(|at| [words[at], words[at + 1]]);
        if changed >= self.real_start {
            if (self.real_start..=changed).contains(&written) && !self.stamps.contains(&written) {
                written = clock::parts(
                    self.job.epoch + *self.first_seen.entry((words[inode], written)).or_insert(self.now),
                    1,
                );
            }
            times.iter().for_each(|at| words[*at..][..2].copy_from_slice(&written));
            tid.write_words(address, &words);
        }
        Ok(Served::Done)
    }

    /// utimensat(2), for which "now" is the simulated time.
    pub fn touch(&mut self, call: &Call) -> Turn<Served> {
        let mut times =
            call.tid.read_words(call.arguments[2], 4).unwrap_or_else(|| vec![libc::UTIME_NOW as u64; 4]);
        for time in
            times.as_chunks_mut().0.iter_mut().filter(|[_, fraction]| *fraction == libc::UTIME_NOW as u64)
        {
            *time = clock::parts(self.job.epoch + self.now, 1);
        }
        self.stamps.extend(times.as_chunks::<2>().0);
        let Some(copy) = call.scratch(&times) else { return Ok(Served::Run) };
        Ok(self.attempt(call, &[(2, copy)])?.map_or(Served::Run, |_| Served::Done))
    }

    /// read(2) of a file of /proc or /sys. The position in the real file serves as that in its replacement.
    pub fn read_kernel_file(&mut self, call: &Call, mut file: &File) -> Turn<Served> {
        let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap_or_default();
        let (uptime, seed) = (self.now / SECOND, self.job.seed);
        let real = || {
            let mut bytes = vec![0; 8192];
            file.read_at(&mut bytes, 0)
                .ok()
                .map(|length| String::from_utf8_lossy(&bytes[..length]).into_owned())
        };
        let text = match Vec::from_iter(path.to_string_lossy().split('/').skip(1))[..] {
            ["proc", "stat"] => Some(format!(
                "cpu  {0}\ncpu0 {0}\nctxt 0\nbtime {1}\nprocesses 0\n",
                ["0"; 10].join(" "),
                self.job.epoch / SECOND
            )),
            ["proc", "loadavg"] => Some("0.00 0.00 0.00 1/1 1\n".to_owned()),
            ["proc", "uptime"] => Some(format!("{uptime}.00 0.00\n")),
            ["proc", "meminfo"] => real().map(|real| {
                with_values(&real, |name| {
                    Some(format!("{} kB", if name.starts_with("Mem") { MEMORY >> 10 } else { 0 }))
                })
            }),
            ["proc", "cpuinfo"] => real().map(|real| {
                with_values(real.split("\n\n").next().unwrap_or_default(), |name| {
                    name.contains("MHz").then(|| "1000.000".to_owned())
                }) + "\n"
            }),
            ["proc", "vmstat" | "diskstats"] => Some(String::new()),
            ["proc", .., "random", "uuid"] => Some(uuid(&mut self.process(call.tid)?.rng)),
            ["proc", .., "random", "boot_id"] => Some(uuid(&mut Rng::new(seed, "boot"))),
            ["proc", .., "schedstat"] => Some("0 0 0\n".to_owned()),
            ["proc", .., "statm"] => Some("0 0 0 0 0 0 0\n".to_owned()),
            ["proc", .., "stat"] => real().and_then(|real| without_usage(&real)),
            ["sys", "devices", "system", "cpu", "online" | "possible" | "present"] => Some("0\n".to_owned()),
            _ => None,
        };
        let Some((text, at)) = text.zip(file.stream_position().ok()) else { return Ok(Served::Run) };
        let rest = text.as_bytes().get(at as usize..).unwrap_or_default();
        let part = &rest[..rest.len().min(call.arguments[2] as usize)];
        let read = call
            .tid
            .write(call.arguments[1], part)
            .and_then(|()| file.seek(SeekFrom::Start(at + part.len() as u64)).ok());
        Ok(read.map_or(fail(libc::EFAULT), |_| Served::Return(part.len() as i64)))
    }
}

/// Replaces some values in lines of the form `name: value`.
fn with_values(text: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let line =
        |(name, real): (&str, &str)| format!("{name}: {}\n", value(name).as_deref().unwrap_or(real.trim()));
    text.lines().filter_map(|line| line.split_once(':')).map(line).collect()
}

/// proc_pid_stat(5) without page faults, times, sizes and the core.
fn without_usage(stat: &str) -> Option<String> {
    let (name, rest) = stat.rsplit_once(") ")?;
    let fields = (3..)
        .zip(rest.split(' '))
        .map(|(number, real)| if matches!(number, 10..=19 | 22..=24 | 39 | 42) { "0" } else { real });
    Some(format!("{name}) {}", Vec::from_iter(fields).join(" ")))
}

fn uuid(rng: &mut Rng) -> String {
    let digit =
        |letter| if letter == 'x' { char::from(b"0123456789abcdef"[rng.below(16) as usize]) } else { letter };
    "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx\n".chars().map(digit).collect()
}
