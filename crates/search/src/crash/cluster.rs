//! The crash points of one node of a cluster. Its peers cannot be set back, so each state takes a whole run, as in a hunt.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tracer::record::{Files, Moment, Pattern, Recording, Taping, Timeline};

use super::places::Home;
use super::progress::Options;
use super::subject::Subject;
use crate::hunt::{Schedule, table, time};
use crate::kind::ViolationKind;
use crate::trial::Trials;
use checks::Copies;
use histories::history::reader;
use run::drive::stage::Stage;
use run::engine::{Finished, run_controlled};
use run::interrupt::Interrupt;
use run::rig::Watch;
use workload::fault::files::FilePattern;

/// How often a point is tried with a torn power loss, each time with another seed.
const TORN: u64 = 3;
/// When the power fails in the run that waits for no call; ms.
const PLAIN_MS: u64 = 1000;
/// How long the node is down, and how long the load goes on after that; ms.
const DOWN_MS: u64 = 300;
const AFTER_MS: u64 = 1500;

/// The runs that try the crash points of a node.
pub struct WholeRuns {
    pub node: String,
    /// In the order in which they are tried.
    pub schedules: Vec<Schedule>,
    pub points: usize,
    pub kinds: usize,
}

/// Records the points of `target` in one run without faults. By default that is the first node that holds data, which takes a second run
/// unless it is the very first.
///
/// # Errors
/// That run fails.
pub fn whole_runs(
    subject: &Subject,
    target: Option<&str>,
    options: &Options,
    trials: &Trials,
    interrupt: &Interrupt,
) -> Result<WholeRuns, String> {
    let nodes = &subject.workload.roster;
    let node = target.unwrap_or(&nodes[0]);
    let mut workload = subject.workload.clone();
    workload.load.duration = subject.record_time(options.time);
    workload.checks.retain(|(name, _)| name != "recovery");
    let (mut begun, mut recorded) = (None, None);
    let mut control = |stage: &Stage<'_>| {
        let Some(tracer) = stage.shared.machines.tracer(node) else { return };
        match &begun {
            None => {
                begun = Some(begin_record(stage, node).map(|home| (home, Instant::now())));
                stage.speed.set(1.0);
            }
            Some(Ok((_, at)))
                if recorded.is_none()
                    && at.elapsed() + Duration::from_millis(50) >= workload.load.duration =>
            {
                recorded = Some(tracer.peek_record());
            }
            Some(_) => {}
        }
    };
    let finished = run_controlled(
        &workload,
        &options.of_runs(trials.scratch(), interrupt, workload.seed),
        Some(&mut control),
    );
    let Finished { folder, results, .. } = finished.map_err(|error| error.to_string())?;
    if let Some(failure) = results.failures.first() {
        return Err(run::rig::told(failure));
    }
    if let Some(kind) = ViolationKind::all(&results).first() {
        return Err(format!("the system fails without any crash, as `harness run` shows ({kind})"));
    }
    if target.is_none() {
        let record = reader::read(&folder.history()).map_err(|error| error.to_string())?;
        let copies = Copies::of(&record);
        let holder =
            nodes.iter().find(|other| copies.holds_data(other) && !nodes.members.spare.contains(other));
        if let Some(holder) = holder.filter(|holder| *holder != node) {
            return whole_runs(subject, Some(holder), options, trials, interrupt);
        }
    }
    let (home, began) = begun.ok_or("the load never began")??;
    let elect_ms = workload.cluster.elect_within.map_or(0, |within| within.as_millis() as u64);
    let mut runs = schedules(
        &recorded.unwrap_or_default(),
        (node, &home),
        (began, elect_ms),
        workload.cluster.file_system,
    );
    // The plainest comes first, and is all there is for a node that never syncs.
    let plain = table([("at", time(PLAIN_MS)), ("for", time(DOWN_MS)), ("power-loss", node.into())]);
    let duration_ms = PLAIN_MS + DOWN_MS + AFTER_MS + elect_ms;
    runs.schedules.insert(0, Schedule { duration_ms, faults: ("fault", vec![plain].into()) });
    Ok(WholeRuns { points: runs.points + 1, kinds: runs.kinds + 1, ..runs })
}

fn begin_record(stage: &Stage<'_>, node: &str) -> Result<Home, String> {
    let shared = stage.shared;
    let (place, pid) = (shared.plan.place_of(node), shared.cluster.program_pids(node).first().copied());
    let ((place, pid), tracer) =
        place.zip(pid).zip(shared.machines.tracer(node)).ok_or_else(|| format!("{node} does not run"))?;
    let root = format!("/proc/{pid}/root").into();
    let Watch { fails, kills } = Watch::default();
    let taping = Taping { root, files: Files::default(), pause: Duration::ZERO, fails, kills };
    let dir = tracer.record(taping).and_then(|()| shared.plan.nodes[place].process.dir.canonicalize());
    dir.map(Home).map_err(|error| format!("the files of {node} cannot be recorded: {error}"))
}

/// `began`: the start of the load. `elect_ms`: how long the others may need to go on without the node.
fn schedules(
    recording: &Recording,
    (node, home): (&str, &Home),
    (began, elect_ms): (Instant, u64),
    file_system: tracer::FileSystem,
) -> WholeRuns {
    let timeline = Timeline::new(recording, file_system);
    let (mut turns, mut ordinals, mut points) = (Vec::new(), HashMap::new(), 0);
    for (number, point) in recording.points.iter().enumerate() {
        let key = match point.moment {
            Moment::Sync => "at-sync",
            Moment::Rename => "at-rename",
            Moment::Truncation => "at-truncate",
            Moment::Stop | Moment::End => continue,
        };
        // The directory of the node is at another place in each run, but has its name.
        let path = Some(home.kind_of_file(&point.path))
            .filter(|path| path != ".")
            .unwrap_or_else(|| node.to_owned());
        let pattern = FilePattern::new(&path).ok().filter(|pattern| pattern.matches(&point.path));
        let counts = |other: &&tracer::record::Point| {
            other.moment == point.moment && pattern.as_ref().is_none_or(|it| it.matches(&other.path))
        };
        let count = recording.points[..=number].iter().filter(counts).count() as i64;
        let crash = timeline.crash(recording, number);
        let ordinal = *ordinals
            .entry(home.kind_of_point(recording, &crash))
            .and_modify(|ordinal| *ordinal += 1)
            .or_insert(1);
        points += 1;
        // The next run may be slower.
        let duration_ms = point.at.saturating_duration_since(began).as_millis() as u64 * 5 / 4
            + DOWN_MS
            + AFTER_MS
            + elect_ms;
        for rank in 0..=if crash.lose(Pattern::Nothing).is_empty() { 0 } else { TORN } {
            let mut loss = table([("node", node.into()), (key, count.into()), ("torn", (rank > 0).into())]);
            loss.extend(pattern.as_ref().map(|pattern| ("path".to_owned(), pattern.to_string().into())));
            let fault = table([
                ("at", time(0)),
                ("for", time(DOWN_MS)),
                ("power-loss", loss.into()),
                ("optional", true.into()),
            ]);
            turns.push((
                ordinal * (1 + rank / 2),
                Schedule { duration_ms, faults: ("fault", vec![fault].into()) },
            ));
        }
    }
    turns.sort_by_key(|(turn, _)| *turn);
    WholeRuns {
        node: node.to_owned(),
        schedules: turns.into_iter().map(|(_, schedule)| schedule).collect(),
        points,
        kinds: ordinals.len(),
    }
}
