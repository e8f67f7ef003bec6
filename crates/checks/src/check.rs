//! What is known of each check. Whoever treats some checks differently asks for one of these properties, never for a name.

use crate::operations::result;
use crate::plain::{PlainCheck, Registration};
use crate::{Capability, CheckMode, CheckResult, Run, kinds};
use histories::history::History;
use loads::{LOADS, Load, OpSpec, Replica};

/// A check, registered in [`CHECKS`](crate::CHECKS).
#[derive(Clone, Debug)]
pub struct Check {
    /// Name in `[checks]`.
    pub name: &'static str,
    /// The promise that it checks, in one sentence.
    pub about: &'static str,
    /// How it judges a recorded history for which no checks were named. `None`: not at all, because the history does not
    /// show that the system promises what it checks.
    pub default_mode: fn(&History) -> Option<CheckMode>,
    /// Whether it is part of every run: as `optional`, unless `[checks]` names it. If it is `unknown`, so is the run.
    pub is_of_every_run: bool,
    /// What it needs to see besides operations.
    pub needs: &'static [Need],
    /// What a run must have shown for it to say `valid`. Nothing, if it judges only whether nodes run and what they log.
    pub must_see: &'static [Sight],
    /// Whether its violations are proofs however slow the machine was: it compares values and does not depend on time.
    pub timeless: bool,
    /// The loads that it can judge.
    pub loads: &'static [&'static Load],
    pub understands: Understands,
    /// What a run must offer, besides what [follows from its other properties](Check::capabilities).
    pub requires: &'static [Capability],
    /// Its kinds of violation that hold only of a node which ran and could be reached. They need [`Capability::Processes`].
    pub silences: &'static [&'static str],
    /// Whether it judges the run as a whole: the final states, or measurements. Reports then do not say in which part of the run
    /// it failed.
    pub of_whole_run: bool,
    /// Whether the `key` of its violations is no key of the load, but the message of an assertion.
    pub keys_are_assertions: bool,
    /// What the `stats` of its results are.
    pub measures: Measures,
    /// Words for those of its counts whose names do not say it: the name, one, several.
    pub counted: &'static [(&'static str, &'static str, &'static str)],
    /// The operations of which it would notice that one went wrong; see [`power`](crate::power).
    pub notices: &'static [DetectedMistake],
    /// See [`Check::judge`].
    pub check: fn(&Run) -> CheckResult,
    /// Judges in place of `check`, if it needs nothing but operations.
    pub plain: Option<&'static Registration>,
    /// If `check` judges each node by itself: the same promise to a client that changes nodes.
    pub across_nodes: Option<&'static PlainCheck>,
}

/// What clients may do to registers for a check to judge them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Understands {
    /// Each value tells which write it is of, and no write has a condition.
    UniqueWrites,
    UniqueValues,
    Anything,
}

/// Something that a run must have shown before a check may call it valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sight {
    /// An operation of a client succeeded.
    Answer,
    /// A node showed something that clients had changed. One that stores nothing keeps every promise that allows stale reads.
    Effect,
    /// An answer that the check learns from was given after the first fault had begun.
    AnswerAfterFault,
}

impl Sight {
    /// What a check of the values in answers must see.
    pub(crate) const ALL: &[Sight] = &[Sight::Answer, Sight::Effect, Sight::AnswerAfterFault];
}

/// What a check needs to see. `harness try` looks whether a system shows it, and otherwise does not require the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Which of two writes is newer.
    Versions,
    /// The same, unless a write quorum is declared.
    VersionsOrQuorum,
    /// Acknowledgements of what is done. Status 202 promises nothing yet (RFC 9110, section 15.3.3).
    DoneWrites,
    /// Reads that show the last write of their own client.
    OwnWrites,
    /// Reads that show the last write of any client.
    LastWrites,
    /// Reads that every node answers, not only the leader.
    EveryNode,
    /// What every node holds in the end: of one that does not show it, less is found than of an honest one.
    FinalStates,
    /// Reads at every node after the load, until it has shown all that was acknowledged ([`loads::CatchUp`]).
    FinalReads,
    /// Final reads that are repeated until all nodes answer alike.
    SameReads,
    /// Who leads. Only this can be judged if nobody ever led.
    Roles,
    /// What nodes answer when they are asked for their status during the run.
    Status,
    /// The events of watchers, for which the run waits in the end.
    Events,
}

/// What a check measures, for reports that show it in a form of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measures {
    /// Nothing, or what is shown as it is.
    Other,
    /// When the replicas agreed.
    Agreement,
    /// How many operations were answered, and how fast.
    Availability,
    /// How outdated reads were.
    Staleness,
    /// How long publishers to a log waited after each fault.
    Failover,
}

/// Operations of which a check would notice that one went wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetectedMistake {
    /// Writes that do not reach one of the replicas.
    MissedWrites,
    /// Writes that are lost everywhere, in a store with a write quorum.
    LostWrites,
    /// Writes that no replica has in the end, although they have the highest version.
    DroppedWrites,
    /// Plain reads that are older than what their node had shown.
    ReadsOfNode,
    /// Reads that are older than what their client had written.
    ReadsAfterWrite,
    /// Reads that are older than what their client had read.
    ReadsAfterRead,
    /// Strong reads that are older than an acknowledged write.
    StrongReads,
    /// The same for plain reads.
    AllReads,
}

