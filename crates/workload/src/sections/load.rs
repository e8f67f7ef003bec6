//! `[load]`: the operations of clients.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::custom;
use super::inputs::{self, InputKeys};
use clients::client::Protocol;
use clients::load::{Gaps, LoadSpec, Route, UNSCHEDULED_PERIOD};
use config::types::{Type, by_hand, duration, either, number, one_of, size, whole};
use config::units::{DAY, MS};
use config::{Entry, Field, Keys as _, Section, did_you_mean, keys, list};
use histories::history::Sessions;
use loads::watch::Promise;
use loads::{Keys, LIVE_KEYS, LOADS, Load, Style};

fn about_kind() -> String {
    LOADS.iter().map(|load| format!("`{load}` {}", load.about)).collect::<Vec<_>>().join("; ")
}

fn about_mix() -> String {
    let each = |text: fn(&Load) -> String| {
        LOADS
            .iter()
            .filter(|load| load.custom.is_none())
            .map(|load| format!("{load}: {}", text(load)))
            .collect::<Vec<_>>()
            .join("; ")
    };
    let names =
        each(|load| load.ops.iter().map(|op| format!("`{}`", op.name)).collect::<Vec<_>>().join(", "));
    let default = each(|load| {
        load.default_mix
            .iter()
            .map(|(op, weight)| format!("{} {weight}", op.name))
            .collect::<Vec<_>>()
            .join(", ")
    });
    format!(
        "the operations and their relative weights. By kind, they are {names} (default {default}). A custom load has any names, and no default"
    )
}

keys! {
    pub(crate) struct LoadKeys in "[load]" {
        "kind" = kind().about(about_kind());
        /// what transactions do besides reading: `append` adds to lists, which shows the most; `register` overwrites single values
        "style" style: Style = one_of(&Style::ALL).or(Style::default());
        /// the number of clients, spread evenly over the nodes; each has one operation open at a time
        "clients" clients: u32 = whole(1..=10_000_u32).or(6);
        /// operations per second of all clients together; 0: as fast as they are answered
        "rate" rate: f64 = number(0.0..=1e6).or(200);
        /// the time from one operation to the next: `even`, or `random`, which is uniform up to twice that
        "gaps" gaps: Gaps = one_of(&Gaps::ALL).or(Gaps::default());
        /// the duration of the load
        "duration" = length();
        /// in a broadcast, the load ends once the nodes have taken so many. If `duration` ends it first, no check of their order is valid
        "messages" messages: Option<u64> = whole(1..=100_000_000_u64);
        /// the number of keys in use at a time, or of topics in a log; fewer keys cause more conflicts (default 8; in a log 2;
        /// with `writes-per-key` 10)
        "keys" keys: Option<u32> = whole(1..=1_000_000_u32);
        /// how unevenly keys are chosen: the n-th in proportion to 1 / n to this power. With 0 all are alike; about 1 is usual
        /// for hot keys
        "zipf" zipf: f64 = number(0.0..=10.0).or(0);
        /// how long a key is used before a fresh one takes its place. A retired key keeps its last write to the end, where a later
        /// write would hide that a replica missed it. Not for logs, nor for loads with a set-up (default 1s; for transactions,
        /// the time in which a key gets about 20 writes; in a custom load never)
        "rotate" rotate: Option<Option<Duration>> = either(
            |val| val.is_word("never"),
            one_of(&["never"]).map(|_| None),
            duration(MIN_ROTATE..=WEEK).map(Some),
        );
        /// how many clients send an operation on the same key at the same moment, at different nodes as far as there are enough.
        /// It provokes concurrent writes and equal timestamps. At most `clients`
        "burst" burst: u32 = whole(1..=1_000_u32).or(1);
        /// the minimum length of messages in a broadcast or log, "64KiB" (default: as short as possible)
        "size" message_size: u32 = line_size();
        /// the length of written values and added elements, "1KiB". With it they are texts (default: numbers)
        "value-size" value_size: u32 = line_size();
        /// the share of writes that go to a key that is never written again, so that a lost write is detected
        "once" once: f64 = number(0.0..=1.0).or(0);
        /// the share of publications that repeat an earlier one of the same client, with its id
        "repeat" repeat: f64 = number(0.0..=1.0).or(0);
        /// the number of subscribers per key and node: of a log, or through a client program also of registers. With those,
        /// `keys` is 2 and `rotate` is never by default (default 1 in a log with a protocol file, otherwise 0)
        "subscribers" subscribers: Option<u32> = whole(0..=100_u32);
        /// which events the subscribers of a client program are promised: each `exactly-once`, each `at-least-once`, or only the
        /// `latest`
        "delivery" delivery: Promise = one_of(&Promise::ALL).or(Promise::default());
        "mix" = by_hand(|| by_operation(weight().schema()))
            .with(json!({ "propertyNames": custom::name_schema() }))
            .about(about_mix());
        /// `sticky`: a client stays with its node; `roaming`: it chooses a node at random for each operation
        "sessions" sessions: Sessions = one_of(&Sessions::ALL).or(Sessions::Sticky);
        /// where operations are sent, as one word for all or a table such as `{ write = "leader" }`. `any` is the client's own
        /// node, or the next one if that refuses the connection (default: as `sessions`)
        "route" = by_hand(|| {
            let route = one_of(&Route::ALL).schema();
            json!({ "anyOf": [route.clone(), by_operation(route)] })
        });
        ..InputKeys;
    }
}

