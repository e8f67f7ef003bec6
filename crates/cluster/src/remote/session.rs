//! The harness's end of the connection to an agent.

use std::collections::BTreeMap;
use std::io::{BufReader, Write as _};
use std::marker::PhantomData;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tracer::{Counts, Loss};

use super::protocol::{Call, Host, NODE, Order, PULSE, Report, frame, read_frame};
use super::ssh::{self, Ssh};
use crate::log::Log;
use crate::{Change, CpuWaits, Tracing};

/// A host that is silent for this long is lost. That is less than the lease, so no run goes on with a host that has cleaned up.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// How long an agent that is not silent may take for an answer, which can be behind files on a slow line.
const ANSWER_LIMIT: Duration = Duration::from_secs(120);
/// How long a host may take to clean up.
const CLEAN_LIMIT: Duration = Duration::from_secs(10);
/// How many frames may wait for ssh.
const QUEUE: usize = 16;
const LOG_LIMIT: u64 = 1 << 20;

/// Gets the reports of one process. It is dropped when the process has ended; `None`: the host is lost.
pub(super) type Follower = Box<dyn FnMut(Option<(Report, Vec<u8>)>) + Send>;

type Answer = Result<serde_json::Value, String>;

/// A node's place on a host. Dropping it ends all that runs there, and removes all that was put there.
pub struct Session {
    destination: String,
    host: Host,
    /// Distinguishes its threads from those of other hosts.
    number: usize,
    line: Arc<Line>,
    /// What is known about the node's files and address.
    pub(super) shipped: Mutex<Shipped>,
}

#[derive(Debug, Default)]
pub(super) struct Shipped {
    /// The address on which the node is to listen.
    pub address: Option<Ipv4Addr>,
    /// The folder here of which the node's directory is a copy.
    pub copied: Option<PathBuf>,
    /// Folders whose content is the user's project.
    pub projects: Vec<PathBuf>,
    /// The variable that names a file here, to which the node is to write.
    pub followed: Option<String>,
    /// Files and folders that commands have named, and that the host has by now.
    pub named: Vec<PathBuf>,
}

/// What the threads of a session share.
struct Line {
    ssh: Ssh,
    calls: AtomicU64,
    state: Mutex<State>,
    followers: Mutex<BTreeMap<String, Follower>>,
}

struct State {
    /// `None` once the session has ended.
    outbox: Option<SyncSender<Vec<u8>>>,
    awaited: BTreeMap<u64, Sender<Answer>>,
    heard: Instant,
    longest_silence: Duration,
    cpu_waits: BTreeMap<String, Vec<(i32, Duration)>>,
    lost: Option<String>,
}

/// An answer that is on its way.
pub struct Pending<T> {
    line: Arc<Line>,
    answer: Receiver<Answer>,
    kind: PhantomData<T>,
}

impl<T: DeserializeOwned> Pending<T> {
    /// # Errors
    /// What the agent says, or that the host is lost.
    pub fn wait(self) -> Result<T, String> {
        match self.answer.recv_timeout(ANSWER_LIMIT) {
            // Whatever a host says is shown as text.
            Ok(Err(why)) => Err(why.replace(char::is_control, " ")),
            Ok(Ok(value)) => serde_json::from_value(value).map_err(|error| error.to_string()),
            Err(_) => {
                self.line.lose("it did not answer".to_owned());
                Err("its host is lost".to_owned())
            }
        }
    }
}

