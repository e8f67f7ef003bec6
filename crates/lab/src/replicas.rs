//! What each node holds, side by side.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::{Value as Json, json};

use super::Refusal;
use super::session::Session;
use clients::load::Prober;
use cluster::Mark;
use histories::history::{Entry, Outcome, Value};
use loads::{Invoke, Replica, Shape};
use run::context::RunContext;

/// Maximum rows shown.
const ROWS: usize = 40;
/// Maximum keys read individually from nodes without snapshots.
const KEYS: usize = 20;
/// Maximum chat messages kept.
const MESSAGES: usize = 1000;

/// Reads the nodes' state for display. Nothing of it is recorded.
pub(super) struct ReplicaReader {
    probers: Vec<Option<Prober>>,
    /// For chats: the number of the next log line of each node, and what it delivered by position.
    lines: Vec<u64>,
    delivered: BTreeMap<u64, Vec<Option<String>>>,
}

/// A row: its name, and what each node has there.
type Row = (String, Vec<Option<String>>);

impl ReplicaReader {
    pub fn new(session: &Session) -> Self {
        let nodes = session.nodes.len();
        Self {
            probers: (0..nodes).map(|_| None).collect(),
            lines: vec![0; nodes],
            delivered: BTreeMap::new(),
        }
    }

    /// The rows, with those where nodes differ first.
    ///
    /// # Errors
    /// The run has ended.
    pub async fn look(&mut self, session: &Session) -> Result<Json, Refusal> {
        let shared = session.shared()?;
        for (place, prober) in self.probers.iter_mut().enumerate() {
            if prober.is_none() {
                *prober = Prober::new(&shared.targets, shared.clients, place);
            }
        }
        // A driver that chooses the node by itself would show the same node in each column.
        let are_separate = shared.targets.separate_nodes() == session.nodes.len();
        let up: Vec<bool> =
            session.nodes.iter().map(|node| are_separate && session.state(&shared, node) == "up").collect();
        let has_transactions = session.kind.ops.iter().any(|op| op.output == Shape::Steps);
        let (rows, answered) = match session.kind.replica {
            Replica::Nothing if has_transactions => self.transactions(session, &shared, &up).await,
            Replica::Answers => self.answers(session, &shared, &up).await,
            Replica::Values => self.stores(session, &shared, &up).await,
            Replica::Logs => self.logs(session, &shared, &up).await,
            // Looking would take the values away.
            Replica::Drained | Replica::Nothing => (Vec::new(), up),
            Replica::Deliveries => (self.chats(session, &shared), up),
        };
        let mut described = describe(rows, &answered);
        described["shown"] = (has_transactions || session.kind.replica.is_shown()).into();
        Ok(described)
    }

    async fn stores(&mut self, session: &Session, shared: &RunContext, up: &[bool]) -> (Vec<Row>, Vec<bool>) {
        let keys = recent_keys(session, shared);
        let looks = self.probers.iter_mut().zip(up).map(async |(prober, up)| match prober {
            Some(prober) if *up => prober.look(&keys).await.snapshot,
            _ => None,
        });
        let held = join_all(looks).await;
        let names: BTreeSet<&Arc<str>> = held.iter().flatten().flat_map(|held| held.keys()).collect();
        let cell = |held: &Option<Arc<BTreeMap<Arc<str>, _>>>, name: &Arc<str>| {
            let held: &histories::history::Held = held.as_ref()?.get(name)?;
            let version = held.version.as_ref().map(|version| format!("  {version}")).unwrap_or_default();
            (!held.value.is_nil()).then(|| held.value.plain() + &version)
        };
        let row = |name: &Arc<str>| (name.to_string(), held.iter().map(|held| cell(held, name)).collect());
        let mut rows: Vec<Row> = names.into_iter().map(row).collect();
        // k9 before k10.
        rows.sort_by(|(one, _), (other, _)| (one.len(), one).cmp(&(other.len(), other)));
        (rows, held.iter().map(Option::is_some).collect())
    }

    /// A row for each part of the answers to the load's final operations.
    async fn answers(
        &mut self,
        session: &Session,
        shared: &RunContext,
        up: &[bool],
    ) -> (Vec<Row>, Vec<bool>) {
        let (mut rows, mut answered) = (Vec::new(), up.to_vec());
        for invoke in session.plan.final_ops(&recent_keys(session, shared)) {
            let held = self.parts(session, &invoke, &mut answered).await;
            let held: Vec<BTreeSet<Value>> = held.into_iter().map(BTreeSet::from_iter).collect();
            let parts: BTreeSet<&Value> = held.iter().flatten().collect();
            rows.extend(parts.into_iter().map(|part| {
                (invoke.key.to_string(), held.iter().map(|held| held.get(part).map(Value::plain)).collect())
            }));
        }
        (rows, answered)
    }

    /// A row for each key, with what a transaction that only reads it gets. The order of a list matters, so it is one cell.
    async fn transactions(
        &mut self,
        session: &Session,
        shared: &RunContext,
        up: &[bool],
    ) -> (Vec<Row>, Vec<bool>) {
        let (mut rows, mut answered) = (Vec::new(), up.to_vec());
        for invoke in session.plan.final_ops(&recent_keys(session, shared)) {
            let held = self.parts(session, &invoke, &mut answered).await;
            let cell = |values: &Vec<Value>| {
                (!values.is_empty()).then(|| values.iter().map(Value::plain).collect::<Vec<_>>().join(", "))
            };
            if held.iter().any(|values| !values.is_empty()) {
                rows.push((invoke.key.to_string(), held.iter().map(cell).collect()));
            }
        }
        (rows, answered)
    }

