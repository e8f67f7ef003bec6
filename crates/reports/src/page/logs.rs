//! Chooses the parts of a node's log that the page shows: those around the violations, and the end.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::LazyLock;

use regex::Regex;

use super::disputed::disputed;
use crate::problems;
use crate::results::{Results, ViolationRow};
use histories::history::{History, Phase};
use loads::Load;

/// Maximum number of moments around which a log is shown.
const MAX_MOMENTS: usize = 5;
/// How far the next line is searched for, bytes.
const LINE_BYTES: u64 = 64 << 10;

/// What is shown of a node's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLog {
    pub node: String,
    /// Lines that begin with their time in seconds, and one without a time for each gap between them.
    pub text: String,
    /// Number of omitted bytes.
    pub left_out: u64,
}

/// The moments to look at, most important first, in ms: those of each problem, and when nodes crashed.
pub(super) fn moments_ms(results: &Results, history: Option<&History>, load: Option<&Load>) -> Vec<f64> {
    let problems = problems::group(&results.checks);
    let of_problems =
        problems.iter().flat_map(|problem| of_violation(results, problem.first(), history.zip(load)));
    let exits = results.nodes.iter().flat_map(|node| &node.exits);
    let crashes = exits.filter(|exit| exit.is_crash()).map(|exit| exit.at_ms as f64);
    of_problems.chain(crashes).take(MAX_MOMENTS).collect()
}

/// The last and the first of the operations of the proof and the writes that it is about. The final reads only show what went wrong
/// long before. If there is nothing else, the start of the last fault that may be related comes before them.
pub(super) fn of_violation(
    results: &Results,
    violation: &ViolationRow,
    run: Option<(&History, &Load)>,
) -> Vec<f64> {
    let writes = run.map(|(history, load)| disputed(history, load, violation));
    let writes_ms = writes.into_iter().flatten().map(|op| op.invoked_ns as f64 / 1e6);
    let settle = results.phases.iter().find(|row| row.phase == Phase::Settle);
    let settle_ms = settle.map_or(f64::INFINITY, |row| row.began_ms as f64);
    let all: Vec<f64> = violation.proof.iter().map(|op| op.invoked_ms).chain(writes_ms).collect();
    let last = all.iter().copied().filter(|ms| *ms < settle_ms).reduce(f64::max);
    let fault = violation.under.last().and_then(|at| results.faults.get(*at));
    let last = last.or(fault.map(|fault| fault.began_ms as f64));
    let mut moments: Vec<f64> = last.into_iter().chain(all.into_iter().reduce(f64::min)).collect();
    moments.dedup();
    moments
}

/// The harness's columns of a line, and a timestamp near the start of its text, with the brackets or the key around it.
static HEAD: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let date = r"\d{4}[-/]\d\d[-/]\d\d[T ]|\d\d[ /][A-Z][a-z]{2}[ /]\d{4}[ :]|[A-Z][a-z]{2} +\d\d? ";
    let time = r"\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?[+-]\d\d:?\d\d| UTC)?";
    let key = r#"(?:"?\$?\w+"?[:=] ?"?|\[)?"#;
    let own =
        format!(r#"(?:(?P<before>.{{0,32}}?){key}(?:{date})|\[?(?:[IWEF]\d{{4}} )?){time}["\]]?[,:]? *"#);
    Regex::new(&format!(r"^ *(?P<at>\d+\.\d+) (?:out|err)[ +] (?:{own})?")).ok()
});

impl NodeLog {
    /// Its text for a narrow column, which two times and the name of the stream would fill.
    pub(super) fn narrow_text(&self) -> String {
        let narrow = |line| {
            HEAD.as_ref().map_or(std::borrow::Cow::Borrowed(line), |head| head.replace(line, "$at $before"))
        };
        self.text.lines().map(|line| format!("{}\n", narrow(line).trim_start())).collect()
    }

