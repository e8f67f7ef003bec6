//! `[chaos]`: draws random faults from the seed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::kinds::{Draw, FAULTS, Fault, FaultKind, duration_schema, find};
use super::occurrence::Occurrence;
use super::pending::When;
use super::roles::Role;
use super::roster::Roster;
use super::schedule::{MAX_SCHEDULED, number};
use super::target::{self, Target, minority};
use super::{Demand, ScheduledFault, Work, members};
use config::units::show_duration;
use config::{Field, Key, Val, key, list};
use histories::history::{Harm, Maintenance};
use histories::seed::Rng;

/// A decoded `[chaos]` section.
#[derive(Debug)]
pub struct Chaos {
    kinds: Vec<&'static FaultKind>,
    every: Duration,
    shortest: Duration,
    longest: Duration,
    /// One of these is drawn for each fault.
    targets: Vec<Target>,
    quiet: Duration,
}

/// The keys of `[chaos]`.
pub const KEYS: &[Key] = &[
    key("faults", "the kinds to draw from; each is used once before any is repeated", kinds_schema)
        .or(r#"["kill", "pause", "partition", "delay"]"#),
    key(
        "every",
        "the mean time between the starts of two faults; each gap is drawn from 0.5 to 1.5 times this, and \
         faults may overlap",
        duration_schema,
    )
    .or("2s"),
    key(
        "for",
        "how long each fault lasts: one duration, or the shortest and the longest to draw between",
        lasting_schema,
    )
    .or(r#"["300ms", "2s"]"#),
    key(
        "targets",
        "which nodes a fault hits: a target, or a list of nodes and words from which one is drawn each time. \
         Kills and pauses leave a majority running, unless `majority`, `all` or `followers` is among them",
        Target::schema,
    )
    .or("one"),
    key("quiet", "the last part of the load, which has no drawn faults", duration_schema).or("1s"),
];

fn kinds_schema() -> Json {
    let names: Vec<&str> = FAULTS.iter().map(|kind| kind.name).collect();
    json!({ "type": "array", "minItems": 1, "uniqueItems": true, "items": { "enum": names } })
}

fn lasting_schema() -> Json {
    let one = duration_schema();
    json!({ "anyOf": [one.clone(), { "type": "array", "minItems": 2, "maxItems": 2, "items": one }] })
}

/// Decodes `[chaos]`. `load` is the duration of the load and `nodes` the nodes, if known.
pub fn decode(field: &Field<'_>, nodes: Option<&Roster>, load: Option<Duration>) -> Option<Chaos> {
    let section = field.section("[chaos]", KEYS)?;
    let long = Duration::from_secs(86_400);
    let kinds = decode_kinds(&section.field("faults")?);
    let every = section.field("every")?.duration(Duration::from_millis(10)..=long);
    let lasting = decode_lasting(&section.field("for")?, long);
    let targets = section.field("targets")?;
    let targets = nodes.and_then(|nodes| decode_targets(&targets, nodes)).filter(|decoded| {
        let needs_moment = |target: &Target| matches!(target, Target::Role(role) if role.moment().is_some());
        let is_wrong = decoded.iter().any(needs_moment);
        if is_wrong {
            targets.fail("names a role that needs `when`", "expected it in a [[fault]]");
        }
        !is_wrong
    });
    let quiet = section.field("quiet")?.duration(Duration::ZERO..=long);
    let (shortest, longest) = lasting?;
    let (load, nodes) = (load?, nodes?);
    let chaos = Chaos { kinds: kinds?, every: every?, shortest, longest, targets: targets?, quiet: quiet? };

    // The first gap is at most 1.5 times the mean, so this guarantees at least one fault for any seed.
    let needed = chaos.every * 3 / 2 + chaos.shortest + chaos.quiet;
    if needed > load {
        section.fail(
            format!("[chaos] finds no room in a load of {}", show_duration(load)),
            format!("expected a load of at least {}", show_duration(needed)),
            Some("1.5 times `every`, the shortest `for` and `quiet` must fit".to_owned()),
        );
        return None;
    }
    if load.as_nanos() / (chaos.every / 2).as_nanos().max(1) > MAX_SCHEDULED as u128 {
        section.fail(
            format!("[chaos] draws more than {MAX_SCHEDULED} faults"),
            "expected a longer `every`",
            None,
        );
        return None;
    }
    for kind in &chaos.kinds {
        let leaves = chaos.kinds.iter().any(|kind| Maintenance::of(kind.name) == Some(Maintenance::Leave));
        if let Some(needed) = lacking(kind, nodes, leaves) {
            section.fail(
                format!("[chaos] cannot draw {}: it needs {needed}", kind.name),
                "expected that, or other `faults`",
                None,
            );
            return None;
        }
        let problem = match (kind.is_on_links(), chaos.asked_for_a_majority()) {
            (true, _) if nodes.len() < 2 => "needs a link, and one node has none",
            // A wrong clock takes no node out of service.
            (false, false) if Harm::of(kind.name) == Some(Harm::MovesClock) => continue,
            (false, false)
                if matches!(Maintenance::of(kind.name), Some(Maintenance::Join | Maintenance::Command)) =>
            {
                continue;
            }
            (false, false) if minority(nodes.with_clients) == 0 => "leaves no majority of so few nodes",
            _ => continue,
        };
        section.fail(
            format!("[chaos] cannot draw {}: it {problem}", kind.name),
            "expected other `faults` or more nodes",
            (!kind.is_on_links()).then(|| "targets = \"all\" asks for it".to_owned()),
        );
        return None;
    }
    Some(chaos)
}

/// What the workload lacks for a fault of `kind` to be drawn. `leaves`: whether nodes leave, and so can join again.
pub fn lacking(kind: &FaultKind, roster: &Roster, leaves: bool) -> Option<&'static str> {
    match Maintenance::of(kind.name)? {
        Maintenance::Join if roster.members.spare.is_empty() && !leaves => {
            Some("a `spare` in [members], or `leave`")
        }
        Maintenance::Upgrade if roster.versions.is_empty() => Some("a table such as [versions.v2]"),
        Maintenance::Command if roster.commands.is_empty() => Some("a table such as [commands.compact]"),
        _ => None,
    }
}

fn decode_kinds(field: &Field<'_>) -> Option<Vec<&'static FaultKind>> {
    let names: Vec<&'static str> = FAULTS.iter().map(|kind| kind.name).collect();
    let items = field.items(&format!("faults: {}", list(&names, "or")))?;
    if items.is_empty() {
        return field.refuse("is empty", format!("expected some of {}", list(&names, "and")));
    }
    let mut kinds: Vec<&'static FaultKind> = Vec::new();
    let mut fine = true;
    for item in items {
        match item.word(&names).and_then(find) {
            Some(kind) if kinds.iter().any(|other| other.name == kind.name) => {
                item.fail("is in the list already", "each fault once");
                fine = false;
            }
            Some(kind) => kinds.push(kind),
            None => fine = false,
        }
    }
    fine.then_some(kinds)
}

/// Decodes `targets`. A list may also contain words; one of its elements is drawn for each fault.
fn decode_targets(field: &Field<'_>, nodes: &Roster) -> Option<Vec<Target>> {
    let is_word = |item: &Field<'_>| matches!(&item.node.val, Val::Text(text) if target::WORDS.contains(&text.as_str()));
    let items = match &field.node.val {
        Val::List(_) => field.items("nodes")?,
        _ => Vec::new(),
    };
    if !items.iter().any(is_word) {
        return Target::decode(field, nodes).map(|target| vec![target]);
    }
    let mut targets = Vec::new();
    for item in &items {
        let target = Target::decode(item, nodes)?;
        if targets.contains(&target) {
            return item.refuse("is in the list already", "each target once");
        }
        targets.push(target);
    }
    Some(targets)
}

fn decode_lasting(field: &Field<'_>, long: Duration) -> Option<(Duration, Duration)> {
    let range = Duration::from_millis(1)..=long;
    let Val::List(_) = field.node.val else { return field.duration(range).map(|lasting| (lasting, lasting)) };
    let items = field.items("two durations")?;
    let [shortest, longest] = items.as_slice() else {
        return field.refuse("is not a pair of durations", "expected [shortest, longest]");
    };
    let (low, high) = (shortest.duration(range.clone())?, longest.duration(range)?);
    if low > high {
        return longest.refuse("is shorter than the shortest", "expected [shortest, longest]");
    }
    Some((low, high))
}

impl Chaos {
    fn asked_for_a_majority(&self) -> bool {
        let many = |target: &Target| {
            matches!(target, Target::Majority | Target::All | Target::Role(Role::Followers))
        };
        self.targets.iter().any(many)
    }

    /// Draws the faults for `seed` and adds them to `schedule`. Faults already in it count when checking for
    /// a majority.
    pub fn expand(&self, nodes: &Roster, load: Duration, seed: u64, schedule: &mut Vec<ScheduledFault>) {
        let end = load.saturating_sub(self.quiet);
        let mut rng = Rng::new(seed, "chaos");
        let ns = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let mut deck = Vec::new();
        let mut at = Duration::ZERO;
        for number in 0..MAX_SCHEDULED {
            at += Duration::from_nanos(rng.between(ns(self.every / 2), ns(self.every * 3 / 2)));
            let room = end.saturating_sub(at);
            if room < self.shortest {
                break;
            }
            let lasting = rng.between(ns(self.shortest), ns(self.longest.min(room)));
            let until = at + Duration::from_nanos(lasting);
            // Drawn without replacement: each kind is used once before any repeats.
            if deck.is_empty() {
                deck = self.kinds.clone();
                rng.shuffle(&mut deck);
            }
            // One random stream per fault, so that the draws of one do not affect the next.
            let rng = Rng::new(seed, &format!("chaos/{number}"));
            let mut draw = Draw { members: members::planned(nodes, schedule, at), ..Draw::new(nodes, rng) };
            let mut fits = |kind| self.draw_one(kind, &mut draw, at, until, schedule);
            match deck.iter().enumerate().find_map(|(index, kind)| Some((index, fits(*kind)?))) {
                Some((index, fault)) => {
                    deck.remove(index);
                    schedule.push(fault);
                }
                // A join or a leave may never fit again, and must not keep the other kinds waiting.
                None => {
                    deck.retain(|kind| !Maintenance::of(kind.name).is_some_and(Maintenance::changes_members))
                }
            }
        }
        number(schedule);
    }

    /// Draws a fault of `kind` that leaves a majority up, unless the workload permits otherwise; `None` if
    /// several attempts failed.
    fn draw_one(
        &self,
        kind: &'static FaultKind,
        draw: &mut Draw<'_>,
        at: Duration,
        until: Duration,
        schedule: &[ScheduledFault],
    ) -> Option<ScheduledFault> {
        for _ in 0..8 {
            let target = match self.targets.as_slice() {
                [Target::Names(names)] => Target::Names(vec![draw.rng.pick(names)?.clone()]),
                [only] => only.clone(),
                several => draw.rng.pick(several)?.clone(),
            };
            let fault: Arc<dyn Fault> = (kind.draw)(draw, target).into();
            let occurrence =
                Occurrence { kind, at, until: Some(until), when: When::Due, follows: false, drawn: true };
            let fault = occurrence.expand(&fault, draw);
            let is_safe = self.asked_for_a_majority() || leaves_a_majority(&fault, schedule, draw);
            if is_safe && members::mistake(draw.roster, schedule, &fault).is_none() {
                return Some(fault);
            }
        }
        None
    }
}

/// Whether a majority of nodes is neither down nor paused at any time during `fault`. Slow nodes count as up.
fn leaves_a_majority(fault: &ScheduledFault, schedule: &[ScheduledFault], draw: &Draw<'_>) -> bool {
    // Without a command, the others are not told of a leave, and the node takes its copies with it.
    let is_stopped = |fault: &ScheduledFault| {
        draw.roster.members.leave.is_none() && Maintenance::of(fault.f) == Some(Maintenance::Leave)
    };
    let back_at = |fault: &ScheduledFault| back_at(fault).filter(|_| !is_stopped(fault));
    let mine = out_of_service(fault);
    if mine.is_empty() {
        return true;
    }
    let overlapping: Vec<&ScheduledFault> = schedule
        .iter()
        .filter(|other| {
            back_at(fault).is_none_or(|until| other.at <= until)
                && back_at(other).is_none_or(|until| fault.at <= until)
        })
        .collect();
    // The number of unavailable nodes only increases when a fault begins, so only these moments are checked.
    let moments = overlapping.iter().map(|other| other.at.max(fault.at)).chain([fault.at]);
    moments.into_iter().all(|moment| {
        let mut out = mine.clone();
        for other in &overlapping {
            if other.at <= moment && back_at(other).is_none_or(|until| moment <= until) {
                out.extend(out_of_service(other));
            }
        }
        out.len() <= minority(draw.members.len())
    })
}

/// When the nodes of a fault serve again; `None`: not during the load. One with damaged or lost files may never start again.
fn back_at(fault: &ScheduledFault) -> Option<Duration> {
    fault.until.filter(|_| !Harm::of(fault.f).is_some_and(Harm::may_be_refused))
}

/// Nodes that the fault makes unavailable. Targets that are resolved later are paired with the fault's start,
/// so that those of different faults count as different nodes.
fn out_of_service(fault: &ScheduledFault) -> BTreeSet<(&str, Option<Duration>)> {
    let unknown = fault.pending.is_some().then_some(fault.at);
    fault
        .demands
        .iter()
        .filter_map(|demand: &Demand| match demand {
            Demand::Down { node, .. } | Demand::Paused { node } => Some((node.as_str(), unknown)),
            Demand::Maintained { node, work: Work::Leave | Work::Upgrade(_) } => {
                Some((node.as_str(), unknown))
            }
            // A node may end when its disk fails.
            Demand::Disk { node, disk } if disk.syncs_fail || disk.is_full => Some((node.as_str(), unknown)),
            _ => None,
        })
        .collect()
}
