//! The course of a search: one run is recorded, and then each rig takes the next state until the time is over.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};

use super::commands;
use super::frontier::{Frontier, spots};
use super::journal::{Line, Outcome};
use super::life::{Injection, Life, Origin};
use super::places::{Call, Home};
use super::progress::{Options, Progress, Search, resume};
use super::shell::Obstacle;
use super::subject::Subject;
use super::summary::{Share, Summary};
use super::tester::{Common, Tester};
use super::worker::Worker;
use crate::trial::Trials;
use checks::evidence::{Because, Entry};
use run::interrupt::Interrupt;
use run::rig::{Rig, Watch};
use runner::progress::Board;

const TELL_EVERY: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(20);

/// Searches, or resumes the search in `options.out`.
///
/// # Errors
/// The folder cannot be used, or plain commands fail without a crash.
pub fn search(
    subject: &Subject,
    options: &Options,
    trials: &Trials,
    interrupt: &Interrupt,
    board: &Board,
) -> Result<Summary, String> {
    let progress = Mutex::new(resume(subject, options, board)?);
    let search = Search {
        subject,
        options,
        interrupt,
        board,
        began: Instant::now(),
        has_ended: AtomicBool::new(false),
        needs_patience: AtomicBool::new(false),
        progress,
    };
    let (problem, blindness) = match search.perform(trials.scratch()) {
        Ok(blindness) => (None, blindness),
        Err(Obstacle::Usage(why)) if !interrupt.asked() => return Err(why),
        Err(Obstacle::Usage(why) | Obstacle::Broken(why)) => (Some(why), None),
    };
    let Progress { frontier, mut summary, .. } = search.progress.into_inner();
    for tried in frontier.tried() {
        *match tried.outcome {
            Outcome::Passed => &mut summary.passed,
            Outcome::Same => &mut summary.same,
            Outcome::Failed => &mut summary.failed,
            Outcome::Undecided => &mut summary.undecided,
        } += 1;
        tried.checks.iter().for_each(|check| *summary.checks.entry(check.clone()).or_default() += 1);
    }
    let has_looked = frontier
        .tried()
        .any(|tried| matches!(tried.outcome, Outcome::Passed | Outcome::Failed) && !tried.is_blind);
    let seen = has_looked.then(Vec::new).ok_or_else(|| {
        let needed = match subject.workload.load.kind.custom {
            Some(_) => "`final` in [load]",
            None if subject.workload.cluster.may_lose_tail => "a node that keeps some of its writes",
            None => "a load that writes and reads",
        };
        format!("no state was read after a crash that followed an acknowledged write; that needs {needed}, and enough time")
    });
    summary.evidence = vec![match subject.commands {
        Some(_) => Entry::new(
            Because::Search,
            "the check notices damaged files",
            blindness.map_or(Ok(Vec::new()), Err),
        ),
        None => Entry::new(Because::Search, "acknowledged data is read after a crash", seen),
    }];
    let (problem, took_ms) = (summary.problem.take().or(problem), search.began.elapsed().as_millis() as u64);
    Ok(Summary {
        problem: problem.filter(|_| !interrupt.asked()),
        took_ms,
        interrupted: interrupt.asked(),
        ..summary
    })
}

