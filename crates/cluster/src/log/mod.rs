//! A node's log: its output, line by line with timestamps, limited in size. Writing it never blocks the node.
//!
//! ```text
//!      0.012 ---  started, pid 4711: python3 /home/ann/node.py --id A --port 8000
//!      0.231 out  listening on 8000
//!      3.001 err  Traceback (most recent call last):
//!      3.002 ---  ended: killed by signal 9 (SIGKILL)
//! ```
//!
//! Times are seconds since the start of the run, taken when the last byte of the line arrived: it may begin with a
//! prompt that was printed long before. `out+` and `err+` continue a line that was split because of its length.

mod forbidden;
mod traces;

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Instant;

use parking_lot::Mutex;

pub use forbidden::{Forbidden, Pattern, Search};
use histories::history::printed::{PanicFinder, PanicLine};
pub use traces::LoggedError;
use traces::TraceParser;

/// Longer lines are split, to bound the memory used.
pub const MAX_LINE_BYTES: usize = 8 * 1024;
/// Number of recent lines kept in memory.
pub const RING_LINES: usize = 1000;
/// Maximum length of each of these, in characters.
const RING_CHARS: usize = 512;
/// Number of last lines appended to the file if the limit was exceeded.
const CLOSING_LINES: usize = 50;

/// The source of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mark {
    /// Standard output.
    Out,
    /// Standard error.
    Err,
    /// A remark of the harness.
    Harness,
}

/// A recent line of a log.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct LogLine {
    /// Its number, from 0.
    pub number: u64,
    /// When it arrived, seconds since the start of the run.
    pub at_s: f64,
    /// Its source.
    pub mark: Mark,
    /// Its beginning, as printed.
    pub text: String,
}

/// Amount of output of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogStats {
    /// Lines, including dropped ones.
    pub lines: u64,
    /// Bytes, including dropped ones.
    pub bytes: u64,
    /// Lines not written because the file had reached its limit.
    pub dropped_lines: u64,
    /// Bytes not written for that reason.
    pub dropped_bytes: u64,
    /// Whether writing the file failed (disk full …); output is still read.
    pub write_failed: bool,
}

/// A node's log over all its lives.
pub struct Log {
    epoch: Instant,
    /// Receives the errors found in the output.
    listener: Option<Box<dyn Fn(LoggedError) + Send + Sync>>,
    forbidden: OnceLock<Forbidden>,
    inner: Mutex<LogState>,
}

impl std::fmt::Debug for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.stats().fmt(f)
    }
}

#[derive(Debug)]
struct LogState {
    file: File,
    /// Remaining bytes of node output that may be written.
    room_bytes: u64,
    limit_bytes: u64,
    /// Whether lines have been dropped since the last `close_off`.
    has_new_drops: bool,
    stats: LogStats,
    ring: VecDeque<LogLine>,
    /// The number of the next line.
    next: u64,
    /// Formatted lines that have not been written yet.
    pending: Vec<u8>,
    life: LifeLog,
}

/// What is known of the output of the node's current process.
#[derive(Debug, Default)]
struct LifeLog {
    lines: usize,
    panics: PanicFinder,
    /// The lines that name its last panic, each with the number of lines before it.
    panic: Vec<(usize, String)>,
}

