//! The faults that a director has asked for.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value as Json, json};

use config::units::show_duration;
use histories::history::Maintenance;
use histories::history::machine::{MachineEvidence, Seen};
use histories::history::nemesis::{Edge, FaultChange};
use histories::seed::Rng;
use workload::fault::roles::Roles;
use workload::fault::roster::Roster;
use workload::fault::schedule::{self, MAX_SCHEDULED};
use workload::fault::{ScheduledFault, kinds, single};
use workload::{Director, PlainWorkload, Workload};

#[derive(Debug)]
struct Asked {
    fault: ScheduledFault,
    name: Json,
    began: Option<Duration>,
    /// The nodes that it has hit.
    target: Vec<String>,
    /// Whether the director has ended it.
    is_ending: bool,
    /// When it has ended, and whether it took effect.
    ended: Option<(Duration, bool)>,
}

#[derive(Debug, Default)]
pub(super) struct Faults {
    /// Those for which the nodes are prepared.
    pub kinds: Vec<&'static str>,
    seed: u64,
    /// The number in the run of the first one.
    first: u64,
    /// By their numbers in the run.
    asked: BTreeMap<u64, Asked>,
    /// What the commands of any fault have printed so far, by node.
    printed: BTreeMap<u64, BTreeMap<String, Json>>,
}

/// Puts nodes in the place of the roles of a fault that is skipped, as the nemesis would.
pub(super) fn aim(fault: &mut ScheduledFault, roster: &Roster, leader: Option<&str>) {
    let mut followers = roster.first_members();
    let leader = leader.map(str::to_owned).or(followers.first().cloned()).unwrap_or_default();
    followers.retain(|node| *node != leader);
    let roles = Roles { leader: leader.clone(), leading: vec![leader.clone()], followers };
    if let Some(effect) = fault.pending.as_ref().and_then(|it| it.resolve(&fault.label, Some(&roles)).ok()) {
        (fault.target, fault.label) = (effect.target, effect.label);
    }
    fault.target.iter_mut().filter(|node| !roster.contains(node)).for_each(|node| node.clone_from(&leader));
}

impl Faults {
    pub fn new(workload: &Workload, director: &Director) -> Self {
        let kinds = director.faults.iter().map(|kind| kind.name).collect();
        Self { kinds, seed: workload.seed, first: workload.faults.len() as u64, ..Self::default() }
    }

    /// The next fault, from the keys of an order.
    pub fn decode(
        &self,
        mut keys: toml::Table,
        roster: &Roster,
        now: Duration,
    ) -> Result<ScheduledFault, String> {
        let number = self.asked.len();
        if number >= MAX_SCHEDULED {
            return Err(format!("it has begun {MAX_SCHEDULED} faults already"));
        }
        // Who is a member is known only when the fault has its turn, so the nemesis looks at that, and not the schedule.
        let is_optional =
            keys.insert("optional".to_owned(), true.into()).map_or(Some(false), |it| it.as_bool());
        let seed = Rng::new(self.seed, &format!("director/{number}")).bits();
        let mut fault = single::decode(keys, roster, now, seed)?;
        fault.drawn = is_optional.ok_or("expected true or false as `optional`")?;
        if !self.kinds.contains(&fault.f) {
            return Err(format!(
                "the nodes are not prepared for `{}`: expected it in `faults` of [director]",
                fault.f
            ));
        }
        fault.id = self.first + number as u64;
        Ok(fault)
    }

    pub fn add(&mut self, fault: ScheduledFault, name: Json) {
        self.asked.insert(
            fault.id,
            Asked { fault, name, began: None, target: Vec::new(), is_ending: false, ended: None },
        );
    }

    /// Notes that those with this name are to end, and returns their numbers. `None`: none has ever had it.
    pub fn end(&mut self, name: &Json) -> Option<Vec<u64>> {
        let mut all = self.asked.values_mut().filter(|asked| asked.name == *name).peekable();
        all.peek()?;
        let end = |asked: &mut Asked| {
            asked.is_ending = true;
            asked.fault.id
        };
        Some(all.filter(|asked| asked.ended.is_none()).map(end).collect())
    }

    /// Whether one is yet to begin, or to end by itself.
    pub fn are_under_way(&self) -> bool {
        self.asked
            .values()
            .any(|it| it.ended.is_none() && (it.began.is_none() || it.is_ending || it.fault.until.is_some()))
    }