impl Search<'_> {
    /// Returns why the check of plain commands could find nothing, if that is so.
    fn perform(&self, scratch: &Path) -> Result<Option<String>, Obstacle> {
        let seed = self.progress().summary.seed;
        let workload = self.subject.placed(scratch, seed);
        let options = self.options.of_runs(scratch, self.interrupt, seed);
        let (subject, time) = (self.subject, self.subject.record_time(self.options.time));
        let common =
            Common { subject, time, scratch, originals: RwLock::default(), prepared: OnceLock::new() };
        std::fs::create_dir_all(commands::outputs(scratch))
            .map_err(|error| format!("{}: {error}", scratch.display()))?;
        let tester =
            |number| Rig::new(&workload, &options).map(|rig| Tester { rig, number, common: &common });
        let mut testers = vec![tester(0)?];
        while testers.len() < self.options.jobs
            && testers[0].rig.is_private()
            && subject.workload.cluster.shared.is_empty()
            && !self.is_stopped()
        {
            testers.push(tester(testers.len())?);
        }
        let (home, count) = (testers[0].home(), testers.len() as u32);
        let (run, blindness) = self.record_run(&mut testers[0], &home)?;
        std::thread::scope(|scope| {
            let (run, home) = (&run, &home);
            let mut workers: Vec<_> =
                testers.into_iter().map(|tester| Worker { search: self, tester, count, home }).collect();
            // The first state is the plainest. A node that syncs too little is best reported by that one.
            workers[0].step();
            let threads: Vec<_> = workers.into_iter().map(|worker| scope.spawn(|| worker.work())).collect();
            let mut told = Instant::now();
            while !threads.iter().all(|thread| thread.is_finished()) {
                std::thread::sleep(POLL);
                if told.elapsed() >= TELL_EVERY {
                    told = Instant::now();
                    self.tell(run);
                }
            }
        });
        let mut progress = self.progress();
        progress.summary.coverage = progress.frontier.coverage(&run);
        Ok(blindness)
    }

    fn tell(&self, run: &Life) {
        let progress = self.progress();
        let (coverage, found) = (progress.frontier.coverage(run), progress.summary.findings.len());
        let Share { tried, all } = coverage.in_all();
        let (seconds, kinds) = (self.began.elapsed().as_secs(), coverage.kinds);
        self.board.say(&format!(
            "{seconds} s: {tried} of {all} states, {} of {} kinds of points, {found} found",
            kinds.tried, kinds.all
        ));
    }

    /// Records the run from which all states are built, and adds them to the frontier.
    fn record_run(
        &self,
        tester: &mut Tester<'_>,
        home: &Home,
    ) -> Result<(Arc<Life>, Option<String>), Obstacle> {
        let calls = Arc::new(Mutex::new(BTreeMap::<_, Vec<_>>::new()));
        let (counted, at) = (Arc::clone(&calls), home.clone());
        let count = move |failure, path: &Path| {
            counted.lock().entry(failure).or_default().push(at.kind_of_file(path));
            false
        };
        let (commands, stop) = (self.subject.commands.as_ref(), &|| self.is_stopped());
        commands.map_or(Ok(()), |commands| tester.prepare(commands, stop))?;
        let (run, failure) =
            tester.record(Origin::Load, Watch { fails: Box::new(count), ..Watch::default() }, stop)?;
        let run = Arc::new(run);
        let blindness = match (commands, failure) {
            (Some(_), Some(why)) => return Err(Obstacle::Usage(why)),
            (None, Some(why)) => return Err(Obstacle::Broken(why)),
            (Some(commands), None) => tester.try_check(commands, &run, stop)?,
            (None, None) => tester.must_work(&run).map(|()| None)?,
        };
        let (mut left_out, time) =
            (Vec::from_iter(self.subject.skips_start.map(str::to_owned)), tester.common.time);
        left_out.extend(match &run.recording.limit {
            Some(limit) => Some(format!("all that comes after the first {limit}")),
            None => (commands.is_none() && time < self.subject.duration).then(|| {
                format!("the load after its first {} s, which a longer --for records", time.as_secs())
            }),
        });
        let is_bank = commands.is_none() && *self.subject.workload.load.kind == loads::BANK;
        left_out.extend(
            is_bank
                .then(|| "whether whole transfers are lost, which a bank's balances do not show".to_owned()),
        );
        left_out.extend((!self.options.errors).then(|| "calls that fail, which --errors adds".to_owned()));
        let calls = calls.lock();
        let fill = |frontier: &mut Frontier| {
            for (failure, files) in calls.iter().filter(|_| self.options.errors) {
                Call::all(files)
                    .into_iter()
                    .for_each(|call| frontier.add_error(Injection { failure: *failure, call }));
            }
            frontier.add(&run, spots(&run, home, stop), None)
        };
        let mut progress = self.progress();
        let count = fill(&mut progress.frontier);
        self.board.say(&format!("recorded {} crash points with {count} states", run.recording.points.len()));
        // What the program uses may have changed since, so a search never ends without a look.
        if count > 0 && progress.frontier.is_empty() {
            self.board.say("all of them were tried before, so the search begins anew");
            let start = Line::Crash { subject: self.subject.hash, seed: progress.summary.seed };
            progress.journal.append(&start).map_err(|error| error.to_string())?;
            progress.frontier = Frontier::new(self.options.part, Vec::new(), Default::default());
            fill(&mut progress.frontier);
        }
        progress.summary.left_out = left_out;
        Ok((run, blindness))
    }
}
