//! `[promises]`: which nodes may stop themselves, and who serves what.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{names_schema, or_default, truth_schema};
use crate::Workload;
use crate::fault::chaos;
use crate::fault::kinds::duration_schema;
use crate::fault::roster::Roster;
use crate::fault::target::Target;
use checks::{Capability, CheckMode};
use clients::load::{LoadSpec, Route};
use config::{Field, Key, Section, Val, key, table_schema};
use histories::history::Durability;
use histories::history::promises::{ALL_FAULTS, Promises, Servers, Service};

pub(crate) const KEYS: &[Key] = &[
    key(
        "may-stop",
        "the nodes that may exit under a fault, as one does that has lost its lease: names, a group, or `all`",
        Target::schema,
    ),
    key(
        "may-fail",
        "the share of the promised operations that may fail all the same, from 0 to 1",
        || json!({ "type": "number", "minimum": 0, "maximum": 1 }),
    )
    .or("0"),
    key(
        "may-diverge",
        "whether replicas may differ for good in a write whose node lost it while it passed it on",
        truth_schema,
    )
    .or("false"),
    key(
        "restart",
        "whether a run that requires `durability` of a disk ends with a restart of all nodes",
        truth_schema,
    )
    .or("true"),
    key(
        "serve",
        "a table for each promise of service",
        || json!({ "type": "array", "items": table_schema(SERVE, &["by"]) }),
    ),
];

const SERVE: &[Key] = &[
    key(
        "by",
        "who serves: `each` running node, each node of a connected `majority`, its `leader`, or `nobody`",
        || json!({ "enum": Servers::NAMES }),
    ),
    key("operations", "the operations of the load that it is for (default: all)", names_schema),
    key("under", "the kinds of fault under which it holds, or `all` (default: none)", kinds_schema),
    key(
        "within",
        "how long after the start or the end of such a fault it holds again; `majority` and `leader` need it",
        duration_schema,
    )
    .or("0s"),
];

fn kinds_schema() -> Json {
    json!({ "anyOf": [{ "const": ALL_FAULTS }, chaos::kinds_schema()] })
}

/// The promises, and whether the run may end with a restart.
pub(crate) fn promises(section: &Section<'_>, roster: &Roster, load: &LoadSpec) -> Option<(Promises, bool)> {
    let may_stop = or_default(section.field("may-stop"), Vec::new(), |field| {
        let is_known =
            |name: &String| name == "all" || roster.nodes.contains(name) || roster.group(name).is_some();
        let is_plain = matches!(&field.node.val, Val::List(_))
            || matches!(&field.node.val, Val::Text(name) if is_known(name));
        let nodes =
            if is_plain { Target::decode(field, roster)?.fixed(roster).map(<[_]>::to_vec) } else { None };
        nodes.or_else(|| {
            field.refuse("names no certain nodes", "expected a list of nodes, a group, or \"all\"")
        })
    });
    let may_fail = or_default(section.field("may-fail"), 0.0, |field| field.number(0.0..=1.0));
    let may_diverge = or_default(section.field("may-diverge"), false, |field| field.truth());
    let restarts = or_default(section.field("restart"), true, |field| field.truth());
    let serves = or_default(section.field("serve"), Vec::new(), |field| {
        let items = field.items("tables such as [[promises.serve]]")?;
        items.iter().map(|item| service(item, load)).collect::<Vec<_>>().into_iter().collect()
    });
    let (may_stop, may_fail, may_diverge, serves) = (may_stop?, may_fail?, may_diverge?, serves?);
    Some((Promises { may_stop, may_fail, may_diverge, serves, ..Promises::default() }, restarts?))
}

fn service(item: &Field<'_>, load: &LoadSpec) -> Option<Service> {
    let section = item.section("[[promises.serve]]", SERVE)?;
    let by =
        section.required("by", "by = \"each\"").and_then(|by| Servers::from_name(by.word(&Servers::NAMES)?));
    let operations = or_default(section.field("operations"), Vec::new(), |field| {
        let items = field.items("names of operations")?;
        if items.is_empty() {
            return field.refuse("is empty", "expected names of operations; without this key it is for all");
        }
        items.iter().map(|item| item.word(&load.kind.op_names()).map(str::to_owned)).collect()
    });
    let under = or_default(section.field("under"), Vec::new(), |field| match &field.node.val {
        Val::Text(word) if word == ALL_FAULTS => Some(vec![word.clone()]),
        Val::Text(_) => field.refuse("is no list", "expected a list such as [\"kill\"], or \"all\""),
        _ => Some(chaos::decode_kinds(field)?.iter().map(|kind| kind.name.to_owned()).collect()),
    });
    let within = or_default(section.field("within"), Duration::ZERO, |field| {
        field.duration(Duration::ZERO..=Duration::from_secs(3600))
    });
    let (by, under, within) = (by?, under?, within?);
    if under.is_empty() {
        section
            .field("within")
            .iter()
            .for_each(|field| field.fail("needs `under`", "expected under = [\"kill\"] beside it"));
    } else if by == Servers::Nobody {
        section.field("under")?.fail("has no meaning with by = \"nobody\"", "expected no `under`");
    } else if by != Servers::Each && within.is_zero() {
        let help = "an election takes time, and only you know how much".to_owned();
        section.fail(
            format!("a promise of the {} needs `within`", by.name()),
            "expected within = \"5s\"",
            Some(help),
        );
    }
    Some(Service { by, operations: operations?, under, within_ms: within.as_millis() as u64 })
}

impl Workload {
    /// Whether a run ends with a restart of all nodes, after which they have to hold what they held before.
    pub fn ends_with_restart(&self) -> bool {
        self.may_restart
            && self.cluster.durability == Durability::Disk
            && self.offer().has(Capability::Processes)
            && self.checks.iter().any(|(name, mode)| name == "durability" && *mode == CheckMode::Required)
    }

    /// Whether a check demands that the replicas agree.
    pub fn compares_replicas(&self) -> bool {
        self.checks
            .iter()
            .any(|(name, _)| checks::find(name).is_some_and(|it| it.measures == checks::Measures::Agreement))
    }

    /// `[promises]`, with what the routes, a fixed leader and the check `served` say of service.
    pub fn promised(&self) -> Promises {
        let (load, mut promises) = (&self.load, self.promises.clone());
        let routed = load.kind.op_names().into_iter().filter(|f| load.route(f) == Route::Leader);
        promises.to_leader = routed.map(str::to_owned).collect();
        promises.leader.clone_from(&self.cluster.leader);
        let served = self.checks.iter().filter(|(name, _)| name == checks::SERVED.name);
        served.for_each(|(_, mode)| promises.follow_served(mode.name()));
        promises
    }
}
