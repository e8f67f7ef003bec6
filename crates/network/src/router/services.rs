//! The four services that nodes may use: `lin-kv`, `seq-kv`, `lww-kv` and `lin-tso`.
//!
//! Each shows the anomalies that its consistency model permits about as often as Maelstrom's, and no others. So a program
//! that is right there is right here.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::value::RawValue;

use super::envelope::quoted;
use crate::wide;
use histories::history::Value;
use histories::history::hash::FastMap;
use histories::seed::Rng;

/// Their ids.
pub const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// How many of its newest states `seq-kv` may show.
const STATES: u64 = 32;
/// A write reaches the other replica of `lww-kv` within this time.
const GOSSIP: Duration = Duration::from_secs(1);
/// Bookkeeping cost of a value, bytes.
const COST: usize = 96;

/// A value as JSON text, which is returned as it was written.
type Stored = Arc<str>;

#[derive(Deserialize)]
struct Request<'a> {
    r#type: String,
    #[serde(borrow)]
    msg_id: Option<&'a RawValue>,
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    from: Option<&'a RawValue>,
    #[serde(borrow)]
    to: Option<&'a RawValue>,
    #[serde(default)]
    create_if_not_exists: serde_json::Value,
}

fn text(json: Option<&RawValue>) -> &str {
    json.map_or("null", RawValue::get)
}

fn parsed(json: &str) -> Option<Value> {
    serde_json::from_slice(&wide::as_strings(json.as_bytes())).ok().map(|json| Value::from_json(&json))
}

fn is_same(one: &str, other: &str) -> bool {
    one == other || parsed(one).is_some_and(|one| Some(one) == parsed(other))
}

