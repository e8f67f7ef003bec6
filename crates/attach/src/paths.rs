//! Finds the paths that a program serves, from its OpenAPI description and its source or binary.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use regex::Regex;
use serde_json::Value as Json;

use super::search::{ANSWER_LIMIT, OperationTable, parse};
use super::{Running, binary};
use clients::client::Request;
use histories::history::Value;
use loads::register::READ;

/// Where frameworks serve API descriptions.
const DESCRIPTIONS: [&str; 3] = ["/openapi.json", "/v3/api-docs", "/swagger.json"];
/// Substrings of peer-only or destructive paths.
const AVOIDED: [&str; 27] = [
    "replic",
    "intern",
    "sync",
    "gossip",
    "beat",
    "vote",
    "raft",
    "peer",
    "join",
    "elect",
    "entries/",
    "_entries",
    "-entries",
    "appendentries",
    "register",
    "shutdown",
    "stop",
    "kill",
    "exit",
    "reset",
    "clear",
    "clean",
    "crash",
    "fail",
    "delete",
    "remove",
    "partition",
];
/// Limits on source files read: count, and size in bytes.
const MAX_FILES: usize = 100;
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The most paths that are tried.
const MAX_PATHS: usize = 30;

/// Client paths, with `{{ key }}` for variable segments.
pub(super) fn served(system: &Running) -> Vec<String> {
    let argv = system.shared.cluster.argv(&system.nodes[0]);
    // The last file is usually the script, after its interpreter.
    let script = argv.iter().rev().map(Path::new).find(|path| path.is_absolute() && path.is_file());
    let asked = script.map(asked_of_others).unwrap_or_default();
    let is_for_nodes =
        |path: &String| asked.contains(path) || AVOIDED.iter().any(|part| path.to_lowercase().contains(part));
    let found = described(system).into_iter().chain(script.map(in_source).unwrap_or_default());
    let paths = found.map(|path| with_key(&path)).filter(|path| !is_for_nodes(path));
    histories::unique(paths).take(MAX_PATHS).collect()
}

/// The paths that the program serves, without keys.
pub(super) fn roots(system: &Running) -> Vec<String> {
    let root = |path: String| path.split("/{{").next().unwrap_or_default().trim_end_matches('/').to_owned();
    histories::unique(served(system).into_iter().map(root)).collect()
}

/// `served`, and those `usual` ones that are not among them.
pub(super) fn with_usual<'p>(served: &'p [String], usual: &[&'p str]) -> Vec<&'p str> {
    let served = || served.iter().map(String::as_str);
    served().chain(usual.iter().copied().filter(|path| !served().any(|other| other == *path))).collect()
}

fn described(system: &Running) -> Vec<String> {
    let paths = |path: &&str| {
        let read = OperationTable::http("GET", (*path).to_owned(), None).with_any_answer();
        let protocol = Arc::new(parse(&read.table(READ.name)).ok()?);
        let request = Request::new(READ.name, "", &Value::Nil);
        let answer = system.ask(0, &protocol, &request, ANSWER_LIMIT).1.answered?;
        let description: Json = serde_json::from_str(&answer).ok()?;
        Some(description.get("paths")?.as_object()?.keys().cloned().collect())
    };
    DESCRIPTIONS.iter().find_map(paths).unwrap_or_default()
}

/// Path-like strings in `script` and in same-language files in or below its folder.
fn in_source(script: &Path) -> Vec<String> {
    static PATH: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r#"["'`](/[A-Za-z][\w.<>:{}/-]*)["'`]"#).ok());
    let (Some(pattern), Some(extension), Some(folder)) = (&*PATH, script.extension(), script.parent()) else {
        return std::fs::read(script).map(|program| binary::paths(&program)).unwrap_or_default();
    };
    let mut files = vec![script.to_owned()];
    files.extend(super::files::below(folder, extension).into_iter().filter(|file| file != script));
    files.truncate(MAX_FILES);
    files.retain(|file| file.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES));
    let texts = files.iter().filter_map(|file| std::fs::read_to_string(file).ok());
    texts
        .flat_map(|text| pattern.captures_iter(&text).map(|found| found[1].to_owned()).collect::<Vec<_>>())
        .collect()
}

/// Paths that `script` appends to an address, i.e. peer endpoints.
fn asked_of_others(script: &Path) -> Vec<String> {
    static ASKED: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r#"(?:\+\s*["'`]|\}|:\d+)(/[A-Za-z][\w./-]*)"#).ok());
    let text = std::fs::read_to_string(script).unwrap_or_default();
    let asked = ASKED.iter().flat_map(|pattern| pattern.captures_iter(&text));
    asked.map(|found| found[1].to_owned()).collect()
}

/// `/kv/<key>`, `/kv/{key}` and `/kv/:key` as `/kv/{{ key }}`.
fn with_key(path: &str) -> String {
    let part = |part: &str| match part.starts_with(['<', '{', ':']) {
        true => "{{ key }}".to_owned(),
        false => part.to_owned(),
    };
    path.split('/').map(part).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_found_in_the_source() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("main.py");
        std::fs::create_dir_all(folder.path().join("routes")).unwrap();
        std::fs::create_dir_all(folder.path().join("venv")).unwrap();
        std::fs::write(&script, "@app.post('/add_message')\nopen(\"log\")\nget(url + '/x')").unwrap();
        std::fs::write(folder.path().join("routes/kv.py"), "@app.get(\"/kv/<string:key>\")").unwrap();
        std::fs::write(folder.path().join("venv/other.py"), "'/other'").unwrap();
        std::fs::write(folder.path().join("page.js"), "'/page'").unwrap();
        assert_eq!(in_source(&script), ["/add_message", "/x", "/kv/<string:key>"]);
        assert_eq!(asked_of_others(&script), ["/x"]);
        std::fs::write(&script, "post(f'http://{peer}/copy'); post(`http://localhost:8001/store`)").unwrap();
        assert_eq!(asked_of_others(&script), ["/copy", "/store"]);
    }

    #[test]
    fn variable_parts_of_a_path_are_keys() {
        let forms = ["/kv/<string:key>", "/kv/{key}", "/kv/:key", "/kv"];
        assert_eq!(forms.map(with_key), ["/kv/{{ key }}", "/kv/{{ key }}", "/kv/{{ key }}", "/kv"]);
    }
}