impl Log {
    /// Creates or truncates the file, and creates its directory.
    pub fn create(path: &Path, limit_bytes: u64, epoch: Instant) -> io::Result<Self> {
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory)?;
        }
        let file = File::create(path)?;
        let inner = LogState {
            file,
            room_bytes: limit_bytes,
            limit_bytes,
            has_new_drops: false,
            stats: LogStats::default(),
            ring: VecDeque::new(),
            next: 0,
            pending: Vec::new(),
            life: LifeLog::default(),
        };
        Ok(Self { epoch, listener: None, forbidden: OnceLock::new(), inner: Mutex::new(inner) })
    }

    /// Reports recognised errors in the output to `listener`.
    pub fn with_listener(self, listener: impl Fn(LoggedError) + Send + Sync + 'static) -> Self {
        Self { listener: Some(Box::new(listener)), ..self }
    }

    /// From now on, searches all output for forbidden lines. Only the first call has an effect.
    pub fn forbid(&self, forbidden: Forbidden) {
        self.forbidden.get_or_init(|| forbidden);
    }

    /// What follows is the output of a new process.
    pub fn begin_life(&self) {
        self.inner.lock().life = LifeLog::default();
    }

    /// The last `count` lines of the current process, as by [`Log::tail`]. If its last panic is not among them, as before a long
    /// stack, the lines that name it come first, and then `…`.
    pub fn last_words(&self, count: usize) -> Vec<String> {
        let inner = self.inner.lock();
        let tail = inner.tail(count.min(inner.life.lines));
        let hidden = inner.life.lines - tail.len();
        let earlier: Vec<_> = inner.life.panic.iter().filter(|(before, _)| *before < hidden).collect();
        let gap = earlier.last().filter(|(before, _)| before + 1 < hidden).map(|_| "…".to_owned());
        earlier.into_iter().map(|(_, line)| line.clone()).chain(gap).chain(tail).collect()
    }

    /// Writes a remark of the harness. Remarks do not count towards the limit.
    pub fn remark(&self, text: &str) {
        let (mut inner, text) = (self.inner.lock(), &secrets::mask(text));
        let at = self.epoch.elapsed().as_secs_f64();
        inner.format(at, Mark::Harness, false, text);
        inner.keep(at, Mark::Harness, text);
        inner.flush();
    }

    /// If lines were dropped, appends their number and the last lines of output.
    pub fn close_off(&self) {
        let mut inner = self.inner.lock();
        if !std::mem::take(&mut inner.has_new_drops) {
            return;
        }
        let at = self.epoch.elapsed().as_secs_f64();
        let LogStats { dropped_lines, dropped_bytes, .. } = inner.stats;
        let tail = inner.tail(CLOSING_LINES);
        let limit = inner.limit_bytes;
        let remark = format!("the limit of {limit} bytes is reached; what was printed last, shortened, was:");
        inner.format(at, Mark::Harness, false, &remark);
        for line in tail {
            inner.format(at, Mark::Harness, false, &format!("| {line}"));
        }
        let remark = format!("dropped {dropped_lines} lines ({dropped_bytes} bytes) beyond the limit");
        inner.format(at, Mark::Harness, false, &remark);
        inner.flush();
    }

    /// The last `count` lines of output, oldest first, without control characters.
    pub fn tail(&self, count: usize) -> Vec<String> {
        self.inner.lock().tail(count)
    }

    /// The recent lines whose number is at least `number`.
    pub fn since(&self, number: u64) -> Vec<LogLine> {
        let inner = self.inner.lock();
        let from = inner.ring.partition_point(|line| line.number < number);
        inner.ring.range(from..).cloned().collect()
    }

    pub fn stats(&self) -> LogStats {
        self.inner.lock().stats
    }
}

impl LogState {
    fn format(&mut self, at_s: f64, mark: Mark, continued: bool, text: &str) {
        let name = match (mark, continued) {
            (Mark::Out, false) => "out ",
            (Mark::Out, true) => "out+",
            (Mark::Err, false) => "err ",
            (Mark::Err, true) => "err+",
            (Mark::Harness, _) => "--- ",
        };
        // Writing to a Vec cannot fail.
        let _ = writeln!(self.pending, "{at_s:>10.3} {name} {text}");
    }

    fn take(&mut self, at_s: f64, mark: Mark, continued: bool, line: &[u8]) {
        let text = String::from_utf8_lossy(line.strip_suffix(b"\r").unwrap_or(line));
        let (text, cost) = (secrets::mask(&text), line.len() as u64 + 1);
        self.stats.lines += 1;
        self.stats.bytes += cost;
        if cost <= self.room_bytes {
            self.room_bytes -= cost;
            self.format(at_s, mark, continued, &text);
        } else {
            // Shorter lines are dropped from here on too, so that the file is a prefix of the output.
            self.room_bytes = 0;
            self.has_new_drops = true;
            self.stats.dropped_lines += 1;
            self.stats.dropped_bytes += cost;
        }
        self.keep(at_s, mark, &text);
        let life = &mut self.life;
        let said = if continued { PanicLine::Other } else { life.panics.line(&text) };
        if said == PanicLine::Names {
            life.panic.clear();
        }
        if said != PanicLine::Other {
            life.panic.push((life.lines, printable(&text)));
        }
        life.lines += 1;
    }

    fn keep(&mut self, at_s: f64, mark: Mark, text: &str) {
        // The memory of the oldest line is used again.
        let oldest = if self.ring.len() < RING_LINES { None } else { self.ring.pop_front() };
        let mut kept = oldest.map_or_else(String::new, |line| line.text);
        kept.clear();
        kept.extend(text.chars().take(RING_CHARS));
        self.ring.push_back(LogLine { number: self.next, at_s, mark, text: kept });
        self.next += 1;
    }

