//! Records which messages between nodes carried which writes, and how they were answered: `sent.jsonl`.
//!
//! A write is recognised by its value, which is unique in a run, and by its key if the value is a number (see
//! [`WrittenValues`]). So it is found in any text format and in the usual binary ones, but not in compressed or encrypted traffic.

mod excerpt;
mod exchange;
mod followed;
mod framing;
mod stream;
mod transcript;

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use exchange::Exchange;
pub use followed::FirstMessage;
use followed::Followed;
use parking_lot::Mutex;
use stream::{FoundWrite, Stream};
use transcript::Transcript;

use crate::load::{WrittenValues, is_binary};
use histories::history::Value;
use histories::history::hash::FastMap;
use histories::history::routed::Routed;
use histories::history::sent::{
    ANSWERED_WITHIN_NS, MAX_ANSWERS, MAX_REPEATS, SentEnd, SentWrite, SentWrites, word_of,
};
use network::{Network, Piece};

/// How often the data is searched during the load.
const INTERVAL: Duration = Duration::from_millis(100);
/// The most data searched per second, bytes, on average. Searching more would slow down the load.
pub const MAX_RATE: f64 = 1.5e6;
/// How much more may pass at once, for example after an outage, bytes.
const MAX_BURST: f64 = 16e6;
/// A connection is forgotten after this time without data.
const FORGOTTEN_AFTER: Duration = Duration::from_nanos(ANSWERED_WITHIN_NS);
/// A message of text can have this many other bytes, for example its length.
const MAX_FRAMING: usize = 8;
/// The most messages recorded.
const MAX_ROWS: usize = 200_000;
const MAX_EXCERPTS: usize = 100_000;

/// How many of the latest passages are kept.
const MAX_LATEST: usize = 128;

/// The first message with a write that a node has sent into a link, whether it arrives or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passage {
    /// The hash of the write.
    pub write: u64,
    pub from: Arc<str>,
    pub to: Arc<str>,
    pub at: Instant,
}

/// What is searched, and for what.
pub struct SearchScope<'a> {
    /// The links.
    pub network: &'a Network,
    /// What clients have written.
    pub written: &'a WrittenValues,
    /// The start of the history.
    pub epoch: Instant,
}

/// The writes seen on links.
pub struct TrafficLog {
    path: PathBuf,
    seen: Mutex<SearchState>,
}

struct SearchState {
    links: Vec<LinkTraffic>,
    /// The index of each link, by sender and receiver.
    indices: FastMap<(String, String), usize>,
    /// By the link from the node that opened the connection, and the number of the connection.
    exchanges: FastMap<(usize, u64), Exchange>,
    /// Data that may have been copied before older data of another link, with the index of its link.
    recent: Vec<(usize, Piece)>,
    /// See [`TrafficLog::latest`].
    latest: VecDeque<Passage>,
    rows: Rows,
    excerpts: Option<(Transcript, Rows)>,
    /// By the hash of the write or key.
    followed: FastMap<u64, Followed>,
    /// Whether data was skipped.
    has_gaps: bool,
    /// Whether data was compressed, encrypted or binary.
    has_encoded: bool,
    /// Whether there may have been other writes that were not recognised.
    has_unread: bool,
}

/// What one node sent another.
struct LinkTraffic {
    from: Arc<str>,
    to: Arc<str>,
    /// The index of the link in the other direction.
    back: usize,
    /// How often each write was recorded, by its hash: in messages that are no answers, and in answers.
    recorded: FastMap<u64, [u8; 2]>,
}

struct Rows {
    out: BufWriter<File>,
    count: usize,
    result: io::Result<()>,
}

impl TrafficLog {
    /// Creates the file.
    pub fn create(path: &Path) -> io::Result<Self> {
        let seen = SearchState {
            links: Vec::new(),
            indices: FastMap::default(),
            exchanges: FastMap::default(),
            recent: Vec::new(),
            latest: VecDeque::new(),
            rows: Rows::create(path)?,
            excerpts: None,
            followed: FastMap::default(),
            has_gaps: false,
            has_encoded: false,
            has_unread: false,
        };
        Ok(TrafficLog { path: path.to_owned(), seen: Mutex::new(seen) })
    }

    /// Also records what each message says, in a file of its own.
    pub fn keep_excerpts(&mut self, path: &Path) -> io::Result<()> {
        self.seen.get_mut().excerpts = Some((Transcript::default(), Rows::create(path)?));
        Ok(())
    }

