//! A history that is put together from several lives of a node, each of which was recorded with a clock of its own.

use std::fmt::Write as _;
use std::ops::Range;

use histories::history::Name;
use serde_json::Value as Json;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// An event of a client's process.
    Operation(u64),
    /// It belongs to the end of a run, and so not to a history that goes on.
    Ending,
    /// The last line of a run.
    Done,
    Other,
}

#[derive(Clone, Debug)]
struct Line {
    time: u64,
    role: Role,
    /// What follows the index, the time and the process of an operation.
    rest: Name,
}

#[derive(Clone, Debug, Default)]
pub struct Transcript(Vec<Line>);

/// The time of a line as the recorder writes it, and the rest.
fn split(line: &str) -> Option<(u64, &str)> {
    let (time, rest) = line.split_once(",\"time\":")?.1.split_once(',')?;
    Some((time.parse().ok()?, rest))
}

impl Transcript {
    /// Adds the lines of a life, so that they begin at `time`. Returns by how much their times have changed.
    pub fn append(&mut self, lines: &str, time: u64) -> i64 {
        let shift =
            lines.lines().find_map(split).map_or(0, |(first, _)| time.cast_signed() - first.cast_signed());
        let process =
            |line: &Line| if let Role::Operation(process) = line.role { Some(process + 1) } else { None };
        // An operation that was open at the crash has ended its process.
        let unused = self.0.iter().filter_map(process).max().unwrap_or(0);
        for (time, rest) in lines.lines().filter_map(split) {
            let numbered = rest.strip_prefix("\"process\":").and_then(|rest| rest.split_once(','));
            let (role, rest) =
                match numbered.and_then(|(process, rest)| Some((process.parse::<u64>().ok()?, rest))) {
                    Some((process, rest)) => (Role::Operation(unused + process), rest.into()),
                    None => event(rest, shift),
                };
            self.0.push(Line { time: time.saturating_add_signed(shift), role, rest });
        }
        shift
    }

    /// What has happened up to `time`, as the beginning of a longer history.
    pub fn until(&self, time: u64) -> Self {
        let lines = self.0.iter().take_while(|line| line.time <= time);
        Self(lines.filter(|line| !matches!(line.role, Role::Ending | Role::Done)).cloned().collect())
    }

    /// Without the events of clients that lie between these times.
    pub fn without_operations(mut self, between: Range<u64>) -> Self {
        let is_within = |line: &Line| between.start < line.time && line.time < between.end;
        self.0.retain(|line| !(matches!(line.role, Role::Operation(_)) && is_within(line)));
        self
    }

    /// Without the operations after the end of the run. An assertion may be read that late.
    pub fn until_done(&self) -> Self {
        let end =
            self.0.iter().position(|line| line.role == Role::Done).map_or(self.0.len(), |done| done + 1);
        let is_own = |line: &&Line| line.role == Role::Other;
        Self(self.0[..end].iter().chain(self.0[end..].iter().filter(is_own)).cloned().collect())
    }

    pub fn text(&self) -> String {
        let mut text = String::with_capacity(self.weight());
        for (index, Line { time, role, rest }) in self.0.iter().enumerate() {
            // Writing to a string cannot fail.
            let _ = match role {
                Role::Operation(process) => {
                    writeln!(text, "{{\"index\":{index},\"time\":{time},\"process\":{process},{rest}")
                }
                _ => writeln!(text, "{{\"index\":{index},\"time\":{time},{rest}"),
            };
        }
        text
    }

    /// About the length of its text.
    pub fn weight(&self) -> usize {
        self.0.iter().map(|line| line.rest.len() + 64).sum()
    }
}

/// An event of the harness, with the times in its value moved by `shift`.
fn event(rest: &str, shift: i64) -> (Role, Name) {
    let Ok(mut event) = serde_json::from_str::<Json>(&format!("{{{rest}")) else {
        return (Role::Other, rest.into());
    };
    let role = match (event["f"].as_str(), event["value"].as_str()) {
        (Some("phase"), Some("done")) => Role::Done,
        (Some("phase"), Some("heal" | "settle")) | (Some("converged" | "settled" | "ending"), _) => {
            Role::Ending
        }
        _ => Role::Other,
    };
    let mut is_moved = false;
    for name in ["at_ms", "after_ms"] {
        if let Some(ms) = event["value"][name].as_u64() {
            event["value"][name] = ms.saturating_add_signed(shift / 1_000_000).into();
            is_moved = true;
        }
    }
    (role, if is_moved { event.to_string()[1..].into() } else { rest.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_life_follows_the_crash_with_processes_of_its_own() {
        let mut first = Transcript::default();
        let lines = r#"{"index":7,"time":500,"process":2,"type":"invoke","f":"write","key":"k","value":1}
{"index":8,"time":510,"process":"nemesis","type":"info","f":"phase","value":"heal"}
{"index":9,"time":530,"process":2,"type":"ok","f":"write","key":"k","value":1}
"#;
        assert_eq!(first.append(lines, 0), -500);
        let mut both = first.until(20);
        let lines = r#"{"index":90,"time":9000020,"process":2,"type":"invoke","f":"read","key":"k","value":null}
{"index":91,"time":9000025,"process":"nemesis","type":"info","f":"logged","value":{"at_ms":9}}
{"index":92,"time":9000030,"process":"nemesis","type":"info","f":"phase","value":"done"}
{"index":93,"time":9000040,"process":4,"type":"invoke","f":"write","key":"k","value":2}
"#;
        both.append(lines, 20);
        let events: Vec<Json> =
            both.until_done().text().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let told: Vec<String> = events
            .iter()
            .map(|it| format!("{} {} {} {}", it["index"], it["time"], it["process"], it["value"]))
            .collect();
        assert_eq!(
            told,
            ["0 0 2 1", "1 20 5 null", r#"2 25 "nemesis" {"at_ms":0}"#, r#"3 30 "nemesis" "done""#]
        );
    }
}
