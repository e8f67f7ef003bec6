//! Results up to 0.2.0 have some facts only in their sentences. Nothing else reads those, and the words here never change.

use super::results::{FaultRow, Results};
use checks::evidence::{Because, Entry};
use checks::isolation::{Edge, is_cycle};

impl Results {
    /// Fills the fields that such results lack, and leaves later ones as they are.
    pub(crate) fn complete_older(&mut self) {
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