    /// Searches what passed the links since the last call, and calls `each` with every write found: sender, receiver and
    /// the write's hash. Returns the number of bytes.
    pub fn search(&self, scope: &SearchScope<'_>, mut each: impl FnMut(&str, &str, u64)) -> usize {
        let mut seen = self.seen.lock();
        let seen = &mut *seen;
        let (now, mut bytes) = (Instant::now(), 0);
        let is_complete = scope.network.tap(|from, to, pieces| {
            let link = seen.link(from, to);
            bytes += pieces.iter().map(|piece| piece.bytes.len()).sum::<usize>();
            seen.recent.extend(pieces.into_iter().map(|piece| (link, piece)));
        });
        // The links are read one after the other, so a request could otherwise be seen after its answer.
        seen.recent.sort_by_key(|(_, piece)| piece.at);
        let complete = seen.recent.partition_point(|(_, piece)| piece.at <= now);
        let mut recent = std::mem::take(&mut seen.recent);
        for (link, piece) in recent.drain(..complete) {
            for write in seen.read(link, &piece, scope) {
                each(&seen.links[link].from, &seen.links[link].to, write.hash);
            }
        }
        seen.recent = recent;
        seen.forget(|exchange| exchange.last_at.elapsed() >= FORGOTTEN_AFTER);
        seen.record_excerpts(scope.epoch.elapsed().saturating_sub(FORGOTTEN_AFTER));
        if !is_complete {
            seen.skip();
        }
        bytes
    }

    /// The latest passages up to now, in order of time, of the writes of which all passages are still known.
    pub fn latest(&self, scope: &SearchScope<'_>) -> Vec<Passage> {
        // The caller has other things to do on time, so it does not wait for a search that has much to catch up with.
        if self.seen.is_locked() {
            return Vec::new();
        }
        self.search(scope, |_, _, _| {});
        let seen = self.seen.lock();
        let mut known: FastMap<u64, usize> = FastMap::default();
        seen.latest.iter().for_each(|passage| *known.entry(passage.write).or_default() += 1);
        known.retain(|write, count| {
            *count == seen.links.iter().filter(|link| link.recorded.contains_key(write)).count()
        });
        seen.latest.iter().filter(|passage| known.contains_key(&passage.write)).cloned().collect()
    }

    /// Notes the messages that carry `value` from now on. See [`Self::passages`].
    pub fn follow(&self, value: &Value) {
        self.seen.lock().followed.entry(WrittenValues::hash_of(value)).or_default();
    }

    /// [`Self::follow`], for the messages that name a key and the answers to them.
    pub fn follow_key(&self, key: &Value) {
        self.seen
            .lock()
            .followed
            .insert(WrittenValues::hash_of(key), Followed::key(word_of(key.plain().as_bytes())));
    }

    /// The first message on each link with a value that is followed, in order of time. Ends following it.
    pub fn passages(&self, value: &Value) -> Vec<FirstMessage> {
        self.seen.lock().followed.remove(&WrittenValues::hash_of(value)).unwrap_or_default().messages
    }

    /// The number of links on which a value that is followed was seen.
    pub fn passage_count(&self, value: &Value) -> usize {
        self.seen
            .lock()
            .followed
            .get(&WrittenValues::hash_of(value))
            .map_or(0, |followed| followed.messages.len())
    }

    /// Forgets the connections, so that a resent write is found again. Keeps those with an outstanding response, which would
    /// otherwise seem unanswered.
    pub fn restart(&self) {
        self.seen.lock().forget(|exchange| !exchange.awaits_answer());
    }

    /// What was seen so far.
    ///
    /// # Errors
    /// The file cannot be written or read.
    pub fn so_far(&self, scope: &SearchScope<'_>) -> io::Result<SentWrites> {
        self.search(scope, |_, _, _| {});
        let mut seen = self.seen.lock();
        seen.rows.out.flush()?;
        let recorded = seen.rows.out.get_ref().metadata()?.len();
        let unrecorded: Vec<SentWrite> = seen.exchanges.values().flat_map(Exchange::all).collect();
        let is_complete = seen.is_complete();
        drop(seen);
        let file = BufReader::new(File::open(&self.path)?.take(recorded));
        Ok(SentWrites::read(file)?.and(unrecorded, is_complete))
    }