const MIN_ROTATE: Duration = Duration::from_millis(10);
const WEEK: Duration = DAY.saturating_mul(7);

fn kind() -> Type<&'static Load> {
    one_of(LOADS).or(LOADS[0])
}

fn length() -> Type<Duration> {
    duration(100 * MS..=WEEK).or("10s")
}

fn weight() -> Type<u32> {
    whole(0..=1_000_000)
}

/// The size of what has to fit into a line.
fn line_size() -> Type<u32> {
    const MOST: u64 = 512 * 1024;
    let limited = |bytes, field: &Field<'_>| match bytes {
        ..=MOST => Some(bytes as u32),
        _ => field.refuse(format!("is {bytes} bytes"), format!("expected at most {MOST}")),
    };
    size("64KiB").and_then(limited).or_empty()
}

/// The schema of a table with a `value` for each operation.
fn by_operation(value: Json) -> Json {
    let names = LOADS.iter().flat_map(|kind| kind.op_names());
    let properties: serde_json::Map<_, _> = names.map(|name| (name.to_owned(), value.clone())).collect();
    json!({ "type": "object", "minProperties": 1, "properties": properties, "additionalProperties": value })
}

/// Reads `duration`. Separate because faults are validated against it.
pub(crate) fn read_duration(section: &Section<'_>) -> Option<Duration> {
    section.sink().unless_wrong(|| length().read(section, "duration"))
}

/// Reads the rest of `[load]`. `protocol`, if known, must define the operations of the mix.
pub(crate) fn load(
    section: &Section<'_>,
    duration: Option<Duration>,
    protocol: Option<&Protocol>,
) -> Option<LoadSpec> {
    let (mistakes, given) = (section.sink().count(), LoadKeys::read_leniently(section)?);
    let is_valid = section.sink().count() == mistakes;
    let kind = section.sink().unless_wrong(|| kind().read(section, "kind"))?;
    let kind = if kind.custom.is_some() { custom::load(section)? } else { kind };
    // The mix is not held against a protocol that is for another kind, as that mistake explains all others.
    let protocol = protocol.filter(|protocol| fits(section, kind, protocol));
    refuse_misfits(section, &given, kind, protocol);
    let inputs = inputs::inputs(section, kind);
    let mix = match section.field("mix") {
        None => default_mix(section, kind, protocol),
        Some(field) => mix(&field, kind, protocol),
    };
    let mix = completed(section, mix?, kind, protocol)?;
    let routes = section.field("route").map_or(Some(BTreeMap::new()), |field| routes(&field, kind, &mix));
    let inputs = inputs.filter(|_| is_valid)?;
    let has_topics = kind.keys == Keys::Topics;
    let keys = match given.keys {
        _ if has_topics && protocol.is_some_and(|protocol| !protocol.has_topics()) => 1,
        Some(keys) => keys,
        None if (kind.counts_writes)(&inputs) => LIVE_KEYS,
        None if has_topics => 2,
        None => 8,
    };
    let rotates = !has_topics && !is_set_up(kind) && kind.custom.is_none();
    let usual = rotates.then(|| usual_rotate(kind, &given, keys));
    Some(LoadSpec {
        kind,
        inputs,
        keys,
        mix,
        routes: routes?,
        duration: duration?,
        rotate: given.rotate.filter(|_| !has_topics).unwrap_or(usual),
        // `size` has no effect on values.
        size: if kind.has_messages() { given.message_size } else { given.value_size },
        subscribers: given.subscribers.unwrap_or(has_topics.into()),
        has_ids: protocol.is_some_and(Protocol::publishes_ids),
        messages: given.messages,
        delivery: given.delivery,
        once: given.once,
        repeat: given.repeat,
        style: given.style,
        gaps: given.gaps,
        clients: given.clients,
        rate: given.rate,
        zipf: given.zipf,
        burst: given.burst,
        sessions: given.sessions,
    })
}

