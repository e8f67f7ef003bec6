//! The system calls around a crash, in words.

use std::collections::BTreeSet;
use std::ops::Range;

use tracer::record::{Change, Effect, Failure, Fate, Moment, Recording, Scope, Step};

use super::life::{Course, Injection, Origin, Stage, State};
use super::places::{Call, Home};

/// The most calls of one life that a finding lists.
pub const BRIEF: usize = 8;
/// The most ranges of bytes that a line lists.
const MAX_RANGES: usize = 3;

fn call(step: &Step, home: &Home) -> String {
    let path = home.show(&step.path);
    let span = |range: &Range<u64>| format!("{} bytes at {}", range.end - range.start, range.start);
    let more = match (&step.effect, &step.to) {
        (_, Some(to)) => format!(", {}", home.show(to)),
        (Effect::Change(Change::Write { range, .. }), _) => format!(", {}", span(range)),
        (Effect::Change(Change::Resize { .. }), _) if step.call == "open" => ", O_TRUNC".to_owned(),
        (Effect::Change(Change::Names(_)), _) if step.call == "open" => ", O_CREAT".to_owned(),
        (Effect::Change(Change::Resize { from, to, .. }), _) => format!(", from {from} to {to} bytes"),
        (Effect::Sync { .. }, _) if path.is_empty() => return "all until here counts as synced".to_owned(),
        (Effect::Sync { scope: Scope::Direct(..), .. }, _) => return "  which has O_DIRECT".to_owned(),
        (Effect::Sync { .. }, _) if !step.call.contains("sync") => {
            return "  which syncs these bytes".to_owned();
        }
        (Effect::Sync { scope: Scope::Data(_, range) | Scope::Full(_, range), .. }, _)
            if range.end < u64::MAX =>
        {
            format!(", {}", span(range))
        }
        _ => String::new(),
    };
    format!("{}({path}{more})", step.call)
}

fn ranges(ranges: &[Range<u64>]) -> String {
    let shown = ranges.iter().take(MAX_RANGES).map(|range| format!("{} to {}", range.start, range.end - 1));
    shown.chain((ranges.len() > MAX_RANGES).then(|| "more".to_owned())).collect::<Vec<_>>().join(", ")
}

fn changes_nothing(step: &Step) -> bool {
    matches!(&step.effect, Effect::Change(Change::Write { sectors, .. }) if sectors.is_empty())
}

/// Whether a listing has the step. Attributes are never lost.
fn is_shown(step: &Step) -> bool {
    !matches!(step.effect, Effect::Change(Change::Attributes(..))) && !changes_nothing(step)
}

fn fate(state: &State, number: usize) -> String {
    let (crash, step) = (state.crash(), &state.life.recording.steps[number]);
    let zeros =
        if crash.leaves_zeros(number, &state.lost) { ", but the file has grown, with zeros" } else { "" };
    match (crash.fate(number, &state.lost), &step.effect) {
        (_, Effect::Sync { late, .. })
            if state.lost.steps().iter().any(|it| (number.saturating_sub(*late)..number).contains(it)) =>
        {
            "began before the lost call".to_owned()
        }
        (_, Effect::FailedSync(_) | Effect::Failed) => "FAILS".to_owned(),
        (_, Effect::ShortWrite) => "is CUT SHORT by a full disk, to:".to_owned(),
        _ if changes_nothing(step) => "changes nothing".to_owned(),
        (Fate::Synced, _) => String::new(),
        (Fate::Kept, _) => "not synced, but on the disk".to_owned(),
        (Fate::Lost, _) => format!("LOST{zeros}"),
        (Fate::Torn { kept, lost }, _) if kept.len() < lost.len() => {
            format!("TORN: only bytes {} are on the disk{zeros}", ranges(&kept))
        }
        (Fate::Torn { lost, .. }, _) => format!("TORN: bytes {} are lost{zeros}", ranges(&lost)),
    }
}

/// The steps that matter, at most about `most`: those that are lost, those that fail, and those that overtook a lost one.
fn relevant(state: &State, most: usize) -> BTreeSet<usize> {
    let (crash, steps, lost) = (state.crash(), &state.life.recording.steps, state.lost.steps());
    let end = crash.point().steps;
    let is_sync = |step: &usize| matches!(steps[*step].effect, Effect::Sync { .. });
    let failed = (0..end)
        .filter(|step| steps[*step].effect.is_failure())
        .flat_map(|step| (step..end).filter(|it| is_shown(&steps[*it])).take(2));
    let first = lost.first().copied().unwrap_or(end);
    let last_sync = (0..first).rfind(|step| {
        is_sync(step)
            && steps[*step].call.contains("sync")
            && steps.get(first).is_none_or(|it| it.path == steps[*step].path)
    });
    // Without a loss, the last calls are all there is to see.
    let since = first.saturating_sub(if lost.is_empty() || most > BRIEF { most } else { 2 });
    let ends = |all: Vec<usize>| {
        (0..all.len()).map(move |at| if at % 2 == 0 { all[at / 2] } else { all[all.len() - 1 - at / 2] })
    };
    let mut chosen = BTreeSet::new();
    for step in failed
        .chain(ends(lost).take(most / 2 + 1))
        .chain(last_sync)
        .chain(ends((since..end).filter(|step| is_shown(&steps[*step])).collect()))
    {
        if chosen.len() < most {
            chosen.insert(step);
        }
    }
    chosen
}

