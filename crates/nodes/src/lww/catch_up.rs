//! Anti-entropy: each node regularly reads the whole store of each peer, applies newer writes, and queues those that
//! the peer lacks. So writes that were lost in a crash or a partition are eventually replicated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reqwest::StatusCode;
use serde_json::Value as Json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::bug::Bug;
use super::peer::Peer;
use super::replica::Replica;
use super::state::{MAX_TS, Write};
use crate::http::Client;
use crate::random;
use crate::task;

/// The interval between pulls,
const EVERY: Duration = Duration::from_millis(400);
/// plus a random time of up to this many ms.
const JITTER_MS: u64 = 400;
/// The timeout of a pull, long enough for slow links.
const PULL_TIMEOUT: Duration = Duration::from_secs(5);
/// The most concurrent pulls. One that began during a partition may hang, so others must be possible.
const MAX_PULLS: usize = 4;
/// Large stores are pulled less often, so that this takes at most 1 / this of the time.
const MAX_SHARE: u32 = 20;

/// Keeps `replica` and `peer` in the same state, for ever.
pub async fn catch_up(replica: Arc<Replica>, peer: Arc<Peer>) {
    // These bugs are the lack of anti-entropy.
    let bugs = [Bug::FireAndForget, Bug::NoCatchUp, Bug::BoundedQueue, Bug::SendsNotAll];
    if bugs.into_iter().any(|bug| replica.has(bug)) {
        return;
    }
    let mut pulls = JoinSet::new();
    let mut next = Instant::now();
    let mut complained = false;
    loop {
        tokio::select! {
            () = sleep_until(next), if pulls.len() < MAX_PULLS => {
                next = Instant::now() + EVERY + Duration::from_millis(random::below(JITTER_MS));
                let peer = Arc::clone(&peer);
                task::spawn_in(&mut pulls, async move {
                    timeout(PULL_TIMEOUT, pull(&peer)).await.unwrap_or(Pulled::Failed(None))
                });
            }
            Some(ended) = pulls.join_next() => match ended.unwrap_or(Pulled::Failed(None)) {
                Pulled::Store(store) => {
                    let began = Instant::now();
                    peer.seen_alive();
                    for write in replica.reconcile(store) {
                        peer.tell(write);
                    }
                    next = next.max(Instant::now() + began.elapsed() * MAX_SHARE);
                }
                Pulled::Failed(why) => {
                    if let (Some(why), false) = (why, complained) {
                        say!("{}: cannot catch up from {}: {why}", replica.id, peer.pool.url.as_str());
                        complained = true;
                    }
                }
            },
        }
    }
}

enum Pulled {
    Store(BTreeMap<String, Write>),
    /// It failed; with a reason if retrying will not help.
    Failed(Option<String>),
}

async fn pull(peer: &Peer) -> Pulled {
    // A connection of its own, which a partition cannot have left hanging.
    let answer = async { Client::new(&peer.pool.url, 0)?.call("/status", None).await };
    match answer.await {
        Ok((StatusCode::OK, body)) => match parse_store(&body) {
            Some(store) => Pulled::Store(store),
            None => Pulled::Failed(Some("its /status has no \"store\" as the lab defines it".into())),
        },
        Ok((status, _)) => Pulled::Failed(Some(format!("its /status answers {status}"))),
        Err(_) => Pulled::Failed(None),
    }
}

/// The store in a `/status` answer, without invalid entries.
fn parse_store(body: &[u8]) -> Option<BTreeMap<String, Write>> {
    let mut answer: Json = serde_json::from_slice(body).ok()?;
    let Json::Object(store) = answer.get_mut("store")?.take() else { return None };
    let entry = |(key, mut entry): (String, Json)| {
        let ts = entry.get("ts")?.as_u64().filter(|ts| *ts <= MAX_TS)?;
        let origin = entry.get("origin")?.as_str()?.to_owned();
        let value = entry.get_mut("value")?.take();
        Some((key.clone(), Write { key, value, ts, origin }))
    };
    Some(store.into_iter().filter_map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peers_store_is_parsed_without_invalid_entries() {
        let body = br#"{"ok":true,"store":{
            "k1":{"value":[1],"ts":3,"origin":"A"}, "k2":{"value":1,"ts":-3,"origin":"A"},
            "k3":17, "k4":{"value":null,"ts":4,"origin":"B"}, "k5":{"ts":4,"origin":"B"}}}"#;
        let store = parse_store(body).unwrap();
        assert_eq!(store.keys().collect::<Vec<_>>(), ["k1", "k4"]);
        assert_eq!(store["k1"].version(), (3, "A"));
        assert_eq!(parse_store(b"<html>"), None);
        assert_eq!(parse_store(br#"{"store":3}"#), None);
    }
}
