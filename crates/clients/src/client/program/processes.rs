//! The processes of a client program: starting them, asking them, and starting them again.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use super::conduct::{Conduct, Mistake};
use super::elsewhere::Elsewhere;
use super::launcher::{Ended, Launcher};
use super::life::Life;
use super::stream::Teller;
use super::words::{self, NodeAddress, Question};
use crate::client::http::RequestError;
use crate::client::protocol::Protocol;
use crate::client::timer::show_timeout;

const RESTED: &str = "the client program was ended";

/// How a client program is run.
#[derive(Clone, Debug)]
pub struct ProgramSettings {
    pub nodes: Vec<NodeAddress>,
    /// The number of clients of the load. The processes of the harness's own probes follow theirs.
    pub clients: u32,
    /// The difference between successive process numbers of a client in the history.
    pub stride: u64,
    /// How many processes there are: one for each client, probe and subscriber, or one for all.
    pub count: usize,
    /// Of an operation.
    pub timeout: Duration,
    /// How long a process may take until it reads its input.
    pub start_within: Duration,
}

/// All processes of a client program.
#[derive(Debug)]
pub struct Programs {
    pub(super) settings: ProgramSettings,
    pub(super) conduct: Conduct,
    pub(super) elsewhere: Elsewhere,
    pub(super) launcher: Arc<dyn Launcher>,
    slots: Vec<Slot>,
}

/// The place of one process and its successors.
#[derive(Debug, Default)]
struct Slot {
    /// The process, while it may be asked.
    life: watch::Sender<Option<Arc<Life>>>,
    /// Notified to have a process started.
    wanted: Notify,
    /// Held during an operation, unless one process serves all: a probe and a request of the lab may share a process.
    turn: tokio::sync::Mutex<()>,
    /// The process that has served each process of the history. Sessions and locks end with it, so no other may take its place.
    served: Mutex<BTreeMap<u64, Weak<Life>>>,
    /// Whether no process may run until one is asked for again.
    is_resting: AtomicBool,
    /// Whether none has started since it rested.
    is_cold: AtomicBool,
}

impl Programs {
    /// Processes start when they are first needed, and are watched by tasks on `runtime`.
    pub fn new(
        settings: ProgramSettings,
        protocol: &Protocol,
        launcher: Arc<dyn Launcher>,
        runtime: &Handle,
    ) -> Arc<Self> {
        let slots = (0..settings.count.max(1)).map(|_| Slot::default()).collect();
        let programs = Arc::new(Self {
            conduct: Conduct::new(protocol, settings.timeout, settings.start_within),
            elsewhere: Elsewhere::new(settings.nodes.len()),
            settings,
            launcher,
            slots,
        });
        for number in 0..programs.slots.len() {
            runtime.spawn(Arc::clone(&programs).supervise(number));
        }
        programs
    }

    /// Starts all processes, and waits until they have read their first line or one has made a mistake.
    pub async fn start(&self) {
        // Each has the time of one start, which it would miss if it shared a CPU with dozens of others.
        let at_once = std::thread::available_parallelism().map_or(1, usize::from).max(4);
        stream::iter(0..self.slots.len()).for_each_concurrent(at_once, |number| self.start_one(number)).await;
    }

    async fn start_one(&self, number: usize) {
        let (slot, within) = (&self.slots[number], self.settings.start_within);
        slot.is_resting.store(false, SeqCst);
        if tokio::time::timeout(within, self.started(slot)).await.is_err() {
            let within = humantime::format_duration(within);
            self.blame(
                number,
                format!("has not read its first line within `cluster.ready-within`, {within}"),
            );
        }
        slot.is_cold.store(false, SeqCst);
    }

    /// Ends all processes, and with them all that a driver remembers. Each starts anew when it is next asked, and that takes
    /// nothing from the time of its request.
    pub async fn rest(&self) {
        for slot in &self.slots {
            slot.is_resting.store(true, SeqCst);
            slot.is_cold.store(true, SeqCst);
            slot.life.borrow().iter().for_each(|life| life.give_up(RESTED));
        }
        for slot in &self.slots {
            // The sender is alive.
            let _ = slot.life.subscribe().wait_for(Option::is_none).await;
            slot.served.lock().clear();
        }
    }

