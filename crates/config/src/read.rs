//! Reading a document from disk.

use std::fs;
use std::io::Read;
use std::path::Path;

use toml::de::DeTable;

use super::depth::{MAX_DEPTH, dismantle, too_deep};
use super::text::{decode_text, lookalike};
use super::{Origin, Problem, Problems, Source, Table, built_in, nearest};

/// The largest document that is read, in bytes.
pub const MAX_FILE_BYTES: u64 = 1 << 20;

/// Reads and parses the file at `path`, or the built-in one that stands in for it. Reports errors of I/O, size, encoding and TOML syntax.
pub fn read(path: &Path) -> Result<(Source, Table), Problems> {
    read_as(path, "workload")
}

/// As [`read`]; `what` is the kind of file in messages.
pub fn read_as(path: &Path, what: &str) -> Result<(Source, Table), Problems> {
    let name = path.display().to_string();
    let whole = |title: String, help: Option<String>| Problems::whole(&name, title, help);
    let bytes = read_bytes(path).map_err(|error| unreadable(path, &name, what, &error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        let limit = MAX_FILE_BYTES >> 20;
        return Err(whole(
            format!("the file is larger than {limit} MiB: this is not a {what}"),
            Some(format!("a {what} is TOML text of a page or two")),
        ));
    }
    let text = decode_text(bytes).map_err(|title| whole(title, Some("save it as UTF-8".to_owned())))?;
    secrets::learn_file(path, &text);
    parse(&name, text)
}

/// Parses `text` of the file `name`. Reports errors of TOML syntax.
pub fn parse(name: &str, text: String) -> Result<(Source, Table), Problems> {
    let source = Source { name: name.to_owned(), text };
    let (table, errors) = DeTable::parse_recoverable(&source.text);
    let list = match too_deep(table.get_ref()) {
        _ if !errors.is_empty() => syntax_problems(&source.text, &errors),
        Some(range) => {
            let title = format!("tables and lists are nested more than {MAX_DEPTH} deep");
            vec![Problem::at(Origin::file(range), title, "expected fewer levels")]
        }
        None => Vec::new(),
    };
    let decoded = list.is_empty().then(|| Table::from_toml(table.get_ref(), &Origin::file));
    dismantle(table.into_inner());
    match decoded {
        Some(table) => Ok((source, table)),
        None => Err(Problems { source, list }),
    }
}

fn syntax_problems(text: &str, errors: &[toml::de::Error]) -> Vec<Problem> {
    let ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    let lines: Vec<&str> = text.split('\n').collect();
    let mut located: Vec<_> = errors
        .iter()
        .map(|error| (error, error.span().unwrap_or_default()))
        .map(|(error, at)| (ends.partition_point(|end| *end < at.start), error, at))
        .collect();
    // One mistake causes several syntax errors; only the first on each line is helpful.
    located.dedup_by_key(|(line, ..)| *line);
    let problem = |(line, error, at): (usize, &toml::de::Error, _)| Problem {
        help: lines.get(line).and_then(|line| lookalike(line)),
        ..Problem::at(Origin::file(at), "this is not TOML", error.message().replace('\n', ", "))
    };
    located.into_iter().map(problem).collect()
}

fn read_bytes(path: &Path) -> std::io::Result<Vec<u8>> {
    if let Some((_, text)) = built_in::instead_of(path) {
        return Ok(text.into());
    }
    let file = fs::File::open(path)?;
    if file.metadata()?.is_dir() {
        return Err(std::io::ErrorKind::IsADirectory.into());
    }
    let mut bytes = Vec::new();
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(path: &Path, name: &str, what: &str, error: &std::io::Error) -> Problems {
    let files_of = |dir: &Path| {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.retain(|name| name.ends_with(".toml"));
        names.sort();
        names
    };
    match error.kind() {
        std::io::ErrorKind::NotFound => {
            let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
            let wrong = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let names = files_of(dir);
            let with_ending = format!("{wrong}.toml");
            let near = nearest(&with_ending, names.iter().map(String::as_str))
                .or_else(|| nearest(wrong, names.iter().map(String::as_str)));
            let help = near.map(|near| format!("did you mean `{}`?", path.with_file_name(near).display()));
            let help = help.or_else(|| built_in_hint(path, what));
            Problems::whole(name, "there is no such file".to_owned(), help)
        }
        std::io::ErrorKind::IsADirectory => {
            let names = files_of(path);
            let some = names.iter().take(8).map(String::as_str).collect::<Vec<_>>().join(", ");
            let help = (!names.is_empty()).then(|| format!("it contains {some}"));
            Problems::whole(name, format!("this is a directory, not a {what} file"), help)
        }
        _ => Problems::whole(name, format!("the file cannot be read: {error}"), None),
    }
}

/// Names the built-in file of the kind `what` that a missing `path` may be a misspelling of.
fn built_in_hint(path: &Path, what: &str) -> Option<String> {
    let below = built_in::below_folder(path);
    let typed = below.as_deref().or(path.to_str())?;
    let prefix = format!("{what}s/");
    let names: Vec<&str> = match what {
        "workload" => built_in::workloads().map(|(name, _)| name).collect(),
        _ => built_in::within(&prefix).map(|(name, _)| name).collect(),
    };
    let folders = names.iter().filter_map(|name| Some(name.rsplit_once('/')?.0));
    let wrong = typed.trim_start_matches(&prefix).trim_end_matches(".toml");
    let all = "`harness list` shows what is built in";
    match nearest(wrong, names.iter().copied().chain(folders)) {
        Some(near) => Some(format!("did you mean the built-in `{near}`? {all}")),
        None => (below.is_some() || path.extension().is_none()).then(|| all.to_owned()),
    }
}
