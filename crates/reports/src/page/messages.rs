//! Messages that passed over the links, for diagrams.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

use crate::results::{ProofRow, Results};
use histories::history::History;
use histories::history::excerpts::Excerpt;
use histories::history::sent::{MESSAGES_FILE_NAME, SentWrite};

/// How long after an operation its node's messages may still be caused by it, and how long before it received
/// messages may affect it, ms.
const AROUND_MS: f64 = 1000.0;
/// Maximum number of arrows in a diagram.
const MOST: usize = 24;
/// A message is late if it spent at least this long in its link, ms.
pub(super) const LATE_MS: f64 = 50.0;

/// The link takes the time for `messages.csv` this much later than for the other files, unless it is held up between them; ms.
const LATER_MS: f64 = 0.1;
const HELD_UP_MS: f64 = 50.0;
/// The precision of `messages.csv`, ms.
const ROUNDED_MS: f64 = 0.001;

/// A message: a datagram, a piece of data of a connection, or the pieces of one excerpt.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The sender; see [`Messages::name`].
    pub from: u16,
    /// The receiver.
    pub to: u16,
    /// Length, bytes.
    pub bytes: u64,
    /// When the link received it, ms since the start of the run.
    pub sent_ms: f64,
    /// When the link delivered it; `None`: it was lost.
    pub received_ms: Option<f64>,
    /// What it says, if that was recorded.
    pub text: Option<Box<str>>,
}

impl Message {
    /// Its text, or else its length.
    pub(super) fn about(&self) -> String {
        self.text.as_deref().map_or_else(|| checks::counted(self.bytes, "byte"), str::to_owned)
    }

    fn is_odd(&self) -> bool {
        self.received_ms.is_none_or(|ms| ms - self.sent_ms >= LATE_MS)
    }
}

#[derive(Clone, Debug, Default)]
pub struct Messages {
    /// Node ids; messages refer to them by index. Empty if the file was not read.
    nodes: Vec<String>,
    /// In the order in which they were sent.
    list: Vec<Message>,
    /// When each row of the file was sent, in order, with the place of its message in `list`.
    pieces: Vec<(f64, usize)>,
}

impl Messages {
    /// Reads `messages.csv`. Skips invalid rows, and those of nodes that are not in `nodes`.
    pub fn read(mut file: impl BufRead, nodes: &[&str]) -> io::Result<Self> {
        let mut found =
            Messages { nodes: nodes.iter().map(|node| (*node).to_owned()).collect(), ..Self::default() };
        let mut line = Vec::new();
        while file.read_until(b'\n', &mut line)? > 0 {
            found.list.extend(std::str::from_utf8(&line).ok().and_then(|line| found.parse(line)));
            line.clear();
        }
        found.list.sort_by(|one, other| one.sent_ms.total_cmp(&other.sent_ms));
        found.pieces = found.list.iter().map(|message| message.sent_ms).zip(0..).collect();
        Ok(found)
    }

    /// Reads `excerpts.jsonl`, and makes one message of the pieces of each line. Skips lines that fit no message.
    pub fn add_excerpts(&mut self, file: impl BufRead) {
        let lines = file.split(b'\n').map_while(Result::ok);
        let excerpts: Vec<Excerpt> = lines.filter_map(|line| serde_json::from_slice(&line).ok()).collect();
        let of_one =
            |(number, it): (usize, &Excerpt)| Vec::from_iter(it.pieces.iter().map(|piece| (*piece, number)));
        let mut excerpt_of = vec![None; self.list.len()];
        for ((ns, bytes), number) in histories::sorted(excerpts.iter().enumerate().flat_map(of_one)) {
            let Excerpt { from, to, .. } = &excerpts[number];
            let mut later = self.sent_after((from, to), ns as f64 / 1e6, HELD_UP_MS);
            if let Some((_, at)) =
                later.find(|(_, at)| excerpt_of[*at].is_none() && self.list[*at].bytes == bytes)
            {
                excerpt_of[at] = Some(number);
            }
        }
        let (mut place_of, mut places) = (vec![None; excerpts.len()], Vec::new());
        for (piece, number) in std::mem::take(&mut self.list).into_iter().zip(excerpt_of) {
            let new = self.list.len();
            let place = number.map_or(new, |number| *place_of[number].get_or_insert(new));
            places.push(place);
            if let Some(whole) = self.list.get_mut(place) {
                whole.bytes = whole.bytes.saturating_add(piece.bytes);
                whole.received_ms =
                    whole.received_ms.zip(piece.received_ms).map(|(one, other)| one.max(other));
            } else {
                self.list.push(Message { text: number.map(|it| excerpts[it].text.as_str().into()), ..piece });
            }
        }
        self.pieces.iter_mut().for_each(|(_, at)| *at = places[*at]);
    }

