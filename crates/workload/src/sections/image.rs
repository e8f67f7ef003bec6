//! The keys of `[cluster]` for nodes that run in an image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cluster::Signal;
use images::{Build, Image, Source};
use network::machine::Wiring;

use super::networks;
use super::provision::env;
use super::volumes::{self, place, split};
use crate::container::{Container, Content, Hook, Volume};
use crate::template;
use config::types::{Type, either, text, texts, truth};
use config::{Field, Keys, Section, Val, keys};

keys! {
    pub(super) struct ImageKeys {
        /// an image in which the nodes run: its name for podman or Docker, or the path of a file that `save` has written
        "image" = text();
        /// a folder with a Dockerfile, relative to the workload file, in whose image the nodes run; or a table with
        /// `context`, `dockerfile`, `args` and `target`
        "build" = build();
        /// the words before those of `command` (default: the image's)
        "entrypoint" entrypoint: Option<Vec<String>> = texts();
        /// the name or the number of the image's user as whom the nodes run (default: the image's)
        "user" user: Option<String> = Type::new(
            || text().schema(),
            |field| field.node.val.scalar().or_else(|| field.wrong_type("a name or a number")),
        );
        /// the folder of the image in which the nodes start (default: the image's)
        "workdir" workdir: Option<PathBuf> = text().and_then(place);
        /// what is added to the image: `/PLACE` is a folder, `./PATH:/PLACE` a copy for each node, and `NAME:/PLACE` one folder
        /// for all nodes that name it; or a table
        "volumes" volumes: Vec<Volume> = volumes::volume().list("volumes").or_empty();
        /// whether the nodes can write only to their volumes
        "read-only" is_read_only: bool = truth().or(false);
        /// variables of the image that the nodes do not get
        "unset-env" unset: Vec<String> = texts().or_empty();
        /// the networks of a node in an image, which is then connected as a container is: it reaches those who share one with
        /// it, by address or name, and nobody reaches its loopback
        "networks" = networks::attachments();
        /// with `networks`: `PORT:TARGET` makes a TCP port one of the gateway, and of a client program's loopback
        "published" = networks::published_ports();
        /// further lines for /etc/hosts in the image
        "extra-hosts" extra_hosts: Vec<String> = texts().or_empty();
        /// what the main process in the image gets at a stop (default: the image's, or SIGTERM to all processes)
        "stop-signal" stop_signal: Option<Signal> = text().and_then(|name, field| {
            let expected = "expected one such as \"SIGINT\", below the real-time signals";
            signal(&name).or_else(|| field.refuse("names no signal", expected))
        });
        /// commands in the image that succeed after each start, before the node is ready
        "post-start" post_start: Vec<Hook> = hooks();
        /// commands in the image that run before each `stop-signal`
        "pre-stop" pre_stop: Vec<Hook> = hooks();
    }
}

keys! {
    struct BuildKeys {
        /// the folder, relative to the workload file
        "context" context: String = text().required("context = \".\"");
        /// relative to that folder (default: `Dockerfile`)
        "dockerfile" dockerfile: Option<PathBuf> = text().map(PathBuf::from);
        /// the values of its `ARG`s
        "args" args: BTreeMap<String, String> = env().or_empty();
        /// the stage to build (default: the last)
        "target" target: Option<String> = text();
    }
}

keys! {
    struct HookKeys {
        /// its words
        "command" argv: Vec<String> = texts()
            .and_then(|words, field| match words.is_empty() {
                true => field.refuse("is empty", "expected a program and its arguments"),
                false => Some(words),
            })
            .required("command = [\"touch\", \"/up\"]");
        /// the folder in which it starts (default: the node's)
        "workdir" workdir: Option<PathBuf> = text().and_then(place);
        /// further variables
        "env" env: BTreeMap<String, String> = env().or_empty();
    }
}

fn hooks() -> Type<Vec<Hook>> {
    HookKeys::table()
        .map(|HookKeys { argv, workdir, env }| Hook { argv, workdir, env })
        .list("tables")
        .or_empty()
}

/// Whether `key` is one of those of an image.
pub(crate) fn has_key(key: &str) -> bool {
    ImageKeys::keys().iter().any(|own| own.name == key)
}

pub(super) fn wiring(section: &Section<'_>) -> Option<Wiring> {
    let attachments =
        section.sink().unless_wrong(|| networks::attachments().or_empty().read(section, "networks"))?;
    if attachments.is_empty() && section.field("only").is_none() {
        section.reject("published", "is for a node with `networks`", "expected that key too");
    }
    Some(Wiring {
        attachments,
        published: networks::published_ports().read(section, "published").unwrap_or_default(),
    })
}

