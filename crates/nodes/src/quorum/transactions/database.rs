//! The keys of transactions, as one object. A commit makes one version of it, so it is atomic, and all that is shown for objects
//! holds for commits.
//!
//! Each version is replicated whole, so it holds only the keys that were changed lately. From time to time these are *sealed*:
//! copied into an item that never changes. Once that is acknowledged, a version of the object names it instead of the keys.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use tokio::time::Instant;

use crate::quorum::message::Item;
use crate::quorum::node::Node;
use crate::quorum::objects::{Failure, prepare};
use crate::quorum::state::State;
use crate::quorum::write::{self, DEADLINE};

/// The key of the object. Its value is `{"recent": {KEY: VALUE, …}, "sealed": [NUMBER, …]}`, with the newest seal last.
const ROOT: &str = "object transactions";
/// With more recent keys than this, it is time for [`seal`].
const MAX_RECENT: usize = 32;

/// A version of the object; `None` before the first commit.
pub type Root = Option<Arc<Item>>;

/// Makes sure that this node leads, and has the newest version with all its seals. Returns the term.
pub async fn open(node: &Arc<Node>, deadline: Instant) -> Result<u64, Failure> {
    write::wait_ready(node, deadline).await;
    let term = prepare(node, ROOT, deadline).await.ok_or(Failure::NotLeader)?;
    let missing = node.change(|state, _| newest(state, term).map(|root| missing_seals(state, &root)))?;
    for name in missing {
        prepare(node, &name, deadline).await.ok_or(Failure::NotLeader)?;
    }
    Ok(term)
}

/// The leader's copy, if it still leads in `term`.
pub fn newest(state: &State, term: u64) -> Result<Root, Failure> {
    let root = state.get(ROOT).map(|entry| Arc::clone(&entry.item));
    let is_deposed = !state.leads_in(term) || root.as_ref().is_some_and(|root| root.version.term() > term);
    if is_deposed { Err(Failure::NotLeader) } else { Ok(root) }
}

/// [`newest`], if [`get`] finds all its keys. Anti-entropy may bring an unacknowledged version before its seals.
pub fn readable(state: &State, term: u64) -> Result<Root, Failure> {
    let root = newest(state, term)?;
    if missing_seals(state, &root).is_empty() { Ok(root) } else { Err(Failure::NotLeader) }
}

/// The value of `key` in the version `root`; null if it has none.
pub fn get(state: &State, root: &Root, key: &str) -> Json {
    let recent = root.as_ref().and_then(|root| root.value["recent"].get(key));
    let sealed = || seals(root).rev().find_map(|name| state.get(&name)?.item.value.get(key));
    recent.or_else(sealed).cloned().unwrap_or_default()
}

/// Makes the version that follows `root` and has these `changes`. Returns it with its place in the log.
pub fn commit(
    state: &mut State,
    now: Instant,
    root: &Root,
    changes: Vec<(String, Json)>,
) -> Result<(Arc<Item>, u64), Failure> {
    let (mut recent, sealed) = parts(root);
    recent.extend(changes);
    store(state, now, ROOT.to_owned(), json!({"recent": recent, "sealed": sealed}))
}

pub fn is_full(root: &Item) -> bool {
    root.value["recent"].as_object().is_some_and(|recent| recent.len() > MAX_RECENT)
}

/// Seals the recent keys. No value changes by that, so nobody needs to know whether it worked. A node must not seal twice at
/// the same time: the older copy could then hide the newer one.
pub async fn seal(node: &Arc<Node>, term: u64) -> Result<(), Failure> {
    let deadline = Instant::now() + DEADLINE;
    let copied = node.change(|state, now| -> Result<_, Failure> {
        let root = newest(state, term)?;
        let Some(number) = root.as_deref().filter(|root| is_full(root)).map(|root| root.version.0) else {
            return Ok(None);
        };
        Ok(Some((number, store(state, now, snapshot_key(number), parts(&root).0.into())?)))
    })?;
    let Some((number, (copy, seq))) = copied else { return Ok(()) };
    if !write::gather(node, &copy, (term, seq), deadline).await.achieved {
        return Err(Failure::Unknown);
    }
    let (root, seq) = node.change(|state, now| -> Result<_, Failure> {
        let (mut recent, mut sealed) = parts(&newest(state, term)?);
        recent.retain(|key, value| copy.value.get(key) != Some(&*value));
        sealed.push(number.into());
        store(state, now, ROOT.to_owned(), json!({"recent": recent, "sealed": sealed}))
    })?;
    write::gather(node, &root, (term, seq), deadline).await;
    Ok(())
}

fn store(state: &mut State, now: Instant, key: String, value: Json) -> Result<(Arc<Item>, u64), Failure> {
    let version = state.next_version(now).ok_or(Failure::NotLeader)?;
    let item = Arc::new(Item { key, value, deleted: false, version });
    let seq = state.apply(&item);
    Ok((item, seq))
}

/// The recent keys and the numbers of the seals.
fn parts(root: &Root) -> (serde_json::Map<String, Json>, Vec<Json>) {
    let value = root.as_ref().map(|root| &root.value);
    let recent = value.and_then(|value| value["recent"].as_object());
    let sealed = value.and_then(|value| value["sealed"].as_array());
    (recent.cloned().unwrap_or_default(), sealed.cloned().unwrap_or_default())
}

/// The keys of its seals, the oldest first.
fn seals(root: &Root) -> impl DoubleEndedIterator<Item = String> {
    let numbers = root.as_ref().and_then(|root| root.value["sealed"].as_array());
    numbers.into_iter().flatten().filter_map(Json::as_u64).map(snapshot_key)
}

fn missing_seals(state: &State, root: &Root) -> Vec<String> {
    seals(root).filter(|name| state.get(name).is_none()).collect()
}

/// Returns the key of the immutable snapshot taken at database version `number`.
fn snapshot_key(number: u64) -> String {
    format!("{ROOT} {number}")
}