    /// The pieces of a link that were sent at `ms`, or less than `within_ms` later.
    fn sent_after(&self, link: (&str, &str), ms: f64, within_ms: f64) -> impl Iterator<Item = (f64, usize)> {
        let first = self.pieces.partition_point(|(sent_ms, _)| *sent_ms < ms - ROUNDED_MS);
        let near =
            self.pieces[first..].iter().copied().take_while(move |(sent_ms, _)| *sent_ms < ms + within_ms);
        near.filter(move |(_, at)| (self.name(self.list[*at].from), self.name(self.list[*at].to)) == link)
    }

    fn parse(&self, line: &str) -> Option<Message> {
        let mut fields = line.trim_end().split(',');
        let mut node = || {
            let name = fields.next()?;
            u16::try_from(self.nodes.iter().position(|node| node == name)?).ok()
        };
        let (from, to) = (node()?, node()?);
        fields.next()?;
        let (bytes, sent, received) = (fields.next()?, fields.next()?, fields.next()?);
        let received_ms = if received.is_empty() { None } else { Some(finite(received)?) };
        Some(Message {
            from,
            to,
            bytes: bytes.parse().ok()?,
            sent_ms: finite(sent)?,
            received_ms,
            text: None,
        })
    }

    pub(super) fn nodes(&self) -> &[String] {
        &self.nodes
    }

    pub(super) fn list(&self) -> &[Message] {
        &self.list
    }