/// `image` or `build`.
pub(crate) fn field<'a>(section: &Section<'a>) -> Option<Field<'a>> {
    section.field("build").or_else(|| section.field("image"))
}

/// Reads the keys of the image, which is built or pulled now, because it decides what the other keys mean. Also returns the
/// template that stands for a missing `command`. `None`: it has no image, or a mistake was reported.
pub(super) fn container(section: &Section<'_>) -> Option<(Container, String)> {
    let Some(field) = field(section) else {
        for key in ImageKeys::keys() {
            section.reject(key.name, "is for a node in an image", "expected `image` or `build` too");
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
    of_image(section, &field)
}

/// As [`container`], with the image that `field` names, which is an `image` or a `build`.
pub(super) fn of_image(section: &Section<'_>, field: &Field<'_>) -> Option<(Container, String)> {
    let source = match field.path.ends_with("build") {
        true => Source::Build(build().decode(field)?),
        false => Source::of(field.text()?, field.sink.folder),
    };
    let mut keys = ImageKeys::read(section)?;
    let image = images::obtain(&source)
        .map_err(|error| field.fail_help(format!("cannot be had: {}", error.what), "", error.help))
        .ok()?;
    let config = &image.config;
    // As for engines, another entry point does not take the image's arguments.
    let arguments = config.cmd.clone().filter(|_| keys.entrypoint.is_none()).unwrap_or_default();
    let entrypoint = keys.entrypoint.or_else(|| config.entrypoint.clone()).unwrap_or_default();
    let workdir =
        keys.workdir.unwrap_or_else(|| Path::new("/").join(config.working_dir.as_deref().unwrap_or("")));
    let declared = config.volumes().map(|place| (Path::new("/").join(place), Content::Own));
    for (place, content) in declared.chain([("/dev/shm".into(), Content::Memory)]) {
        if keys.volumes.iter().all(|volume| volume.place != place) {
            keys.volumes.push(Volume { place, content, is_read_only: false });
        }
    }

    let of_image = config.user.clone().unwrap_or_default();
    let own = section.field("command").and_then(|command| shell_words::split(command.text()?).ok());
    let words = entrypoint.iter().chain(own.as_ref().unwrap_or(&arguments));
    let is_root = keys.user.is_none() && image.user(&of_image).is_ok_and(|user| user.uid == 0);
    let guessed_user = is_root.then(|| user_of_script(&image, words, &workdir)).flatten();
    let user = image
        .user(keys.user.as_ref().or(guessed_user.as_ref()).unwrap_or(&of_image))
        .map_err(|error| section.field("user").as_ref().unwrap_or(field).fail("names no user", error.what))
        .ok()?;
    let command = template::literal(&shell_words::join(arguments));
    let container = Container {
        entrypoint,
        user,
        guessed_user,
        workdir,
        volumes: keys.volumes,
        is_read_only: keys.is_read_only,
        unset: keys.unset,
        extra_hosts: keys.extra_hosts,
        stop_signal: keys.stop_signal.or_else(|| signal(config.stop_signal.as_deref()?)),
        post_start: keys.post_start,
        pre_stop: keys.pre_stop,
        image,
    };
    Some((container, command))
}

/// By its number or its name, which may lack `SIG`.
fn signal(text: &str) -> Option<Signal> {
    let named = || format!("SIG{}", text.to_uppercase().trim_start_matches("SIG")).parse().ok();
    text.parse::<i32>().map_or_else(|_| named(), |number| Signal::try_from(number).ok())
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

fn build() -> Type<Build> {
    let short =
        text().map(|context| BuildKeys { context, dockerfile: None, args: BTreeMap::new(), target: None });
    either(|val| !val.is_table(), short, BuildKeys::table()).and_then(|keys, field| {
        let BuildKeys { context, dockerfile, args, target } = keys;
        let folder = field.sink.folder.join(context);
        let context = folder.canonicalize().unwrap_or(folder);
        let build = Build { context, dockerfile, args, target };
        if !build.file().is_file() {
            return field.get("context").as_ref().unwrap_or(field).refuse(
                format!("has nothing to build: there is no file {}", build.file().display()),
                "expected a folder with a Dockerfile",
            );
        }
        Some(build)
    })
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
