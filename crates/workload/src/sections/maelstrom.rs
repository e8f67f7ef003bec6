//! `[maelstrom]`: the network of nodes that speak Maelstrom's protocol, and what is asked of them.

use std::time::Duration;

use crate::MaelstromSpec;
use clients::client::maelstrom::{Dialect, Topology};
use clients::load::LoadSpec;
use config::types::{duration, millis, number, one_of, truth};
use config::units::{HOUR, MS, SECOND};
use config::{Field, Keys, Section, keys, list};
use histories::history::routed::Goals;
use loads::Style;
use network::router::{Distribution, Latency, Moment, SERVICES};

keys! {
    pub(crate) struct MaelstromKeys in "[maelstrom]" {
        /// the workload of Maelstrom whose messages the nodes understand (default: the first that fits `[load]`)
        "workload" dialect: Option<Dialect> = one_of(&Dialect::ALL);
        /// the neighbours that nodes of a `broadcast` are told
        "topology" topology: Topology = one_of(&Topology::ALL).or(Topology::Grid);
        /// the mean time that a message takes between two nodes, or to or from a service
        "latency" mean: Duration = duration(Duration::ZERO..=60 * SECOND).or("0s");
        /// how that time is chosen for each message
        "latency-dist" distribution: Distribution = one_of(&Distribution::ALL).or(Distribution::Constant);
        /// when each message is written to `messages.log` in the run's folder (default: never)
        "log" log: Vec<Moment> = one_of(&Moment::ALL).list("words").or_empty();
        /// whether a transaction that reads 0 from a register has read one that was not written
        "zero-is-null" zero_is_null: bool = truth().or(false);
        /// figures that the check `goals` holds the run against
        "goals" goals: Goals = GoalKeys::table()
            .map(|GoalKeys { msgs_per_op, median_latency_ms, max_latency_ms, availability }| {
                Goals { msgs_per_op, median_latency_ms, max_latency_ms, availability }
            })
            .or_empty();
    }
}

keys! {
    struct GoalKeys {
        /// there must be fewer messages between nodes and services for each operation
        "msgs-per-op" msgs_per_op: Option<f64> = number(0.0..=1e9);
        /// the median of the time until an element of a set is in every read must be shorter
        "median-latency" median_latency_ms: Option<u64> = millis(MS..=HOUR);
        /// the same for the longest such time
        "max-latency" max_latency_ms: Option<u64> = millis(MS..=HOUR);
        /// at least this share of the operations must succeed
        "availability" availability: Option<f64> = number(0.0..=1.0);
    }
}

/// Reads `[maelstrom]`, and reports what does not fit it in `[load]`.
pub(crate) fn maelstrom(
    field: &Field<'_>,
    (of_load, load): (&Section<'_>, &LoadSpec),
) -> Option<MaelstromSpec> {
    let MaelstromKeys { dialect: named, topology, mean, distribution, log, zero_is_null, goals } =
        MaelstromKeys::read_leniently(&MaelstromKeys::open(field)?)?;
    let dialect = dialect(field, named, (of_load, load))?;
    for name in ["median-latency", "max-latency"] {
        if let Some(goal) = field.get("goals").and_then(|goals| goals.get(name))
            && !matches!(dialect, Dialect::Broadcast | Dialect::GSet)
        {
            let title = format!("is about the elements of a set, which \"{dialect}\" has not");
            goal.fail(title, format!("expected no `{name}`"));
        }
    }
    Some(MaelstromSpec {
        dialect,
        topology,
        latency: Latency { mean, distribution },
        log,
        goals,
        zero_is_null,
    })
}

fn dialect(
    table: &Field<'_>,
    named: Option<Dialect>,
    (of_load, load): (&Section<'_>, &LoadSpec),
) -> Option<Dialect> {
    let all = || Dialect::ALL.into_iter();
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
    let dialect = named.unwrap_or(*first);
    if !fitting.contains(&dialect) {
        let names: Vec<&str> = fitting.iter().map(|it| it.name()).collect();
        let title = format!("is \"{dialect}\", which does not fit `[load]`");
        return table.get("workload")?.refuse(title, format!("expected {}", list(&names, "or")));
    }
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
