//! The keys of `[cluster]` for nodes that run in an image.

use std::path::{Path, PathBuf};

use cluster::Signal;
use images::{Build, Image, Source};
use serde_json::{Value as Json, json};

use super::volumes::{place, split, volumes};
use super::{names_schema, text_schema};
use crate::container::{Container, Content, Hook, Volume};
use crate::template;
use crate::vars::text_of;
use config::{Field, Key, Section, Val, key, table_schema};

/// The keys that mean nothing without an image.
const NEED_AN_IMAGE: [&str; 12] = [
    "entrypoint",
    "user",
    "workdir",
    "volumes",
    "read-only",
    "unset-env",
    "networks",
    "published",
    "extra-hosts",
    "stop-signal",
    "post-start",
    "pre-stop",
];

/// Whether `key` is one of those of an image.
pub(crate) fn has_key(key: &str) -> bool {
    key == "image" || key == "build" || NEED_AN_IMAGE.contains(&key)
}

const BUILD: &[Key] = &[
    key("context", "the folder, relative to the workload file", text_schema),
    key("dockerfile", "relative to that folder (default: `Dockerfile`)", text_schema),
    key("args", "the values of its `ARG`s", || json!({ "type": "object" })),
    key("target", "the stage to build (default: the last)", text_schema),
];

pub(super) fn build_schema() -> Json {
    json!({ "anyOf": [text_schema(), table_schema(BUILD, &["context"])] })
}

const HOOK: &[Key] = &[
    key("command", "its words", names_schema),
    key("workdir", "the folder in which it starts (default: the node's)", text_schema),
    key("env", "further variables", || json!({ "type": "object" })),
];

pub(super) fn hooks_schema() -> Json {
    json!({ "type": "array", "items": table_schema(HOOK, &["command"]) })
}

/// `image` or `build`.
pub(crate) fn field<'a>(section: &Section<'a>) -> Option<Field<'a>> {
    section.field("build").or_else(|| section.field("image"))
}

/// Reads the keys of the image, which is built or pulled now, because it decides what the other keys mean. Also returns the
/// template that stands for a missing `command`. `None`: it has no image, or a mistake was reported.
pub(super) fn container(section: &Section<'_>, workload_dir: &Path) -> Option<(Container, String)> {
    let Some(field) = field(section) else {
        for field in NEED_AN_IMAGE.iter().filter_map(|key| section.field(key)) {
            field.fail("is for a node in an image", "expected `image` or `build` too");
        }
        return None;
    };
    let others = [("image", section.field("build").is_some()), ("cwd", true), ("host-network", true)];
    for (key, _) in others.into_iter().filter(|(_, excludes)| *excludes) {
        if let Some(other) = section.field(key).filter(|other| !matches!(other.node.val, Val::Bool(false))) {
            let expected = if key == "cwd" { "expected `workdir`" } else { "expected at most one of them" };
            return other.refuse(format!("cannot be combined with `{}`", field.path), expected);
        }
    }
    of_image(section, &field, workload_dir)
}

/// As [`container`], with the image that `field` names, which is an `image` or a `build`.
pub(super) fn of_image(
    section: &Section<'_>,
    field: &Field<'_>,
    workload_dir: &Path,
) -> Option<(Container, String)> {
    let source = match field.path.ends_with("build") {
        true => Source::Build(build(field, workload_dir)?),
        false => Source::of(field.text()?, workload_dir),
    };
    let (given, volumes) = (texts(section, "entrypoint"), volumes(section, workload_dir));
    let workdir = section.field("workdir").map_or(Some(None), |field| place(&field, field.text()?).map(Some));
    let (given, mut volumes, workdir) = (given?, volumes?, workdir?);
    let image = images::obtain(&source)
        .map_err(|error| field.fail_help(format!("cannot be had: {}", error.what), "", error.help))
        .ok()?;
    let config = &image.config;
    // As for engines, another entry point does not take the image's arguments.
    let arguments = config.cmd.clone().filter(|_| given.is_none()).unwrap_or_default();
    let entrypoint = given.or_else(|| config.entrypoint.clone()).unwrap_or_default();
    let workdir = workdir.unwrap_or_else(|| Path::new("/").join(config.working_dir.as_deref().unwrap_or("")));
    let declared = config.volumes().map(|place| (Path::new("/").join(place), Content::Own));
    for (place, content) in declared.chain([("/dev/shm".into(), Content::Memory)]) {
        if volumes.iter().all(|volume| volume.place != place) {
            volumes.push(Volume { place, content, is_read_only: false });
        }
    }

    let user = section.field("user");
    let named = match &user {
        Some(user) => Some(text_of(&user.node.val).or_else(|| user.wrong_type("a name or a number"))?),
        None => None,
    };
    let of_image = config.user.clone().unwrap_or_default();
    let own = section.field("command").and_then(|command| shell_words::split(command.text()?).ok());
    let words = entrypoint.iter().chain(own.as_ref().unwrap_or(&arguments));
    let is_root = named.is_none() && image.user(&of_image).is_ok_and(|user| user.uid == 0);
    let guessed_user = is_root.then(|| user_of_script(&image, words, &workdir)).flatten();
    let user = image
        .user(named.as_ref().or(guessed_user.as_ref()).unwrap_or(&of_image))
        .map_err(|error| user.as_ref().unwrap_or(field).fail("names no user", error.what))
        .ok()?;
    let command = template::literal(&shell_words::join(arguments));
    let stop_signal = match section.field("stop-signal") {
        Some(own) => Some(signal(own.text()?).or_else(|| {
            own.refuse("names no signal", "expected one such as \"SIGINT\", below the real-time signals")
        })?),
        None => config.stop_signal.as_deref().and_then(signal),
    };
    let extra_hosts = texts(section, "extra-hosts")?.unwrap_or_default();
    let container = Container {
        entrypoint,
        user,
        guessed_user,
        workdir,
        volumes,
        is_read_only: section.field("read-only").map_or(Some(false), |field| field.truth())?,
        unset: texts(section, "unset-env")?.unwrap_or_default(),
        extra_hosts,
        stop_signal,
        post_start: hooks(section, "post-start")?,
        pre_stop: hooks(section, "pre-stop")?,
        image,
    };
    Some((container, command))
}

