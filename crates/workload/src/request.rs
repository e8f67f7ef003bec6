//! `[[request]]`: single requests beside the load.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use super::sections;
use super::{LEADER, ScheduledRequest};
use clients::client::Protocol;
use clients::load::SingleRequest;
use config::types::{duration, text};
use config::units::show_duration;
use config::{Field, Keys, keys};
use histories::history::Value;
use histories::history::nemesis::Premise;
use loads::Style;

keys! {
    pub(super) struct RequestKeys in "[[request]]" {
        /// when it is sent, from the start of the load
        "at" at: Duration = duration(Duration::ZERO..=Duration::MAX).required("at = \"3s\"");
        /// the node that is asked, or leader
        "node" node: String = text().required("node = \"leader\"");
        /// the operation, as in `mix` of [load]
        "f" f: String = text().required("f = \"write\"");
        /// the key or topic
        "key" key: String = text().or_empty();
        /// what is written: a word that is written only once
        "value" value: String = text().or_empty();
        /// what its success shows, as a clause. Unless a request with this premise succeeds, the run is not valid
        "premise" premise: String = text().or_empty();
    }
}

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

/// Reads `request`, an array of tables; the result is in order of time. `load`: the duration of the load. `style`: that
/// of the load, if it is known.
pub(super) fn decode(
    field: &Field<'_>,
    nodes: &[String],
    (protocol, style): (&Protocol, Option<Style>),
    load: Duration,
) -> Option<Vec<ScheduledRequest>> {
    let mut written = HashSet::new();
    let mut all = field.each_table(|item| one(item, nodes, (protocol, style), load, &mut written))?;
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
    let section = RequestKeys::open(item)?;
    let RequestKeys { at, node, f, key, value, premise } = RequestKeys::read(&section)?;
    if at >= load {
        let expected = format!("expected less than load.duration, {}", show_duration(load));
        section.reject("at", format!("is {}: after the end of the load", show_duration(at)), expected);
    }
    if node != LEADER {
        sections::setup::node(&section.field("node")?, nodes);
    }
    let request = SingleRequest::new(protocol, &f, &key, &value).and_then(|request| {
        style.map_or(Ok(()), |style| request.must_have_style(style))?;
        request.add_new(written).map(|()| request)
    });
    match request {
        Ok(request) => Some(ScheduledRequest { at, node, request, premise }),
        Err(why) => {
            section.fail("this [[request]] cannot be sent", why.to_string(), None);
            None
        }
    }
}
