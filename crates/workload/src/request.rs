//! `[[request]]`: single requests beside the load.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::sections::{self, text_schema};
use super::{LEADER, ScheduledRequest};
use crate::fault::kinds::duration_schema;
use clients::client::Protocol;
use clients::load::SingleRequest;
use config::units::show_duration;
use config::{Field, Key, Val, key, table_schema};
use histories::history::Value;
use histories::history::nemesis::Premise;
use loads::Style;

const KEYS: &[Key] = &[
    key("at", "when it is sent, from the start of the load", duration_schema),
    key("node", "the node that is asked, or leader", text_schema),
    key("f", "the operation, as in `mix` of [load]", text_schema),
    key("key", "the key or topic", text_schema),
    key("value", "what is written: a word that is written only once", text_schema),
    key(
        "premise",
        "what its success shows, as a clause. Unless a request with this premise succeeds, the run is not valid",
        text_schema,
    ),
];

impl ScheduledRequest {
    /// What the history says of it, if it has a premise.
    pub fn declared(&self) -> Option<Premise> {
        let SingleRequest { op, key, value } = &self.request;
        (!self.premise.is_empty()).then(|| Premise {
            what: self.premise.clone(),
            node: (self.node != LEADER).then(|| self.node.clone()),
            f: op.name.to_owned(),
            key: key.to_string(),
            value: (!value.is_nil()).then(|| value.plain()),
        })
    }
}

/// The schema of `request`.
pub(super) fn schema() -> Json {
    json!({ "type": "array", "items": table_schema(KEYS, &["at", "node", "f"]) })
}

/// Reads `request`, an array of tables; the result is in order of time. `load`: the duration of the load. `style`: that
/// of the load, if it is known.
pub(super) fn decode(
    field: &Field<'_>,
    nodes: &[String],
    (protocol, style): (&Protocol, Option<Style>),
    load: Duration,
) -> Option<Vec<ScheduledRequest>> {
    let Val::List(_) = field.node.val else {
        return field.wrong_type("[[request]]: a table in double brackets");
    };
    let (items, mut written) = (field.items("tables")?, HashSet::new());
    // All are read, so that each mistake is reported.
    let all = Vec::from_iter(
        items.into_iter().map(|item| one(&item, nodes, (protocol, style), load, &mut written)),
    );
    let mut all: Vec<ScheduledRequest> = all.into_iter().collect::<Option<_>>()?;
    all.sort_by_key(|scheduled| scheduled.at);
    Some(all)
}

fn one(
    item: &Field<'_>,
    nodes: &[String],
    (protocol, style): (&Protocol, Option<Style>),
    load: Duration,
    written: &mut HashSet<(Arc<str>, Value)>,
) -> Option<ScheduledRequest> {
    let section = item.section("[[request]]", KEYS)?;
    let at = section.required("at", "at = \"3s\"").and_then(|field| {
        let at = field.duration(Duration::ZERO..=Duration::MAX)?;
        if at >= load {
            let expected = format!("expected less than load.duration, {}", show_duration(load));
            field.fail(format!("is {}: after the end of the load", show_duration(at)), expected);
        }
        (at < load).then_some(at)
    });
    let node = section.required("node", "node = \"leader\"").and_then(|field| match field.text()? {
        LEADER => Some(LEADER.to_owned()),
        _ => sections::setup::node(&field, nodes).map(|place| nodes[place].clone()),
    });
    let f = section.required("f", "f = \"write\"").and_then(|field| field.text());
    let [key, value, premise] =
        ["key", "value", "premise"].map(|name| section.field(name).map_or(Some(""), |field| field.text()));
    let request = SingleRequest::new(protocol, f?, key?, value?).and_then(|request| {
        style.map_or(Ok(()), |style| request.must_have_style(style))?;
        request.add_new(written).map(|()| request)
    });
    match request {
        Ok(request) => Some(ScheduledRequest { at: at?, node: node?, request, premise: premise?.to_owned() }),
        Err(why) => {
            section.fail("this [[request]] cannot be sent", why.to_string(), None);
            None
        }
    }
}
