//! A shell script that starts the node on the files of a state, and the requests that it sends to a library.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;
use serde_json::json;
use tracer::record::{Entry, Files};

use super::commands::OUTPUT;
use super::tester::Tester;
use histories::history::Op;
use run::prepare::plan::ProcessPlan;
use run::rig::Rig;

// The pattern is fixed, so it compiles.
static MARK: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\[secret:([A-Z0-9_]+)[^\]]*\]").unwrap());

/// `copies`: the files that `program/` has, with their names there.
pub fn script(tester: &Tester<'_>, files: &Files, copies: &BTreeMap<PathBuf, String>) -> String {
    let (rig, commands) = (&tester.rig, tester.common.subject.commands.as_ref());
    let plan = &rig.shared().plan;
    let ProcessPlan { argv, env, dir, cwd, .. } = &plan.nodes[0].process;
    let host = plan.hosts.first().map(|(_, address)| address.to_string());
    // The copies are elsewhere, and the node's address was that of a private network.
    let mut variables = vec![(dir.display().to_string(), "work".to_owned())];
    let mut programs = Vec::new();
    for (path, name) in copies.iter().map(|(path, name)| (path.display().to_string(), name)) {
        if argv.iter().chain(commands.map(|it| &it.check)).any(|word| word.contains(&path)) {
            let (file, [own, name]) =
                (format!("file{}", variables.len()), [&path, name].map(|it| shell_words::quote(it)));
            programs.push(format!("{file}={own}; [ -e \"${file}\" ] || {file}=\"$here/program/\"{name}"));
            variables.push((path, file));
        }
    }
    let mut needed = BTreeSet::new();
    // The folder is meant to be sent, so the script takes each secret from the variable of its name.
    let mut value = |name: &str, text: &str| {
        let text = secrets::conceal(name, text);
        let text = host.as_ref().map_or_else(|| text.clone(), |host| text.replace(host, "127.0.0.1"));
        let secrets =
            Vec::from_iter(MARK.captures_iter(&text).map(|it| (it[0].to_owned(), it[1].to_owned())));
        needed.extend(secrets.iter().map(|(_, name)| format!(r#": "${{{name}?is a secret; set it}}""#)));
        let word = with_variables(&text, &[&secrets[..], &variables].concat());
        if word.is_empty() { "''".to_owned() } else { word }
    };
    let cwd = value("", &cwd.display().to_string());
    let command = match commands {
        Some(commands) => format!("{OUTPUT}=\"$here/output.txt\" sh -c {}", value("", &commands.check)),
        None => {
            let mut words = Vec::from_iter(
                env.iter().map(|(name, text)| format!("{}={}", shell_words::quote(name), value(name, text))),
            );
            let flags =
                [""].into_iter().chain(argv.iter().map(|it| it.strip_prefix("--").unwrap_or_default()));
            let flags = flags.map(|flag| if flag.contains('=') { "" } else { flag });
            words.extend(flags.zip(argv).map(|(flag, text)| value(flag, text)));
            let input = rig.shared().targets.library(0).map(|_| r#"< "$here/requests.jsonl""#.to_owned());
            words.into_iter().chain(input).collect::<Vec<_>>().join(" ")
        }
    };
    let has_others =
        files.0.iter().any(|(path, entry)| *entry != Entry::Absent && !path.starts_with(rig.directories().0));
    let quoted = |path: &Path| shell_words::quote(&path.display().to_string()).into_owned();
    let own = rig.directories().0;
    // The folder two above the node's is that of the search, which is gone by then.
    let place = match own.ancestors().nth(2).filter(|_| mentions(files, own)) {
        Some(top) => format!(
            "# The files have the path of their folder.\ntop={} work={}\nmkdir -p \"${{top%/*}}\" && mkdir \"$top\" && mkdir -p \"$work\" || exit",
            quoted(top),
            quoted(own)
        ),
        None => "top=$(mktemp -d) && work=$top || exit".to_owned(),
    };
    let lines = [
        "#!/bin/sh",
        "# Starts the program on a copy of the damaged files.",
        if has_others {
            "# It also had the files in elsewhere/, at those paths from the root. Put them there yourself if it needs them."
        } else {
            ""
        },
        r#"here=$(cd "$(dirname "$0")" && pwd) || exit"#,
        &Vec::from_iter(needed).join("\n"),
        &programs.join("\n"),
        &place,
        r#"trap 'rm -rf "$top"' EXIT"#,
        r#"trap 'exit 130' INT TERM"#,
        &format!(r#"cp -a "$here/files/." "$work" && cd {cwd} || exit"#),
        &format!("env {command}"),
    ];
    lines.iter().filter(|line| !line.is_empty()).map(|line| format!("{line}\n")).collect()
}

/// `text` as one word for the shell, with a variable in the place of each of these values.
fn with_variables(text: &str, variables: &[(String, String)]) -> String {
    match variables {
        [] if text.is_empty() => String::new(),
        [] => shell_words::quote(text).into_owned(),
        [(value, name), rest @ ..] => text
            .split(value)
            .map(|part| with_variables(part, rest))
            .collect::<Vec<_>>()
            .join(&format!("\"${name}\"")),
    }
}

/// Whether a file or a link has the path of `folder`.
fn mentions(files: &Files, folder: &Path) -> bool {
    files.0.values().any(|entry| match entry {
        Entry::File(_, content) => content.contains(folder.as_os_str().as_bytes()),
        Entry::SymbolicLink(target) => target.starts_with(folder),
        Entry::Absent | Entry::Folder(_) | Entry::HardLink(_) => false,
    })
}

pub fn requests(rig: &Rig<'_>, ops: &[Op]) -> String {
    let node = &rig.shared().plan.ids[0];
    let port = rig.shared().plan.nodes[0].addresses[0].port;
    let init =
        json!({ "type": "init", "nodes": [{ "id": node, "host": "127.0.0.1", "port": port, "ports": {} }] });
    let request = |(id, op): (u64, &Op)| {
        let mut request = json!({ "id": id, "process": 0, "node": node, "f": &*op.f });
        op.key.iter().for_each(|key| request["key"] = json!(**key));
        if !op.input().is_nil() {
            request["value"] = op.input().to_json();
        }
        request
    };
    let first = [init, json!({ "id": 1, "process": 0, "node": node, "f": "ready" })];
    first.into_iter().chain((2..).zip(ops).map(request)).map(|line| format!("{line}\n")).collect()
}