fn is_set_up(kind: &Load) -> bool {
    kind.setup_ops().iter().any(|op| op.has_key)
}

/// Reports the keys that do not fit each other, the `kind` or the `protocol`.
fn refuse_misfits(section: &Section<'_>, given: &LoadKeys, kind: &Load, protocol: Option<&Protocol>) {
    let LoadKeys { clients, burst, once, repeat, .. } = *given;
    let needless = |name, title| section.reject(name, title, format!("expected no `{name}`"));
    // If `clients` is wrong, it has its default here.
    if burst > clients
        && section.field("clients").is_none_or(|it| it.node.val.scalar() == Some(clients.to_string()))
    {
        let title = format!("is {burst}, but there are {clients} clients, each with one operation at a time");
        section.reject("burst", title, format!("expected at most load.clients, {clients}"));
    }
    if kind.replica != loads::Replica::Deliveries {
        needless("messages", "is only for loads of kind \"broadcast\"");
    }
    const NEW_KEYS: &str = "asks for new keys, but this kind of load has only those that it has set up";
    if kind.keys == Keys::Topics {
        needless("rotate", "does not apply to a log, whose keys are its topics");
    } else if is_set_up(kind) && given.rotate.flatten().is_some() {
        needless("rotate", NEW_KEYS);
    }
    if is_set_up(kind) && once > 0.0 {
        needless("once", NEW_KEYS);
    }
    if !kind.has_transactions() {
        needless("style", "applies only to transactions");
    } else if once > 0.0 {
        needless("once", "does not apply to transactions, which must meet on their keys");
    }
    if !kind.writes_values() {
        let title = format!("does not apply to a load of kind \"{kind}\", which writes no values");
        let expected = if kind.has_messages() {
            "expected `size`, the length of messages"
        } else {
            "expected no `value-size`"
        };
        section.reject("value-size", title, expected);
    }
    if let Some(protocol) = protocol.filter(|protocol| repeat > 0.0 && !protocol.publishes_ids()) {
        section.reject(
            "repeat",
            format!("repeats messages, which the protocol {} publishes without an id", protocol.name()),
            "expected an id in its [publish], as in \"PUB {{ key }} --id {{ value }} {{ value }}\", or `--unset load.repeat`",
        );
    }
}

/// The JSON Schema of `[load]`. Only a custom load has operations of any name.
pub(crate) fn schema() -> Json {
    let mut schema = LoadKeys::schema();
    let names = histories::sorted(LOADS.iter().flat_map(|kind| kind.op_names()));
    let known = json!({ "propertyNames": { "enum": names } });
    schema["if"] =
        json!({ "required": ["kind"], "properties": { "kind": { "const": loads::custom::CUSTOM.name } } });
    schema["then"] = json!({ "required": ["mix"] });
    schema["else"] = json!({ "properties": { "mix": known, "route": known } });
    schema
}

/// The default of `rotate`. If the load limits the turns of a key, the time in which it gets them, in whole milliseconds.
fn usual_rotate(kind: &Load, given: &LoadKeys, keys: u32) -> Duration {
    let Some(turns) = kind.turns_per_key else { return Duration::from_secs(1) };
    let turns = f64::from(turns) * f64::from(keys);
    let unscheduled = f64::from(given.clients) / UNSCHEDULED_PERIOD.as_secs_f64();
    let rate = if given.rate > 0.0 { given.rate } else { unscheduled };
    Duration::from_millis((1000.0 * turns / rate) as u64).clamp(MIN_ROTATE, WEEK)
}

/// Whether `protocol` is for loads of this `kind`; reports it if not.
fn fits(section: &Section<'_>, kind: &Load, protocol: &Protocol) -> bool {
    let Some(field) = section.field("kind").filter(|_| !protocol.is_for(kind)) else { return true };
    let expected = match protocol.kind() {
        Some(own) => format!("expected \"{own}\""),
        None => format!("expected a protocol file with kind = \"{kind}\""),
    };
    field.fail(format!("is \"{kind}\", which the protocol {:?} is not for", protocol.name()), expected);
    false
}