impl Request<'_> {
    /// The members of the reply for a key with this value, and the value that replaces it if that is another.
    fn apply(&self, current: Option<&Stored>) -> (String, Option<Stored>) {
        let changed = |new: &str| current.is_none_or(|old| !is_same(old, new)).then(|| new.into());
        let error = |code: u8, text: String| {
            (format!(r#""type":"error","code":{code},"text":{}"#, serde_json::Value::from(text)), None)
        };
        let creates = !self.create_if_not_exists.is_null() && self.create_if_not_exists != false;
        match (self.r#type.as_str(), current) {
            ("write", _) => (r#""type":"write_ok""#.to_owned(), changed(text(self.value))),
            ("read", Some(value)) => (format!(r#""type":"read_ok","value":{value}"#), None),
            ("cas", Some(value)) if !is_same(value, text(self.from)) => {
                error(22, format!("current value {value} is not {}", text(self.from)))
            }
            ("cas", _) if creates || current.is_some() => {
                (r#""type":"cas_ok""#.to_owned(), changed(text(self.to)))
            }
            _ => error(20, "key does not exist".to_owned()),
        }
    }
}

/// A key of `lww-kv`.
#[derive(Default)]
struct Replicated {
    values: [Option<Stored>; 2],
    /// The replica with the last write, and when the other gets it.
    gossip: Option<(usize, Instant)>,
}

pub(super) struct Services {
    rng: Rng,
    linearizable: FastMap<Value, Stored>,
    /// For each key of `seq-kv`: its values with the numbers of the states in which they were written, oldest first.
    sequential: FastMap<Value, VecDeque<(u64, Stored)>>,
    newest_state: u64,
    /// The state that each caller has seen last.
    positions: FastMap<String, u64>,
    eventual: FastMap<Value, Replicated>,
    timestamps: u64,
    /// Memory used by all values, bytes.
    pub bytes: usize,
}

impl Services {
    pub fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed, "services"),
            linearizable: FastMap::default(),
            sequential: FastMap::default(),
            newest_state: 0,
            positions: FastMap::default(),
            eventual: FastMap::default(),
            timestamps: 0,
            bytes: 0,
        }
    }

    /// The body with which `service` answers a body from `caller`. The error says why it does not.
    pub fn answer(
        &mut self,
        service: &str,
        caller: &str,
        body: &[u8],
        now: Instant,
    ) -> Result<String, String> {
        let ignored = || format!("sent {service} {}, which it does not know and ignores", quoted(body));
        let request: Request<'_> = serde_json::from_slice(body).map_err(|_| ignored())?;
        let key = parsed(text(request.key)).ok_or_else(ignored)?;
        let is_known = ["read", "write", "cas"].contains(&request.r#type.as_str());
        let members = match service {
            "lin-tso" if request.r#type == "ts" => {
                self.timestamps += 1;
                format!(r#""type":"ts_ok","ts":{}"#, self.timestamps - 1)
            }
            "lin-kv" if is_known => self.linearizable(key, &request),
            "seq-kv" if is_known => self.sequential(key, &request, caller),
            "lww-kv" if is_known => self.eventual(key, &request, now),
            _ => return Err(ignored()),
        };
        Ok(format!(r#"{{{members},"in_reply_to":{}}}"#, text(request.msg_id)))
    }

    fn linearizable(&mut self, key: Value, request: &Request<'_>) -> String {
        let (reply, new) = request.apply(self.linearizable.get(&key));
        if let Some(new) = new {
            self.bytes += cost(&key, &new);
            self.bytes -= self.linearizable.insert(key.clone(), new).map_or(0, |old| cost(&key, &old));
        }
        reply
    }

    /// A request is tried on some state since the caller's last. If it would change that, it is performed on the newest.
    fn sequential(&mut self, key: Value, request: &Request<'_>, caller: &str) -> String {
        let oldest = self.newest_state.saturating_sub(STATES - 1);
        let position = self.positions.entry(caller.to_owned()).or_default();
        *position = self.rng.between(oldest.max(*position), self.newest_state);
        let in_state = |state: u64| {
            let values = self.sequential.get(&key)?.iter().rev();
            values.skip_while(|(since, _)| *since > state).map(|(_, value)| value).next()
        };
        if let (reply, None) = request.apply(in_state(*position)) {
            return reply;
        }
        let (reply, new) = request.apply(in_state(self.newest_state));
        self.newest_state += 1;
        *position = self.newest_state;
        if let Some(new) = new {
            self.bytes += cost(&key, &new);
            let values = self.sequential.entry(key.clone()).or_default();
            values.push_back((self.newest_state, new));
            while values.get(1).is_some_and(|(since, _)| *since <= oldest) {
                self.bytes -= values.pop_front().map_or(0, |(_, old)| cost(&key, &old));
            }
        }
        reply
    }

    /// A request goes to one of two replicas, so half of the reads miss a write until it has reached the other.
    fn eventual(&mut self, key: Value, request: &Request<'_>, now: Instant) -> String {
        let (replica, delay) = (self.rng.below(2) as usize, GOSSIP.mul_f64(self.rng.unit()));
        let mut both = self.eventual.remove(&key).unwrap_or_default();
        let size =
            |both: &Replicated| both.values.iter().flatten().map(|value| cost(&key, value)).sum::<usize>();
        self.bytes -= size(&both);
        if let Some((winner, _)) = both.gossip.take_if(|(_, at)| *at <= now) {
            both.values[1 - winner] = both.values[winner].clone();
        }
        let (reply, new) = request.apply(both.values[replica].as_ref());
        // A write of the value that this replica has must still win over that of the other.
        if new.is_some() || request.r#type == "write" {
            both.values[replica] = new.or(both.values[replica].take());
            both.gossip = Some((replica, both.gossip.map_or(now + delay, |(_, at)| at)));
        }
        self.bytes += size(&both);
        if both.values.iter().any(Option::is_some) {
            self.eventual.insert(key, both);
        }
        reply
    }
}

fn cost(key: &Value, value: &str) -> usize {
    let key = match key {
        Value::Text(text) | Value::Json(text) => text.len(),
        _ => 0,
    };
    COST + key + value.len()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    fn ask(services: &mut Services, [service, caller]: [&str; 2], body: &Json, now: Instant) -> Json {
        serde_json::from_str(&services.answer(service, caller, body.to_string().as_bytes(), now).unwrap())
            .unwrap()
    }

    #[test]
    fn lin_kv_compares_values_and_creates_keys_on_request() {
        let mut services = Services::new(1);
        let mut ask = |body: Json| ask(&mut services, ["lin-kv", "n0"], &body, Instant::now());
        let cas = json!({"type": "cas", "key": [1], "from": 0, "to": {"a": 1, "b": 2}, "msg_id": 7});
        assert_eq!(ask(cas.clone())["code"], 20);
        let mut creating = cas;
        creating["create_if_not_exists"] = true.into();
        assert_eq!(ask(creating.clone()), json!({"type": "cas_ok", "in_reply_to": 7}));
        assert_eq!(ask(creating)["code"], 22);
        assert_eq!(ask(json!({"type": "cas", "key": [1], "from": {"b": 2, "a": 1}}))["type"], "cas_ok");
        assert_eq!(ask(json!({"type": "read", "key": [1]}))["type"], "read_ok");
        assert_eq!(ask(json!({"type": "read", "key": "[1]"}))["code"], 20);
    }

    #[test]
    fn seq_kv_is_stale_but_never_goes_back_and_is_current_after_a_fresh_write() {
        let (mut services, now) = (Services::new(1), Instant::now());
        let (mut seen, mut stale) = (-1, 0);
        for value in 0..2000 {
            let write = |key: &str| json!({"type": "write", "key": key, "value": value});
            let read = json!({"type": "read", "key": "x"});
            ask(&mut services, ["seq-kv", "n0"], &write("x"), now);
            if value % 7 == 0 || value % 200 > 150 {
                let shown = ask(&mut services, ["seq-kv", "n1"], &read, now)["value"].as_i64().unwrap_or(-1);
                assert!(shown >= seen);
                (seen, stale) = (shown, stale + u32::from(shown < value));
            }
            ask(&mut services, ["seq-kv", "n2"], &write("y"), now);
            assert_eq!(ask(&mut services, ["seq-kv", "n2"], &read, now)["value"], value);
        }
        assert!(stale > 100 && services.bytes < 10_000, "{stale} {}", services.bytes);
    }

    #[test]
    fn lww_kv_misses_a_write_only_for_a_while() {
        let (mut services, now) = (Services::new(1), Instant::now());
        ask(&mut services, ["lww-kv", "n0"], &json!({"type": "write", "key": 1, "value": 2}), now);
        let mut misses = |now| {
            let read = json!({"type": "read", "key": 1});
            (0..100).filter(|_| ask(&mut services, ["lww-kv", "n0"], &read, now)["code"] == 20).count()
        };
        assert!((30..70).contains(&misses(now)));
        assert_eq!(misses(now + GOSSIP), 0);
    }

    #[test]
    fn lin_tso_counts_from_zero_and_knows_nothing_else() {
        let (mut services, now) = (Services::new(1), Instant::now());
        for expected in 0..3 {
            assert_eq!(ask(&mut services, ["lin-tso", "n0"], &json!({"type": "ts"}), now)["ts"], expected);
        }
        assert!(services.answer("lin-tso", "n0", br#"{"type":"read"}"#, now).is_err());
    }
}