    /// Searches what is left, and completes the file. `is_every_message_listed`: whether `messages.csv` is complete.
    pub fn end(&self, scope: &SearchScope<'_>, is_every_message_listed: bool) -> io::Result<()> {
        self.search(scope, |_, _, _| {});
        scope.network.untap();
        let mut seen = self.seen.lock();
        seen.forget(|_| true);
        let end = SentEnd { is_complete: seen.is_complete(), is_every_message_listed };
        seen.rows.write(&end);
        seen.rows.end()?;
        seen.record_excerpts(Duration::MAX);
        seen.excerpts.as_mut().map_or(Ok(()), |(_, rows)| rows.end())
    }

    /// Records what the router has counted. `has_others`: writes may have passed a service, where they are not searched.
    pub fn routed(&self, routed: &Routed, has_others: bool) {
        let mut seen = self.seen.lock();
        seen.rows.write(routed);
        seen.has_unread |= has_others;
    }

    /// Whether nodes sent each other compressed, encrypted or binary data, in which no write is recognised.
    pub fn has_encoded(&self) -> bool {
        self.seen.lock().has_encoded
    }

    /// Searches the traffic until the future is dropped, or until there is too much of it.
    pub async fn watch(&self, scope: &SearchScope<'_>) {
        let (began, mut bytes) = (Instant::now(), 0);
        loop {
            bytes += self.search(scope, |_, _, _| {});
            let is_too_much = bytes as f64 > MAX_BURST + MAX_RATE * began.elapsed().as_secs_f64();
            if is_too_much {
                self.seen.lock().skip();
            }
            if self.seen.lock().has_gaps {
                return scope.network.untap();
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

/// Whether data may have writes that are not recognised: it is compressed, encrypted or in a binary format. A text
/// after a binary length does not count.
fn is_encoded(bytes: &[u8]) -> bool {
    const GZIP: &[u8] = &[0x1f, 0x8b, 0x08];
    if !is_binary(bytes) {
        return false;
    }
    let others = bytes.chunks(1).filter(|byte| is_binary(byte)).count();
    others > MAX_FRAMING && others * 5 > bytes.len() || excerpt::find(bytes, GZIP).is_some()
}

impl SearchState {
    /// The index of a link.
    fn link(&mut self, from: &str, to: &str) -> usize {
        if let Some(index) = self.indices.get(&(from.to_owned(), to.to_owned())) {
            return *index;
        }
        let index = self.links.len();
        for (from, to, back) in [(from, to, index + 1), (to, from, index)] {
            self.indices.insert((from.to_owned(), to.to_owned()), self.links.len());
            self.links.push(LinkTraffic {
                from: from.into(),
                to: to.into(),
                back,
                recorded: FastMap::default(),
            });
        }
        index
    }

    /// Searches a piece of data. Returns the writes in it, without their messages.
    fn read(&mut self, link: usize, piece: &Piece, scope: &SearchScope<'_>) -> Vec<FoundWrite> {
        let LinkTraffic { from, to, back, recorded } = &mut self.links[link];
        let time = piece.at.saturating_duration_since(scope.epoch).as_nanos();
        let time = u64::try_from(time).unwrap_or(u64::MAX);
        if let Some((transcript, _)) = self.excerpts.as_mut().filter(|(_, rows)| rows.count < MAX_EXCERPTS) {
            transcript.read((link, [from, to]), piece, time);
        }
        self.has_encoded = self.has_encoded || is_encoded(&piece.bytes);
        self.has_unread = self.has_unread || self.has_encoded || scope.written.has_joined_words(&piece.bytes);
        let opener = if piece.is_opener { link } else { *back };
        let mut exchange = piece.connection.map(|connection| {
            let exchange = self.exchanges.entry((opener, connection));
            exchange.or_insert_with(|| Exchange::new(piece.at, self.has_gaps))
        });
        let mut found = match &mut exchange {
            Some(exchange) => {
                exchange.last_at = piece.at;
                match piece.is_opener {
                    true => exchange.ask(&piece.bytes, scope.written),
                    false => exchange.answer(&piece.bytes, time, scope.written),
                }
            }
            None => Stream::default().find(&piece.bytes, None, scope.written),
        };
        // The next number may be further from its key, or touch it.
        let has_binary = found.iter().any(|found| found.is_binary);
        self.has_unread |= has_binary || exchange.as_ref().is_some_and(|exchange| exchange.is_pipelined);
        for (hash, followed) in &mut self.followed {
            followed.note([from, to], piece, found.iter().any(|one| one.hash == *hash));
        }
        let mut done = Vec::new();
        for one in &mut found {
            if !recorded.contains_key(&one.hash) {
                let (from, to) = (Arc::clone(from), Arc::clone(to));
                self.latest.push_back(Passage { write: one.hash, from, to, at: piece.at });
                if self.latest.len() > MAX_LATEST {
                    self.latest.pop_front();
                }
            }
            let times = &mut recorded.entry(one.hash).or_default()[usize::from(one.asked.is_some())];
            if usize::from(*times) < if one.asked.is_some() { MAX_ANSWERS } else { MAX_REPEATS } {
                *times += 1;
                let sent = SentWrite {
                    time,
                    from: Arc::clone(from),
                    to: Arc::clone(to),
                    write: Arc::clone(&one.word),
                    message: std::mem::take(&mut one.message),
                    asked: one.asked.take(),
                    answer: None,
                    // Responses to requests of the non-opening node are not matched.
                    unclear: !piece.is_opener
                        && exchange.as_ref().is_some_and(|exchange| !exchange.is_http()),
                    lost: piece.is_lost,
                };
                match &mut exchange {
                    Some(exchange) if piece.is_opener => exchange.add(one, sent),
                    _ => done.push(sent),
                }
            }
        }
        if let Some(exchange) = exchange {
            exchange.take_done(!piece.is_opener, &mut done);
        }
        self.record(done);
        found
    }

    fn record(&mut self, sent: Vec<SentWrite>) {
        for row in sent {
            let is_full = self.rows.count >= MAX_ROWS;
            self.has_gaps |= is_full;
            if !is_full {
                self.rows.write(&row);
            }
        }
    }

    /// Records those that are complete, or whose connection has been idle `since` that time of the run.
    fn record_excerpts(&mut self, since: Duration) {
        if let Some((transcript, rows)) = &mut self.excerpts {
            transcript.forget(since.as_nanos().try_into().unwrap_or(u64::MAX));
            transcript.done.drain(..).for_each(|excerpt| rows.write(&excerpt));
        }
    }

    /// Records what is known of connections, and forgets all but the number of messages that were not answered.
    fn forget(&mut self, which: impl Fn(&Exchange) -> bool) {
        let mut ended = Vec::new();
        self.exchanges.retain(|_, exchange| {
            let is_kept = !which(exchange);
            if !is_kept {
                ended.extend(exchange.end());
            }
            is_kept || !exchange.is_at_rest()
        });
        self.record(ended);
    }

    /// Data is skipped from now on: requests and answers can no longer be counted.
    fn skip(&mut self) {
        self.forget(|_| true);
        self.record_excerpts(Duration::MAX);
        self.exchanges.clear();
        self.has_gaps = true;
    }

    /// Whether every write sent as text was recognised.
    fn is_complete(&self) -> bool {
        !self.has_gaps && !self.has_unread
    }
}

impl Rows {
    fn create(path: &Path) -> io::Result<Self> {
        Ok(Rows { out: BufWriter::with_capacity(64 << 10, File::create(path)?), count: 0, result: Ok(()) })
    }

    fn end(&mut self) -> io::Result<()> {
        std::mem::replace(&mut self.result, Ok(()))?;
        self.out.flush()
    }

    fn write(&mut self, row: &impl serde::Serialize) {
        self.count += 1;
        if self.result.is_ok() {
            let written = serde_json::to_writer(&mut self.out, row).map_err(io::Error::from);
            self.result = written.and_then(|()| self.out.write_all(b"\n"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_messages_are_recognised() {
        let text = b"POST /replicate HTTP/1.1\r\n\r\n{\"key\":\"k17\",\"value\":100432}";
        let framed = [&[0, 0, 0, 60][..], text].concat();
        let zipped =
            [b"POST /sync HTTP/1.1\r\nContent-Encoding: gzip\r\n\r\n", &[0x1f, 0x8b, 8, 0, 1, 2][..]]
                .concat();
        let packed: Vec<u8> = (0..200).map(|at: u8| at.wrapping_mul(37)).collect();
        let is = [text.to_vec(), framed, "{\"name\":\"Zoë\"}".into(), zipped, packed]
            .map(|bytes| is_encoded(&bytes));
        assert_eq!(is, [false, false, false, true, true]);
    }
}
