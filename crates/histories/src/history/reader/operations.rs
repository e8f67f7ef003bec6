//! The events of clients, paired into operations.

use std::sync::Arc;

use super::line::{Names, RunLine};
use super::older;
use super::problem::Problem;
use crate::history::model::MAX_NOT_UNDERSTOOD;
use crate::history::open::{Invoked, OpenOps, Unpaired};
use crate::history::routed::MISMATCHED;
use crate::history::spelling::Detector;
use crate::history::syntax::json::Token;
use crate::history::syntax::line::MoreMembers;
use crate::history::{
    Body, CUSTOM_LOAD, Claim, Details, Entry, Held, History, Name, Number, Op, Outcome, Snapshot, Version,
};

/// The member of a failed write's recorded `fields` which says that the client program may have failed it by itself.
pub const UNCONFIRMED: &str = "/unconfirmed";
/// The member of `fields` that marks a `fail` as a refusal that the protocol names, as opposed to an error.
pub const REFUSAL: &str = "/refusal";
/// The error by which a client says that the resource has refused a write for its fencing token.
pub const STALE_TOKEN: &str = "stale-token";

#[derive(Default)]
pub(super) struct Operations {
    /// Invocations that await completion, each with its index in [`History::ops`].
    pending: OpenOps<usize>,
    /// The details of recent operations, and the last snapshot of each node, which equal ones share.
    details: Vec<Arc<Details>>,
    snapshots: Vec<(Option<Name>, Arc<Snapshot>)>,
    pub(super) versions: Detector,
}

impl Operations {
    pub(super) fn invoke(
        &mut self,
        history: &mut History,
        names: &mut Names,
        process: u64,
        line: &RunLine,
    ) -> Result<(), Problem> {
        let (f, key) = (line.f, line.name("key", line.members.key, names)?);
        let invoked = Invoked { f: id(f), key: key.map_or(0, id), pending: history.ops.len() };
        if let Err(open) = self.pending.invoke(process, invoked) {
            return Err(Problem::TwoOpen { process, f: f.to_string(), open: history.ops[open].index });
        }
        let mut op = Op::invoked(line.index, line.time, process, f);
        (op.key, op.value, op.node) =
            (key, line.members.value.to_value(), line.name("node", line.members.node, names)?);
        history.ops.push(op);
        Ok(())
    }

    pub(super) fn complete(
        &mut self,
        history: &mut History,
        names: &mut Names,
        (process, outcome): (u64, Outcome),
        line: &RunLine,
    ) -> Result<(), Problem> {
        let key = line.name("key", line.members.key, names)?;
        let (f_id, key_id) = (id(line.f), key.map(id));
        let row = self.pending.complete(process, Some(f_id), key_id).map_err(|why| match why {
            Unpaired::NotInvoked => {
                Problem::NotInvoked { process, f: line.f.to_string(), kind: outcome.name() }
            }
            Unpaired::OtherFunction(open) | Unpaired::OtherKey(open) => {
                let named = |f: &str, key: Option<&str>| key.map_or(f.to_owned(), |key| format!("{f} {key}"));
                let op = &history.ops[open];
                let (invoked, completed) = (named(&op.f, op.key.as_deref()), named(&line.f, key.as_deref()));
                Problem::Mismatch { process, open: op.index, invoked, completed }
            }
        })?;
        let (op, value) = (&mut history.ops[row], line.members.value);
        op.complete(line.index, line.time, outcome);
        // It differs from the first node if the client was redirected.
        let node = line.name("node", line.members.node, names)?;
        if node.is_some() && node != op.node {
            let first = std::mem::replace(&mut op.node, node);
            history.asked_first.extend(first.map(|first| (op.index, first)));
        }
        match (outcome, &*line.f, value.items()) {
            (Outcome::Ok, "snapshot", _) => {
                op.details_mut().body = Body::Snapshot(self.shared(op.node, snapshot(value, names)?));
            }
            (Outcome::Ok, ..) if history.declared.load.as_deref() == Some(CUSTOM_LOAD) => {
                op.succeed_as_given(value.to_value())
            }
            (Outcome::Ok, "history", Some(shown)) => {
                op.details_mut().body = Body::Entries(shown.map(entry).collect::<Result<_, _>>()?);
            }
            (Outcome::Ok, ..) => op.succeed(value.to_value()),
            _ => {}
        }
        line.members
            .details
            .as_ref()
            .map_or(Ok(()), |details| self.add_details(history, names, row, line, details))
    }

    /// `held` of `node`, or an equal snapshot that is stored already: replicas that agree show the same again and again.
    fn shared(&mut self, node: Option<Name>, held: Snapshot) -> Arc<Snapshot> {
        let equal = self.snapshots.iter().find(|(_, known)| **known == held);
        let held = equal.map_or_else(|| Arc::new(held), |(_, known)| Arc::clone(known));
        self.snapshots.retain(|(other, _)| *other != node);
        self.snapshots.push((node, Arc::clone(&held)));
        held
    }

