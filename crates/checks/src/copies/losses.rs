//! When a node may have lost what it held.

use super::roles::Role;
use crate::findings::text::at;
use histories::history::{Durability, Fault, Harm, History, Life, Maintenance, Phase};

/// How a node has lost its copies.
#[derive(Clone, Copy, Debug)]
pub enum How<'h> {
    /// Its process ended, and no disk is promised.
    Ended,
    /// It was wiped, or has left without handing over. It knows that it has nothing.
    Emptied(&'h Fault),
    /// Few programs can tell a damaged end of a log from a torn one, so it may not know that it lacks something.
    Damaged(&'h Fault),
}

/// A node may lack, from `began_ns` on, what was written until `ended_ns`.
#[derive(Clone, Copy, Debug)]
pub struct Loss<'h> {
    pub node: &'h str,
    /// Whether that node gets no clients.
    pub is_behind: bool,
    pub how: How<'h>,
    pub began_ns: u64,
    pub ended_ns: u64,
    /// When the node ran again, if it did.
    pub back_ns: Option<u64>,
}

impl Loss<'_> {
    /// Whether it may have taken by `to_ns` what was written at `from_ns`.
    pub fn is_between(&self, from_ns: u64, to_ns: u64) -> bool {
        from_ns <= self.ended_ns && self.began_ns <= to_ns
    }

    /// What it was and why it is an excuse, as words that follow "after".
    pub fn told(&self, history: &History) -> String {
        match self.how {
            How::Ended => format!(
                "the end of {} at {}, and `durability = \"{}\"` allows the loss of what only killed nodes may have had",
                self.node,
                at(self.began_ns),
                history.contract.durability
            ),
            How::Emptied(fault) if self.is_behind => format!(
                "\"{}\" at {}, and other nodes may have left their data to {}; without that fault it is judged",
                fault.label,
                at(fault.began_ns),
                self.node
            ),
            How::Emptied(fault) => format!(
                "\"{}\" at {}, which may have taken the last copy of a write; it is judged if `write-quorum` in `[cluster]` \
                 promises more copies than nodes lose",
                fault.label,
                at(fault.began_ns)
            ),
            How::Damaged(fault) => format!(
                "\"{}\" at {}, since when {} may lack what it had; without that fault it is judged",
                fault.label,
                at(fault.began_ns),
                self.node
            ),
        }
    }
}

/// Those of `node`, if `durability` says what survives the end of a process.
pub fn of<'h>(history: &'h History, node: &'h str, role: Role, durability: Durability) -> Vec<Loss<'h>> {
    let lives = history.lives.get(node).map_or(&[][..], Vec::as_slice);
    let loss = |how, began_ns, ended_ns| {
        let ran = |life: &&Life| life.ready_ns.is_some() || life.ended_ns.is_none() || life.expected;
        let later = &lives[lives.partition_point(|life| life.started_ns < began_ns)..];
        let back_ns = later.iter().find(ran).map(|life| life.started_ns);
        Loss { node, is_behind: role.is_backend(), how, began_ns, ended_ns, back_ns }
    };
    let during = |how, fault: &Fault| loss(how, fault.began_ns, fault.ended_ns.unwrap_or(u64::MAX));
    let is_damage = |fault: &&Fault| fault.harms(node, Harm::DamagesFiles) && !fault.did_nothing();
    let damages: Vec<&Fault> = history.faults.iter().filter(is_damage).collect();
    let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
    let ends = lives.iter().filter_map(|life| life.ended_ns).filter(|ns| *ns < done_ns).filter_map(|ns| {
        // Each later start reads the damaged file again, or finds it repaired behind its back.
        let damage = damages.iter().rfind(|damage| damage.began_ns <= ns).map(|damage| How::Damaged(damage));
        Some(loss(damage.or((durability != Durability::Disk).then_some(How::Ended))?, ns, ns))
    });
    // A node that was sent no data and has written no file, such as a monitor, is only restarted by a wipe.
    let is_trifle =
        |wipe: &Fault| role == Role::Backend { is_proved: false } && wipe.evidence.idle == Some(true);
    let wipes = history.wipes(node).filter(|wipe| !is_trifle(wipe));
    let emptied = wipes.chain(history.abandonments(node)).chain(rejoins(history, node));
    ends.chain(damages.iter().map(|fault| during(How::Damaged(fault), fault)))
        .chain(emptied.map(|fault| during(How::Emptied(fault), fault)))
        .collect()
}

/// The joins and leaves of `node`, in order.
pub fn changes<'h>(history: &'h History, node: &'h str) -> impl Iterator<Item = &'h Fault> {
    history.faults.iter().filter(move |fault| {
        Maintenance::of(&fault.f).is_some_and(Maintenance::changes_members)
            && fault.target.iter().any(|target| &**target == node)
    })
}

/// The joins that set back the files of `node` although the system had not agreed to do without it.
fn rejoins<'h>(history: &'h History, node: &'h str) -> impl Iterator<Item = &'h Fault> {
    let is_join = |fault: &Fault| Maintenance::of(&fault.f) == Some(Maintenance::Join);
    changes(history, node).zip(changes(history, node).skip(1)).filter_map(move |(before, change)| {
        let was_needed = is_join(before) || history.abandonments(node).any(|leave| leave.id == before.id);
        (is_join(change) && was_needed).then_some(change)
    })
}
