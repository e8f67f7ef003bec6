//! The peer table: the processes and their addresses.
//!
//! Each process has its own table, as it may reach a peer at a different address than others. The ids are the same in
//! all tables.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde::Deserialize;

use crate::serve::is_id;

/// The most processes in a table. The cost of a message grows with the square of it.
const MAX_PEERS: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    pub id: Arc<str>,
    /// Its host; in a process's own row the address to listen on.
    #[serde(default = "loopback")]
    pub host: String,
    /// Its UDP or TCP port.
    pub port: u16,
}

fn loopback() -> String {
    "127.0.0.1".into()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    peers: Vec<Row>,
}

/// The peer table of one process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// All processes, sorted by id.
    pub rows: Vec<Row>,
    /// The row of this process.
    pub me: usize,
}

impl Table {
    /// Reads the table in `path` for the process `id`.
    pub fn read(path: &Path, id: &str) -> Result<Table, String> {
        let name = path.display();
        let text = std::fs::read_to_string(path).map_err(|error| format!("cannot read {name}: {error}"))?;
        Table::parse(&text, id).map_err(|problem| format!("{name}: {problem}"))
    }

    /// JSON, the assignment's `config.py`, or lines of `ID HOST PORT`.
    fn parse(text: &str, id: &str) -> Result<Table, String> {
        let json = |error: serde_json::Error| {
            format!("{error}; expected {{\"peers\": [{{\"id\", \"host\", \"port\"}}, …]}}")
        };
        let mut rows = match text.trim_start().chars().next() {
            Some('{') => serde_json::from_str::<Document>(text).map_err(json)?.peers,
            Some('[') => serde_json::from_str(text).map_err(json)?,
            _ => match text.trim_start().strip_prefix("PROCESSES =") {
                Some(processes) => parse_processes(processes)?,
                None => parse_lines(text)?,
            },
        };
        rows.sort_by(|one, other| one.id.cmp(&other.id));
        if let Some(pair) = rows.windows(2).find(|pair| pair[0].id == pair[1].id) {
            return Err(format!("{:?} is there twice", pair[0].id));
        }
        if let Some(row) = rows.iter().find(|row| !is_id(&row.id)) {
            return Err(format!("the id {:?} is not 1 to 64 letters, digits, `-`, `_` or `.`", row.id));
        }
        if let Some(row) = rows.iter().find(|row| row.port == 0) {
            return Err(format!("{} has port 0: the others could not find it", row.id));
        }
        if rows.len() > MAX_PEERS {
            return Err(format!("{} processes, expected at most {MAX_PEERS}", rows.len()));
        }
        match rows.iter().position(|row| *row.id == *id) {
            Some(me) => Ok(Table { rows, me }),
            None => {
                let known = rows.iter().map(|row| &*row.id).collect::<Vec<_>>().join(", ");
                Err(format!("there is no {id:?}, only {known}: its own row says where it listens"))
            }
        }
    }
}

/// The value of `PROCESSES` in `config.py`.
fn parse_processes(text: &str) -> Result<Vec<Row>, String> {
    #[derive(Deserialize)]
    struct Address {
        host: String,
        port: u16,
    }
    let processes: BTreeMap<String, Address> =
        serde_json::from_str(text).map_err(|error| format!("{error}; expected JSON after `PROCESSES =`"))?;
    Ok(processes.into_iter().map(|(id, Address { host, port })| Row { id: id.into(), host, port }).collect())
}

fn parse_lines(text: &str) -> Result<Vec<Row>, String> {
    let mut rows = Vec::new();
    for (at, line) in text.lines().enumerate() {
        let line = line.split('#').next().unwrap_or_default();
        let words: Vec<&str> = line.split_whitespace().collect();
        match (words.as_slice(), words.get(2).and_then(|port| port.parse().ok())) {
            ([], _) => {}
            ([id, host, _], Some(port)) => rows.push(Row { id: (*id).into(), host: (*host).into(), port }),
            _ => return Err(format!("line {}: {:?}, expected ID HOST PORT", at + 1, line.trim())),
        }
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(id: &str, host: &str, port: u16) -> Row {
        Row { id: id.into(), host: host.into(), port }
    }

    #[test]
    fn a_table_is_json_or_lines() {
        let rows = vec![row("p1", "127.0.0.1", 9001), row("p2", "h", 9002)];
        for text in [
            "# who\np2 h 9002\n\n  p1 127.0.0.1 9001 # me\n",
            r#"PROCESSES = {"p2": {"host": "h", "port": 9002, "neighbors": []}, "p1": {"host": "127.0.0.1", "port": 9001}}"#,
            r#" {"peers": [{"id": "p2", "host": "h", "port": 9002}, {"id": "p1", "port": 9001}]}"#,
            r#"[{"id": "p2", "host": "h", "port": 9002}, {"id": "p1", "port": 9001}]"#,
        ] {
            assert_eq!(Table::parse(text, "p1"), Ok(Table { rows: rows.clone(), me: 0 }), "{text}");
        }
    }

    #[test]
    fn what_is_wrong_with_a_table_is_said() {
        for (text, problem) in [
            ("", "there is no \"p1\", only : its own row says where it listens"),
            ("p2 h 1\np3 h 2", "there is no \"p1\", only p2, p3: its own row says where it listens"),
            ("p1 h 1\np1 h 2", "\"p1\" is there twice"),
            ("p1 h 0", "p1 has port 0: the others could not find it"),
            ("p1 h 70000", "line 1: \"p1 h 70000\", expected ID HOST PORT"),
            ("\np1 h", "line 2: \"p1 h\", expected ID HOST PORT"),
            ("p1 h 1\np,2 h 2", "the id \"p,2\" is not 1 to 64 letters, digits, `-`, `_` or `.`"),
            (
                "{\"peers\": [{\"id\": \"p1\", \"prt\": 1}]}",
                "unknown field `prt`, expected one of `id`, `host`, `port` at line 1 column 29; \
                 expected {\"peers\": [{\"id\", \"host\", \"port\"}, …]}",
            ),
        ] {
            assert_eq!(Table::parse(text, "p1"), Err(problem.to_owned()), "{text}");
        }
    }
}
