//! What nodes tell without being asked.

use super::line::{Names, RunLine};
use super::problem::Problem;
use crate::history::{Delivery, Entry, History, Removal, UnmatchedLine, Value};

pub(super) fn add(history: &mut History, names: &mut Names, line: &RunLine) -> Result<(), Problem> {
    let field = |field, found: String, expected| {
        Err(Problem::Field { field, event: "deliver".into(), found, expected })
    };
    let details = line.members.details.unwrap_or_default();
    let subscriber = line.number("subscriber", details.subscriber)?;
    if let ("unsubscribed", Some(subscriber)) = (&*line.f, subscriber) {
        history.unsubscribed.insert(subscriber, line.time);
        return Ok(());
    }
    if !["deliver", "removed", "unread"].contains(&&*line.f) {
        return field(
            "f",
            format!("{:?}", line.f),
            r#""deliver", "removed" or "unread", the only events of nodes"#,
        );
    }
    let Some(node) = line.name("node", line.members.node, names)? else {
        return field("node", "absent".into(), "the node of the event");
    };
    let (value, offset) = (line.members.value.to_value(), line.number("offset", details.offset)?);
    if &*line.f == "unread" {
        let Value::Text(text) = value else { return Ok(()) };
        let message_at = offset.and_then(|at| usize::try_from(at).ok());
        history.unread.push(UnmatchedLine { node, subscriber, line: text, message_at });
        return Ok(());
    }
    let life = line.number("life", details.life)?.and_then(|life| usize::try_from(life).ok());
    let life = life.unwrap_or_else(|| history.life_at(&node, line.time));
    if &*line.f == "removed" {
        history.removals.push(Removal { node, life, index: line.index });
        return Ok(());
    }
    let ts = match details.ts.to_value() {
        Value::Number(ts) => Some(ts),
        _ => None,
    };
    let (key, entry) = (line.name("key", line.members.key, names)?, Entry { value, offset, ts });
    history.deliveries.push(Delivery {
        life,
        index: line.index,
        time_ns: line.time,
        node,
        subscriber,
        key,
        entry,
    });
    Ok(())
}
