//! `[compose]`: replaces the nodes of a workload by the services of a Compose file, before the workload is decoded.
//!
//! The result is an ordinary workload. The services of the store become the nodes of `[cluster]`, and each other one a
//! `[[group]]` without clients.

mod roles;
mod services;
mod tables;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use images::Error;
use serde_json::json;

use self::roles::Choices;
use crate::sections::image::{self, texts};
use crate::sections::{names_schema, text_schema};
use crate::{Overrides, template};
use config::{Entry, Field, Key, Origin, Problem, Sink, Source, Table, Val, key};

pub(crate) const KEYS: &[Key] = &[
    key(
        "file",
        "the Compose file or its folder, relative to the workload file; several files are merged as Compose does it",
        || json!({ "anyOf": [text_schema(), names_schema()] }),
    ),
    key("store", "the services that get clients (default: the most that are alike)", names_schema),
    key(
        "skip",
        "the services that are not started (default: those from ready-made images that no started service names)",
        names_schema,
    ),
    key(
        "port",
        "the port at which the store's services take clients (default: the first that each publishes or exposes)",
        || json!({ "type": "integer", "minimum": 1, "maximum": 65535 }),
    ),
];

/// The keys of `[cluster]` that, like those of an image, say how nodes are started, which is now the business of the Compose file.
const REPLACED: [&str; 13] = [
    "nodes",
    "command",
    "port",
    "ports",
    "same-port",
    "host-network",
    "copy",
    "files",
    "cwd",
    "after",
    "ready",
    "names",
    "only",
];

/// What else says where the nodes come from although `root` has `[compose]`, and the remedy. It is found before images are built.
pub(crate) fn conflict(root: &Table, overrides: &Overrides) -> Option<(String, String)> {
    let has = |key: &str| match key {
        "node" => overrides.node.is_some(),
        _ => {
            overrides.sets.iter().any(|set| set.starts_with(&format!("cluster.{key}")))
                || root.table("cluster").is_some_and(|cluster| cluster.get(key).is_some())
        }
    };
    let other = root.get("compose").and(["node", "at", "hosts"].into_iter().find(|key| has(key)))?;
    let title = format!(
        "the services of a Compose file run as it says and on this machine, so --{other} cannot be used"
    );
    Some((title, format!("leave out --compose or --{other}")))
}

/// Replaces `[compose]` in `root`, if it is there. Returns what was assumed or ignored, in sentences without a full stop.
///
/// # Errors
/// The mistakes of the table or of the Compose file.
pub(crate) fn apply(
    root: &mut Table,
    source: &Source,
    workload_dir: &Path,
) -> Result<Vec<String>, Vec<Problem>> {
    let Some(at) = root.entries.iter().position(|entry| entry.key == "compose") else {
        return Ok(Vec::new());
    };
    let (entry, sink) = (root.entries.remove(at), Sink::new(source));
    let notes =
        replace_nodes(root, &Field { path: entry.key.clone(), node: &entry.node, sink: &sink }, workload_dir);
    sink.finish(notes).map_err(|problems| problems.list)
}

fn replace_nodes(root: &mut Table, field: &Field<'_>, workload_dir: &Path) -> Option<Vec<String>> {
    let section = field.section("[compose]", KEYS)?;
    let file = section.required("file", "file = \"compose.yaml\"")?;
    let port =
        section.field("port").map_or(Some(None), |port| port.whole(1..=65535).map(|port| Some(port as u16)));
    let (store, skip, files) =
        (texts(&section, "store"), texts(&section, "skip"), files(&file, workload_dir));
    let (choices, files) = (Choices { store: store?, skip: skip?, port: port? }, files?);
    let translate = || {
        let (project, mut notes) = images::compose::read(&files)?;
        let services = services::of(&project, &choices, &mut notes)?;
        Ok((tables::of(&services), notes))
    };
    let name = files[0].file_name().unwrap_or_default().to_string_lossy();
    let (new, mut notes) = translate()
        .map_err(|Error { what, help }| field.sink.fail(&file.node.at, format!("{name}: {what}"), "", help))
        .ok()?;
    insert(root, &new, &mut notes);
    Some(notes.into_iter().map(|note| format!("{name}: {note}")).collect())
}

fn files(field: &Field<'_>, workload_dir: &Path) -> Option<Vec<PathBuf>> {
    let items = if let Val::List(_) = field.node.val { field.items("files")? } else { vec![field.clone()] };
    let mut files = Vec::new();
    for item in &items {
        let path = workload_dir.join(item.text()?);
        let found = if path.is_dir() { images::compose::files_in(&path) } else { vec![path.clone()] };
        if !found.first().is_some_and(|file| file.is_file()) {
            let expected =
                format!("expected a file, or a folder with {}", config::list(&images::compose::NAMES, "or"));
            return item.refuse(format!("names no Compose file: {}", path.display()), expected);
        }
        files.extend(found);
    }
    if files.is_empty() {
        field.fail("is empty", "expected a Compose file");
    }
    Some(files).filter(|files| !files.is_empty())
}

/// Puts the tables of `new` in the place of the workload's nodes.
fn insert(root: &mut Table, new: &toml::Table, notes: &mut Vec<String>) {
    // Mistakes that are found later are shown in this text.
    let text: Arc<str> = format!("# the Compose file as a workload\n{new}").into();
    let Ok(parsed) = toml::de::DeTable::parse(&text) else { return };
    let mut new = Table::from_toml(parsed.get_ref(), &|range| Origin::flag(&text, range));
    let settings = settings(root);
    if let Some(cluster) = new.table_mut("cluster") {
        let old = root.table("cluster").into_iter().flat_map(|old| &old.entries);
        let is_replaced = |key: &str| key == "env" || REPLACED.contains(&key) || image::has_key(key);
        cluster.entries.extend(old.filter(|entry| !is_replaced(&entry.key)).cloned());
    }
    root.entries.retain(|entry| !matches!(entry.key.as_str(), "cluster" | "group"));
    root.entries.extend(new.entries);
    // It would stand for the bundled node.
    let _ = config::unset(root, "vars.node");
    if !settings.is_empty() {
        let names: Vec<&String> = settings.iter().map(|entry| &entry.key).collect();
        notes.push(format!("the store gets {} as the workload says", config::list(&names, "and")));
    }
    for entry in settings {
        let path = format!("cluster.env.{}", toml::Value::from(entry.key.as_str()));
        let assignment = format!("{path}={}", entry.node.to_toml());
        // A name that is no path of keys is no name of a variable either.
        let _ = config::set(root, &assignment);
        crate::sections::each_node::give_way(root, &assignment);
    }
}

/// The workload's variables for nodes that depend on `[vars]` alone, such as a quorum that it also promises.
fn settings(root: &Table) -> Vec<Entry> {
    let is_var =
        |name: &String| name != "node" && root.table("vars").is_some_and(|vars| vars.get(name).is_some());
    let is_setting = |entry: &&Entry| match &entry.node.val {
        Val::Text(text) => template::variables(text).is_ok_and(|used| used.iter().all(is_var)),
        _ => true,
    };
    let env = root.table("cluster").and_then(|cluster| cluster.table("env"));
    env.into_iter().flat_map(|env| &env.entries).filter(is_setting).cloned().collect()
}