    /// Whether `node` has left, or is the target of one that stays in force.
    pub fn keep_down(&self, node: &String) -> bool {
        let last = self.asked.values().rfind(|it| it.target.contains(node));
        last.is_some_and(|it| Maintenance::of(it.fault.f) == Some(Maintenance::Leave))
            || self.asked.values().any(|it| it.ended.is_none() && !it.is_ending && it.target.contains(node))
    }

    /// The event of a fault that is not carried out. `None`: it has ended already.
    pub fn pretend(&mut self, id: u64, edge: Edge, now: Duration) -> Option<Json> {
        let ScheduledFault { f, target, label, .. } =
            self.asked.get(&id).filter(|it| it.ended.is_none())?.fault.clone();
        if Maintenance::of(f) == Some(Maintenance::Command) {
            let silent = |node: &String| (node.clone(), json!({ "code": null, "lines": [] }));
            self.printed.insert(id, target.iter().map(silent).collect());
        }
        let change = FaultChange {
            fault: id,
            edge,
            target,
            label,
            took_effect: Some(false),
            evidence: Default::default(),
        };
        Some(self.note(f, &change, now))
    }

    pub fn note_command(&mut self, MachineEvidence { of_fault, node, seen }: MachineEvidence) {
        if let Seen::Command { code, output, .. } = seen {
            self.printed.entry(of_fault).or_default().insert(node, json!({ "code": code, "lines": output }));
        }
    }

    /// Takes in a change of any fault of the run, and returns its event.
    pub fn note(&mut self, f: &str, change: &FaultChange, now: Duration) -> Json {
        let FaultChange { fault: id, edge, target, label, took_effect, evidence } = change;
        let mut asked = self.asked.get_mut(id);
        let mut event = json!({
            "type": "began", "name": asked.as_ref().map(|it| &it.name), "f": f, "target": target, "label": label,
        });
        if *edge == Edge::Begin {
            asked.iter_mut().for_each(|it| (it.began, it.target) = (Some(now), target.clone()));
            return event;
        }
        asked.iter_mut().for_each(|it| it.ended = Some((now, *took_effect == Some(true))));
        (event["type"], event["took_effect"]) = ("ended".into(), (*took_effect == Some(true)).into());
        (event["error"], event["output"]) =
            (json!(evidence.why_not), json!(self.printed.remove(id).unwrap_or_default()));
        event
    }

    /// `workload` with these faults at fixed times, in a load that `took` so long. `None`: its director has no faults.
    pub fn spelled_out(self, workload: &Workload, took: Duration) -> Option<String> {
        workload.directed_kinds().next()?;
        let mut plain = PlainWorkload::of(workload);
        plain.skip_directed_faults();
        let whole_ms = |time: Duration| Duration::from_millis(time.as_millis() as u64);
        let (planned, first) = (workload.load.duration, plain.faults.len());
        plain.faults.extend(self.asked.into_values().filter_map(
            |Asked { mut fault, began, ended, .. }| {
                let (ended, took_effect) = ended?;
                // A command that has failed may have done a part of its work.
                (took_effect || Maintenance::of(fault.f) == Some(Maintenance::Command)).then_some(())?;
                let (lasted, asked) =
                    (ended.saturating_sub(began?), fault.until.map(|until| until - fault.at));
                // The others are seen to end a moment late, or have work to finish.
                let lasting = asked.filter(|asked| *asked <= lasted + Duration::from_millis(5));
                let ends_by_itself =
                    kinds::find(fault.f).is_some_and(|kind| kind.absent_for == asked && asked.is_some());
                fault.at = whole_ms(fault.at);
                fault.until =
                    Some(fault.at + lasting.or(asked.filter(|_| ends_by_itself)).unwrap_or(whole_ms(lasted)));
                Some(fault)
            },
        ));
        let last = plain.faults[first..].iter().map(|fault| fault.at).max().unwrap_or_default();
        if last >= planned {
            plain.faults[..first].iter_mut().for_each(|fault| _ = fault.until.get_or_insert(planned));
            plain.set_load("duration", show_duration(whole_ms(took.max(last)) + Duration::from_secs(1)));
        }
        schedule::number(&mut plain.faults);
        Some(format!("# The workload of this run, with the faults that its director has begun.\n\n{plain}"))
    }
}
