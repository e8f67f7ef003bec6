//! Further keys of `[cluster]`: ports, variables, files and folders of the nodes.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde_json::{Value as Json, json};

use crate::NodeFile;
use crate::vars::text_of;
use config::built_in::program_instead_of;
use config::{Field, Key, Section, Val, key, table_schema};

/// The largest offset of a port from the node's first.
const MAX_OFFSET: u64 = 50_000;
/// The largest template file, in bytes.
const MAX_TEMPLATE_BYTES: u64 = 64 << 10;

pub(super) fn ports_schema() -> Json {
    let offset = json!({ "type": "integer", "minimum": 1, "maximum": MAX_OFFSET });
    json!({ "type": "object", "propertyNames": { "pattern": "^[A-Za-z_][A-Za-z0-9_]*$" },
            "additionalProperties": { "anyOf": [offset, table_schema(NUMBER, &["number"])] } })
}

const NUMBER: &[Key] = &[key(
    "number",
    "the port at every node",
    || json!({ "type": "integer", "minimum": 1, "maximum": 65535 }),
)];

/// Further ports with their names.
type Ports = Vec<(String, u16)>;

pub(super) fn port_schema() -> Json {
    let port = |least: u16| json!({ "type": "integer", "minimum": least, "maximum": 65535 });
    json!({ "anyOf": [port(0), { "type": "array", "items": port(1) }] })
}

/// Reads `port` as a list with that of each node. `highest`: the highest that it may be.
pub(super) fn own_ports(field: &Field<'_>, nodes: Option<usize>, highest: u64) -> Option<Vec<u16>> {
    let items = field.items("ports")?;
    if let Some(nodes) = nodes.filter(|nodes| *nodes != items.len()) {
        return field.refuse(
            format!("has a length of {}", items.len()),
            format!("expected {nodes}: one for each node"),
        );
    }
    items.iter().map(|port| u16::try_from(port.whole(1..=highest)?).ok()).collect()
}

pub(super) fn files_schema() -> Json {
    let file = json!({ "type": "object", "additionalProperties": false, "required": ["file"],
                       "properties": { "file": { "type": "string" } } });
    json!({ "type": "object", "additionalProperties": { "anyOf": [{ "type": "string" }, file] } })
}

/// Reads `ports` for this number of nodes with successive first ports: the offsets, and the numbers.
pub(super) fn ports(section: &Section<'_>, nodes: usize) -> Option<(Ports, Ports)> {
    let Some(field) = section.field("ports") else { return Some(Default::default()) };
    let entries = field.entries("a table of offsets: { rpc = 1000 }")?;
    let (mut ports, mut fixed) = (Ports::new(), Ports::new());
    let mut is_valid = true;
    for (entry, value) in entries {
        let name = entry.key.as_str();
        let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            && name.chars().next().is_some_and(|c| !c.is_ascii_digit());
        if !plain {
            let title = format!("`{name}` cannot name a port");
            field.sink.fail(&entry.key_at, title, "expected letters, digits and _", None);
            is_valid = false;
            continue;
        }
        if let Val::Table(_) = value.node.val {
            let number = value
                .section(&value.path, NUMBER)
                .and_then(|it| it.required("number", "number = 2380")?.whole(1..=65535));
            fixed.extend(number.and_then(|number| Some((name.to_owned(), u16::try_from(number).ok()?))));
            is_valid &= number.is_some();
            continue;
        }
        let Some(offset) = value.whole(1..=MAX_OFFSET).and_then(|offset| u16::try_from(offset).ok()) else {
            is_valid = false;
            continue;
        };
        let others = ports.iter().map(|(name, other)| (name.as_str(), *other)).chain([("port", 0)]);
        let close = others.into_iter().find(|(_, other)| usize::from(offset.abs_diff(*other)) < nodes);
        if let Some((other, at)) = close {
            value.fail(
                format!("is {offset}: with {nodes} nodes it collides with another node's `{other}` at {at}"),
                format!("expected offsets with a difference of at least {nodes}"),
            );
            is_valid = false;
            continue;
        }
        ports.push((name.to_owned(), offset));
    }
    is_valid.then_some((ports, fixed))
}

