//! `listed-offsets`, `committed-offsets` and `committed-visible`: nodes list the offsets that consumers have committed.
//!
//! **Definition.** `listed-offsets`: a listed offset is one that a client had tried to commit for that key. `committed-offsets`:
//! besides, in the end every node lists one for each key with an acknowledged commit. `committed-visible`: a list has no lower
//! offset than a commit that was acknowledged before it began, unless the lower one may have been committed after that.
//!
//! **Soundness.** The first two let lists lag. All let a node keep the highest commit or, as Kafka does, the last. Programs list
//! 0 or -1 for a key without a commit, and leave out a 0, so all these mean the same here.
//!
//! **Complexity.** O(n log n) in the keys of all commits and lists.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::facts::caught_up::LastReads;
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::times;
use crate::{Check, CheckResult, Need, Run, counts};
use histories::history::{History, Op, Outcome};
use loads::offsets::{Offsets, offsets};

pub static COMMITTED_OFFSETS: Check = Check {
    name: "committed-offsets",
    about: "Nodes list only offsets that were committed, and in the end one for each log that has a commit.",
    default_mode: |_| None,
    needs: &[Need::FinalReads],
    check: |run| judge(run, committed_offsets),
    loads: &[&loads::KAFKA],
    ..Check::DEFAULT
};

pub static LISTED_OFFSETS: Check = Check {
    name: "listed-offsets",
    about: "Nodes list only offsets that were committed.",
    timeless: true,
    check: |run| judge(run, listed_offsets),
    ..COMMITTED_OFFSETS
};

pub static COMMITTED_VISIBLE: Check = Check {
    name: "committed-visible",
    about: "Each list of committed offsets reflects the commits that were acknowledged before it began.",
    timeless: true,
    check: |run| judge(run, committed_visible),
    ..COMMITTED_OFFSETS
};

/// By key: the commits that did not fail, each with its offset, in the order of their invocations.
type Commits<'h> = BTreeMap<Arc<str>, Vec<(i64, &'h Op)>>;
/// The answered lists, each with the offset of each of its keys.
type Lists<'h> = Vec<(&'h Op, Offsets)>;

fn judge(run: &Run, rule: fn(&History, &Commits<'_>, &Lists<'_>, &mut Proofs<'_>)) -> CheckResult {
    let (history, mut proofs) = (run.history, Proofs::new(run.history));
    let (mut commits, mut lists, mut acknowledged) = (Commits::new(), Lists::new(), 0);
    for op in &history.ops {
        match (&*op.f, op.outcome) {
            ("commit", Outcome::Ok | Outcome::Info) => {
                acknowledged += u64::from(op.is_ok());
                for (key, offset) in offsets(op.input()).unwrap_or_default() {
                    commits.entry(key).or_default().push((offset.max(0), op));
                }
            }
            ("list-committed", Outcome::Ok) => match listed(op) {
                Some(listed) => lists.push((op, listed)),
                None => proofs.doubt("a `list-committed` was not answered with an offset for each key"),
            },
            _ => {}
        }
    }
    if acknowledged == 0 || lists.is_empty() {
        let rate = run.setup.rate();
        proofs.doubt(format!("no offsets were both committed and listed; with a higher {rate} some are"));
    }
    rule(history, &commits, &lists, &mut proofs);
    proofs.conclude(counts([("commits", acknowledged), ("lists", lists.len() as u64)]))
}

fn asked(op: &Op) -> Vec<Arc<str>> {
    let keys = op.input().items().filter(|_| &*op.f == "list-committed");
    keys.into_iter().flatten().map(|key| key.plain().into()).collect()
}

fn listed(op: &Op) -> Option<Offsets> {
    let mut listed: Offsets = asked(op).into_iter().map(|key| (key, 0)).collect();
    listed.extend(offsets(op.output())?.into_iter().map(|(key, offset)| (key, offset.max(0))));
    Some(listed)
}

/// That a commit was acknowledged, and what a later list has.
fn story(key: &str, (offset, commit): (i64, &Op), list: &Op) -> String {
    let [committed, began] = times([commit.end_ns(), list.invoked_ns]);
    let shown = offsets(list.output()).and_then(|listed| listed.get(key).copied());
    format!(
        "{} acknowledged a commit of offset {offset} for {key} at {committed}. At {began}, {} lists {} for it",
        node(commit),
        node(list),
        shown.map_or("no offset".to_owned(), |shown| format!("offset {shown}"))
    )
}

fn listed_offsets(_: &History, commits: &Commits<'_>, lists: &Lists<'_>, proofs: &mut Proofs<'_>) {
    for (list, listed) in lists {
        for (key, offset) in listed.iter().filter(|(_, offset)| **offset > 0) {
            let mut own = commits.get(key).into_iter().flatten();
            if !own.any(|(committed, commit)| committed == offset && Some(commit.index) < list.end_index()) {
                proofs.add(("never-committed", Some(key)), &[list], &[], || {
                    format!(
                        "{} lists offset {offset} as committed for {key}, but no client had committed that.",
                        node(list)
                    )
                });
            }
        }
    }
}

fn committed_offsets(history: &History, commits: &Commits<'_>, lists: &Lists<'_>, proofs: &mut Proofs<'_>) {
    listed_offsets(history, commits, lists, proofs);
    let finals = LastReads::new(history, asked);
    for (key, own) in commits.iter().filter(|(_, own)| own.iter().all(|(offset, _)| *offset > 0)) {
        let Some(&(offset, commit)) = own.iter().find(|(_, commit)| commit.is_ok()) else { continue };
        for list in finals.of(key, proofs) {
            let is_missing = listed(list).is_some_and(|listed| listed.get(key) == Some(&0));
            if is_missing && finals.proves(commit, list, proofs) {
                proofs.add(("lost-commit", Some(key)), &[list], &[commit], || {
                    format!("{}, after the nodes had time to agree.", story(key, (offset, commit), list))
                });
            }
        }
    }
}

fn committed_visible(_: &History, commits: &Commits<'_>, lists: &Lists<'_>, proofs: &mut Proofs<'_>) {
    for (list, listed) in lists {
        for (key, shown) in listed {
            let own = || commits.get(key).into_iter().flatten().copied();
            let is_before = |commit: &Op| commit.is_ok() && commit.end_index() < Some(list.index);
            let Some(higher) = own().rfind(|(offset, commit)| offset > shown && is_before(commit)) else {
                continue;
            };
            let may_replace = |commit: &Op| {
                Some(commit.index) < list.end_index()
                    && (!commit.is_ok() || commit.end_index() > Some(higher.1.index))
            };
            if !own().any(|(offset, commit)| offset == *shown && may_replace(commit)) {
                proofs.add(("stale-commit", Some(key)), &[list], &[higher.1], || {
                    format!("{}, so a consumer would process messages again.", story(key, higher, list))
                });
            }
        }
    }
}
