//! `[load]`: the operations of clients.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{custom, inputs, or_default, size_schema, whole_schema};
use crate::fault::kinds::duration_schema;
use clients::client::Protocol;
use clients::load::{Gaps, LoadSpec, Route, UNSCHEDULED_PERIOD};
use config::{Field, Key, Section, Val, did_you_mean, key, list};
use histories::history::Sessions;
use loads::watch::Promise;
use loads::{Keys, LIVE_KEYS, LOADS, Load, Style};

static ABOUT_KIND: LazyLock<String> = LazyLock::new(|| {
    LOADS.iter().map(|load| format!("`{load}` {}", load.about)).collect::<Vec<_>>().join("; ")
});

static ABOUT_MIX: LazyLock<String> = LazyLock::new(|| {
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
});

pub(crate) static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let general = vec![
    key("kind", &ABOUT_KIND, || json!({ "enum": loads::names() })).or(LOADS[0].name),
    key(
        "style",
        "what transactions do besides reading: `append` adds to lists, which shows the most; `register` overwrites single \
         values (default append)",
        || json!({ "enum": Style::NAMES }),
    ),
    key(
        "clients",
        "the number of clients, spread evenly over the nodes; each has one operation open at a time",
        || whole_schema(1, MAX_CLIENTS),
    )
    .or("6"),
    key(
        "rate",
        "operations per second of all clients together; 0: as fast as they are answered",
        || json!({ "type": "number", "minimum": 0, "maximum": MAX_RATE }),
    )
    .or("200"),
    key(
        "gaps",
        "the time from one operation to the next: `even`, or `random`, which is uniform up to twice that (default even)",
        || json!({ "enum": Gaps::NAMES }),
    ),
    key("duration", "the duration of the load", duration_schema).or("10s"),
    key("messages", "in a broadcast, the load ends once the nodes have taken so many. If `duration` ends it first, no check of their order is valid", || json!({ "type": "integer", "minimum": 1, "maximum": MAX_MESSAGES })),
    key(
        "keys",
        "the number of keys in use at a time, or of topics in a log; fewer keys cause more conflicts (default \
         8; in a log 2; with `writes-per-key` 10)",
        || whole_schema(1, MAX_KEYS),
    ),
    key(
        "zipf",
        "how unevenly keys are chosen: the n-th in proportion to 1 / n to this power. With 0 all are alike; about 1 is \
         usual for hot keys (default 0)",
        || json!({ "type": "number", "minimum": 0, "maximum": MAX_ZIPF }),
    ),
    key(
        "rotate",
        "how long a key is used before a fresh one takes its place. A retired key keeps its last write to the \
         end, where a later write would hide that a replica missed it. Not for logs, nor for loads with a set-up (default 1s; \
         for transactions, the time in which a key gets about 20 writes; in a custom load never)",
        || json!({ "anyOf": [{ "const": "never" }, duration_schema()] }),
    ),
    key(
        "burst",
        "how many clients send an operation on the same key at the same moment, at different nodes as far as \
         there are enough. It provokes concurrent writes and equal timestamps. At most `clients`",
        || whole_schema(1, MAX_BURST),
    )
    .or("1"),
    key(
        "size",
        "the minimum length of messages in a broadcast or log, \"64KiB\" (default: as short as possible)",
        size_schema,
    ),
    key(
        "value-size",
        "the length of written values and added elements, \"1KiB\". With it they are texts (default: numbers)",
        size_schema,
    ),
    key(
        "once",
        "the share of writes that go to a key that is never written again, so that a lost write is detected \
         (default 0)",
        || json!({ "type": "number", "minimum": 0, "maximum": 1 }),
    ),
    key(
        "repeat",
        "the share of publications that repeat an earlier one of the same client, with its id (default 0)",
        || json!({ "type": "number", "minimum": 0, "maximum": 1 }),
    ),
    key("subscribers", "the number of subscribers per key and node: of a log, or through a client program also of registers. With those, \
         `keys` is 2 and `rotate` is never by default (default 1 in a log with a protocol file, otherwise 0)", || {
        whole_schema(0, MAX_SUBSCRIBERS)
    }),
    key(
        "delivery",
        "which events the subscribers of a client program are promised: each `exactly-once`, each `at-least-once`, or only the \
         `latest` (default exactly-once)",
        || json!({ "enum": Promise::NAMES }),
    ),
    key(
        "mix",
        &ABOUT_MIX,
        || {
            let names = LOADS.iter().flat_map(|kind| kind.op_names());
            let properties: serde_json::Map<String, Json> =
                names.map(|name| (name.to_owned(), whole_schema(0, MAX_WEIGHT))).collect();
            json!({ "type": "object", "minProperties": 1, "properties": properties,
                "propertyNames": custom::name_schema(), "additionalProperties": whole_schema(0, MAX_WEIGHT) })
        },
    ),
    key(
        "sessions",
        "`sticky`: a client stays with its node; `roaming`: it chooses a node at random for each operation",
        || json!({ "enum": Sessions::NAMES }),
    )
    .or("sticky"),
    key(
        "route",
        "where operations are sent, as one word for all or a table such as `{ write = \"leader\" }`. `any` is \
         the client's own node, or the next one if that refuses the connection (default: as `sessions`)",
        || {
            let words = Route::NAMES;
            let names = LOADS.iter().flat_map(|kind| kind.op_names());
            let properties: serde_json::Map<String, Json> =
                names.map(|name| (name.to_owned(), json!({ "enum": words }))).collect();
            json!({ "anyOf": [
                    { "enum": words },
                    { "type": "object", "minProperties": 1, "additionalProperties": { "enum": words }, "properties": properties }
                ] })
        },
    ),
];
    general.into_iter().chain(inputs::KEYS.iter().chain(custom::KEYS).cloned()).collect()
});