impl Session {
    /// Starts an agent at `destination`, the `number`th of a run. What ssh complains of goes to the file `log`.
    ///
    /// # Errors
    /// A sentence with the remedy, of which the host is the subject.
    pub fn open(
        destination: &str,
        number: usize,
        (log, epoch): (&Path, Instant),
        is_interrupted: &(dyn Fn() -> bool + Sync),
    ) -> Result<Self, String> {
        let log = Log::create(log, LOG_LIMIT, epoch).map_err(|error| format!("has no log: {error}"))?;
        let (ssh, input, output) = ssh::start(destination, log, is_interrupted)?;
        let (outbox, frames) = mpsc::sync_channel(QUEUE);
        let state = State {
            outbox: Some(outbox),
            awaited: BTreeMap::new(),
            heard: Instant::now(),
            longest_silence: Duration::ZERO,
            cpu_waits: BTreeMap::new(),
            lost: None,
        };
        let line = Arc::new(Line { ssh, calls: 0.into(), state: state.into(), followers: Mutex::default() });
        let (reading, watching) = (Arc::clone(&line), Arc::clone(&line));
        std::thread::spawn(move || write(input, &frames));
        std::thread::spawn(move || reading.read(output));
        std::thread::spawn(move || watching.watch());
        let destination = destination.to_owned();
        let mut session =
            Self { destination, host: Host::default(), number, line, shipped: Mutex::default() };
        session.host =
            session.ask(Call::Describe).wait().map_err(|why| format!("did not describe itself: {why}"))?;
        Ok(session)
    }

    /// As the user has named it.
    pub fn destination(&self) -> &str {
        &self.destination
    }

    pub fn host(&self) -> &Host {
        &self.host
    }

    /// The addresses at which ssh looks for the host.
    pub fn ssh_addresses(&self) -> Vec<Ipv4Addr> {
        ssh::addresses(&self.destination)
    }

    /// The node's own directory on the host.
    pub fn directory(&self) -> PathBuf {
        self.host.folder.join(NODE)
    }

    /// Sends a call without waiting for its answer, so that several hosts can work at once.
    pub fn ask<T>(&self, call: Call) -> Pending<T> {
        let (number, (tell, answer)) = (self.line.calls.fetch_add(1, Ordering::Relaxed), mpsc::channel());
        let mut state = self.line.state.lock();
        if state.outbox.is_some() {
            state.awaited.insert(number, tell);
        }
        drop(state);
        self.send(&Order::Call(number, call), &[]);
        Pending { line: Arc::clone(&self.line), answer, kind: PhantomData }
    }

    /// What cannot be sent shows as the loss of the host.
    pub(super) fn send(&self, order: &Order, bytes: &[u8]) {
        let outbox = self.line.state.lock().outbox.clone();
        match frame(order, bytes) {
            Ok(frame) => drop(outbox.map(|outbox| outbox.send(frame))),
            Err(error) => self.line.lose(error.to_string()),
        }
    }

    pub(super) fn follow(&self, name: &str, follower: Follower) {
        self.line.followers.lock().insert(name.to_owned(), follower);
        if self.lost().is_some() {
            self.line.tell_of_loss();
        }
    }

    pub(super) fn is_followed(&self, name: &str) -> bool {
        self.line.followers.lock().contains_key(name)
    }

    /// As of the agent's last pulse.
    pub(crate) fn cpu_waits(&self, name: &str) -> CpuWaits {
        /// Linux has no greater thread id (proc_sys_kernel(5)).
        const IDS: i32 = 1 << 22;
        let waits = self.line.state.lock().cpu_waits.get(name).cloned().unwrap_or_default();
        let first = (self.number as i32 + 1).saturating_mul(IDS);
        waits
            .into_iter()
            .map(|(thread, waited)| CpuWaits::of_thread(first.saturating_add(thread), waited))
            .collect()
    }

    /// Why the host is lost, if it is.
    pub fn lost(&self) -> Option<String> {
        self.line.state.lock().lost.clone()
    }

    /// Gives the host up, as it has not done what the run relies on.
    pub fn give_up(&self, why: String) {
        self.line.lose(why);
    }

    /// The longest time without a word from the agent since the last call.
    pub fn take_longest_silence(&self) -> Duration {
        std::mem::take(&mut self.line.state.lock().longest_silence)
    }

