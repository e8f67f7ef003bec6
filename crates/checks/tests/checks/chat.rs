//! Builds handwritten histories of broadcasts.

use std::collections::BTreeSet;
use std::path::Path;

use checks::{CheckResult, find};
use histories::history::{History, reader};

use crate::events;

/// A history of nodes A, B and C; times are in milliseconds.
#[derive(Clone, Default)]
pub struct Chat {
    pub contract: String,
    pub events: Vec<(u64, String)>,
    pub process: u64,
}

/// An empty history.
pub fn chat(contract: &str) -> Chat {
    let mut chat = Chat { contract: contract.to_owned(), ..Chat::default() };
    for node in ["A", "B", "C"] {
        chat = chat.nemesis(0, "start", Some(node), r#"{"pid":1}"#);
    }
    chat.nemesis(1, "phase", None, "\"main\"")
}

impl Chat {
    pub fn nemesis(mut self, ms: u64, f: &str, node: Option<&str>, value: &str) -> Self {
        self.events.push((ms, events::nemesis(f, node, value)));
        self
    }

    pub fn sent_as(mut self, kind: &str, ms: u64, node: &str, value: &str) -> Self {
        let head = format!(r#""process":{},"f":"broadcast","value":"{value}","node":"{node}""#, self.process);
        self.process += 1;
        self.events.push((ms, format!(r#"{head},"type":"invoke""#)));
        self.events.push((ms, format!(r#"{head},"type":"{kind}""#)));
        self
    }

    /// Sends a message, acknowledged within the same millisecond.
    pub fn sent(self, ms: u64, node: &str, value: &str) -> Self {
        self.sent_as("ok", ms, node, value)
    }

    pub fn got(mut self, ms: u64, node: &str, value: &str) -> Self {
        self.events.push((
            ms,
            format!(r#""process":"node","type":"info","f":"deliver","value":"{value}","node":"{node}""#),
        ));
        self
    }

    /// Adds a line that matches no pattern of the protocol.
    pub fn unread(mut self, ms: u64, node: &str, line: &str) -> Self {
        self.events.push((
            ms,
            format!(r#""process":"node","type":"info","f":"unread","value":"{line}","node":"{node}""#),
        ));
        self
    }

    /// Adds such a line, in which the text before a byte is as before the messages of recognised deliveries.
    pub fn unread_from(mut self, ms: u64, node: &str, line: &str, message_at: usize) -> Self {
        self = self.unread(ms, node, line);
        self.events.last_mut().unwrap().1 += &format!(r#","offset":{message_at}"#);
        self
    }

    /// The node reports that the others removed it from the group.
    pub fn removed(mut self, ms: u64, node: &str) -> Self {
        self.events.push((
            ms,
            format!(r#""process":"node","type":"info","f":"removed","value":null,"node":"{node}""#),
        ));
        self
    }

    pub fn all_got(self, ms: u64, values: &[&str]) -> Self {
        let deliver = |chat: Chat, (at, value): (usize, &&str)| {
            ["A", "B", "C"].into_iter().fold(chat, |chat, node| chat.got(ms + at as u64, node, value))
        };
        values.iter().enumerate().fold(self, deliver)
    }

    /// Removes each node's deliveries of its own messages.
    pub fn without_own(mut self) -> Self {
        let event = |text: &str| serde_json::from_str::<serde_json::Value>(&format!("{{{text}}}")).unwrap();
        let named = |event: &serde_json::Value| (event["node"].to_string(), event["value"].to_string());
        let all: Vec<_> = self.events.iter().map(|(_, text)| event(text)).collect();
        let sent: BTreeSet<_> = all.iter().filter(|event| event["f"] == "broadcast").map(named).collect();
        let mut is_own = all.iter().map(|event| event["f"] == "deliver" && sent.contains(&named(event)));
        self.events.retain(|_| !is_own.next().unwrap());
        self
    }

    pub fn killed(mut self, node: &str, from: u64, until: u64) -> Self {
        self.events.extend(events::kill(node, [from, until]));
        self
    }

    pub fn paused(mut self, node: &str, from: u64, until: u64) -> Self {
        let (target, label) = (format!(r#"["{node}"]"#), format!("pause {node}"));
        self.events.extend(events::fault("pause", [from, until], &target, &label, ""));
        self
    }

    /// Adds a fault on all links of `node`.
    pub fn links(mut self, f: &str, node: &str, from: u64, until: u64) -> Self {
        let others = ["A", "B", "C"].into_iter().filter(|other| *other != node);
        let links: Vec<String> =
            others.flat_map(|other| [format!("\"{node}→{other}\""), format!("\"{other}→{node}\"")]).collect();
        let links = format!(r#","evidence":{{"links":[{}]}}"#, links.join(","));
        self.events.extend(events::fault(f, [from, until], "[]", &format!("{f} {node}"), &links));
        self
    }

    pub fn text(&self) -> String {
        let mut events = self.events.clone();
        events.push((10_000, r#""process":"nemesis","type":"info","f":"phase","value":"heal""#.into()));
        events.push((10_001, r#""process":"nemesis","type":"info","f":"phase","value":"settle""#.into()));
        events.push((20_000, r#""process":"nemesis","type":"info","f":"phase","value":"done""#.into()));
        // A stable sort, so that events at the same time keep their order.
        events.sort_by_key(|(ms, _)| *ms);
        let ready = if self.contract.contains("tells_ready") { "" } else { r#","tells_ready":true"# };
        let contract = format!(
            r#"{{"contract":{{"nodes":["A","B","C"],"settle_within_ms":5000{ready}{}{}}}}}"#,
            if self.contract.is_empty() { "" } else { "," },
            self.contract
        );
        events.insert(0, (0, format!(r#""process":"nemesis","type":"info","f":"run","value":{contract}"#)));
        let line = |(index, (ms, text)): (usize, &(u64, String))| {
            // Events within one millisecond are still sequential.
            format!("{{\"index\":{index},\"time\":{},{text}}}\n", ms * 1_000_000 + index as u64)
        };
        events.iter().enumerate().map(line).collect()
    }

    pub fn history(&self) -> History {
        let text = self.text();
        reader::read_from(text.as_bytes(), Path::new("chat.jsonl"))
            .unwrap_or_else(|error| panic!("{error}\n{text}"))
    }

    pub fn judge(&self) -> CheckResult {
        self.judge_as("total-order")
    }

    pub fn judge_as(&self, check: &str) -> CheckResult {
        find(check).unwrap().check(&self.history())
    }

    pub fn kinds(&self) -> Vec<&'static str> {
        let kinds: BTreeSet<_> = self.judge().violations.iter().map(|violation| violation.kind).collect();
        kinds.into_iter().collect()
    }

    /// The history without one event of a violation's evidence.
    pub fn without(&self, index: u64) -> Chat {
        let text = self.text();
        let gone = text.lines().nth(index as usize).unwrap().to_owned();
        let mut chat = self.clone();
        let tail = &gone[gone.find("\"process\"").unwrap()..gone.len() - 1];
        let at = chat.events.iter().position(|(_, event)| event == tail).unwrap();
        let (_, event) = chat.events.remove(at);
        // A completion without its invocation would be invalid.
        if event.contains("\"invoke\"") {
            let completion = chat
                .events
                .iter()
                .position(|(_, other)| other.starts_with(event.split(",\"type\"").next().unwrap()));
            chat.events.remove(completion.unwrap());
        }
        chat
    }
}
