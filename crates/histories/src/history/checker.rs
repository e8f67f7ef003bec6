//! A checker or a model of the user, as a workload declares it and a history records it.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A program that judges a history. Whoever reads this from a history starts it only if the user asks for that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Checker {
    /// Its name as a check.
    pub name: String,
    /// The promise that it checks, in one sentence.
    pub about: String,
    /// The words of its command.
    pub command: Vec<String>,
    /// Its working directory.
    pub dir: PathBuf,
    pub role: Role,
    /// How long it may take for an answer.
    pub timeout_ms: u64,
    /// Whether it gets a line for each fault.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sees_faults: bool,
    /// Whether it gets what clients have returned for operations that did not succeed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sees_failed_outputs: bool,
}

impl Checker {
    /// The words for what a checker may ask to see.
    pub const SIGHTS: [&str; 2] = ["faults", "failed-outputs"];

    /// Lets it see what one of the [`Checker::SIGHTS`] names.
    pub fn show(&mut self, sight: &str) {
        self.sees_faults |= sight == Self::SIGHTS[0];
        self.sees_failed_outputs |= sight == Self::SIGHTS[1];
    }
}

/// What a [`Checker`] is asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Role {
    /// It reads all operations, and prints what it found.
    #[default]
    Checker,
    /// It is the model of one key, against which the operations of each key must be linearizable.
    ModelOfKey,
    /// It is the model of the whole system.
    Model,
}

impl Role {
    /// The role of a model.
    pub fn of_model(by_key: bool) -> Self {
        if by_key { Role::ModelOfKey } else { Role::Model }
    }

    /// What such a program is called.
    pub fn noun(self) -> &'static str {
        if self == Role::Checker { "checker" } else { "model" }
    }

    /// The promise of a program that states none.
    pub fn promise(self, name: &str) -> String {
        match self {
            Role::Checker => format!("The checker `{name}` finds no violation."),
            Role::ModelOfKey => {
                format!("The operations on each key are linearizable for the model `{name}`.")
            }
            Role::Model => format!("The operations are linearizable for the model `{name}`."),
        }
    }
}