pub(super) fn files(section: &Section<'_>, workload_dir: &Path) -> Option<Vec<NodeFile>> {
    let Some(field) = section.field("files") else { return Some(Vec::new()) };
    let entries = field.entries("a table of files: { \"cluster.yaml\" = \"…\" }")?;
    let mut files: Vec<NodeFile> = Vec::new();
    let mut is_valid = true;
    for (entry, value) in entries {
        let inside = |part: Component<'_>| matches!(part, Component::Normal(_));
        let path = Path::new(&entry.key);
        if entry.key.is_empty()
            || entry.key.contains('\0')
            || entry.key.ends_with('/')
            || !path.components().all(inside)
        {
            let title = format!("{:?} is not a path in a node's directory", entry.key);
            field.sink.fail(&entry.key_at, title, "expected a name such as \"etc/cluster.yaml\"", None);
            is_valid = false;
            continue;
        }
        match template(&value, workload_dir) {
            Some(template) => files.push(NodeFile { name: entry.key.clone(), template }),
            None => is_valid = false,
        }
    }
    is_valid.then_some(files)
}

fn template(value: &Field<'_>, workload_dir: &Path) -> Option<String> {
    const KEYS: &[Key] =
        &[key("file", "the template, relative to the workload file", || json!({ "type": "string" }))];
    let Val::Table(_) = value.node.val else {
        let Val::Text(text) = &value.node.val else {
            return value.wrong_type("a template, or { file = \"cluster.yaml.j2\" }");
        };
        return Some(text.clone());
    };
    let section = value.section(&value.path, KEYS)?;
    let file = section.required("file", "file = \"cluster.yaml.j2\"")?;
    let path = workload_dir.join(file.text()?);
    if let Some(text) = program_instead_of(&path) {
        return Some(text.to_owned());
    }
    let read = std::fs::metadata(&path).and_then(|found| {
        if found.len() > MAX_TEMPLATE_BYTES || !found.is_file() {
            return Err(std::io::Error::other(format!(
                "it is not a file of at most {} KiB",
                MAX_TEMPLATE_BYTES >> 10
            )));
        }
        config::decode_text(std::fs::read(&path)?).map_err(std::io::Error::other)
    });
    match read {
        Ok(text) => Some(text),
        Err(error) => file.refuse(
            format!("cannot be read: {}: {error}", path.display()),
            "expected a file with a template",
        ),
    }
}

/// The absolute path of the folder that `key` names.
pub(super) fn folder_at(section: &Section<'_>, key: &str, workload_dir: &Path) -> Option<PathBuf> {
    std::path::absolute(folder(&section.field(key)?, workload_dir)?).ok()
}

pub(super) fn shared(section: &Section<'_>, workload_dir: &Path) -> Option<Vec<PathBuf>> {
    let Some(field) = section.field("shared") else { return Some(Vec::new()) };
    let found =
        field.items("folders")?.into_iter().map(|item| folder(&item, workload_dir)?.canonicalize().ok());
    // Collected twice, so that the errors of all folders are reported.
    found.collect::<Vec<_>>().into_iter().collect()
}

fn folder(field: &Field<'_>, workload_dir: &Path) -> Option<PathBuf> {
    let path = workload_dir.join(field.text()?);
    if !path.is_dir() {
        return field
            .refuse(format!("names no directory: {}", path.display()), "expected a directory that exists");
    }
    Some(path)
}

/// Reads a table of environment variables.
pub(super) fn env(field: &Field<'_>) -> Option<BTreeMap<String, String>> {
    let mut env = BTreeMap::new();
    let mut is_valid = true;
    for (entry, value) in field.entries("a table of variables")? {
        if entry.key.is_empty() || entry.key.contains(['=', '\0']) {
            value.fail("is no name for an environment variable", "expected a name without =");
            is_valid = false;
        }
        match text_of(&entry.node.val).or_else(|| value.wrong_type("a string or a number")) {
            Some(text) => drop(env.insert(entry.key.clone(), text)),
            None => is_valid = false,
        }
    }
    is_valid.then_some(env)
}
