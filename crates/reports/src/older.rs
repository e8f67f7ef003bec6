//! Completes the results of earlier versions, which have some facts only in their sentences. The words here never change.

use super::results::{CheckRow, FaultRow, Results};
use checks::evidence::{Because, Entry};
use checks::isolation::{Edge, is_cycle};

/// The checks whose names no checker of a user could have up to 0.3.0. Their rows lack `built_in`.
const RESERVED: &str = "convergence lww read-your-writes monotonic-reads monotonic-writes writes-follow-reads \
    durability quorum leader staleness availability served always-served recovery crashes forbidden-lines \
    assertions total-order same-order causal-order fifo-order log kafka listed-offsets committed-offsets \
    committed-visible watch own-writes replication same-reads echo replies goals linearizability sequential \
    causal-convergence causal regular safe set set-visible counter counter-visible unique-ids queue \
    at-least-once at-most-once queue-order lock fencing bank bank-total strict-serializable \
    strong-session-serializable serializable strong-snapshot-isolation strong-session-snapshot-isolation \
    snapshot-isolation repeatable-read read-atomic read-committed read-uncommitted";

impl Results {
    /// Fills the fields that such results lack, and leaves later ones as they are.
    pub(crate) fn complete_older(&mut self) {
        self.checks.iter_mut().for_each(complete_check);
        if self.evidence.is_empty() {
            let idle = self
                .why
                .iter()
                .filter(|why| why.starts_with("the fault ") && why.contains(" tested nothing: "));
            let open = idle
                .map(|why| (Because::Fault, why))
                .chain(self.unserved.iter().map(|why| (Because::Operation, why)));
            self.evidence = open.map(|(because, why)| Entry::new(because, "", Err(why.clone()))).collect();
        }
        // All later versions write this field.
        if self.settle.compared.is_some() {
            return;
        }
        for failure in &mut self.failures {
            failure.client_program |= failure.what.starts_with("the client program");
        }
        for violation in self.checks.iter_mut().flat_map(|check| &mut check.violations) {
            violation.under = violation.faults.iter().filter_map(|name| fault(name, &self.faults)).collect();
            let picture = violation.diagram.as_deref().filter(|_| is_cycle(&violation.kind));
            violation.cycle = picture.map(cycle).unwrap_or_default();
        }
    }
}

fn complete_check(check: &mut CheckRow) {
    let is_built_in =
        *check.built_in.get_or_insert_with(|| RESERVED.split(' ').any(|name| name == check.name));
    let listed: Vec<String> = check.violations.iter().map(|violation| violation.kind.clone()).collect();
    let is_complete = check.violations_total <= listed.len() as u64;
    for violation in check.violations.iter_mut().filter(|it| is_built_in && it.headline.is_empty()) {
        let count = is_complete.then(|| listed.iter().filter(|kind| **kind == violation.kind).count() as u64);
        let kind = checks::kinds::of(&violation.kind);
        violation.headline = kind.map(|kind| kind.headline(&[&check.name], count)).unwrap_or_default();
    }
}

/// The index of the fault that a violation names, as in `kill leader (B) 8.5–9.8 s` or `pause A from 3.0 s`.
fn fault(name: &str, faults: &[FaultRow]) -> Option<usize> {
    let began_s: f64 = name.rsplit(' ').nth(1)?.split('–').next()?.parse().ok()?;
    let alike = (0..faults.len()).filter(|at| name.starts_with(&faults[*at].label));
    alike.min_by_key(|at| faults[*at].began_ms.abs_diff((began_s * 1e3) as u64))
}

/// The edges of a cycle that is drawn in text.
pub(super) fn cycle(picture: &str) -> Vec<Edge> {
    // Each transaction, and the reason for the arrow that leaves it.
    let mut hops: Vec<[String; 2]> = Vec::new();
    for line in picture.lines() {
        if line.starts_with("+-> ") || line == "|    v" {
            hops.push(Default::default());
        }
        let Some([txn, reason]) = hops.last_mut() else { continue };
        let (text, row) = match (line.strip_prefix("|    "), line.get(4..)) {
            (Some(arrow), _) => (reason, arrow.get(1..).unwrap_or_default()),
            (None, Some(row)) if line != "+----+" => (txn, row),
            _ => continue,
        };
        text.extend([" ", row.trim()]);
    }
    let edge = |[txn, reason]: &[String; 2]| {
        let (from, steps) = txn.trim().strip_prefix('T')?.split_once(' ')?;
        let (dependency, reason) = reason.trim().split_once(": ")?;
        let mut edge = Edge { from: from.parse().ok()?, ..Edge::default() };
        [edge.steps, edge.dependency, edge.reason] = [steps, dependency, reason].map(str::to_owned);
        Some(edge)
    };
    hops.iter().filter_map(edge).collect()
}
