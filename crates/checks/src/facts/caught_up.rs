//! The last reads at each node, for loads that are read in the end until every node has shown all that was acknowledged
//! ([`loads::CatchUp`]). Only these can prove that a node lacks something for good.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::copies::Copies;
use crate::facts::final_answers;
use crate::findings::proofs::{Proofs, node};
use histories::history::{History, Op, Phase};

/// For each node, the last read of each key.
pub struct LastReads<'h> {
    history: &'h History,
    copies: Copies<'h>,
    nodes: BTreeMap<&'h str, BTreeMap<Arc<str>, &'h Op>>,
}

impl<'h> LastReads<'h> {
    /// `keys` tells which keys an operation reads.
    pub fn new(history: &'h History, keys: impl Fn(&Op) -> Vec<Arc<str>>) -> Self {
        let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
        let mut nodes: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for op in history.ops.iter().filter(|op| op.invoked_ns >= settle_ns && op.is_load()) {
            nodes.entry(node(op)).or_default().extend(keys(op).into_iter().map(|key| (key, op)));
        }
        Self { history, copies: Copies::of(history), nodes }
    }

    /// The last reads of `key` that were answered. If one was not, that is a doubt.
    pub fn of(&self, key: &str, proofs: &mut Proofs<'_>) -> Vec<&'h Op> {
        if self.nodes.is_empty() {
            proofs.doubt("the nodes were not read after the load, and only that shows a loss");
        }
        let mut answered = Vec::new();
        for (node, reads) in &self.nodes {
            match reads.get(key).filter(|read| read.is_ok()) {
                Some(read) => answered.push(*read),
                None => {
                    proofs.doubt(format!("{node} did not show {key} after the load; its log may say why"))
                }
            }
        }
        answered
    }

    /// Whether it proves a loss that `read` lacks what `change` did. If not, that is a doubt.
    pub fn proves(&self, change: &Op, read: &Op, proofs: &mut Proofs<'_>) -> bool {
        let history = self.history;
        // A node that stops answering is not asked for the other keys, so its last answers for them are older.
        let last = history.ops.iter().rfind(|op| op.node == read.node && op.is_load());
        let stopped = last.filter(|last| !last.is_ok());
        let doubt = history
            .unfinished()
            .or_else(|| {
                stopped.map(|last| format!("{} stopped answering before it had shown everything", node(last)))
            })
            .or_else(|| final_answers::why_loss_is_unproven(history, &self.copies, None, Some(change), read));
        doubt.map(|doubt| proofs.doubt(doubt)).is_none()
    }

    pub fn count(&self) -> u64 {
        self.nodes.len() as u64
    }
}