    /// The parts of each node's answer to `invoke`. Only nodes that have `answered` so far are asked, and that is updated.
    async fn parts(&mut self, session: &Session, invoke: &Invoke, answered: &mut [bool]) -> Vec<Vec<Value>> {
        let looks = self.probers.iter_mut().zip(answered.iter()).map(async |(prober, answered)| {
            let answer = prober.as_mut().filter(|_| *answered)?.look_by(invoke).await;
            (answer.outcome == Outcome::Ok).then(|| (session.kind.parts)(&answer.value))
        });
        let held = join_all(looks).await;
        answered.iter_mut().zip(&held).for_each(|(answered, held)| *answered = held.is_some());
        held.into_iter().map(Option::unwrap_or_default).collect()
    }

    async fn logs(&mut self, session: &Session, shared: &RunContext, up: &[bool]) -> (Vec<Row>, Vec<bool>) {
        let (mut rows, mut answered) = (Vec::new(), up.to_vec());
        for read in session.plan.final_ops(&shared.targets.all_keys(session.plan.topics())) {
            let topic = &read.key;
            let looks = self.probers.iter_mut().zip(up).map(async |(prober, up)| match prober {
                Some(prober) if *up => prober.look_by(&read).await.entries,
                _ => None,
            });
            let logs = join_all(looks).await;
            let longest = logs.iter().flatten().map(|log| log.len()).max().unwrap_or(0);
            for (log, answered) in logs.iter().zip(&mut answered) {
                *answered &= log.is_some();
            }
            let cell = |log: &Option<Arc<Vec<Entry>>>, at: usize| Some(log.as_ref()?.get(at)?.value.plain());
            let row = |at: usize| (format!("{topic} {at}"), logs.iter().map(|log| cell(log, at)).collect());
            rows.extend((0..longest).map(row));
        }
        (rows, answered)
    }

    /// The nodes' deliveries, by printed position or else by count.
    fn chats(&mut self, session: &Session, shared: &RunContext) -> Vec<Row> {
        let protocol = shared.targets.protocol();
        for (place, node) in session.nodes.iter().enumerate() {
            for line in shared.cluster.log_since(node, self.lines[place]) {
                self.lines[place] = line.number + 1;
                let delivered = protocol.delivered(&line.text).filter(|_| line.mark == Mark::Out);
                let Some((_, entry)) = delivered else { continue };
                let count = |row: &&Vec<Option<String>>| row[place].is_some();
                let at = entry.offset.unwrap_or_else(|| self.delivered.values().filter(count).count() as u64);
                let row = self.delivered.entry(at).or_insert_with(|| vec![None; session.nodes.len()]);
                row[place] = Some(entry.value.plain());
            }
        }
        while self.delivered.len() > MESSAGES {
            self.delivered.pop_first();
        }
        self.delivered.iter().map(|(at, cells)| (at.to_string(), cells.clone())).collect()
    }
}

/// The keys that clients use at the moment, and those that were typed.
fn recent_keys(session: &Session, shared: &RunContext) -> Vec<Arc<str>> {
    let scheduled = || session.plan.recent_keys(shared.targets.live().scheduled_until());
    let mut keys = shared.targets.all_keys(session.plan.drawn_keys().unwrap_or_else(scheduled));
    keys.split_off(keys.len().saturating_sub(KEYS))
}

/// `answered`: which nodes can be compared.
fn describe(rows: Vec<Row>, answered: &[bool]) -> Json {
    let differs = |cells: &[Option<String>]| {
        let mut known = cells.iter().zip(answered).filter(|(_, answered)| **answered).map(|(cell, _)| cell);
        let first = known.next();
        known.any(|cell| Some(cell) != first)
    };
    let total = rows.len();
    let (differing, same): (Vec<Row>, Vec<Row>) = rows.into_iter().partition(|(_, cells)| differs(cells));
    let count = differing.len();
    // The last ones are the newest.
    let shown = |rows: Vec<Row>, most: usize| {
        let excess = rows.len().saturating_sub(most);
        rows.into_iter().skip(excess)
    };
    let of =
        |differs: bool| move |(name, cells): Row| json!({"name": name, "cells": cells, "differs": differs});
    let rest = ROWS - count.min(ROWS);
    let rows: Vec<Json> =
        shown(differing, ROWS).map(of(true)).chain(shown(same, rest).map(of(false))).collect();
    json!({"rows": rows, "total": total, "differing": count, "answered": answered})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_do_not_answer_do_not_differ() {
        let row = |name: &str, cells: [Option<&str>; 3]| {
            (name.to_owned(), cells.map(|cell| cell.map(str::to_owned)).to_vec())
        };
        let rows = || vec![row("k1", [Some("1"), Some("1"), None]), row("k2", [Some("2"), None, None])];
        let differing = |answered: [bool; 3]| describe(rows(), &answered)["differing"].clone();
        assert_eq!(differing([true, true, false]), 1);
        assert_eq!(differing([true, true, true]), 2);
        assert_eq!(differing([true, false, false]), 0);
        assert_eq!(describe(rows(), &[true, true, false])["rows"][0]["name"], "k2");
    }
}
