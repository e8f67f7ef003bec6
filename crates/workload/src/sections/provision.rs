//! Further keys of `[cluster]`: ports, variables, files and folders of the nodes.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde_json::{Value as Json, json};

use super::{by_any_name, by_identifier, is_identifier};
use config::built_in::program_instead_of;
use config::types::{Type, scalar, text, whole};
use config::{Entry, Field, Keys, Val, keys};

/// The largest offset of a port from the node's first.
const MAX_OFFSET: u16 = 50_000;
/// The largest template file, in bytes.
const MAX_TEMPLATE_BYTES: u64 = 64 << 10;

/// A file of `[cluster.files]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFile {
    /// Its path relative to the node's directory; never outside it.
    pub name: String,
    /// The content: a template, rendered for each node.
    pub template: String,
}

keys! {
    struct FixedPort {
        /// the port at every node
        "number" number: u16 = port().required("number = 2380");
    }
}

keys! {
    struct TemplateFile {
        /// the template, relative to the workload file
        "file" template: String = text().and_then(read_template).required("file = \"cluster.yaml.j2\"");
    }
}

/// Further ports with their names.
type Ports = Vec<(String, u16)>;

pub(crate) fn port() -> Type<u16> {
    whole(1..=u16::MAX)
}

pub(super) fn port_schema() -> Json {
    json!({ "anyOf": [whole(0..=u16::MAX).schema(), port().list("ports").schema()] })
}

pub(super) fn ports_schema() -> Json {
    by_identifier(json!({ "anyOf": [whole(1..=MAX_OFFSET).schema(), FixedPort::schema()] }))
}

/// Reads `port` as a list with that of each node. `highest`: the highest that it may be.
pub(super) fn own_ports(field: &Field<'_>, nodes: Option<usize>, highest: u16) -> Option<Vec<u16>> {
    let length = field.items("ports")?.len();
    if let Some(nodes) = nodes.filter(|nodes| *nodes != length) {
        return field
            .refuse(format!("has a length of {length}"), format!("expected {nodes}: one for each node"));
    }
    whole(1..=highest).list("ports").decode(field)
}

/// Reads `ports` for this number of nodes with successive first ports: the offsets, and the numbers.
pub(super) fn ports(field: &Field<'_>, nodes: usize) -> Option<(Ports, Ports)> {
    let (mut ports, mut fixed) = (Ports::new(), Ports::new());
    let add = |entry: &Entry, value: &Field<'_>| {
        let name = entry.key.clone();
        if !is_identifier(&name) {
            return field.refuse_key(
                entry,
                format!("`{name}` cannot name a port"),
                "expected letters, digits and _",
            );
        }
        if value.node.val.is_table() {
            fixed.push((name, FixedPort::table().decode(value)?.number));
            return Some(());
        }
        let offset = whole(1..=MAX_OFFSET).decode(value)?;
        let others = ports.iter().map(|(name, other)| (name.as_str(), *other)).chain([("port", 0)]);
        let close = others.into_iter().find(|(_, other)| usize::from(offset.abs_diff(*other)) < nodes);
        if let Some((other, at)) = close {
            return value.refuse(
                format!("is {offset}: with {nodes} nodes it collides with another node's `{other}` at {at}"),
                format!("expected offsets with a difference of at least {nodes}"),
            );
        }
        ports.push((name, offset));
        Some(())
    };
    field.each_entry::<_, Vec<_>>("a table of offsets: { rpc = 1000 }", add)?;
    Some((ports, fixed))
}

pub(super) fn files() -> Type<Vec<NodeFile>> {
    let schema = || by_any_name(json!({ "anyOf": [text().schema(), TemplateFile::schema()] }));
    Type::new(schema, |field| field.each_entry("a table of files: { \"cluster.yaml\" = \"…\" }", template))
        .map(|files: Vec<_>| files.into_iter().map(|(name, template)| NodeFile { name, template }).collect())
}

fn template(entry: &Entry, value: &Field<'_>) -> Option<String> {
    let (name, inside) = (&entry.key, |part: Component<'_>| matches!(part, Component::Normal(_)));
    if name.is_empty()
        || name.contains('\0')
        || name.ends_with('/')
        || !Path::new(name).components().all(inside)
    {
        let title = format!("{name:?} is not a path in a node's directory");
        return value.refuse_key(entry, title, "expected a name such as \"etc/cluster.yaml\"");
    }
    match &value.node.val {
        Val::Text(text) => Some(text.clone()),
        Val::Table(_) => Some(TemplateFile::table().decode(value)?.template),
        _ => value.wrong_type("a template, or { file = \"cluster.yaml.j2\" }"),
    }
}

fn read_template(name: String, file: &Field<'_>) -> Option<String> {
    let path = file.sink.folder.join(name);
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

/// The absolute path of the folder `name`, which must exist.
pub(super) fn folder(name: String, field: &Field<'_>) -> Option<PathBuf> {
    let path = field.sink.folder.join(name);
    if !path.is_dir() {
        return field
            .refuse(format!("names no directory: {}", path.display()), "expected a directory that exists");
    }
    std::path::absolute(path).ok()
}

/// A table of environment variables.
pub(super) fn env() -> Type<BTreeMap<String, String>> {
    let variable =
        |entry: &Entry, value: &Field<'_>| match entry.key.is_empty() || entry.key.contains(['=', '\0']) {
            true => value.refuse("is no name for an environment variable", "expected a name without ="),
            false => value.scalar(),
        };
    Type::new(
        || by_any_name(scalar().schema()),
        move |field| field.each_entry("a table of variables", variable),
    )
}