const MAX_CLIENTS: u64 = 10_000;
const MAX_RATE: f64 = 1_000_000.0;
const MAX_KEYS: u64 = 1_000_000;
const MAX_ZIPF: f64 = 10.0;
const MAX_BURST: u64 = 1_000;
const MAX_WEIGHT: u64 = 1_000_000;
const MAX_SUBSCRIBERS: u64 = 100;
/// The largest message in bytes: it has to fit into a line.
const MAX_SIZE_BYTES: u64 = 512 * 1024;
const MAX_MESSAGES: u64 = 100_000_000;

const MIN_ROTATE: Duration = Duration::from_millis(10);
const MAX_ROTATE: Duration = Duration::from_secs(7 * 86_400);

/// Reads `duration`. Separate because faults are validated against it.
pub(crate) fn duration(section: &Section<'_>) -> Option<Duration> {
    let range = Duration::from_millis(100)..=Duration::from_secs(7 * 86_400);
    section.field("duration")?.duration(range)
}

/// Reads the rest of `[load]`. `protocol`, if known, must define the operations of the mix.
pub(crate) fn load(
    section: &Section<'_>,
    duration: Option<Duration>,
    protocol: Option<&Protocol>,
) -> Option<LoadSpec> {
    let kind = section.field("kind")?.word(&loads::names()).and_then(loads::find);
    let is_custom = kind.is_some_and(|kind| kind.custom.is_some());
    let kind = if is_custom { Some(custom::load(section)?) } else { kind };
    // The mix is not held against a protocol that is for another kind, as that mistake explains all others.
    let protocol = protocol.filter(|protocol| kind.is_none_or(|kind| fits(section, kind, protocol)));
    let whole = |name, default, range: std::ops::RangeInclusive<u64>| {
        or_default(section.field(name), default, |field| field.whole(range.clone()))
            .and_then(|int| u32::try_from(int).ok())
    };
    let clients = whole("clients", 6, 1..=MAX_CLIENTS);
    let rate = section.field("rate")?.number(0.0..=MAX_RATE);
    let has_topics = kind.is_some_and(|kind| kind.keys == Keys::Topics);
    let inputs = kind.and_then(|kind| inputs::inputs(section, kind));
    let counts_writes = kind.zip(inputs).is_some_and(|(kind, inputs)| (kind.counts_writes)(&inputs));
    let usual_keys = if counts_writes {
        LIVE_KEYS.into()
    } else if has_topics {
        2
    } else {
        8
    };
    let keys = whole("keys", usual_keys, 1..=MAX_KEYS);
    let gaps = or_default(section.field("gaps"), Gaps::default(), |field| {
        field.word(&Gaps::NAMES).and_then(Gaps::from_name)
    });
    let has_one_log = has_topics && protocol.is_some_and(|protocol| !protocol.has_topics());
    let keys = if has_one_log { Some(1) } else { keys };
    let is_set_up = kind.is_some_and(|kind| kind.setup_ops().iter().any(|op| op.has_key));
    let usual = (!has_topics && !is_set_up && !is_custom)
        .then(|| usual_rotate(kind, clients, rate, keys).unwrap_or(Duration::from_secs(1)));
    if let (true, Some(field)) = (has_topics, section.field("rotate")) {
        field.fail("does not apply to a log, whose keys are its topics", "expected no `rotate`");
    }
    let rotate =
        or_default(section.field("rotate").filter(|_| !has_topics), usual, |field| match &field.node.val {
            Val::Text(text) if text == "never" => Some(None),
            _ => field.duration(MIN_ROTATE..=MAX_ROTATE).map(Some),
        });
    let burst = whole("burst", 1, 1..=MAX_BURST);
    if let (Some(clients), Some(burst), Some(field)) = (clients, burst, section.field("burst"))
        && burst > clients
    {
        let title = format!("is {burst}, but there are {clients} clients, each with one operation at a time");
        field.fail(title, format!("expected at most load.clients, {clients}"));
    }
    let mix = match section.field("mix") {
        None => default_mix(section, kind.unwrap_or(LOADS[0]), protocol),
        Some(field) => mix(&field, kind.unwrap_or(LOADS[0]), protocol),
    };
    let mix = mix.and_then(|mix| completed(section, mix, kind.unwrap_or(LOADS[0]), protocol));
    let routes = match (section.field("route"), &mix) {
        (None, _) => Some(BTreeMap::new()),
        (Some(field), Some(mix)) => routes(&field, kind.unwrap_or(LOADS[0]), mix),
        (Some(_), None) => None,
    };
    let sessions = section.field("sessions")?.word(&Sessions::NAMES).and_then(Sessions::from_name);
    let size = size(section, kind.unwrap_or(LOADS[0]));
    let messages = or_default(section.field("messages"), None, |field| {
        if kind.is_some_and(|kind| kind.replica != loads::Replica::Deliveries) {
            field.fail("is only for loads of kind \"broadcast\"", "expected no `messages`");
        }
        field.whole(1..=MAX_MESSAGES).map(Some)
    });
    let once = or_default(section.field("once"), 0.0, |field| field.number(0.0..=1.0));
    let asks_for_new_keys =
        [("rotate", matches!(rotate, Some(Some(_)))), ("once", once.is_some_and(|share| share > 0.0))];
    for (name, _) in asks_for_new_keys.into_iter().filter(|(_, asks)| *asks && is_set_up) {
        let Some(field) = section.field(name) else { continue };
        field.fail(
            "asks for new keys, but this kind of load has only those that it has set up",
            format!("expected no `{name}`"),
        );
    }
    let has_transactions = kind.map(Load::has_transactions);
    if let (Some(true), Some(field)) = (has_transactions, section.field("once"))
        && once.is_some_and(|share| share > 0.0)
    {
        field.fail("does not apply to transactions, which must meet on their keys", "expected no `once`");
    }
    if let (Some(false), Some(field)) = (has_transactions, section.field("style")) {
        field.fail("applies only to transactions", "expected no `style`");
    }
    let style = or_default(section.field("style"), Style::default(), |field| {
        field.word(&Style::NAMES).and_then(Style::from_name)
    });
    let repeat = or_default(section.field("repeat"), 0.0, |field| field.number(0.0..=1.0));
    if let (Some(protocol), Some(field)) = (protocol, section.field("repeat"))
        && repeat.is_some_and(|share| share > 0.0)
        && !protocol.publishes_ids()
    {
        field.fail(
            format!("repeats messages, which the protocol {} publishes without an id", protocol.name()),
            "expected an id in its [publish], as in \"PUB {{ key }} --id {{ value }} {{ value }}\", or `--unset load.repeat`",
        );
    }
    let zipf = or_default(section.field("zipf"), 0.0, |field| field.number(0.0..=MAX_ZIPF));
    let subscribers = whole("subscribers", has_topics.into(), 0..=MAX_SUBSCRIBERS);
    let delivery = or_default(section.field("delivery"), Promise::default(), |field| {
        field.word(&Promise::NAMES).and_then(Promise::from_name)
    });
    Some(LoadSpec {
        size: size?,
        messages: messages?,
        subscribers: subscribers?,
        delivery: delivery?,
        once: once?,
        repeat: repeat?,
        has_ids: protocol.is_some_and(Protocol::publishes_ids),
        kind: kind?,
        style: style?,
        inputs: inputs?,
        gaps: gaps?,
        clients: clients?,
        rate: rate?,
        duration: duration?,
        keys: keys?,
        zipf: zipf?,
        rotate: rotate?,
        burst: burst?,
        mix: mix?,
        sessions: sessions?,
        routes: routes?,
    })
}

