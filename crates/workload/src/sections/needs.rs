//! `[needs]`: what must be installed.

use std::collections::BTreeMap;

use super::text_schema;
use crate::Needs;
use crate::render::render_with_vars;
use config::{Field, Key, key};

pub(crate) const KEYS: &[Key] = &[
    key(
        "check",
        "a line for the shell that fails if something is missing; a template of `[vars]`",
        text_schema,
    ),
    key("install", "the command that installs it, which is shown then", text_schema),
];

pub(crate) fn needs(field: &Field<'_>, vars: &BTreeMap<String, String>) -> Option<Needs> {
    let section = field.section("[needs]", KEYS)?;
    let check = section.required("check", "check = \"type etcd\"");
    let install = section.required("install", "install = \"sudo apt-get install etcd-server\"");
    let check = check?;
    let rendered =
        render_with_vars(check.text()?, vars).map_err(|error| check.fail(error.message, error.hint));
    Some(Needs { check: rendered.ok()?, install: install?.text()?.to_owned() })
}
