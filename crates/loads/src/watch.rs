//! Watchers: the subscribers of a client program, which follow one key through all their subscriptions (`docs/reference/watches.md`).

use serde_json::json;

use histories::history::Value;

/// The name of the check that judges watchers. A load that it can judge can be watched.
pub const CHECK: &str = "watch";

/// What a system promises its watchers: `load.delivery`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promise {
    #[default]
    ExactlyOnce,
    /// Events may come again, but their first deliveries are in order.
    AtLeastOnce,
    /// Events may be skipped, but the last one comes, and none after a newer one.
    Latest,
}

histories::named!(Promise { ExactlyOnce = "exactly-once", AtLeastOnce = "at-least-once", Latest = "latest" });

/// The input of a watcher's `subscribe`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// The process of its first subscription.
    pub watcher: u64,
    /// The position after which it resumes. `None`: it begins anew, and is owed nothing of the past.
    pub after: Option<u64>,
    /// Whether the program has just said that the events up to `after` are gone.
    pub is_compacted: bool,
}

impl Watch {
    pub fn to_value(self) -> Value {
        let mut json = json!({ "watcher": self.watcher });
        if let Some(after) = self.after {
            json["after"] = after.into();
        }
        if self.is_compacted {
            json["compacted"] = true.into();
        }
        Value::from_json(&json)
    }

    /// `None`: it is not that of a watcher. The subscribers of protocol files have no input.
    pub fn of(input: &Value) -> Option<Self> {
        let json = input.to_json();
        let (watcher, after) = (json["watcher"].as_u64()?, json["after"].as_u64());
        Some(Self { watcher, after, is_compacted: json["compacted"] == true })
    }
}