    /// For each message, the writes that were recognised in it. The two files have only the time in common, so a write is
    /// left out if that fits two messages.
    pub(super) fn carried<'h>(&self, history: Option<&'h History>) -> Vec<Vec<&'h SentWrite>> {
        let mut carried: Vec<Vec<&SentWrite>> = vec![Vec::new(); self.list.len()];
        for sent in history.and_then(|history| history.sent.as_ref()).into_iter().flat_map(|all| all.all()) {
            let mut of_link = self.sent_after((&sent.from, &sent.to), sent.time as f64 / 1e6, LATER_MS);
            if let Some((ms, at)) = of_link.next()
                && of_link.find(|(_, next)| *next != at).is_none_or(|(next_ms, _)| next_ms > ms)
            {
                carried[at].push(sent);
            }
        }
        carried.iter_mut().for_each(|writes| writes.sort_by_key(|&sent| (sent.time, &sent.write)));
        carried
    }

    /// Sentences about the messages of the run that are not here.
    pub(super) fn gaps(&self, results: &Results, history: Option<&History>) -> Vec<String> {
        let mut gaps = Vec::new();
        let sent = history.and_then(|history| history.sent.as_ref());
        if self.nodes.is_empty() {
            gaps.push(format!(
                "The messages between nodes are not known, as the run has no {MESSAGES_FILE_NAME}."
            ));
        } else if sent.is_none_or(|sent| sent.pieces(self.name(0), self.name(1)).is_none()) {
            gaps.push(format!(
                "{MESSAGES_FILE_NAME} is not known to be complete, so messages may be missing."
            ));
        } else if let Some(counts) =
            results.messages.filter(|counts| counts.of_servers > self.list.len() as u64)
        {
            let others = checks::counted(counts.of_servers - self.list.len() as u64, "message");
            gaps.push(format!("Of {others} that passed no link, such as those to and from services, only the number is known."));
        }
        if !results.bypasses.is_empty() {
            gaps.push(
                "Some connections between nodes bypassed the links, and their messages were not recorded."
                    .to_owned(),
            );
        }
        gaps
    }

    pub fn name(&self, node: u16) -> &str {
        self.nodes.get(usize::from(node)).map_or("?", String::as_str)
    }

    pub fn near(&self, from: &str, to: &str, sent_ms: f64) -> Option<&Message> {
        /// Tolerance: the link timestamps each message twice.
        const APART_MS: f64 = 2.0;
        let apart = |(ms, _): &(f64, usize)| (ms - sent_ms).abs();
        let near = self.sent_after((from, to), sent_ms - APART_MS, 2.0 * APART_MS);
        near.min_by(|one, other| apart(one).total_cmp(&apart(other))).map(|(_, at)| &self.list[at])
    }

    /// Selects the messages most relevant to these operations, in the order in which they were sent: for each
    /// operation, the first message that its node sent to each other node after the start, and the last one
    /// it received from each before the end. If there are too many, lost and late ones take precedence.
    pub fn relevant_to(&self, ops: &[&ProofRow]) -> Vec<&Message> {
        let spans: Vec<Span> = ops.iter().filter_map(|op| self.span(op)).collect();
        let mut sent: BTreeMap<(usize, u16), &Message> = BTreeMap::new();
        let mut got: BTreeMap<(usize, u16), &Message> = BTreeMap::new();
        for message in &self.list {
            for (at, span) in spans.iter().enumerate() {
                if message.from == span.node && (span.from..=span.until).contains(&message.sent_ms) {
                    let known = sent.entry((at, message.to)).or_insert(message);
                    if message.sent_ms < known.sent_ms {
                        *known = message;
                    }
                }
                let Some(received) = message.received_ms.filter(|_| message.to == span.node) else {
                    continue;
                };
                if (span.heard_from..=span.heard_until).contains(&received) {
                    let known = got.entry((at, message.from)).or_insert(message);
                    if Some(received) > known.received_ms {
                        *known = message;
                    }
                }
            }
        }
        let mut chosen: Vec<&Message> = sent.into_values().chain(got.into_values()).collect();
        chosen.sort_by(|one, other| {
            one.sent_ms
                .total_cmp(&other.sent_ms)
                .then_with(|| (one.from, one.to).cmp(&(other.from, other.to)))
        });
        chosen.dedup_by(|one, other| std::ptr::eq(*one, *other));
        if chosen.len() > MOST {
            chosen.sort_by_key(|message| !message.is_odd());
            chosen.truncate(MOST);
            chosen.sort_by(|one, other| one.sent_ms.total_cmp(&other.sent_ms));
        }
        chosen
    }

    fn span(&self, op: &ProofRow) -> Option<Span> {
        let name = op.node.as_ref()?;
        let node = u16::try_from(self.nodes.iter().position(|node| node == name)?).ok()?;
        let end = op.returned_ms.unwrap_or(op.invoked_ms);
        // Only operations that change something cause messages after their end.
        let changes = op.process.is_some() && op.spec().mutates();
        let until = if changes { end + AROUND_MS } else { end };
        Some(Span {
            node,
            from: op.invoked_ms,
            until,
            heard_from: op.invoked_ms - AROUND_MS,
            heard_until: end,
        })
    }
}

/// The periods in which an operation's node may send or receive messages related to it.
struct Span {
    node: u16,
    from: f64,
    until: f64,
    heard_from: f64,
    heard_until: f64,
}