    /// Reads at most `limit` bytes of complete lines, in equal shares around each moment and at the end.
    pub(super) fn read(node: &str, file: &File, moments_ms: &[f64], limit: u64) -> io::Result<Self> {
        let length = file.metadata()?.len();
        let mut log = NodeLog { node: node.to_owned(), text: String::new(), left_out: length };
        let mut shown_until = None;
        for part in parts(file, length, moments_ms, limit)? {
            let bytes = bytes(file, &part)?;
            let after = |end: usize| end + 1;
            let from = memchr::memchr(b'\n', &bytes).filter(|_| part.start > 0).map_or(0, after);
            let to = memchr::memrchr(b'\n', &bytes).filter(|_| part.end < length).map_or(bytes.len(), after);
            if let Some(until) = shown_until.replace(part.start + to as u64) {
                let kib = (part.start + from as u64 - until).div_ceil(1024);
                let gap = if log.text.ends_with('\n') { "" } else { "\n" };
                log.text += &format!("{gap}         … {kib} KiB are left out here\n");
            }
            log.text += &String::from_utf8_lossy(&bytes[from..to]);
            log.left_out -= (to - from) as u64;
        }
        Ok(log)
    }
}

/// The ranges of bytes to show, in order and apart from each other.
fn parts(file: &File, length: u64, moments_ms: &[f64], limit: u64) -> io::Result<Vec<Range<u64>>> {
    let moments_ms = if length > limit { moments_ms } else { &[] };
    let share = length.min(limit / (moments_ms.len() as u64 + 1));
    let mut starts = vec![length - share];
    for ms in moments_ms {
        starts.push(offset(file, length, *ms)?.saturating_sub(share / 2).min(length - share));
    }
    starts.sort_unstable();
    let mut parts: Vec<Range<u64>> = Vec::new();
    for start in starts {
        match parts.last_mut() {
            Some(last) if start <= last.end => last.end = start + share,
            _ => parts.push(start..start + share),
        }
    }
    Ok(parts)
}

/// About where the lines of that time are, by binary search.
fn offset(file: &File, length: u64, ms: f64) -> io::Result<u64> {
    let (mut low, mut high) = (0, length);
    while low < high {
        let middle = low.midpoint(high);
        let bytes = bytes(file, &(middle..length.min(middle + LINE_BYTES)))?;
        let seconds = |line: &str| line.split_whitespace().next()?.parse::<f64>().ok();
        match String::from_utf8_lossy(&bytes).lines().skip(1).find_map(seconds) {
            Some(seconds) if seconds * 1e3 < ms => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

fn bytes(file: &File, range: &Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    file.read_exact_at(&mut bytes, range.start).map(|()| bytes)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn the_page_shows_a_line_without_its_own_timestamp() {
        for (printed, shown) in [
            ("2026-12-20T14:24:11.123Z [INFO]  core: unsealed", "[INFO]  core: unsealed"),
            (
                r#"{"level":"info","ts":"2026-12-20T14:24:11.123+0100","msg":"won"}"#,
                r#"{"level":"info","msg":"won"}"#,
            ),
            ("17:M 20 Dec 2026 14:24:11.123 * Ready", "17:M * Ready"),
            ("[14:24:11] elected", "elected"),
            ("lease until 14:24:11", "lease until 14:24:11"),
            ("  at put (node.js:7)", "  at put (node.js:7)"),
        ] {
            let log = NodeLog { text: format!("     3.001 err  {printed}\n"), ..NodeLog::default() };
            assert_eq!(log.narrow_text(), format!("3.001 {shown}\n"));
        }
    }

    #[test]
    fn a_long_log_is_shown_around_each_moment_and_at_its_end() {
        let line = |second: u32| format!("{second:>6}.000 out  line\n");
        let mut file = tempfile::tempfile().unwrap();
        file.write_all((0..20_000).map(line).collect::<String>().as_bytes()).unwrap();
        let log = NodeLog::read("A", &file, &[9e6, 1e6, 1.001e6], 4_000).unwrap();
        for second in [990, 1_000, 1_010, 8_990, 9_000, 9_010, 19_999] {
            assert_eq!(log.text.matches(&line(second)).count(), 1, "{second}");
        }
        let (gaps, lines): (Vec<&str>, Vec<&str>) =
            log.text.lines().partition(|line| line.contains("left out"));
        let length = line(0).len();
        assert!(gaps.len() == 2 && lines.iter().all(|line| line.len() + 1 == length), "{}", log.text);
        assert!(lines.len() * length <= 4_000);
        assert_eq!(log.left_out as usize, (20_000 - lines.len()) * length);
    }
}
