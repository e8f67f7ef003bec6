//! `[needs]`: what must be installed.

use std::collections::BTreeMap;

use crate::Needs;
use crate::render::render_with_vars;
use config::types::text;
use config::{Field, Keys, keys};

keys! {
    pub(crate) struct NeedKeys in "[needs]" {
        /// a line for the shell that fails if something is missing where the nodes run; a template of `[vars]`
        "check" = text();
        /// the same for this machine, where client programs run. It still applies under `--compose`
        "client" = text();
        /// the command that installs it, which is shown then
        "install" install: String = text().required("install = \"sudo apt-get install etcd-server\"");
    }
}

pub(crate) fn needs(field: &Field<'_>, vars: &BTreeMap<String, String>) -> Option<Needs> {
    let section = NeedKeys::open(field)?;
    let client = section.field("client");
    let check = if client.is_some() {
        section.field("check")
    } else {
        section.required("check", "check = \"type etcd\"")
    };
    let [check, client] = [check, client].map(|line| {
        let line = line?;
        render_with_vars(line.text()?, vars).map_err(|error| line.fail(error.message, error.hint)).ok()
    });
    Some(Needs { check, client, install: NeedKeys::read(&section)?.install })
}