fn finite(text: &str) -> Option<f64> {
    text.parse::<f64>().ok().filter(|value| value.is_finite() && *value >= 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(process: Option<u64>, node: &str, invoked_ms: f64, returned_ms: f64) -> ProofRow {
        let row = serde_json::json!({"op": 1, "process": process, "node": node, "f": "write", "key": "k", "value": 1,
            "version": null, "outcome": "ok", "invoked_ms": invoked_ms, "returned_ms": returned_ms});
        serde_json::from_value(row).unwrap()
    }

    fn shown(messages: &Messages, ops: &[&ProofRow]) -> Vec<String> {
        let show = |message: &&Message| {
            let (from, to) = (messages.name(message.from), messages.name(message.to));
            format!("{from}>{to} {}", message.sent_ms)
        };
        messages.relevant_to(ops).iter().map(show).collect()
    }

    #[test]
    fn the_first_messages_sent_and_the_last_received_are_selected() {
        let file = "from,to,kind,bytes,sent_ms,received_ms\nA,B,tcp,9,5.0,5.1\nA,B,tcp,9,10.5,\nA,B,tcp,9,11.0,11.1\n\
            A,C,tcp,9,900.0,900.2\nC,A,tcp,9,2.0,12.0\nB,A,tcp,9,10.0,10.1\nB,A,tcp,9,11.2,11.3\nB,C,tcp,9,11.2,11.3\n\
            Z,A,tcp,9,11.2,11.3\nA,B,tcp,nine,11.2,11.3\nA,B,tcp,9,inf,\nA,B,tcp\n\n\u{fffd}";
        let messages = Messages::read(file.as_bytes(), &["A", "B", "C"]).unwrap();
        assert_eq!(messages.list.len(), 8);
        let write = op(Some(1), "A", 10.0, 20.0);
        assert_eq!(shown(&messages, &[&write]), ["C>A 2", "A>B 10.5", "B>A 11.2", "A>C 900"]);
        let read = ProofRow { f: "read".into(), ..write.clone() };
        assert_eq!(shown(&messages, &[&read]), ["C>A 2", "A>B 10.5", "B>A 11.2"]);
        assert_eq!(messages.relevant_to(&[&write])[1].received_ms, None);
        let delivery = op(None, "C", 12.0, 12.0);
        assert_eq!(shown(&messages, &[&delivery]), ["B>C 11.2"]);
        assert!(messages.relevant_to(&[&op(Some(1), "Z", 10.0, 20.0)]).is_empty());
    }

    #[test]
    fn the_pieces_of_an_excerpt_are_one_message_that_has_arrived_with_the_last() {
        let file =
            "A,B,tcp,90,1.0,1.1\nA,B,tcp,90,1.0,1.2\nA,B,tcp,5,1.5,1.6\nA,B,tcp,8,9.0,9.5\nA,B,tcp,7,9.1,\n";
        let mut messages = Messages::read(file.as_bytes(), &["A", "B"]).unwrap();
        let excerpts = r#"{"from":"A","to":"B","pieces":[[999000,90],[9050000,7]],"text":"second"}
            {"from":"A","to":"B","pieces":[[990000,90],[1400000,8]],"text":"first"}
            {"from":"B","to":"A","pieces":[[1400000,5]],"text":"of another link"}
            {"from":"#;
        messages.add_excerpts(excerpts.as_bytes());
        let all = Vec::from_iter(
            messages.list.iter().map(|it| format!("{} {} {:?}", it.about(), it.bytes, it.received_ms)),
        );
        assert_eq!(all, ["first 98 Some(9.5)", "second 97 None", "5 bytes 5 Some(1.6)"]);
        assert_eq!(messages.near("A", "B", 9.0).unwrap().about(), "first");
    }

    #[test]
    fn lost_messages_are_preferred_if_there_are_too_many() {
        let row = |at: usize| {
            format!("A,{at},udp,1,{at}.0,{}\n", if at == 40 { String::new() } else { format!("{at}.5") })
        };
        let file: String = (0..60).map(row).collect();
        let names: Vec<String> = (0..60).map(|at| at.to_string()).collect();
        let nodes: Vec<&str> = names.iter().map(String::as_str).chain(["A"]).collect();
        let messages = Messages::read(file.as_bytes(), &nodes).unwrap();
        let chosen = messages.relevant_to(&[&op(Some(1), "A", 0.0, 100.0)]);
        assert_eq!(chosen.len(), MOST);
        assert!(chosen.iter().any(|message| message.received_ms.is_none()));
    }
}