    /// The ids of the nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.settings.nodes.iter().map(|node| node.id.as_str())
    }

    /// The first mistake so far.
    pub fn mistake(&self) -> Option<&Mistake> {
        self.conduct.mistake()
    }

    /// Whether any request was answered.
    pub fn has_answered(&self) -> bool {
        self.conduct.has_answered()
    }

    /// A node for which the program has answered without asking it, although the workload has no `failover`.
    pub fn unasked_node(&self) -> Option<&str> {
        self.nodes().nth(self.elsewhere.found()?)
    }

    /// What to say if processes have ended by themselves, which need not be a mistake.
    pub fn crashes(&self) -> Option<Mistake> {
        self.conduct.crashes()
    }

    /// Finds the mistakes that show only in the end, such as an operation that was never answered.
    pub fn conclude(&self) -> Option<&Mistake> {
        self.conduct.conclude();
        self.mistake()
    }

    /// Kills all processes. What they do from here on says nothing about the program.
    ///
    /// # Errors
    /// One cannot be killed.
    pub fn shut_down(&self) -> Result<(), String> {
        self.launcher.shut_down()
    }

    /// The number of the process that serves a process of the history.
    pub(super) fn number_of(&self, process: u64) -> usize {
        (process % self.settings.stride.max(1)) as usize % self.slots.len()
    }

    /// Whether the process that has served this process of the history has ended.
    pub(super) fn has_lost(&self, process: u64) -> bool {
        let life = self.slots[self.number_of(process)].served.lock().get(&process).map(Weak::upgrade);
        life.is_some_and(|life| life.is_none_or(|life| life.has_ended()))
    }

    /// Sends a request to its process, and returns the answer within `timeout`. `line`, `teller`: as for [`Life::ask`].
    pub(super) async fn ask(
        &self,
        question: &Question<'_>,
        timeout: Duration,
        line: Option<&mut String>,
        teller: Option<Teller>,
    ) -> Result<Json, RequestError> {
        let number = self.number_of(question.process);
        if self.slots[number].is_cold.load(SeqCst) {
            self.start_one(number).await;
        }
        let (slot, began) = (&self.slots[number], Instant::now());
        let is_shared = self.slots.len() == 1;
        let free = async {
            let turn = if is_shared { None } else { Some(slot.turn.lock().await) };
            (turn, self.started(slot).await)
        };
        // With less than half of its time, a request might time out and have the process restarted again and again.
        let (_turn, life) = match timeout_at(began + timeout / 2, free).await {
            Ok((turn, Some(life))) => (turn, life),
            Ok((_, None)) => {
                return Err(RequestError::NotSent("the client program has made a mistake".into()));
            }
            Err(_) => {
                let is_stuck = |life: &&Arc<Life>| {
                    life.is_starting() && life.began.elapsed() >= self.settings.start_within
                };
                if let Some(life) = slot.life.borrow().as_ref().filter(is_stuck) {
                    life.give_up("the client program was restarted, as it did not read its input");
                }
                return Err(RequestError::NotSent("the client program is starting or busy".into()));
            }
        };
        if question.is_of_client
            && slot.served.lock().entry(question.process).or_insert_with(|| Arc::downgrade(&life)).as_ptr()
                != Arc::as_ptr(&life)
        {
            return Err(RequestError::NotSent(
                "the client program was restarted since this client's last operation".into(),
            ));
        }
        let answers = life.answers();
        if let Ok(reply) = timeout_at(began + timeout, life.ask(question, line, teller)).await {
            return reply.map_err(RequestError::NoAnswer);
        }
        // A process that answers others is not stuck, and one that is still connecting would have to begin again.
        let is_starting = life.is_starting() && life.began.elapsed() < self.settings.start_within;
        if !is_starting && (!is_shared || life.answers() == answers) {
            life.give_up("the client program was restarted, as it answered nothing");
        }
        Err(RequestError::NoAnswer(format!(
            "no answer from the client program within {}",
            show_timeout(timeout)
        )))
    }

    /// Restarts the process that serves a subscriber, which may not read its input while it is subscribed. A shared one has to.
    pub(super) fn free(&self, process: u64) {
        if let Some(life) =
            self.slots[self.number_of(process)].life.borrow().as_ref().filter(|_| self.slots.len() > 1)
        {
            life.give_up("the client program was restarted, to end its subscription");
        }
    }

    /// Notes a mistake of the process with this number, and ends it.
    pub(super) fn blame(&self, number: usize, what: String) {
        self.conduct.blame(what, self.launcher.log(number));
        if let Some(life) = &*self.slots[number].life.borrow() {
            life.give_up("the client program has made a mistake");
        }
    }

    /// The process of `slot`, once it reads its input. `None`: the program has made a mistake.
    async fn started(&self, slot: &Slot) -> Option<Arc<Life>> {
        /// How soon a mistake of another process is noticed.
        const POLL: Duration = Duration::from_millis(20);
        while self.mistake().is_none() {
            let life = slot.life.borrow().clone();
            match &life {
                Some(running) if running.has_started().await => return life,
                _ => slot.wanted.notify_one(),
            }
            let is_new =
                |now: &Option<Arc<Life>>| now.as_ref().map(Arc::as_ptr) != life.as_ref().map(Arc::as_ptr);
            let mut changes = slot.life.subscribe();
            let _ = tokio::time::timeout(POLL, async { changes.wait_for(is_new).await.is_ok() }).await;
        }
        None
    }

    /// Runs one process after the other in a slot, until the program makes a mistake.
    async fn supervise(self: Arc<Self>, number: usize) {
        let (slot, init) = (&self.slots[number], words::init(&self.settings.nodes));
        loop {
            slot.wanted.notified().await;
            if self.mistake().is_some() {
                return;
            }
            if slot.is_resting.load(SeqCst) {
                continue;
            }
            let launcher = Arc::clone(&self.launcher);
            let Ok(pipes) = spawn_blocking(move || launcher.start(number)).await else { return };
            let take_over = |(input, output): (_, std::io::PipeReader)| {
                std::io::Result::Ok((Life::new(input, &init)?, Receiver::from_owned_fd(output.into())?))
            };
            let (life, output) = match pipes
                .and_then(|pipes| take_over(pipes).map_err(|error| error.to_string()))
            {
                Ok((life, output)) => (Arc::new(life), output),
                Err(error) => return self.conduct.blame(format!("cannot be started: {error}"), Vec::new()),
            };
            slot.life.send_replace(Some(Arc::clone(&life)));
            if slot.is_resting.load(SeqCst) {
                life.give_up(RESTED);
            }
            let listening = async {
                life.flush().await;
                life.listen(output).await
            };
            let heard = tokio::select! {
                biased;
                () = life.given_up.notified() => None,
                heard = listening => Some(heard),
            };
            match heard {
                None => {
                    self.conduct.killed(self.end(number, false).await);
                    slot.wanted.notify_one();
                }
                Some(Ok(())) => self.after_crash(number, &life).await,
                Some(Err(what)) => {
                    self.blame(number, what);
                    self.end(number, false).await;
                }
            }
            slot.life.send_replace(None);
        }
    }

    async fn after_crash(&self, number: usize, life: &Life) {
        let ended = self.end(number, true).await;
        let why = format!("the client program ended ({})", ended.summary());
        self.conduct.crashed(ended, life.was_asked() || !life.is_starting());
        life.close(&why);
    }

    async fn end(&self, number: usize, is_ending: bool) -> Ended {
        let launcher = Arc::clone(&self.launcher);
        spawn_blocking(move || launcher.end(number, is_ending)).await.unwrap_or_default()
    }
}
