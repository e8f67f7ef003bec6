//! What each node has to do with the data. No workload declares that, so it is taken from the links.

use std::collections::BTreeMap;

use histories::history::sent::Piece;
use histories::history::{History, Op};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It gets clients, and holds data.
    Replica,
    /// It gets clients, and asks a backend for each answer. Unless `is_proved`, it may hold data all the same.
    Front { is_proved: bool },
    /// It gets no clients, and others talk to it. Unless `is_proved`, that may be about something else than data.
    Backend { is_proved: bool },
    /// It gets no clients, and no node has talked to it.
    Bystander,
}

impl Role {
    pub fn is_backend(self) -> bool {
        matches!(self, Self::Backend { .. })
    }

    pub fn may_hold(self) -> bool {
        !matches!(self, Self::Bystander | Self::Front { is_proved: true })
    }
}

/// The role of each node that is in the contract or has run.
pub fn of(history: &History) -> BTreeMap<&str, Role> {
    let served: Vec<&str> = history.contract.nodes.iter().map(String::as_str).collect();
    let all = histories::sorted(history.lives.keys().map(|node| &**node).chain(served.iter().copied()));
    let mut roles: BTreeMap<&str, Role> = all.iter().map(|node| (*node, Role::Replica)).collect();
    let others: Vec<&str> = all.iter().copied().filter(|node| !served.contains(node)).collect();
    if served.is_empty() || others.is_empty() {
        return roles;
    }
    // A dashboard or a lock service is not sent what clients write.
    let was_sent_data =
        |node: &&str| history.sent.iter().flat_map(|sent| sent.all()).any(|sent| &*sent.to == *node);
    let stores: Vec<&str> = others.iter().copied().filter(was_sent_data).collect();
    let mut has_fronts = false;
    for node in &served {
        let was_read = answers(history, node).any(|op| op.input().is_nil() && !op.output().is_nil());
        let has_fetched = has_fetched(history, node, &stores);
        // It may tell an audit log of every request, and still answer from its own data.
        let only_tells = was_read && !stores.is_empty() && !has_fetched;
        if !only_tells && always_asks(history, node, &others).unwrap_or(!stores.is_empty()) {
            let has_files = history.was_damaged(node)
                || history.wipes(node).any(|wipe| wipe.evidence.idle == Some(false));
            let is_proved =
                was_read && has_fetched && !has_files && always_asks(history, node, &stores) == Some(true);
            roles.insert(node, Role::Front { is_proved });
            has_fronts = true;
        }
    }
    for node in &others {
        let is_unused = |peer: &&str| pieces(history, peer, node).is_some_and(<[_]>::is_empty);
        let is_proved = stores.contains(node) || has_fronts && stores.is_empty();
        roles.insert(
            node,
            if all.iter().all(is_unused) { Role::Bystander } else { Role::Backend { is_proved } },
        );
    }
    // A node that has served nobody is like its peers.
    for node in served.iter().filter(|node| has_fronts && answers(history, node).next().is_none()) {
        roles.insert(node, Role::Front { is_proved: false });
    }
    roles
}

/// Whether one of `stores` has sent `node` a written value, other than by repeating its request.
fn has_fetched(history: &History, node: &str, stores: &[&str]) -> bool {
    history.sent.as_ref().is_some_and(|all| {
        all.all().any(|sent| &*sent.to == node && stores.contains(&&*sent.from) && !all.is_echo(sent))
    })
}

fn answers<'h>(history: &'h History, node: &'h str) -> impl Iterator<Item = &'h Op> {
    history.ops.iter().filter(move |op| op.is_ok() && op.is_load() && op.node.as_deref() == Some(node))
}

/// Whether `node` has served clients, and never without a message to and from one of `backends`. `None`: that was not seen.
fn always_asks(history: &History, node: &str, backends: &[&str]) -> Option<bool> {
    let both_ways = |backend: &&str| pieces(history, node, backend).zip(pieces(history, backend, node));
    let links: Vec<_> = backends.iter().map(both_ways).collect::<Option<_>>()?;
    let is_during = |pieces: &[Piece], op: &Op| {
        let first = pieces.partition_point(|(sent_ns, _)| *sent_ns < op.invoked_ns);
        pieces.get(first).is_some_and(|(sent_ns, _)| *sent_ns <= op.end_ns())
    };
    let asks = |op: &Op| links.iter().any(|(there, back)| is_during(there, op) && is_during(back, op));
    Some(answers(history, node).next().is_some() && answers(history, node).all(asks))
}

/// All that one node has told another, if it had no other way than the link.
fn pieces<'h>(history: &'h History, from: &str, to: &str) -> Option<&'h [Piece]> {
    history
        .sent
        .as_ref()
        .filter(|_| history.bypasses.is_empty() && !history.contract.shares)?
        .pieces(from, to)
}
