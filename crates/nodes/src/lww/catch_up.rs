//! Anti-entropy: each node regularly reads the whole store of each peer, applies newer writes, and queues those that
//! the peer lacks. So writes that were lost in a crash or a partition are eventually replicated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::bug::Bug;
use super::peer::Peer;
use super::replica::Replica;
use super::state::{MAX_TS, Write};
use crate::http::Client;
use crate::random;
use crate::task;

/// The shortest interval between pulls from one peer. A random time of up to the same length is added to each interval.
const EVERY: Duration = Duration::from_millis(400);
/// A node pulls from all its peers together at most once in this time,
const PER_PULL: Duration = Duration::from_millis(200);
/// or once in this time for each key of its store, if that is longer. Comparing a key takes about a hundredth of it.
const PER_KEY: Duration = Duration::from_micros(200);
/// The timeout of a pull, long enough for slow links.
const PULL_TIMEOUT: Duration = Duration::from_secs(5);
/// The most concurrent pulls. One that began during a partition may hang, so others must be possible.
const MAX_PULLS: usize = 4;

/// Keeps `replica` and `peer`, which is one of `peers`, in the same state, for ever.
pub async fn catch_up(replica: Arc<Replica>, peer: Arc<Peer>, peers: usize) {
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
                next = after(interval(peers, replica.key_count()));
                let peer = Arc::clone(&peer);
                task::spawn_in(&mut pulls, async move {
                    timeout(PULL_TIMEOUT, pull(&peer)).await.unwrap_or(Pulled::Failed(None))
                });
            }
            Some(ended) = pulls.join_next() => match ended.unwrap_or(Pulled::Failed(None)) {
                Pulled::Store(store) => {
                    peer.seen_alive();
                    for write in replica.reconcile(store) {
                        peer.tell(write);
                    }
                }
                Pulled::Failed(why) => {
                    // After a restart only a pull finds the writes that were still in the lost queue.
                    next = next.min(after(EVERY));
                    if let (Some(why), false) = (why, complained) {
                        say!("{}: cannot catch up from {}: {why}", replica.id, peer.pool.url.as_str());
                        complained = true;
                    }
                }
            },
        }
    }
}

/// The interval between pulls from one peer. It keeps their cost constant, whatever the size of the cluster and the store.
fn interval(peers: usize, keys: usize) -> Duration {
    PER_PULL.max(PER_KEY.mul_f64(keys as f64)).mul_f64(peers as f64).max(EVERY)
}

/// A random moment between one and two intervals from now, so that nodes do not pull at the same time.
fn after(interval: Duration) -> Instant {
    Instant::now() + interval + Duration::from_millis(random::below(interval.as_millis() as u64))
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
    #[derive(Deserialize)]
    struct Status<'a> {
        #[serde(borrow)]
        store: BTreeMap<String, &'a RawValue>,
    }
    #[derive(Deserialize)]
    struct Entry {
        // Otherwise a missing value would be read as `null`.
        #[serde(deserialize_with = "Json::deserialize")]
        value: Json,
        ts: u64,
        origin: String,
    }
    let entry = |(key, entry): (String, &RawValue)| {
        let Entry { value, ts, origin } = serde_json::from_str(entry.get()).ok()?;
        (ts <= MAX_TS).then(|| (key.clone(), Write { key, value, ts, origin }))
    };
    let status: Status = serde_json::from_slice(body).ok()?;
    Some(status.store.into_iter().filter_map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_clusters_and_large_stores_are_pulled_less_often() {
        let ms = |(peers, keys)| (interval(peers, keys).as_secs_f64() * 1e3).round() as u64;
        assert_eq!([(1, 0), (2, 1000), (24, 1000), (2, 100_000)].map(ms), [400, 400, 4800, 40_000]);
    }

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
