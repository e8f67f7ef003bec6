//! `[maelstrom]`: the network of nodes that speak Maelstrom's protocol, and what is asked of them.

use std::time::Duration;

use serde_json::json;

use super::{or_default, truth_schema};
use crate::MaelstromSpec;
use crate::fault::kinds::duration_schema;
use clients::client::maelstrom::{Dialect, Topology};
use clients::load::LoadSpec;
use config::{Field, Key, Section, key, list, table_schema};
use histories::history::routed::Goals;
use loads::Style;
use network::router::{Distribution, Latency, Moment, SERVICES};

/// The longest mean latency.
const MAX_LATENCY: Duration = Duration::from_secs(60);

pub(crate) const KEYS: &[Key] = &[
    key(
        "workload",
        "the workload of Maelstrom whose messages the nodes understand (default: the first that fits `[load]`)",
        || json!({ "enum": Dialect::NAMES }),
    ),
    key(
        "topology",
        "the neighbours that nodes of a `broadcast` are told",
        || json!({ "enum": Topology::NAMES }),
    )
    .or("grid"),
    key(
        "latency",
        "the mean time that a message takes between two nodes, or to or from a service",
        duration_schema,
    )
    .or("0s"),
    key(
        "latency-dist",
        "how that time is chosen for each message",
        || json!({ "enum": Distribution::NAMES }),
    )
    .or("constant"),
    key(
        "log",
        "when each message is written to `messages.log` in the run's folder (default: never)",
        || json!({ "type": "array", "items": { "enum": Moment::NAMES } }),
    ),
    key(
        "zero-is-null",
        "whether a transaction that reads 0 from a register has read one that was not written (default false)",
        truth_schema,
    ),
    key("goals", "figures that the check `goals` holds the run against", || table_schema(GOALS, &[])),
];

const GOALS: &[Key] = &[
    key(
        "msgs-per-op",
        "there must be fewer messages between nodes and services for each operation",
        || json!({ "type": "number", "minimum": 0 }),
    ),
    key(
        "median-latency",
        "the median of the time until an element of a set is in every read must be shorter",
        duration_schema,
    ),
    key("max-latency", "the same for the longest such time", duration_schema),
    key(
        "availability",
        "at least this share of the operations must succeed",
        || json!({ "type": "number", "minimum": 0, "maximum": 1 }),
    ),
];

/// `[client]` with this protocol.
pub(crate) const CLIENT_DEFAULTS: &[Key] = &[key("timeout", "", duration_schema).or("5s")];

/// Reads `[maelstrom]`, and reports what does not fit it in `[load]`.
pub(crate) fn maelstrom(
    section: &Section<'_>,
    (of_load, load): (&Section<'_>, &LoadSpec),
) -> Option<MaelstromSpec> {
    let dialect = dialect(section, (of_load, load));
    let topology = section.field("topology")?.word(&Topology::NAMES).and_then(Topology::from_name);
    let mean = section.field("latency")?.duration(Duration::ZERO..=MAX_LATENCY);
    let distribution =
        section.field("latency-dist")?.word(&Distribution::NAMES).and_then(Distribution::from_name);
    let log = or_default(section.field("log"), Vec::new(), |field| {
        field
            .items("words")?
            .iter()
            .map(|item| item.word(&Moment::NAMES).and_then(Moment::from_name))
            .collect()
    });
    let goals = or_default(section.field("goals"), Goals::default(), |field| goals(field, dialect));
    let zero_is_null = or_default(section.field("zero-is-null"), false, |field| field.truth());
    let latency = Latency { mean: mean?, distribution: distribution? };
    Some(MaelstromSpec {
        dialect: dialect?,
        topology: topology?,
        latency,
        log: log?,
        goals: goals?,
        zero_is_null: zero_is_null?,
    })
}

fn dialect(section: &Section<'_>, (of_load, load): (&Section<'_>, &LoadSpec)) -> Option<Dialect> {
    let all = || Dialect::NAMES.into_iter().filter_map(Dialect::from_name);
    let other_style =
        if load.style == Style::Append { Dialect::TxnRwRegister } else { Dialect::TxnListAppend };
    let fitting: Vec<Dialect> =
        all().filter(|it| it.kind() == load.kind.name && *it != other_style).collect();
    let Some(first) = fitting.first() else {
        let mut kinds: Vec<&str> = all().map(Dialect::kind).collect();
        kinds.dedup();
        let title = format!("is \"{}\", for which Maelstrom has no workload", load.kind);
        return of_load.field("kind")?.refuse(title, format!("expected {}", list(&kinds, "or")));
    };
    let dialect = or_default(section.field("workload"), *first, |field| {
        let named = field.word(&Dialect::NAMES).and_then(Dialect::from_name)?;
        if !fitting.contains(&named) {
            let names: Vec<&str> = fitting.iter().map(|it| it.name()).collect();
            return field.refuse(
                format!("is \"{named}\", which does not fit `[load]`"),
                format!("expected {}", list(&names, "or")),
            );
        }
        Some(named)
    })?;
    if let Some((f, _)) = load.mix.iter().find(|(f, _)| !dialect.has(f)) {
        let known: Vec<&str> = load.kind.op_names().into_iter().filter(|f| dialect.has(f)).collect();
        let title = format!("names `{f}`, for which \"{dialect}\" has no message");
        return of_load.field("mix")?.refuse(title, format!("expected {}", list(&known, "and")));
    }
    if dialect.has_one_object() && (load.keys > 1 || load.rotate.is_some() || load.once > 0.0) {
        let title = format!("[load] has several keys, but the messages of \"{dialect}\" have none");
        of_load.fail(title, "expected keys = 1 and rotate = \"never\"", None);
        return None;
    }
    Some(dialect)
}

fn goals(field: &Field<'_>, dialect: Option<Dialect>) -> Option<Goals> {
    let section = field.section("maelstrom.goals", GOALS)?;
    let ms = |name: &str| {
        let field = section.field(name)?;
        if let Some(other) = dialect.filter(|it| !matches!(it, Dialect::Broadcast | Dialect::GSet)) {
            field.fail(
                format!("is about the elements of a set, which \"{other}\" has not"),
                format!("expected no `{name}`"),
            );
        }
        Some(field.duration(Duration::from_millis(1)..=Duration::from_secs(3600))?.as_millis() as u64)
    };
    Some(Goals {
        msgs_per_op: section.field("msgs-per-op").and_then(|field| field.number(0.0..=1e9)),
        median_latency_ms: ms("median-latency"),
        max_latency_ms: ms("max-latency"),
        availability: section.field("availability").and_then(|field| field.number(0.0..=1.0)),
    })
}

/// Reports a node whose id is that of a client or a service.
pub(crate) fn check_ids(field: &Field<'_>, nodes: &[String]) {
    let is_client = |id: &str| id.strip_prefix('c').is_some_and(|number| number.parse::<u64>().is_ok());
    if let Some(id) = nodes.iter().find(|id| is_client(id) || SERVICES.contains(&id.as_str())) {
        field.fail(
            format!("has {id:?}, the id of one of Maelstrom's clients or services"),
            "expected ids such as \"n0\"",
        );
    }
}
