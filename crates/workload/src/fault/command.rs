//! The user's own commands: those of `run`, `[commands]` and `[members]`.

use std::time::Duration;

use serde_json::{Value as Json, json};

use config::types::duration_schema;
use config::units::show_duration;
use config::{Field, Key, Section, key};

/// How long a command may take, unless `within` says otherwise.
const WITHIN: Duration = Duration::from_secs(10);
/// The longest `within`.
const LONGEST: Duration = Duration::from_secs(600);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// A template of a command line, or the `f` of a request.
    pub text: String,
    /// Whether it is a request to the client program.
    pub is_request: bool,
    pub within: Duration,
}

/// A fault that the user has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserFault {
    pub command: Command,
    pub undo: Option<Command>,
}

/// The key `within`.
pub const TIME_LIMIT: Key =
    key("within", "how long a command may take before it is killed (default 10s)", duration_schema);

/// The keys of a [`UserFault`].
pub const KEYS: &[Key] = &[
    key(
        "command",
        "a command that runs with the node's network and files: a template, split into words as in a shell",
        text_schema,
    ),
    key(
        "request",
        "in place of `command`: the `f` of a request to the client program, which answers `ok`",
        text_schema,
    ),
    key("undo", "a second command or request, for when the fault is lifted", text_schema),
    TIME_LIMIT,
];

fn text_schema() -> Json {
    json!({ "type": "string", "minLength": 1 })
}

impl Command {
    /// Decodes `field` of `section`, which may have [`TIME_LIMIT`].
    pub fn decode(section: &Section<'_>, field: &Field<'_>, is_request: bool) -> Option<Self> {
        let limit = |field: Field<'_>| field.duration(Duration::from_millis(10)..=LONGEST);
        let (text, within) = (field.text()?, section.field("within").map_or(Some(WITHIN), limit)?);
        if text.trim().is_empty() {
            return field.refuse(
                "is empty",
                if is_request { "expected a name" } else { "expected a program and its arguments" },
            );
        }
        Some(Self { text: text.to_owned(), is_request, within })
    }
}

impl UserFault {
    /// Decodes a table with [`KEYS`].
    pub fn decode(section: &Section<'_>) -> Option<Self> {
        let (field, is_request) = match (section.field("command"), section.field("request")) {
            (Some(command), None) => (command, false),
            (None, Some(request)) => (request, true),
            _ => {
                section.fail(
                    "this is not exactly one command",
                    "expected either `command` or `request`",
                    None,
                );
                return None;
            }
        };
        let command = Command::decode(section, &field, is_request)?;
        let undo = section.field("undo").map(|undo| Command::decode(section, &undo, is_request));
        Some(Self { command, undo: undo.map_or(Some(None), |undo| undo.map(Some))? })
    }

    /// The keys and values that say it in a workload.
    pub(super) fn written(&self) -> Vec<(&'static str, toml::Value)> {
        let Command { text, is_request, within } = &self.command;
        let mut keys = vec![(if *is_request { "request" } else { "command" }, text.as_str().into())];
        keys.extend(self.undo.iter().map(|undo| ("undo", undo.text.as_str().into())));
        keys.extend((*within != WITHIN).then(|| ("within", show_duration(*within).into())));
        keys
    }
}
