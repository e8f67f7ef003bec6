//! `cluster.hosts` and `cluster.addresses`: nodes on other machines.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde_json::json;

use super::by_any_name;
use config::types::Type;

pub(super) fn hosts() -> Type<BTreeMap<String, String>> {
    let host = |text: &str| {
        // Neither part may look like an option, and ssh may hand both to a shell.
        let is_plain = |part: &str| {
            !part.is_empty()
                && !part.starts_with('-')
                && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
        };
        text.split('@').all(is_plain).then(|| text.to_owned())
    };
    let expected = "expected a host as ssh takes it: host, user@host or user@host:port";
    by_node("a table such as { A = \"user@host\" }", host, expected)
}

pub(super) fn addresses() -> Type<BTreeMap<String, Ipv4Addr>> {
    let address = |text: &str| text.parse().ok().filter(|address: &Ipv4Addr| !address.is_unspecified());
    let expected = "expected an IPv4 address of the host, such as \"10.0.0.5\"";
    by_node("a table such as { A = \"10.0.0.5\" }", address, expected)
}

/// A table with a string for each node, which `parse` accepts. `table` and `expected` are for messages.
fn by_node<T: 'static>(
    table: &'static str,
    parse: fn(&str) -> Option<T>,
    expected: &'static str,
) -> Type<BTreeMap<String, T>> {
    let schema = || by_any_name(json!({ "type": "string", "minLength": 1 }));
    Type::new(schema, move |field| {
        field.each_entry(table, |_, value| {
            let text = value.text()?;
            parse(text).or_else(|| value.refuse(format!("is {text:?}"), expected))
        })
    })
}