    /// Adds what an answer has besides its value to the operation at `row`.
    fn add_details<'a>(
        &mut self,
        history: &mut History,
        names: &mut Names,
        row: usize,
        line: &RunLine<'a>,
        details: &MoreMembers<'a>,
    ) -> Result<(), Problem> {
        let op = &mut history.ops[row];
        op.set_version(version("completion", details.version, names)?);
        let (claim, error) = (claim(line, details.claim, names)?, line.text("error", details.error)?);
        if claim.is_some() || error.is_some() {
            let own = op.details_mut();
            (own.claim, own.error) = (claim, error.map(Arc::from));
            op.share_details(&mut self.details);
        }
        let (index, counts) = (op.index, op.is_ok() || line.f == Name::SNAPSHOT);
        let mut mismatch = None;
        if !op.is_ok() {
            let [how] = details.fields.pick([MISMATCHED]).unwrap_or_default();
            mismatch = line.text(MISMATCHED, how)?.map(String::from).or_else(|| older::mismatch(op.error()));
        }
        if op.outcome == Outcome::Fail {
            let [unconfirmed, refusal] = details.fields.pick([UNCONFIRMED, REFUSAL]).unwrap_or_default();
            history.unconfirmed.extend((!unconfirmed.is_null()).then_some(index));
            history.refusals.extend((!refusal.is_null()).then_some(index));
        }
        if let Some(raw) = line.text("raw", details.raw)? {
            let end = if history.not_understood.len() < MAX_NOT_UNDERSTOOD { raw.len() } else { 0 };
            history.not_understood.insert(index, Arc::from(&raw[..end]));
        }
        if let Some(how) = mismatch {
            history.mismatches.insert(index, how);
        } else if counts && !details.fields.is_null() {
            self.versions.add(history, row, details.fields);
        }
        Ok(())
    }
}

fn id(name: Name) -> usize {
    name.id() as usize
}

/// The value of an `ok` `snapshot`: `{"k1":{"value":17,"version":…}, …}`.
fn snapshot(held: Token<'_>, names: &mut Names) -> Result<Snapshot, Problem> {
    let wrong =
        |found, expected| Problem::Field { field: "value", event: "snapshot".into(), found, expected };
    let Some(held) = held.members() else {
        return Err(wrong(held.to_json().to_string(), r#"an object, such as {"k1":{"value":17}}"#));
    };
    held.map(|(key, entry)| {
        let Some([value, shown]) = entry.pick(["value", "version"]) else {
            let expected = r#"an object with "value" and, where exposed, "version" for each key"#;
            return Err(wrong(format!("{} under {key:?}", entry.to_json()), expected));
        };
        Ok((Name::new(&key), Held { value: value.to_value(), version: version("snapshot", shown, names)? }))
    })
    .collect()
}

/// An element of the value of an `ok` `history`: `{"value":"m1","offset":0,"ts":17}`.
fn entry(shown: Token<'_>) -> Result<Entry, Problem> {
    let has_value = || shown.members().into_iter().flatten().any(|(name, _)| name == "value");
    match shown.pick(["value", "offset", "ts"]) {
        Some([value, offset, ts]) if !value.is_null() || has_value() => Ok(Entry {
            value: value.to_value(),
            offset: offset.as_u64(),
            ts: Number::from_json(&ts.to_json()),
        }),
        _ => Err(Problem::Field {
            field: "value",
            event: "history".into(),
            found: shown.to_json().to_string(),
            expected: r#"entries such as {"value":"m1","offset":0,"ts":17}"#,
        }),
    }
}

fn version(event: &str, shown: Token<'_>, names: &mut Names) -> Result<Option<Version>, Problem> {
    if shown.is_null() {
        return Ok(None);
    }
    let [ts, origin] = shown.pick(["ts", "origin"]).unwrap_or_default();
    match Number::of_version(&ts.to_value()) {
        Some(ts) => Ok(Some(Version { ts, origin: names.of_token(origin).unwrap_or_default() })),
        None => Err(Problem::Field {
            field: "version",
            event: event.into(),
            found: if ts.is_null() { shown } else { ts }.to_json().to_string(),
            expected: r#"a version whose ts is a number, such as {"ts":9,"origin":"B"}"#,
        }),
    }
}

fn claim<'a>(line: &RunLine<'a>, shown: Token<'a>, names: &mut Names) -> Result<Option<Claim>, Problem> {
    let members = |shown: Token<'a>| shown.pick(["achieved", "acks", "term", "role", "leader"]);
    let Some([achieved, acks, term, role, leader]) = line.optional("claim", shown, "an object", members)?
    else {
        return Ok(None);
    };
    Ok(Some(Claim {
        achieved: line.optional("achieved", achieved, "a boolean", |truth| truth.to_json().as_bool())?,
        acks: line.number("acks", acks)?,
        term: line.number("term", term)?,
        role: line.name("role", role, names)?,
        leader: line.name("leader", leader, names)?,
    }))
}
