//! The first fields of a `results.json`. They are a few hundred bytes, and the checks after them can be megabytes.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{BufReader, Read as _};
use std::os::unix::fs::FileExt as _;

use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::{Map, Value as Json};

use checks::Verdict;
use reports::results::SCHEMA;

/// The fields that all results have.
const REQUIRED: [&str; 6] = ["schema", "workload", "seed", "verdict", "started", "duration_ms"];
const OPTIONAL: [&str; 2] = ["why", "cell"];
/// The most bytes that are read in search of them.
const MOST_BYTES: u64 = 64 << 20;

/// See [`Results`](reports::Results).
#[derive(Debug, Deserialize)]
pub(super) struct Head {
    pub workload: String,
    pub seed: u64,
    pub verdict: Verdict,
    pub started: String,
    pub duration_ms: u64,
    #[serde(default)]
    pub why: Vec<String>,
    #[serde(default)]
    pub cell: BTreeMap<String, String>,
}

impl Head {
    pub fn read(file: &File) -> Result<Self, String> {
        let mut found = Found::default();
        let mut json = serde_json::Deserializer::from_reader(BufReader::new(file.take(MOST_BYTES)));
        match json.deserialize_map(&mut found) {
            // The parser objects to being left in the middle.
            Err(_) if found.has_stopped && is_complete(file) => {}
            Err(_) if found.has_stopped => return Err("its end is missing".to_owned()),
            read => read.map_err(|error| error.to_string())?,
        }
        match found.fields.get("schema") {
            Some(schema) if schema.as_u64() != Some(SCHEMA) => {
                Err(format!("it has schema {schema}, and this version of harness reads schema {SCHEMA}"))
            }
            _ => serde_json::from_value(found.fields.into()).map_err(|error| error.to_string()),
        }
    }
}

/// Whether the file ends as an object does. In indented JSON, a brace after a space closes only an inner one.
fn is_complete(file: &File) -> bool {
    let mut end = [0; 64];
    let from = file.metadata().map_or(0, |about| about.len()).saturating_sub(end.len() as u64);
    let length = file.read_at(&mut end, from).unwrap_or(0);
    let end = end[..length].trim_ascii_end();
    end.ends_with(b"}") && !end.ends_with(b" }")
}

#[derive(Default)]
struct Found {
    fields: Map<String, Json>,
    /// Whether the rest was left unread.
    has_stopped: bool,
}

impl<'de> Visitor<'de> for &mut Found {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the results of a run")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<(), M::Error> {
        while let Some(key) = map.next_key::<String>()? {
            if REQUIRED.iter().chain(&OPTIONAL).any(|wanted| *wanted == key) {
                self.fields.insert(key, map.next_value()?);
            } else if key == "checks" && REQUIRED.iter().all(|name| self.fields.contains_key(*name)) {
                self.has_stopped = true;
                break;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}
