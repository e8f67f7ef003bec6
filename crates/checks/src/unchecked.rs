//! The consistency models of Elle for which there is no check.

/// Each isolation level with the models of which it is the strongest part that can be checked.
const WEAKER: [(&str, &[&str]); 3] = [
    ("read-atomic", &["causal-cerone", "parallel-snapshot-isolation", "prefix"]),
    (
        "read-committed",
        &[
            "consistent-view",
            "cursor-stability",
            "forward-consistent-view",
            "monotonic-atomic-view",
            "monotonic-snapshot-read",
            "monotonic-view",
            "strong-read-committed",
            "strong-session-read-committed",
            "update-serializable",
        ],
    ),
    ("read-uncommitted", &["strong-read-uncommitted", "strong-session-read-uncommitted"]),
];

/// For a model without a check, the level that it implies. A violation of that level is one of the model.
pub fn weaker_level(model: &str) -> Option<&'static str> {
    WEAKER.iter().find(|(_, models)| models.contains(&model)).map(|(level, _)| *level)
}

/// Why a name that was asked for and is no check has no verdict.
pub(crate) fn reason(name: &str) -> String {
    match weaker_level(name) {
        Some(level) => format!(
            "only what it has in common with `{level}` can be checked; if that is enough, name `{level}` instead"
        ),
        None => "this version of the harness has no such check".to_owned(),
    }
}