fn default_mix(
    section: &Section<'_>,
    kind: &Load,
    protocol: Option<&Protocol>,
) -> Option<Vec<(String, u32)>> {
    let default = kind.default_mix;
    if let Some(protocol) = protocol
        && let Some(missing) = default.iter().map(|(op, _)| op.name).find(|name| !protocol.has(name))
    {
        let defined: Vec<&str> = protocol.operations().collect();
        section.fail(
            format!(
                "`load.mix` is missing, and the protocol {:?} does not define `{missing}`",
                protocol.name()
            ),
            format!("expected a mix of {}", list(&defined, "and")),
            None,
        );
        return None;
    }
    Some(default.iter().map(|(op, weight)| (op.name.to_owned(), *weight)).collect())
}

/// Adds the operations that are performed whatever the mix, so that they have routes too.
fn completed(
    section: &Section<'_>,
    mut mix: Vec<(String, u32)>,
    kind: &Load,
    protocol: Option<&Protocol>,
) -> Option<Vec<(String, u32)>> {
    for op in kind.always {
        let name = op.name;
        if let Some(protocol) = protocol.filter(|protocol| !protocol.has(name)) {
            let title = format!(
                "is \"{kind}\", which needs `{name}`, but the protocol {:?} does not define it",
                protocol.name()
            );
            return section.field("kind")?.refuse(title, format!("expected a protocol file with `[{name}]`"));
        }
        match mix.iter().find(|(mixed, _)| mixed == name) {
            None => mix.push((name.to_owned(), 0)),
            Some((_, 1..)) if kind.custom.is_none() && kind.setup_ops().contains(op) => {
                let title = format!("has `{name}`, which is performed once, before the clients begin");
                return section.field("mix")?.refuse(title, format!("expected no `{name}`"));
            }
            Some(_) => {}
        }
    }
    Some(mix)
}

fn routes(field: &Field<'_>, kind: &Load, mix: &[(String, u32)]) -> Option<BTreeMap<String, Route>> {
    let mixed: Vec<&str> = mix.iter().map(|(name, _)| name.as_str()).collect();
    if !field.node.val.is_table() {
        let route = route(field)?;
        return Some(mixed.into_iter().map(|name| (name.to_owned(), route)).collect());
    }
    let expected = format!("expected {}", list(&mixed, "or"));
    field.each_entry("a table of routes", |entry, value| match entry.key.as_str() {
        name if mixed.contains(&name) => route(value),
        name if kind.op(name).is_some() => {
            let title = format!("`load.route` names an operation that is not in `load.mix`: `{name}`");
            field.refuse_key(entry, title, &expected)
        }
        name => {
            let title = format!("`load.route` names an unknown operation: `{name}`");
            field.refuse_key(entry, title, did_you_mean(name, mixed.iter().copied(), &expected))
        }
    })
}

fn route(field: &Field<'_>) -> Option<Route> {
    if !field.node.val.is_text() {
        return field.wrong_type(&format!("one of {}, or a table of them", list(&Route::NAMES, "and")));
    }
    field.word(&Route::ALL)
}

fn mix(field: &Field<'_>, kind: &Load, protocol: Option<&Protocol>) -> Option<Vec<(String, u32)>> {
    let known = &kind.op_names();
    let weighted = |entry: &Entry, value: &Field<'_>| {
        let name = entry.key.as_str();
        if !known.contains(&name) {
            let label =
                did_you_mean(name, known.iter().copied(), &format!("expected {}", list(known, "and")));
            let title = format!("`load.mix` names an operation that kind \"{kind}\" does not have: `{name}`");
            return field.refuse_key(entry, title, label);
        }
        if let Some(protocol) = protocol.filter(|protocol| !protocol.has(name)) {
            let title = format!(
                "`load.mix` names an operation that the protocol {:?} does not define: `{name}`",
                protocol.name()
            );
            let defined: Vec<&str> = protocol.operations().collect();
            return field.refuse_key(entry, title, format!("expected {}", list(&defined, "and")));
        }
        weight().decode(value)
    };
    let mix: Vec<_> = field.each_entry("a table such as { read = 1, write = 1 }", weighted)?;
    if mix.iter().all(|(_, weight)| *weight == 0) {
        return field.refuse("has only weights of 0", "expected at least one weight above 0");
    }
    Some(mix)
}
