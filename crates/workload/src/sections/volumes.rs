//! `volumes`: what is mounted in a node's image.

use std::path::{Component, Path, PathBuf};

use super::{is_plain_name, plain_name};
use crate::container::{Content, Initial, Named, Volume};
use config::types::{Type, either, text, truth};
use config::{Field, Keys, keys};

keys! {
    struct VolumeKeys {
        /// its place in the image
        "at" place: PathBuf = text().and_then(place).required("at = \"/data\"");
        /// all that give this name mount the same folder or file
        "name" name: Option<String> = plain_name();
        /// with `name`: the part of it that is mounted
        "subpath" subpath: PathBuf = text().and_then(subpath).or_empty();
        /// a folder or file that is copied, relative to the workload file: once with `name`, else for each node
        "from" from: Option<PathBuf> = text().and_then(|path, field| copied(field, &path));
        /// with `name`: whether it begins empty, and not with what the image has there
        "empty" is_empty: bool = truth().or(false);
        /// the content of a file
        "text" text: Option<String> = text();
        /// whether it is a folder that is empty at each start
        "tmpfs" is_tmpfs: bool = truth().or(false);
        /// whether the node cannot write to it
        "read-only" is_read_only: bool = truth().or(false);
    }
}

pub(super) fn place(text: String, field: &Field<'_>) -> Option<PathBuf> {
    if !text.starts_with('/') || text.contains('\0') {
        return field.refuse(format!("has the path {text:?}"), "expected an absolute path of the image");
    }
    Some(text.into())
}

/// The source of a volume that is written as text, if it has one, and the rest.
pub(super) fn split(volume: &str) -> (Option<&str>, &str) {
    volume.rfind(":/").map_or((None, volume), |at| (Some(&volume[..at]), &volume[at + 1..]))
}

pub(super) fn volume() -> Type<Volume> {
    let forms =
        either(|val| !val.is_table(), text().and_then(of_text), VolumeKeys::table().and_then(of_table));
    forms.and_then(|volume, item| {
        if volume.place.file_name().is_none() && volume.content != Content::Own {
            return item.refuse("would cover the whole image", "expected a folder below /");
        }
        Some(volume)
    })
}

fn of_text(text: String, item: &Field<'_>) -> Option<Volume> {
    let (source, target) = split(&text);
    let place = place(target.trim_end_matches(":ro").trim_end_matches(":rw").to_owned(), item)?;
    let content = match source {
        None => Content::Own,
        Some(path) if path.starts_with(['.', '/']) => Content::Copy(copied(item, path)?),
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

fn of_table(keys: VolumeKeys, item: &Field<'_>) -> Option<Volume> {
    let VolumeKeys { place, name, subpath, from, is_empty, text, is_tmpfs, is_read_only } = keys;
    let is_part = item.get("subpath").or(item.get("empty")).is_some();
    let content = match (name, from, text, is_tmpfs) {
        (Some(name), from, None, false) => {
            let initial =
                from.map_or(if is_empty { Initial::Nothing } else { Initial::Image }, Initial::Copy);
            Content::Named(Named { name, subpath, initial })
        }
        (None, Some(path), None, false) if !is_part => Content::Copy(path),
        (None, None, Some(text), false) if !is_part => Content::Text(text),
        (None, None, None, true) if !is_part => Content::Memory,
        (None, None, None, false) if !is_part => Content::Own,
        _ => {
            let expected =
                "expected `text`, `tmpfs`, `from`, or `name` with any of `from`, `subpath` and `empty`";
            return item.refuse("has keys that do not go together", expected);
        }
    };
    Some(Volume { place, content, is_read_only })
}

fn subpath(text: String, field: &Field<'_>) -> Option<PathBuf> {
    let parts = Path::new(&text).components().filter(|part| *part != Component::CurDir);
    if text.contains('\0') || !parts.clone().all(|part| matches!(part, Component::Normal(_))) {
        return field.refuse(format!("is {text:?}"), "expected a path within the volume");
    }
    Some(parts.collect())
}

fn copied(field: &Field<'_>, path: &str) -> Option<PathBuf> {
    let found =
        field.sink.folder.join(path).canonicalize().ok().filter(|path| path.is_dir() || path.is_file());
    found.or_else(|| {
        field.refuse(format!("copies {path}, which is no file or folder"), "expected one that exists")
    })
}