impl Check {
    /// A check of the values of keys, asked of every recorded history.
    pub(crate) const DEFAULT: Check = Check {
        name: "",
        about: "",
        default_mode: |_| Some(CheckMode::Required),
        is_of_every_run: false,
        needs: &[],
        must_see: Sight::ALL,
        timeless: false,
        loads: &[&loads::REGISTER],
        understands: Understands::UniqueWrites,
        requires: &[],
        silences: &[],
        of_whole_run: false,
        keys_are_assertions: false,
        measures: Measures::Other,
        counted: &[],
        notices: &[],
        check: |_| CheckResult::unknown(""),
        plain: None,
        across_nodes: None,
    };

    /// A check that does not look at values.
    pub(crate) const OF_ANY_LOAD: Check =
        Check { loads: LOADS, understands: Understands::Anything, ..Check::DEFAULT };

    /// A check of what nodes log, or of how they start and end.
    pub(crate) const OF_PROCESSES: Check =
        Check { must_see: &[], requires: &[Capability::Processes], ..Check::OF_ANY_LOAD };

    /// A check against the specification of a single copy, a set, a counter … It demands more than an eventually consistent
    /// store promises, so it runs only when named in the workload.
    pub(crate) fn of(plain: &'static Registration) -> Check {
        let (needs, notices): (&[Need], &[DetectedMistake]) = match plain.reads_latest {
            true => (
                &[Need::DoneWrites, Need::LastWrites],
                &[DetectedMistake::StrongReads, DetectedMistake::AllReads],
            ),
            false => (&[], &[]),
        };
        // The library that has these checks knows nothing of loads.
        let loads: &[&Load] = match plain.check.name {
            "linearizability" => const { &[&loads::REGISTER, &loads::SET, &loads::COUNTER, &loads::QUEUE] },
            "set" | "set-visible" => const { &[&loads::SET] },
            "counter" | "counter-visible" => const { &[&loads::COUNTER] },
            "queue" | "queue-order" | "at-least-once" | "at-most-once" => const { &[&loads::QUEUE] },
            "lock" | "fencing" => const { &[&loads::LOCK] },
            "bank" | "bank-total" => const { &[&loads::BANK] },
            "unique-ids" => const { &[&loads::UNIQUE_IDS] },
            name if crate::isolation::Level::from_name(name).is_some() => const { &[&loads::TXN] },
            _ => Check::DEFAULT.loads,
        };
        let understands = match plain.check.name {
            "linearizability" => Understands::Anything,
            "sequential" => Understands::UniqueValues,
            _ => Understands::UniqueWrites,
        };
        Check {
            name: plain.check.name,
            loads,
            understands,
            about: plain.check.about,
            default_mode: |_| None,
            needs,
            timeless: plain.timeless,
            counted: plain.counted,
            notices,
            plain: Some(plain),
            ..Check::DEFAULT
        }
    }

    pub fn judge(&self, run: &Run) -> CheckResult {
        let result = match self.plain {
            Some(plain) => result::of_run(plain, run),
            None => (self.check)(run),
        };
        for kind in result.violations.iter().map(|violation| violation.kind) {
            let is_listed = || kinds::of(kind).is_some_and(|known| known.is_reported_by(self.name));
            debug_assert!(
                is_listed(),
                "crates/checks/violations.md has no headline of `{}` for `{kind}`",
                self.name
            );
        }
        result
    }

    /// Judges a history that nobody else does.
    pub fn check(&self, history: &History) -> CheckResult {
        self.judge(&Run::new(history))
    }

    /// Whether it can judge every load, so that it does not depend on values.
    pub fn is_of_any_load(&self) -> bool {
        self.loads.len() == LOADS.len()
    }

    /// All that a run must offer for it to judge.
    pub fn capabilities(&self, write_quorum: Option<u64>) -> Vec<Capability> {
        let mut all = self.requires.to_vec();
        all.retain(|need| *need != Capability::Restarts || write_quorum.is_none());
        let compares_nodes = self.loads.iter().any(|load| load.replica != Replica::Nothing);
        let asks_itself = self.needs.contains(&Need::Roles) || self.needs.contains(&Need::Events);
        if self.plain.is_none() && compares_nodes && !self.is_of_any_load() && !asks_itself {
            all.push(Capability::NamedNodes);
            all.extend((self.measures != Measures::Agreement).then_some(Capability::WholeReplicas));
        }
        all
    }

    /// The operations of `load` that it does not understand.
    pub fn unknown_ops(&self, load: &Load) -> &'static [&'static OpSpec] {
        if self.understands == Understands::UniqueWrites { load.conditional } else { &[] }
    }

    /// Whether it is only for loads whose nodes show what they hold in this way.
    pub fn reads(&self, replica: Replica) -> bool {
        self.loads.iter().all(|load| load.replica == replica)
    }

    /// Whether it judges messages rather than the values of keys.
    pub fn is_of_messages(&self) -> bool {
        self.loads.iter().all(|load| load.has_messages())
    }
}
