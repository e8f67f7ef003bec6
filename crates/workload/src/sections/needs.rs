//! `[needs]`: what must be installed.

use std::collections::BTreeMap;

use super::text_schema;
use crate::Needs;
use crate::render::render_with_vars;
use config::{Field, Key, key};

pub(crate) const KEYS: &[Key] = &[
    key(
        "check",
        "a line for the shell that fails if something is missing where the nodes run; a template of `[vars]`",
        text_schema,
    ),
    key(
        "client",
        "the same for this machine, where client programs run. It still applies under `--compose`",
        text_schema,
    ),
    key("install", "the command that installs it, which is shown then", text_schema),
];

pub(crate) fn needs(field: &Field<'_>, vars: &BTreeMap<String, String>) -> Option<Needs> {
    let section = field.section("[needs]", KEYS)?;
    let client = section.field("client");
    let check = if client.is_some() {
        section.field("check")
    } else {
        section.required("check", "check = \"type etcd\"")
    };
    let install = section.required("install", "install = \"sudo apt-get install etcd-server\"");
    let [check, client] = [check, client].map(|line| {
        let line = line?;
        render_with_vars(line.text()?, vars).map_err(|error| line.fail(error.message, error.hint)).ok()
    });
    Some(Needs { check, client, install: install?.text()?.to_owned() })
}