    fn tail(&self, count: usize) -> Vec<String> {
        let output = self.ring.iter().rev().filter(|line| line.mark != Mark::Harness);
        let mut tail: Vec<String> = output.take(count).map(|line| printable(&line.text)).collect();
        tail.reverse();
        tail
    }

    fn flush(&mut self) {
        if self.file.write_all(&self.pending).is_err() {
            self.stats.write_failed = true;
        }
        self.pending.clear();
    }
}

/// The beginning of a line, without control characters.
fn printable(line: &str) -> String {
    let plain = |char| match char {
        '\t' => ' ',
        char if char.is_control() => '\u{fffd}',
        char => char,
    };
    line.chars().take(RING_CHARS).map(plain).collect()
}

/// Splits one output stream of one life of a node into lines.
#[derive(Debug)]
pub struct Lines {
    mark: Mark,
    partial: Vec<u8>,
    /// When bytes last arrived.
    last_at_s: f64,
    continued: bool,
    traces: TraceParser,
    search: Search,
}

impl Lines {
    pub fn new(mark: Mark) -> Self {
        Self {
            mark,
            partial: Vec::new(),
            last_at_s: 0.0,
            continued: false,
            traces: TraceParser::default(),
            search: Search::default(),
        }
    }

    /// Searches a line, or a part of one that `is_last` if the line ends with it. Errors are only looked for in the first part.
    fn search(&mut self, log: &Log, at_s: f64, line: &[u8], is_last: bool) {
        let line = String::from_utf8_lossy(line.strip_suffix(b"\r").unwrap_or(line));
        if let Some(forbidden) = log.forbidden.get() {
            self.search
                .part(&forbidden.patterns, at_s, &line, is_last)
                .into_iter()
                .for_each(&forbidden.listener);
        }
        let Some(listener) = log.listener.as_ref().filter(|_| !self.continued) else { return };
        if let Some(error) = self.traces.line(at_s, &line) {
            listener(error);
        }
    }

    /// Processes bytes that have just arrived.
    pub fn push(&mut self, log: &Log, mut bytes: &[u8]) {
        let at_s = log.epoch.elapsed().as_secs_f64();
        let mut inner = log.inner.lock();
        self.last_at_s = at_s;
        while !bytes.is_empty() {
            let room = MAX_LINE_BYTES - self.partial.len();
            let window = &bytes[..bytes.len().min(room)];
            let end = memchr::memchr(b'\n', window);
            let piece = &window[..end.unwrap_or(window.len())];
            let consumed = piece.len() + usize::from(end.is_some());
            if end.is_some() && self.partial.is_empty() {
                inner.take(at_s, self.mark, self.continued, piece);
                self.search(log, at_s, piece, true);
                self.continued = false;
            } else {
                self.partial.extend_from_slice(piece);
                if end.is_some() || self.partial.len() == MAX_LINE_BYTES {
                    let line = std::mem::take(&mut self.partial);
                    inner.take(at_s, self.mark, self.continued, &line);
                    self.search(log, at_s, &line, end.is_some());
                    self.continued = end.is_none();
                }
            }
            bytes = &bytes[consumed..];
        }
        inner.flush();
    }