/// The JSON Schema of `[load]`. Only a custom load has operations of any name.
pub(crate) fn schema() -> Json {
    let mut schema = config::table_schema(&KEYS, &[]);
    let names = histories::sorted(LOADS.iter().flat_map(|kind| kind.op_names()));
    let known = json!({ "propertyNames": { "enum": names } });
    schema["if"] =
        json!({ "required": ["kind"], "properties": { "kind": { "const": loads::custom::CUSTOM.name } } });
    schema["then"] = json!({ "required": ["mix"] });
    schema["else"] = json!({ "properties": { "mix": known, "route": known } });
    schema
}

/// The time in which each key gets its turns, in whole milliseconds, if the load limits them.
fn usual_rotate(
    kind: Option<&Load>,
    clients: Option<u32>,
    rate: Option<f64>,
    keys: Option<u32>,
) -> Option<Duration> {
    let turns = f64::from(kind?.turns_per_key?) * f64::from(keys?);
    let unscheduled = f64::from(clients?) / UNSCHEDULED_PERIOD.as_secs_f64();
    let rate = if rate? > 0.0 { rate? } else { unscheduled };
    Some(Duration::from_millis((1000.0 * turns / rate) as u64).clamp(MIN_ROTATE, MAX_ROTATE))
}

/// The length of what loads of this `kind` write. `size` has no effect on values, so that a workload of registers that has it
/// still writes numbers.
fn size(section: &Section<'_>, kind: &Load) -> Option<u32> {
    let [of_messages, of_values] = ["size", "value-size"].map(|name| {
        or_default(section.field(name), 0, |field| {
            let bytes = field.unit(config::units::size, "64KiB")?;
            if bytes > MAX_SIZE_BYTES {
                return field
                    .refuse(format!("is {bytes} bytes"), format!("expected at most {MAX_SIZE_BYTES}"));
            }
            u32::try_from(bytes).ok()
        })
    });
    if let Some(field) = section.field("value-size").filter(|_| !kind.writes_values()) {
        let help = if kind.has_messages() {
            "expected `size`, the length of messages"
        } else {
            "expected no `value-size`"
        };
        field.fail(format!("does not apply to a load of kind \"{kind}\", which writes no values"), help);
    }
    of_messages.and(if kind.has_messages() { of_messages } else { of_values })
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
    if !matches!(field.node.val, Val::Table(_)) {
        let route = route(field)?;
        let all = mix.iter().map(|(name, _)| (name.clone(), route));
        return Some(all.collect());
    }
    let mut routes = BTreeMap::new();
    let mut is_valid = true;
    for (entry, value) in field.entries("a table of routes")? {
        let name = entry.key.as_str();
        if !mix.iter().any(|(mixed, _)| mixed == name) {
            let mixed: Vec<&str> = mix.iter().map(|(name, _)| name.as_str()).collect();
            let (title, label) = match kind.op(name).is_some() {
                true => (
                    format!("`load.route` names an operation that is not in `load.mix`: `{name}`"),
                    format!("expected {}", list(&mixed, "or")),
                ),
                false => (
                    format!("`load.route` names an unknown operation: `{name}`"),
                    did_you_mean(name, mixed.iter().copied(), &format!("expected {}", list(&mixed, "or"))),
                ),
            };
            field.sink.fail(&entry.key_at, title, label, None);
            is_valid = false;
            continue;
        }
        match route(&value) {
            Some(route) => {
                routes.insert(name.to_owned(), route);
            }
            None => is_valid = false,
        }
    }
    is_valid.then_some(routes)
}