    /// Lets the host clean up, and waits for that. Returns whether it has.
    pub fn close(&self) -> bool {
        // The end of its input ends the agent.
        self.line.state.lock().outbox = None;
        let has_ended = self.line.ssh.end(CLEAN_LIMIT);
        self.line.tell_of_loss();
        has_ended
    }
}

/// A host that does not obey is given up, as the history would name a fault that did not happen.
impl Tracing for Session {
    fn change(&self, change: Change) {
        self.ask(Call::Change(change)).wait().unwrap_or_else(|why| self.give_up(why));
    }

    fn counts(&self) -> Counts {
        self.ask(Call::CountCalls).wait().unwrap_or_default()
    }

    fn lose_power(&self, torn: Option<u64>) -> Result<Loss, String> {
        let (mut loss, ages): (Loss, Vec<Option<Duration>>) = self.ask(Call::LosePower(torn)).wait()?;
        for (file, age) in loss.files.iter_mut().zip(ages) {
            file.last_synced = age.and_then(|age| Instant::now().checked_sub(age));
        }
        Ok(loss)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.close();
    }
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "session at {}", self.destination)
    }
}

fn write(mut input: ChildStdin, frames: &Receiver<Vec<u8>>) {
    loop {
        let next = match frames.recv_timeout(PULSE) {
            Ok(frame) => Ok(frame),
            Err(RecvTimeoutError::Timeout) => frame(&Order::Pulse, &[]),
            Err(RecvTimeoutError::Disconnected) => return,
        };
        if next.and_then(|frame| input.write_all(&frame)).is_err() {
            return;
        }
    }
}

impl Line {
    fn read(&self, mut output: BufReader<ChildStdout>) {
        let error = loop {
            let (report, bytes) = match read_frame::<Report>(&mut output) {
                Ok(frame) => frame,
                Err(error) => break error,
            };
            let mut state = self.state.lock();
            state.longest_silence = state.longest_silence.max(state.heard.elapsed());
            state.heard = Instant::now();
            let (name, is_last) = match report {
                Report::Pulse(waits) => {
                    state.cpu_waits = waits;
                    continue;
                }
                Report::Answer(number, answer) => {
                    // Nobody may be waiting any more.
                    drop(state.awaited.remove(&number).map(|tell| tell.send(answer)));
                    continue;
                }
                Report::Broken(why) => {
                    drop(state);
                    return self.lose(why.replace(char::is_control, " "));
                }
                Report::Started(ref name, ref pid) => (name.clone(), pid.is_err()),
                Report::Output(ref name, _) => (name.clone(), false),
                Report::Exited { ref name, .. } => (name.clone(), true),
            };
            drop(state);
            let mut followers = self.followers.lock();
            followers.get_mut(&name).into_iter().zip([(report, bytes)]).for_each(|(tell, it)| tell(Some(it)));
            if is_last {
                followers.remove(&name);
            }
        };
        if error.kind() != std::io::ErrorKind::UnexpectedEof {
            return self.lose(error.to_string());
        }
        // Its last words come a moment later.
        std::thread::sleep(Duration::from_millis(100));
        self.lose(format!("its connection ended{}", self.ssh.last_words()));
    }

    /// A cut cable ends no connection; only silence shows it.
    fn watch(&self) {
        loop {
            std::thread::sleep(PULSE);
            let state = self.state.lock();
            if state.outbox.is_none() {
                return;
            }
            if state.heard.elapsed() > LOST_AFTER {
                drop(state);
                return self.lose(format!("nothing was heard of it for {} s", LOST_AFTER.as_secs()));
            }
        }
    }

    /// Ends the session, unless it has ended already.
    fn lose(&self, why: String) {
        let mut state = self.state.lock();
        state.awaited.clear();
        if state.outbox.take().is_none() {
            return;
        }
        state.lost = Some(why);
        drop(state);
        self.ssh.end(Duration::ZERO);
        self.tell_of_loss();
    }

    fn tell_of_loss(&self) {
        let followers = std::mem::take(&mut *self.followers.lock());
        followers.into_values().for_each(|mut tell| tell(None));
    }
}
