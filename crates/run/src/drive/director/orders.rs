//! The orders in a director's answer.

use std::time::Duration;

use serde_json::value::RawValue;
use serde_json::{Map, Value as Json};

use clients::client::Protocol;
use clients::load::{LoadSpec, Order, SingleRequest};
use config::{did_you_mean, list, units};

const OF_OPERATION: [&str; 5] = ["client", "f", "key", "value", "node"];
const LONGEST_WAIT: Duration = Duration::from_secs(7 * 86_400);

pub(super) enum Ordered {
    Operation(usize, Order),
    /// The keys of a `[[fault]]`.
    Fault(toml::Table),
    /// The name of the faults to end.
    End(Json),
    Wait(Duration),
}

/// What orders can name.
pub(super) struct Scope<'a> {
    pub load: &'a LoadSpec,
    pub protocol: &'a Protocol,
    /// The nodes with clients.
    pub nodes: &'a [String],
}

/// The orders on a line. Here and below, the error says what was expected.
pub(super) fn parse(line: &str) -> Result<Vec<&RawValue>, &'static str> {
    let orders = serde_json::from_str::<Option<_>>(line.trim_start_matches('\u{feff}'));
    orders
        .map(Option::unwrap_or_default)
        .map_err(|_| "expected a list of orders in JSON, or [] for none; print all else to standard error")
}

/// An order and its `name`.
pub(super) fn decode(text: &str, scope: &Scope<'_>) -> Result<(Ordered, Json), String> {
    let mut order: Map<String, Json> = serde_json::from_str(text).map_err(|_| "expected an object")?;
    // Typed languages print the members that an order does not have as null.
    order.retain(|_, value| !value.is_null());
    let name = order.shift_remove("name").unwrap_or_default();
    Ok((one(order, scope)?, name))
}

fn one(mut order: Map<String, Json>, scope: &Scope<'_>) -> Result<Ordered, String> {
    let only = |members: &[&str]| match order.keys().find(|key| !members.contains(&key.as_str())) {
        Some(key) => Err(format!(
            "an order with `{}` has no `{key}`: expected {} or name",
            members[0],
            members.join(", ")
        )),
        None => Ok(()),
    };
    if OF_OPERATION[..2].iter().any(|key| order.contains_key(*key)) {
        only(&OF_OPERATION)?;
        operation(&order, scope)
    } else if let Some(time) = order.get("wait") {
        only(&["wait"])?;
        let time =
            time.as_str().and_then(|text| units::duration(text).ok()).filter(|time| *time <= LONGEST_WAIT);
        time.map(Ordered::Wait).ok_or_else(|| "expected a duration such as \"200ms\" as `wait`".to_owned())
    } else if order.contains_key("end") {
        only(&["end"])?;
        Ok(Ordered::End(order.shift_remove("end").unwrap_or_default()))
    } else if order.keys().any(|key| workload::fault::kinds::find(key).is_some()) {
        toml::Table::try_from(order)
            .map(Ordered::Fault)
            .map_err(|_| "expected the keys of a [[fault]], without null".to_owned())
    } else {
        Err("expected an order with `client`, `wait`, `end` or a kind of fault such as `kill`".to_owned())
    }
}

fn operation(
    order: &Map<String, Json>,
    Scope { load, protocol, nodes }: &Scope<'_>,
) -> Result<Ordered, String> {
    let client = order
        .get("client")
        .and_then(Json::as_f64)
        .filter(|it| it.fract() == 0.0 && (0.0..f64::from(load.clients)).contains(it));
    let client = client.ok_or_else(|| format!("expected a `client` from 0 to {}", load.clients - 1))?;
    let text = |name: &str| {
        order
            .get(name)
            .map(|value| value.as_str().ok_or_else(|| format!("expected a string as `{name}`")))
            .transpose()
    };
    let of_mix = |f: &str| {
        load.ops().map(|(op, _)| op).find(|op| op.name == f).ok_or_else(|| {
            let names: Vec<&str> = load.ops().map(|(op, _)| op.name).collect();
            let expected =
                did_you_mean(f, names.iter().copied(), &format!("expected {}", list(&names, "or")));
            format!("`mix` in [load] has no operation {f:?}: {expected}")
        })
    };
    let place = |node: &str| {
        nodes
            .iter()
            .position(|id| id == node)
            .ok_or_else(|| format!("expected {} as `node`", list(nodes, "or")))
    };
    let (op, key, value) = (text("f")?.map(of_mix).transpose()?, text("key")?, order.get("value"));
    let value = match op {
        None if key.is_some() || value.is_some() => {
            return Err("expected an `f` beside `key` or `value`".to_owned());
        }
        Some(op) if key.is_some() && !op.has_key => {
            return Err(format!("`{}` has no key: expected no `key`", op.name));
        }
        _ => op
            .zip(value)
            .map(|(op, value)| SingleRequest::input(protocol, op, value, load.style))
            .transpose()?,
    };
    key.map(SingleRequest::must_be_key).transpose()?;
    let node = text("node")?.map(place).transpose()?;
    Ok(Ordered::Operation(client as usize, Order { op, key: key.map(Into::into), value, node }))
}