fn route(field: &Field<'_>) -> Option<Route> {
    let words = Route::NAMES;
    let Val::Text(_) = &field.node.val else {
        return field.wrong_type(&format!("one of {}, or a table of them", list(&words, "and")));
    };
    field.word(&words).and_then(Route::from_name)
}

fn mix(field: &Field<'_>, kind: &Load, protocol: Option<&Protocol>) -> Option<Vec<(String, u32)>> {
    let known = &kind.op_names();
    let mut mix = Vec::new();
    let mut is_valid = true;
    for (entry, weight) in field.entries("a table such as { read = 1, write = 1 }")? {
        let name = entry.key.as_str();
        if !known.contains(&name) {
            let label =
                did_you_mean(name, known.iter().copied(), &format!("expected {}", list(known, "and")));
            let title = format!("`load.mix` names an operation that kind \"{kind}\" does not have: `{name}`");
            field.sink.fail(&entry.key_at, title, label, None);
            is_valid = false;
            continue;
        }
        if let Some(protocol) = protocol.filter(|protocol| !protocol.has(name)) {
            let title = format!(
                "`load.mix` names an operation that the protocol {:?} does not define: `{name}`",
                protocol.name()
            );
            let defined: Vec<&str> = protocol.operations().collect();
            field.sink.fail(&entry.key_at, title, format!("expected {}", list(&defined, "and")), None);
            is_valid = false;
            continue;
        }
        match weight.whole(0..=MAX_WEIGHT).and_then(|weight| u32::try_from(weight).ok()) {
            Some(weight) => mix.push((name.to_owned(), weight)),
            None => is_valid = false,
        }
    }
    if is_valid && mix.iter().all(|(_, weight)| *weight == 0) {
        return field.refuse("has only weights of 0", "expected at least one weight above 0");
    }
    is_valid.then_some(mix)
}
