//! What many submissions of a class fail.

use std::cmp::Reverse;

use crate::score::{ClassScore, ItemScore, SubmissionScore};

/// Shown in place of the check's name if a submission did not run.
pub(super) const NOT_RUN: &str = "does not run";

/// All that exactly the same submissions fail. One bug usually costs many checks, which would otherwise crowd out the next bug.
pub(super) struct Common<'c> {
    /// Such as `item: check`, in the rubric's order.
    pub names: Vec<String>,
    pub failing: Vec<&'c str>,
    /// For how many submissions the first of them was decided.
    pub decided: usize,
}

impl Common<'_> {
    pub fn title(&self) -> String {
        match self.names.len() - 1 {
            0 => self.names[0].clone(),
            others => format!("{} (and {others} more)", self.names[0]),
        }
    }
}

/// Most failures first. A submission that did not run is counted once for that, not for each check.
pub(super) fn failures<'c>(class: &'c ClassScore) -> Vec<Common<'c>> {
    let mut found: Vec<Common> = Vec::new();
    let mut add = |name: String, among: &[&'c SubmissionScore], fails: &dyn Fn(&SubmissionScore) -> bool| {
        let failing: Vec<&str> = among.iter().filter(|it| fails(it)).map(|it| it.name.as_str()).collect();
        match found.iter_mut().find(|known| known.failing == failing) {
            Some(known) => known.names.push(name),
            None if failing.is_empty() => {}
            None => found.push(Common { names: vec![name], failing, decided: among.len() }),
        }
    };
    let is_idle = |item: &ItemScore| item.checks.iter().all(|it| it.never_ran() && it.breakdowns.is_empty());
    let mut running = Vec::from_iter(&class.submissions);
    add(NOT_RUN.to_owned(), &running, &|it| it.items.iter().all(is_idle));
    running.retain(|it| !it.items.iter().all(is_idle));
    for words in histories::sorted(running.iter().flat_map(|it| breakdowns(it))) {
        add(words.to_owned(), &running, &|it| breakdowns(it).any(|own| own == words));
    }
    for (at, item) in running.iter().take(1).flat_map(|first| &first.items).enumerate() {
        add(format!("{}: {NOT_RUN}", item.name), &running, &|it| is_idle(&it.items[at]));
        for (place, check) in item.checks.iter().enumerate() {
            let mut decided = running.clone();
            decided.retain(|it| {
                it.items[at].checks[place].points.is_some() && !it.items[at].checks[place].never_ran()
            });
            add(format!("{}: {}", item.name, check.check), &decided, &|it| {
                it.items[at].checks[place].found_something()
            });
        }
    }
    found.sort_by_key(|common| Reverse(common.failing.len()));
    found
}

fn breakdowns(scored: &SubmissionScore) -> impl Iterator<Item = &'static str> {
    scored.items.iter().flat_map(|item| &item.checks).flat_map(|check| &check.breakdowns).map(|it| it.words())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::score::CheckScore;

    #[test]
    fn one_submission_that_fails_everything_takes_one_row_after_what_many_fail() {
        let scored = |(name, fails): (&str, &str)| {
            let check = |check: char| {
                let failed = u32::from(fails.contains(check));
                CheckScore {
                    check: check.into(),
                    failed,
                    passed: 1 - failed,
                    points: Some(0.0),
                    ..Default::default()
                }
            };
            let item = ItemScore {
                name: "x".into(),
                checks: "abcd".chars().map(check).collect(),
                ..Default::default()
            };
            SubmissionScore { name: name.into(), items: vec![item], ..Default::default() }
        };
        let class =
            ClassScore { submissions: [("ada", "abcd"), ("bob", "c"), ("eve", "")].map(scored).into() };
        let rows = Vec::from_iter(
            failures(&class).iter().map(|it| format!("{} {}", it.title(), it.failing.join("+"))),
        );
        assert_eq!(rows, ["x: c ada+bob", "x: a (and 2 more) ada"]);
    }
}