/// A line for each call of each life that leads to `state`, with what became of it.
pub fn lines(state: &State, home: &Home, most: usize) -> Vec<String> {
    let mut rows: Vec<(String, String)> = Vec::new();
    let chain = state.chain();
    for (number, state) in chain.iter().copied().enumerate() {
        // The next life has the calls that a kill has left unsynced.
        if state.course == Course::Kill && number + 1 < chain.len() {
            continue;
        }
        let (crash, Recording { steps, inherited, .. }) = (state.crash(), &state.life.recording);
        let mut restart = match state.life.course() {
            None => None,
            Some(Course::Kill) => Some((*inherited, "the program is KILLED, and starts again")),
            Some(Course::Write | Course::Load) => Some((0, "the program starts again")),
        };
        let (chosen, point) = (relevant(state, most), crash.point());
        let mut next = chosen.first().copied().unwrap_or(point.steps);
        for step in chosen.into_iter().chain([point.steps]) {
            rows.extend(
                restart.take_if(|(at, _)| *at <= step).map(|(_, text)| (text.to_owned(), String::new())),
            );
            rows.extend(steps[next..step].iter().any(is_shown).then(|| ("…".to_owned(), String::new())));
            next = step + 1;
            rows.extend((step < point.steps).then(|| (call(&steps[step], home), fate(state, step))));
        }
        let fails = if state.course == Course::Kill { "KILLED" } else { "POWER FAILS" };
        rows.push(match point.moment {
            Moment::End if state.stage() == Stage::NewWrite && state.life.course() != Some(Course::Load) => {
                ("a new write is acknowledged".to_owned(), fails.to_owned())
            }
            Moment::Stop | Moment::End => (String::new(), fails.to_owned()),
            Moment::Sync if !point.call.contains("sync") => {
                (String::new(), format!("{fails} before that call returns"))
            }
            _ => {
                let shown = steps
                    .get(point.steps)
                    .filter(|step| step.call == point.call)
                    .map(|step| call(step, home));
                (
                    shown.unwrap_or_else(|| format!("{}({})", point.call, home.show(&point.path))),
                    format!("{fails} before it takes effect"),
                )
            }
        });
    }
    let width = rows.iter().map(|(call, _)| call.chars().count()).max().unwrap_or(0).min(56);
    rows.into_iter().map(|(call, fate)| format!("{call:width$}  {fate}").trim_end().to_owned()).collect()
}

/// When the crashes of `state` come: "during the first start".
pub fn when(state: &State) -> String {
    let of_one = |state: &&State| match (&state.life.origin, state.stage()) {
        (Origin::Error(Injection { failure, call: Call { file, .. } }), _) => match failure {
            Failure::Sync => format!("after a sync of {file} has failed with EIO"),
            Failure::Write => format!("after a write to {file} has failed with EIO"),
            Failure::FullDisk => format!("after a write to {file} has met a full disk"),
            Failure::Rename => format!("after a rename to {file} has failed with EIO"),
            Failure::Create => format!("after the creation of {file} has failed with ENOSPC"),
        },
        (_, stage) => {
            let (is_end, has_load) =
                (state.point == state.life.last_point(), state.life.course() == Some(Course::Load));
            let words = match stage {
                Stage::FirstStart => "during the first start",
                Stage::Shutdown if is_end => "after a clean shutdown",
                Stage::Shutdown => "during a clean shutdown",
                Stage::Command if is_end => "after the command has ended",
                Stage::Command => "while the command runs",
                Stage::Recovery if !state.life.is_ready(state.point) => "during the recovery",
                Stage::Recovery if has_load => "under a second load",
                Stage::Recovery => "just after the recovery",
                Stage::NewWrite if has_load => "after a second load",
                Stage::NewWrite => "after the next write",
                Stage::Load | Stage::Error | Stage::Kill | Stage::SecondLoad => "under the load",
            };
            words.to_owned()
        }
    };
    let then = |state: &State| match state.life.course() {
        None => "",
        Some(Course::Kill) => ", and a power loss ",
        Some(Course::Write | Course::Load) => ", and another ",
    };
    state.chain().iter().map(|state| format!("{}{}", then(state), of_one(state))).collect()
}