/// By its number or its name, which may lack `SIG`.
fn signal(text: &str) -> Option<Signal> {
    let named = || format!("SIG{}", text.to_uppercase().trim_start_matches("SIG")).parse().ok();
    text.parse::<i32>().map_or_else(|_| named(), |number| Signal::try_from(number).ok())
}

fn hooks(section: &Section<'_>, key: &str) -> Option<Vec<Hook>> {
    let hook = |item: &Field<'_>| {
        let section = item.section(&item.path, HOOK)?;
        let command = section.required("command", "command = [\"touch\", \"/up\"]")?;
        let argv = texts(&section, "command")?.filter(|words| !words.is_empty());
        Some(Hook {
            argv: argv.or_else(|| command.refuse("is empty", "expected a program and its arguments"))?,
            workdir: section
                .field("workdir")
                .map_or(Some(None), |field| place(&field, field.text()?).map(Some))?,
            env: section.field("env").map_or(Some(Default::default()), |env| super::provision::env(&env))?,
        })
    };
    section.field(key).map_or(Some(Vec::new()), |field| field.items("tables")?.iter().map(hook).collect())
}

/// The script may come after a shell, or an init such as `tini --`.
fn user_of_script<'a>(
    image: &Image,
    words: impl Iterator<Item = &'a String>,
    workdir: &Path,
) -> Option<String> {
    let path = image.config.environment().remove("PATH").unwrap_or_default() + ":.";
    words.take(3).find_map(|word| image.user_of_script(&image.program(word, workdir, &path)?))
}

fn build(field: &Field<'_>, workload_dir: &Path) -> Option<Build> {
    let mut build = Build::default();
    let mut context = field.clone();
    if let Val::Table(_) = field.node.val {
        let section = field.section(&field.path, BUILD)?;
        context = section.required("context", "context = \".\"")?;
        let text = |key| section.field(key).map_or(Some(None), |field| field.text().map(Some));
        build.dockerfile = text("dockerfile")?.map(PathBuf::from);
        build.target = text("target")?.map(str::to_owned);
        build.args =
            section.field("args").map_or(Some(Default::default()), |args| super::provision::env(&args))?;
    }
    let folder = workload_dir.join(context.text()?);
    build.context = folder.canonicalize().unwrap_or(folder);
    if !build.file().is_file() {
        let missing = build.file().display().to_string();
        return context.refuse(
            format!("has nothing to build: there is no file {missing}"),
            "expected a folder with a Dockerfile",
        );
    }
    Some(build)
}

/// Reads a list of strings; `Some(None)`: it is absent.
pub(crate) fn texts(section: &Section<'_>, key: &str) -> Option<Option<Vec<String>>> {
    let Some(field) = section.field(key) else { return Some(None) };
    let text = |item: &Field<'_>| {
        let text = item.text()?;
        if text.contains('\0') {
            item.fail("holds a NUL character", "expected text");
        }
        Some(text.to_owned())
    };
    field.items("strings")?.iter().map(text).collect::<Option<_>>().map(Some)
}

/// Makes the paths of these keys in `table`, and in those of its nodes, readable from anywhere.
pub(crate) fn anchor(table: &mut toml::Table, workload_dir: &Path) {
    let absolute = |path: &str| {
        let joined = workload_dir.join(path);
        joined.canonicalize().unwrap_or(joined).display().to_string()
    };
    for (key, value) in table {
        match (key.as_str(), value) {
            ("image", toml::Value::String(text)) => *text = Source::of(text, workload_dir).to_string(),
            ("build" | "context" | "from", toml::Value::String(text)) => *text = absolute(text),
            ("build", toml::Value::Table(build)) => anchor(build, workload_dir),
            ("only", toml::Value::Table(nodes)) => {
                let tables = nodes.iter_mut().filter_map(|(_, node)| node.as_table_mut());
                tables.for_each(|node| anchor(node, workload_dir));
            }
            ("volumes", toml::Value::Array(volumes)) => {
                for volume in volumes {
                    volume.as_table_mut().into_iter().for_each(|volume| anchor(volume, workload_dir));
                    if let Some((Some(path), place)) = volume.as_str().map(split)
                        && path.starts_with('.')
                    {
                        *volume = format!("{}:{place}", absolute(path)).into();
                    }
                }
            }
            _ => {}
        }
    }
}
