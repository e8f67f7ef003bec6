//! The calls that may be a store's operations, by the names of methods and fields.

use crate::search::OperationTable;
use clients::client::grpc::Method;

/// Words in the methods that nodes call on each other, or that do more than a plain operation.
const AVOIDED: [&str; 9] =
    ["Replica", "Intern", "Sync", "Gossip", "Peer", "Forward", "Backup", "Compare", "Absent"];
const WRITES: [&str; 7] = ["Put", "Set", "Write", "Store", "Upsert", "Insert", "Update"];
const READS: [&str; 7] = ["Get", "Read", "Range", "Lookup", "Fetch", "Query", "Retrieve"];
const DELETES: [&str; 2] = ["Del", "Remove"];
const STATUSES: [&str; 5] = ["Status", "State", "Role", "Leader", "Info"];
/// A slot of templates, and the fields that may take it.
type Slot = (&'static str, &'static [&'static str]);
const KEY: Slot = ("{{ key }}", &["key", "k", "name", "id"]);
const VALUE: Slot = ("{{ value }}", &["value", "val", "v", "data", "content", "payload"]);

pub(super) fn writes(methods: &[Method]) -> Vec<OperationTable> {
    named(methods, &WRITES, &[]).filter_map(|method| call(method, &[KEY, VALUE])).collect()
}

pub(super) fn reads(methods: &[Method]) -> Vec<OperationTable> {
    named(methods, &READS, &DELETES).filter_map(|method| call(method, &[KEY])).collect()
}

pub(super) fn deletes(methods: &[Method]) -> Vec<OperationTable> {
    named(methods, &DELETES, &["Member", "Node", "Server"])
        .filter_map(|method| call(method, &[KEY]))
        .collect()
}

pub(super) fn statuses(methods: &[Method]) -> Vec<OperationTable> {
    let asking = named(methods, &STATUSES, &["Set", "Clear", "Become", "Transfer", "Elect"]);
    asking.filter(|method| method.fields().is_empty()).filter_map(|method| call(method, &[])).collect()
}

/// The methods with one of `words` and none of `others`. The plainest name is first, and of equal ones that of the
/// service for clients.
fn named<'m>(methods: &'m [Method], words: &[&str], others: &[&str]) -> impl Iterator<Item = &'m Method> {
    let own = |method: &Method| method.name.rsplit('/').next().unwrap_or_default().to_lowercase();
    let has = |name: &str, words: &[&str]| words.iter().any(|word| name.contains(&word.to_lowercase()));
    let fits = |name: &str| has(name, words) && !has(name, others) && !has(name, &AVOIDED);
    let mut found: Vec<&Method> = methods.iter().filter(|method| fits(&own(method))).collect();
    found.sort_by_key(|method| (has(&method.name.to_lowercase(), &AVOIDED), own(method).len()));
    found.into_iter()
}

/// The call with each slot in its field. They may all be in one inner message.
fn call(method: &Method, slots: &[Slot]) -> Option<OperationTable> {
    let fields = method.fields();
    let body = |within: &Option<String>| {
        let member = |(slot, usual): &Slot| {
            let field = |usual: &&str| {
                fields.iter().find(|(outer, name)| outer == within && name.eq_ignore_ascii_case(usual))
            };
            usual.iter().find_map(field).map(|(_, name)| format!("\"{name}\": {slot}"))
        };
        let members = slots.iter().map(member).collect::<Option<Vec<_>>>()?.join(", ");
        Some(match within {
            Some(outer) => format!("{{\"{outer}\": {{{members}}}}}"),
            None => format!("{{{members}}}"),
        })
    };
    let body = body(&None).or_else(|| fields.iter().find_map(|(outer, _)| body(outer)))?;
    Some(OperationTable(vec![("method", method.name.clone()), ("body", body)]))
}
