//! All kinds of faults: their syntax and the demands they expand to. One file per fault; see [`FAULTS`].

use std::fmt::Debug;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::Demand;
use super::roles::{ResolvedRole, Roles};
use super::target::Target;
use document::Field;
use histories::history::Impact;
use histories::seed::Rng;

mod corrupt;
mod datagram_fault;
mod delay;
mod drop;
mod duplicate;
mod jitter;
mod kill;
mod node_fault;
mod partition;
mod pause;
mod reorder;
mod reset;
mod restart;
mod slow;
mod stop;
mod throttle;

/// Decodes the value of a fault's key, given all node names.
pub type Decode = fn(&Field<'_>, &[String]) -> Option<Box<dyn Fault>>;

#[derive(Debug)]
pub struct FaultKind {
    /// Its key in a `[[fault]]` table, and its name everywhere else.
    pub name: &'static str,
    /// What it does, in one sentence.
    pub about: &'static str,
    /// Decodes the value of its key, and reports errors in it.
    pub decode: Decode,
    /// The JSON Schema of the value of its key.
    pub schema: fn() -> Json,
    /// Creates a random instance for `[chaos]`, aimed at the given target.
    pub draw: fn(&mut Draw<'_>, Target) -> Box<dyn Fault>,
    /// Its duration if `for` is absent; `None`: until the heal.
    pub absent_for: Option<Duration>,
}

impl FaultKind {
    /// Whether it affects links rather than nodes.
    pub fn is_on_links(&self) -> bool {
        Impact::of(self.name).is_some_and(Impact::is_on_links)
    }
}

/// All kinds of faults. To add one, add its file, a line here, and its name to [`Impact::of`].
pub static FAULTS: &[&FaultKind] = &[
    &kill::KILL,
    &stop::STOP,
    &restart::RESTART,
    &pause::PAUSE,
    &slow::SLOW,
    &partition::PARTITION,
    &delay::DELAY,
    &jitter::JITTER,
    &throttle::THROTTLE,
    &reset::RESET,
    &drop::DROP,
    &duplicate::DUPLICATE,
    &reorder::REORDER,
    &corrupt::CORRUPT,
];

pub fn find(name: &str) -> Option<&'static FaultKind> {
    FAULTS.iter().copied().find(|kind| kind.name == name)
}

/// A decoded fault whose targets have not been drawn yet.
pub trait Fault: Debug + Send + Sync {
    /// Draws the targets and returns the demands on them. May be called again with the same random numbers
    /// when the nodes' roles are known.
    fn expand(&self, draw: &mut Draw<'_>) -> Effect;
}

/// Context for drawing targets. Each occurrence of a fault has its own random number stream.
#[derive(Debug)]
pub struct Draw<'a> {
    /// All nodes, in the workload's order.
    pub nodes: &'a [String],
    /// The random number stream.
    pub rng: Rng,
    /// The nodes' current roles; `None`: not known yet, so role names are used in place of nodes.
    pub roles: Option<&'a Roles>,
    /// The roles resolved so far, in order.
    pub resolved: Vec<ResolvedRole>,
}

impl<'a> Draw<'a> {
    /// Draws from `rng` among `nodes`, with unknown roles.
    pub fn new(nodes: &'a [String], rng: Rng) -> Self {
        Draw { nodes, rng, roles: None, resolved: Vec::new() }
    }

    /// Whether role names are used in place of nodes.
    pub fn has_unresolved_roles(&self) -> bool {
        self.resolved.iter().any(|resolved| resolved.nodes.is_empty())
    }
}

/// A fault with its targets drawn.
#[derive(Clone, Debug, PartialEq)]
pub struct Effect {
    /// The target nodes; empty for a fault on links.
    pub target: Vec<String>,
    /// Human-readable: "kill B".
    pub label: String,
    /// The demands on nodes and links.
    pub demands: Vec<Demand>,
}

impl Effect {
    pub(super) fn on_nodes(label: String, nodes: Vec<String>, demand: impl Fn(String) -> Demand) -> Self {
        let demands = nodes.iter().cloned().map(demand).collect();
        Effect { target: nodes, label, demands }
    }
}

/// JSON Schema of a duration.
pub fn duration_schema() -> Json {
    json!({
        "type": "string",
        "description": "a duration with its unit: \"200ms\", \"3s\", \"1m 30s\"",
        "pattern": "^\\s*([0-9]+(\\.[0-9]+)?\\s*(nanos|nsec|ns|usec|us|µs|millis|msec|ms|seconds|second|secs|sec|s|\
            minutes|minute|mins|min|m|hours|hour|hrs|hr|h|days|day|d)\\s*)+$"
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn fault_kinds_have_unique_names_and_one_line_descriptions() {
        let names: BTreeSet<_> = FAULTS.iter().map(|kind| kind.name).collect();
        assert_eq!(names.len(), FAULTS.len(), "names are unique");
        for kind in FAULTS {
            assert!(Impact::of(kind.name).is_some(), "{}: `Impact::of` must say what it does", kind.name);
            assert!(kind.about.ends_with('.'), "{}: a sentence", kind.name);
            assert!(kind.about.len() <= 120, "{}: one line", kind.name);
            assert!(!document::PLANNED.contains(&kind.name), "{} is supported now", kind.name);
            assert!(std::ptr::eq(find(kind.name).unwrap(), *kind));
        }
    }
}
