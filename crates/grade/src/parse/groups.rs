//! Finds the groups of a workload that run the submission. The others are the instructor's, and must not get its files.

use regex::Regex;

use crate::layout::{self, node_command};
use crate::rubric::{RubricItem, SubmissionRules};
use cluster::sandbox::Limits;
use workload::{Overrides, Workload};

/// Put into the submission's commands, to follow them through variables that use each other.
const MARK: &str = "program-of-the-submission";

#[derive(Default)]
pub(super) struct Owners {
    /// Each table as `--set` names it, with its limits unless it has those of `[cluster]`.
    pub of_submission: Vec<(String, Option<Limits>)>,
    pub instructors_nodes: Vec<String>,
}

/// `None`: the workload does not take the rubric's command, which is reported when the first submission is prepared.
pub(super) fn owners(item: &RubricItem, rules: &SubmissionRules) -> Option<Owners> {
    let marked = format!("{{{{ harness }}}} {MARK}");
    let programs = item.programs.iter().map(|name| format!("{name}={marked}"));
    let overrides = Overrides {
        node: Some(format!("{marked} {}", node_command(rules))),
        vars: programs.chain(item.vars.clone()).collect(),
        ..layout::overrides(rules, item)
    };
    let workload = Workload::load(&item.workload, &overrides).ok()?;
    let names = workload.vars.iter().filter(|(_, value)| value.contains(MARK));
    let uses: Vec<Regex> =
        names.filter_map(|(name, _)| Regex::new(&format!(r"\{{\{{[^}}]*\b{name}\b")).ok()).collect();
    // `workload.groups` has another order than the file.
    let file: toml::Table = workload.resolved.parse().ok()?;
    let runs_submission = |table: &toml::Value| {
        let command = table.get("command").and_then(toml::Value::as_str);
        command.is_some_and(|text| uses.iter().any(|variable| variable.is_match(text)))
    };
    let mut owners = Owners::default();
    for (index, table) in file.get("group")?.as_array()?.iter().enumerate() {
        let name = table.get("name")?.as_str()?;
        let spec = &workload.groups.iter().find(|group| group.name == name)?.spec;
        if runs_submission(table) {
            let limits = Some(spec.limits).filter(|limits| *limits != workload.cluster.limits);
            owners.of_submission.push((format!("group.{index}"), limits));
        } else {
            owners.instructors_nodes.extend(spec.nodes.iter().cloned());
        }
    }
    if owners.of_submission.is_empty() || file.get("cluster").is_some_and(runs_submission) {
        owners.of_submission.insert(0, ("cluster".to_owned(), None));
    } else {
        let is_grouped = |node: &&String| workload.groups.iter().any(|group| group.spec.nodes.contains(node));
        owners
            .instructors_nodes
            .extend(workload.cluster.nodes.iter().filter(|node| !is_grouped(node)).cloned());
    }
    Some(owners)
}