    /// Handles the end of the stream: an unterminated last line counts as a line.
    pub fn finish(&mut self, log: &Log) {
        if !self.partial.is_empty() {
            let line = std::mem::take(&mut self.partial);
            let mut inner = log.inner.lock();
            inner.take(self.last_at_s, self.mark, self.continued, &line);
            inner.flush();
            self.search(log, self.last_at_s, &line, true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixture {
        _dir: tempfile::TempDir,
        path: std::path::PathBuf,
        log: Log,
    }

    fn fixture(limit_bytes: u64) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("nodes/A.log");
        let log = Log::create(&path, limit_bytes, Instant::now()).unwrap();
        Fixture { _dir: dir, path, log }
    }

    /// The file's lines without timestamps.
    fn lines(fixture: &Fixture) -> Vec<String> {
        let text = std::fs::read_to_string(&fixture.path).unwrap();
        text.lines().map(|line| line[11..].to_owned()).collect()
    }

    #[test]
    fn lines_are_reassembled_across_reads() {
        let fixture = fixture(1000);
        let mut out = Lines::new(Mark::Out);
        let mut err = Lines::new(Mark::Err);
        out.push(&fixture.log, b"one\r\ntw");
        err.push(&fixture.log, b"oh\xff no\x1b[31m\n");
        out.push(&fixture.log, b"o\n\nrest");
        out.finish(&fixture.log);
        fixture.log.remark("done");
        let expected =
            ["out  one", "err  oh\u{fffd} no\u{1b}[31m", "out  two", "out  ", "out  rest", "---  done"];
        assert_eq!(lines(&fixture), expected);
        assert_eq!(fixture.log.tail(4), ["oh\u{fffd} no\u{fffd}[31m", "two", "", "rest"]);
        let since: Vec<_> = fixture.log.since(4).into_iter().map(|line| (line.number, line.text)).collect();
        assert_eq!(since, [(4, "rest".to_owned()), (5, "done".to_owned())]);
    }

    #[test]
    fn a_line_after_a_prompt_has_the_time_of_its_end() {
        let fixture = fixture(1000);
        let mut out = Lines::new(Mark::Out);
        out.push(&fixture.log, b"> ");
        fixture.log.remark("typed");
        out.push(&fixture.log, b"m1\n");
        let [typed, line] = &fixture.log.since(0)[..] else { panic!("two lines") };
        assert!(typed.at_s <= line.at_s, "{typed:?} {line:?}");
    }

    #[test]
    fn a_line_that_is_too_long_is_split() {
        let fixture = fixture(1 << 20);
        let mut out = Lines::new(Mark::Out);
        for _ in 0..3 {
            out.push(&fixture.log, &vec![b'x'; MAX_LINE_BYTES - 1]);
        }
        out.push(&fixture.log, b"\nshort\n");
        let lines = lines(&fixture);
        assert_eq!(lines.len(), 4);
        assert!(lines[0].starts_with("out  x") && lines[0].len() == MAX_LINE_BYTES + 5);
        assert!(lines[1].starts_with("out+ x") && lines[2].starts_with("out+ x"));
        assert_eq!(lines[3], "out  short");
    }

    #[test]
    fn beyond_the_size_limit_lines_are_counted_and_the_last_ones_kept() {
        let fixture = fixture(100);
        let mut out = Lines::new(Mark::Out);
        for number in 0..1000 {
            out.push(&fixture.log, format!("line {number}\n").as_bytes());
        }
        fixture.log.close_off();
        fixture.log.close_off();
        let lines = lines(&fixture);
        assert_eq!(lines[0], "out  line 0");
        assert_eq!(
            lines[13],
            "---  the limit of 100 bytes is reached; what was printed last, shortened, was:"
        );
        assert_eq!(lines[63], "---  | line 999");
        assert_eq!(lines[64..], ["---  dropped 987 lines (8796 bytes) beyond the limit"]);
        assert_eq!(fixture.log.tail(1), ["line 999"]);
        assert_eq!(fixture.log.tail(10_000).len(), 1000);
        assert_eq!(fixture.log.stats().lines, 1000);
    }

    #[test]
    fn a_pattern_matches_whole_lines_without_their_colours_however_they_are_split() {
        let matches = |pattern: &str, output: &str| {
            let (fixture, (sender, found)) = (fixture(0), std::sync::mpsc::channel());
            let listener = Box::new(move |line| sender.send(line).unwrap());
            fixture.log.forbid(Forbidden {
                patterns: vec![Pattern { regex: regex::Regex::new(pattern).unwrap(), except: Vec::new() }],
                listener,
            });
            let mut out = Lines::new(Mark::Out);
            out.push(&fixture.log, output.as_bytes());
            out.finish(&fixture.log);
            found.try_iter().count()
        };
        let after = |bytes: usize| "x".repeat(bytes) + "panic: gap\n";
        assert_eq!(matches("^panic:", "panic: 1\npanic: 2\n"), 1);
        assert_eq!(matches("^panic: 1$", "ok\n\x1b[31mpanic:\x1b[0m 1"), 1);
        assert_eq!(matches("^panic:", &after(MAX_LINE_BYTES)), 0);
        assert_eq!(matches("x$", &after(MAX_LINE_BYTES)), 0);
        assert_eq!(matches("panic: gap$", &after(MAX_LINE_BYTES - 3)), 1);
    }

    #[test]
    fn a_write_error_does_not_stop_reading_the_output() {
        let mut fixture = fixture(1000);
        let reader = File::open(&fixture.path).unwrap();
        fixture.log.inner.get_mut().file = reader;
        Lines::new(Mark::Out).push(&fixture.log, b"one\n");
        assert!(fixture.log.stats().write_failed);
        assert_eq!(fixture.log.tail(1), ["one"]);
    }
}
