//! `[compose]`: replaces the nodes of a workload by the services of a Compose file, before the workload is decoded.
//!
//! The result is an ordinary workload. The services of the store become the nodes of `[cluster]`, other servers
//! groups without clients, and the rest jobs.

mod networks;
mod ports;
mod roles;
mod services;
mod tables;
mod volumes;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use images::Error;

use self::roles::Choices;
use crate::sections::{image, provision};
use crate::{Overrides, template};
use config::types::{Type, either, text, texts};
use config::{Entry, Field, Keys, Origin, Problem, Sink, Source, Table, Val, keys};

keys! {
    pub(crate) struct ComposeKeys in "[compose]" {
        /// the Compose file or its folder, relative to the workload file; several files are merged as Compose does it
        "file" files: Vec<PathBuf> = files().required("file = \"compose.yaml\"");
        /// the services that get clients (default: the most that are alike)
        "store" store: Option<Vec<String>> = texts();
        /// the services that are not started (default: ready-made dashboards and proxies that no started service names)
        "skip" skip: Option<Vec<String>> = texts();
        /// further services that may end, and that no fault hits
        "jobs" jobs: Option<Vec<String>> = texts();
        /// the port at which the store's services take clients (default: the workload's, or the one that answers)
        "port" port: Option<u16> = provision::port();
        /// keys of the file that are ignored, and cannot be the reason for a violation
        "accept" accept: Vec<String> = texts().or_empty();
    }
}

/// The keys of `[cluster]` that, like those of an image, say how nodes are started, which is now the business of the Compose file.
const REPLACED: &str = "nodes command env port ports same-port find-port host-network copy files cwd after ready restart stop-within names only absent doubts";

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
    let (entry, sink) = (root.entries.remove(at), Sink::in_folder(source, workload_dir));
    let notes = replace_nodes(root, &Field { path: entry.key.clone(), node: &entry.node, sink: &sink });
    sink.finish(notes).map_err(|problems| problems.list)
}

fn replace_nodes(root: &mut Table, field: &Field<'_>) -> Option<Vec<String>> {
    let ComposeKeys { files, store, skip, jobs, port, accept } = ComposeKeys::table().decode(field)?;
    let file = field.get("file")?;
    let choices = Choices { store, skip, jobs, accept, port, ..of_workload(root) };
    let translate = || {
        let (project, warnings) = images::compose::read(&files)?;
        let plan = services::of(&project, &choices)?;
        Ok((tables::of(&plan, &choices), [plan.notes, warnings].concat()))
    };
    let name = files[0].file_name().unwrap_or_default().to_string_lossy();
    let (new, mut notes) = translate()
        .map_err(|Error { what, help }| field.sink.fail(&file.node.at, format!("{name}: {what}"), "", help))
        .ok()?;
    insert(root, &new, &mut notes);
    Some(notes.into_iter().map(|note| format!("{name}: {note}")).collect())
}

/// Whether the workload was written for programs of this machine, which its `[needs]` and its commands name.
fn is_for_this_machine(root: &Table) -> bool {
    let has = |key| root.table("cluster").is_some_and(|cluster| cluster.get(key).is_some());
    root.get("needs").is_some() && has("command") && !has("image") && !has("build")
}

fn of_workload(root: &Table) -> Choices {
    let cluster = root.table("cluster").map(Table::to_toml).unwrap_or_default();
    let number = |value: &toml::Value| u16::try_from(value.as_integer()?).ok().filter(|port| *port > 0);
    let port = cluster.get("port").and_then(number);
    let is_the_systems = is_for_this_machine(root)
        || cluster.get("same-port").is_some_and(|same| same.as_bool() == Some(true));
    let further = cluster.get("ports").and_then(toml::Value::as_table).filter(|_| is_for_this_machine(root));
    let named = further.into_iter().flatten().filter_map(|(name, value)| {
        Some((
            name.clone(),
            value.get("number").and_then(number).or_else(|| port?.checked_add(number(value)?))?,
        ))
    });
    Choices {
        workload_port: port.map(|port| (port, is_the_systems)),
        named_ports: named.collect(),
        has_client_program: root.table("client").is_some_and(|client| client.get("command").is_some()),
        ..Choices::default()
    }
}

/// Lets the commands of a workload for this machine's programs run here still, with its variables and with the files that they name.
/// Returns these keys of `[cluster]`.
fn keep_commands(root: &mut Table) -> Vec<Entry> {
    let users = ["setup", "commands", "members", "fault"].into_iter().filter_map(|key| root.get(key));
    let text: String = users.map(|entry| entry.node.to_toml().to_string()).collect();
    // The nodes' own programs come with their images.
    let _ = config::unset(root, "needs.check");
    if root.table("needs").is_some_and(|needs| needs.get("client").is_none()) {
        let _ = config::unset(root, "needs");
    }
    let Some(cluster) = root.table_mut("cluster") else { return Vec::new() };
    cluster.or_insert("env", "{}");
    cluster
        .table_mut("files")
        .into_iter()
        .for_each(|files| files.entries.retain(|file| text.contains(&file.key)));
    let env = cluster.get("env").map(|env| Entry { key: "commands-outside".to_owned(), ..env.clone() });
    env.into_iter().chain(cluster.get("files").cloned()).collect()
}

fn files() -> Type<Vec<PathBuf>> {
    let several = text().and_then(files_at).list("files").and_then(|files, field| match files.is_empty() {
        true => field.refuse("is empty", "expected a Compose file"),
        false => Some(files.concat()),
    });
    either(|val| !val.is_list(), text().and_then(files_at), several)
}

fn files_at(name: String, field: &Field<'_>) -> Option<Vec<PathBuf>> {
    let path = field.sink.folder.join(name);
    let found = if path.is_dir() { images::compose::files_in(&path) } else { vec![path.clone()] };
    if !found.first().is_some_and(|file| file.is_file()) {
        let expected =
            format!("expected a file, or a folder with {}", config::list(&images::compose::NAMES, "or"));
        return field.refuse(format!("names no Compose file: {}", path.display()), expected);
    }
    Some(found)
}

/// Puts the tables of `new` in the place of the workload's nodes.
fn insert(root: &mut Table, new: &toml::Table, notes: &mut Vec<String>) {
    // Mistakes that are found later are shown in this text.
    let text: Arc<str> = format!("# the Compose file as a workload\n{new}").into();
    let Ok(parsed) = toml::de::DeTable::parse(&text) else { return };
    let mut new = Table::from_toml(parsed.get_ref(), &|range| Origin::flag(&text, range));
    let (settings, kept) = match is_for_this_machine(root) {
        true => (Vec::new(), keep_commands(root)),
        false => (settings(root), Vec::new()),
    };
    if let Some(cluster) = new.table_mut("cluster") {
        let old = root.table("cluster").into_iter().flat_map(|old| &old.entries);
        let is_replaced =
            |key: &str| REPLACED.split(' ').any(|replaced| replaced == key) || image::has_key(key);
        cluster.entries.extend(old.filter(|entry| !is_replaced(&entry.key)).cloned().chain(kept));
    }
    root.entries.retain(|entry| !matches!(entry.key.as_str(), "cluster" | "group" | "job"));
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
