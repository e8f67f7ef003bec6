//! Checks that need nothing but operations. Each is registered in [`plain::REGISTRY`].

pub mod budget;
pub mod generate;
mod groups;
pub mod isolation;
pub mod ladder;
pub mod levels;
pub mod linearizability;
mod machine;
pub mod models;
pub mod objects;
pub mod plain;

use serde_json::{Map, Value as Json};

/// Result of a check or of a whole run, ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// No violation, and there was enough evidence to find one.
    Valid,
    /// Undecided; the result gives the reason.
    Unknown,
    /// A violation is proven.
    Invalid,
}

crate::named!(Verdict { Valid = "valid", Unknown = "unknown", Invalid = "invalid" });

/// Maximum number of violations that a check lists.
pub const MAX_VIOLATIONS: usize = 50;

/// `{"keys": 8, …}`
pub fn counts<const N: usize>(counts: [(&str, u64); N]) -> Map<String, Json> {
    counts.into_iter().map(|(name, count)| (name.to_owned(), Json::from(count))).collect()
}

/// Runs a check and catches its panics, so that a bug in one check does not affect the verdicts of the others.
///
/// # Errors
/// The panic message, worded for the report.
pub fn catch_panic<T>(name: &str, check: impl FnOnce() -> T) -> Result<T, String> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(check)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let what = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("it does not say why");
        format!("the check {name} broke down on this history ({what}); this is a bug of the harness")
    })
}
