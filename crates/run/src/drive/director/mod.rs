//! The director: a program of the user that hears of each event, and answers with operations, faults and times to wait.
//!
//! It answers every line with one line, so that it is known to stall, and a simulation repeats its decisions. What it does after the
//! heal is still part of the main phase, and is followed by a second heal: checks need not know of it.

mod faults;
mod orders;
mod talk;

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use self::faults::Faults;
use self::talk::Talk;
use crate::context::RunContext;
use crate::drive::happening::Input;
use crate::drive::stage::{Stage, WATCH_POLL};
use crate::finish::outcome::Outcome;
use crate::folder::Folder;
use clients::load::{self, Listener, LoadClock, Order};
use config::units::show_duration;
use reports::results::Failure;
use workload::Workload;
use workload::fault::world::Message;

pub(crate) struct Director {
    thread: JoinHandle<Result<Faults, Failure>>,
    inputs: Sender<Input>,
}

/// A channel for each client that takes orders.
fn channels(workload: &Workload) -> (Vec<UnboundedSender<Order>>, Vec<UnboundedReceiver<Order>>) {
    let is_directed = workload.director.as_ref().is_some_and(|director| director.has_operations);
    (0..workload.load.clients).filter(|_| is_directed).map(|_| unbounded_channel()).unzip()
}

impl Director {
    /// Starts the workload's director, if it has one, and waits for its first answer. Returns the orders for the clients too.
    pub fn start(
        (workload, folder): (&Workload, &Folder),
        shared: &Arc<RunContext>,
        nemesis: &Sender<Message>,
    ) -> std::io::Result<(Option<Self>, Vec<UnboundedReceiver<Order>>)> {
        let Some(spec) = workload.director.clone() else { return Ok((None, Vec::new())) };
        let ((inputs, inbox), (clients, orders)) = (mpsc::channel(), channels(workload));
        shared.director.get_or_init(|| inputs.clone());
        let told = inputs.clone();
        let tell = move |client, ended| _ = told.send(Input::Operation(client, ended, Instant::now()));
        shared.targets.tell(Listener(Box::new(tell)));
        let mut talk = Talk::new(workload, spec, Arc::clone(shared), nemesis.clone(), clients);
        let first = talk.greet(&folder.root().join("director.log"));
        let thread =
            std::thread::Builder::new().name("director".into()).spawn(move || talk.go_on(first, &inbox))?;
        Ok((Some(Self { thread, inputs }), orders))
    }

    /// Whether it has made a mistake, which ends the run.
    pub fn has_failed(&self) -> bool {
        self.thread.is_finished()
    }

    /// Sends an input that has a sender, and returns the other end.
    fn ask(&self, input: impl FnOnce(Sender<()>) -> Input) -> Receiver<()> {
        let (sender, receiver) = mpsc::channel();
        // If the thread has ended, this drops the sender.
        let _ = self.inputs.send(input(sender));
        receiver
    }

    /// Once the load has ended: lets it go on after a heal, if it is to. On return it begins nothing any more.
    pub fn finish(&self, stage: &Stage<'_>, clock: &LoadClock, outcome: &mut Outcome) {
        // A fault that began after the heal would stay in force.
        let close = || _ = self.ask(Input::Close).recv();
        close();
        let is_over = || stage.is_cut_short() || self.has_failed();
        let Some(limit) = stage.workload.director.as_ref().and_then(|it| it.after_heal) else { return };
        // The second heal reports what has kept this one from succeeding.
        if is_over() || outcome.is_ended_early || stage.heal().is_err() || !stage.await_nodes() {
            return;
        }
        let ((clients, orders), (stop, stopped)) = (channels(stage.workload), watch::channel(false));
        let (plan, targets) = (Arc::clone(stage.plan), Arc::clone(&stage.shared.targets));
        let load = (!orders.is_empty()).then(|| {
            stage.runtime.spawn(load::run_directed(
                plan,
                targets,
                (clock.clone(), Duration::MAX),
                stopped,
                orders,
            ))
        });
        let (done, until) = (self.ask(|done| Input::Healed(clients, done)), Instant::now() + limit);
        while done.recv_timeout(WATCH_POLL) == Err(RecvTimeoutError::Timeout) && !is_over() {
            stage.shared.machines.all_logs().for_each(|logs| logs.poll());
            if Instant::now() >= until {
                let limit = show_duration(limit);
                stage.shared.recorder.cut_short(&format!("the director's `after-heal` of {limit}"));
                break;
            }
        }
        stop.send_replace(true);
        close();
        if let Some(Err(error)) = load.map(|load| stage.runtime.block_on(load)) {
            outcome.fail(format!("the load generator failed: {error}"));
        }
        outcome.load_took = stage.epoch.elapsed();
    }

    /// After the last heal: ends the program, and records its faults. Returns whether it has made no mistake.
    pub fn end(self, stage: &Stage<'_>, outcome: &mut Outcome) -> bool {
        let _ = self.inputs.send(Input::End);
        let broken = || Failure {
            what: "the thread of the director broke down; this is a bug of the harness".into(),
            ..Failure::default()
        };
        match self.thread.join().unwrap_or_else(|_| Err(broken())) {
            Ok(faults) => {
                let text = faults.spelled_out(stage.workload, outcome.load_took);
                if let Some(Err(error)) = text.map(|text| std::fs::write(stage.folder.directed(), text)) {
                    outcome.fail(format!("{}: {error}", stage.folder.directed().display()));
                }
                true
            }
            Err(_) if stage.shared.interrupt.asked() => false,
            Err(mistake) => {
                // Whoever checks the history again must not blame the nodes for a script that was broken off.
                stage.shared.recorder.doubt("the director made a mistake");
                stage.shared.recorder.cut_short("a mistake of the director");
                outcome.is_program_broken = true;
                outcome.failures.insert(0, mistake);
                false
            }
        }
    }
}
