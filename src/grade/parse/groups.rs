//! Finds the groups of a workload that run the submission. The others are the instructor's, and must not get its files.

use regex::Regex;

use crate::grade::layout::node_command;
use crate::grade::rubric::{RubricItem, SubmissionRules};
use crate::sandbox::Limits;
use crate::workload::{Overrides, Workload};

/// Put into the submission's commands, to follow them through variables that use each other.
const MARK: &str = "program-of-the-submission";

/// The index of each in the file, with its limits unless it takes those of `[cluster]`. `None`: the workload does not take
/// the rubric's command, which is reported when the first submission is prepared.
pub(super) fn of_submission(
    item: &RubricItem,
    rules: &SubmissionRules,
) -> Option<Vec<(usize, Option<Limits>)>> {
    let marked = format!("{{{{ harness }}}} {MARK}");
    let programs = item.programs.iter().map(|name| format!("{name}={marked}"));
    let overrides = Overrides {
        node: Some(format!("{marked} {}", node_command(rules))),
        vars: programs.chain(item.vars.clone()).collect(),
        sets: [&rules.limits[..], &item.set].concat(),
        ..Overrides::default()
    };
    let workload = Workload::load(&item.workload, &overrides).ok()?;
    let names = workload.vars.iter().filter(|(_, value)| value.contains(MARK));
    let uses: Vec<Regex> =
        names.filter_map(|(name, _)| Regex::new(&format!(r"\{{\{{[^}}]*\b{name}\b")).ok()).collect();
    // `workload.groups` has another order than the file.
    let file: toml::Table = workload.resolved.parse().ok()?;
    let own = |(index, table): (usize, &toml::Value)| {
        let (name, text) = (table.get("name")?.as_str()?, table.get("command")?.as_str()?);
        let limits = workload.groups.iter().find(|group| group.name == name)?.spec.limits;
        let limits = Some(limits).filter(|limits| *limits != workload.cluster.limits);
        uses.iter().any(|variable| variable.is_match(text)).then_some((index, limits))
    };
    Some(file.get("group")?.as_array()?.iter().enumerate().filter_map(own).collect())
}
