//! `volumes`: what is mounted in a node's image.

use std::path::{Component, Path, PathBuf};

use serde_json::{Value as Json, json};

use super::{is_plain_name, plain_name_schema, text_schema, truth_schema};
use crate::container::{Content, Initial, Named, Volume};
use config::{Field, Key, Section, Val, key, table_schema};

const KEYS: &[Key] = &[
    key("at", "its place in the image", text_schema),
    key("name", "all that give this name mount the same folder or file", plain_name_schema),
    key("subpath", "with `name`: the part of it that is mounted", text_schema),
    key(
        "from",
        "a folder or file that is copied, relative to the workload file: once with `name`, else for each node",
        text_schema,
    ),
    key(
        "empty",
        "with `name`: whether it begins empty, and not with what the image has there (default false)",
        truth_schema,
    ),
    key("text", "the content of a file", text_schema),
    key("tmpfs", "whether it is a folder that is empty at each start (default false)", truth_schema),
    key("read-only", "whether the node cannot write to it (default false)", truth_schema),
];

pub(super) fn schema() -> Json {
    json!({ "type": "array", "items": { "anyOf": [text_schema(), table_schema(KEYS, &["at"])] } })
}

pub(super) fn place(field: &Field<'_>, text: &str) -> Option<PathBuf> {
    if !text.starts_with('/') || text.contains('\0') {
        return field.refuse(format!("has the path {text:?}"), "expected an absolute path of the image");
    }
    Some(text.into())
}

/// The source of a volume that is written as text, if it has one, and the rest.
pub(super) fn split(volume: &str) -> (Option<&str>, &str) {
    volume.rfind(":/").map_or((None, volume), |at| (Some(&volume[..at]), &volume[at + 1..]))
}

pub(super) fn volumes(section: &Section<'_>, workload_dir: &Path) -> Option<Vec<Volume>> {
    let Some(field) = section.field("volumes") else { return Some(Vec::new()) };
    let volume = |item: &Field<'_>| {
        let volume = match item.node.val {
            Val::Table(_) => of_table(item, workload_dir)?,
            _ => of_text(item, workload_dir)?,
        };
        if volume.place.file_name().is_none() && volume.content != Content::Own {
            return item.refuse("would cover the whole image", "expected a folder below /");
        }
        Some(volume)
    };
    // Collected twice, so that the errors of all are reported.
    field.items("volumes")?.iter().map(volume).collect::<Vec<_>>().into_iter().collect()
}

fn of_text(item: &Field<'_>, workload_dir: &Path) -> Option<Volume> {
    let (source, target) = split(item.text()?);
    let place = place(item, target.trim_end_matches(":ro").trim_end_matches(":rw"))?;
    let content = match source {
        None => Content::Own,
        Some(path) if path.starts_with(['.', '/']) => Content::Copy(copied(item, path, workload_dir)?),
        Some(name) if is_plain_name(name) => {
            Content::Named(Named { name: name.to_owned(), subpath: PathBuf::new(), initial: Initial::Image })
        }
        Some(other) => {
            return item.refuse(
                format!("begins with {other:?}"),
                "expected a name, or a path that begins with . or /",
            );
        }
    };
    Some(Volume { place, content, is_read_only: target.ends_with(":ro") })
}

fn of_table(item: &Field<'_>, workload_dir: &Path) -> Option<Volume> {
    let section = item.section(&item.path, KEYS)?;
    let at = section.required("at", "at = \"/data\"")?;
    let truth = |key| section.field(key).map_or(Some(false), |field| field.truth());
    let from = section
        .field("from")
        .map_or(Some(None), |field| copied(&field, field.text()?, workload_dir).map(Some))?;
    let is_part = section.field("subpath").or(section.field("empty")).is_some();
    let content = match (section.field("name"), from, section.field("text"), truth("tmpfs")?) {
        (Some(name), from, None, false) => {
            let name = Some(name.text()?)
                .filter(|text| is_plain_name(text))
                .or_else(|| name.refuse("is no name", "expected letters, digits, -, _ and ."))?;
            let subpath = section.field("subpath").map_or(Some(PathBuf::new()), |field| subpath(&field))?;
            let initial =
                from.map_or(if truth("empty")? { Initial::Nothing } else { Initial::Image }, Initial::Copy);
            Content::Named(Named { name: name.to_owned(), subpath, initial })
        }
        (None, Some(path), None, false) if !is_part => Content::Copy(path),
        (None, None, Some(text), false) if !is_part => Content::Text(text.text()?.to_owned()),
        (None, None, None, true) if !is_part => Content::Memory,
        (None, None, None, false) if !is_part => Content::Own,
        _ => {
            let expected =
                "expected `text`, `tmpfs`, `from`, or `name` with any of `from`, `subpath` and `empty`";
            return item.refuse("has keys that do not go together", expected);
        }
    };
    Some(Volume { place: place(&at, at.text()?)?, content, is_read_only: truth("read-only")? })
}

fn subpath(field: &Field<'_>) -> Option<PathBuf> {
    let text = field.text()?;
    let parts = Path::new(text).components().filter(|part| *part != Component::CurDir);
    if text.contains('\0') || !parts.clone().all(|part| matches!(part, Component::Normal(_))) {
        return field.refuse(format!("is {text:?}"), "expected a path within the volume");
    }
    Some(parts.collect())
}

fn copied(field: &Field<'_>, path: &str, workload_dir: &Path) -> Option<PathBuf> {
    let found = workload_dir.join(path).canonicalize().ok().filter(|path| path.is_dir() || path.is_file());
    found.or_else(|| {
        field.refuse(format!("copies {path}, which is no file or folder"), "expected one that exists")
    })
}
