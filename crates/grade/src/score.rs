//! Converts recorded results to points. A pure function of the rubric, the submissions' names and the
//! records, independent of their order, the machines and the time they took.
//!
//! The points of a check are the share of its repeats that passed. An undecided one earns nothing, and must be reviewed:
//! whatever the reason, the submission itself may have brought it about, as by keeping the machine busy. If no repeat was
//! decided, the check has no points yet.
//!
//! **Confidence interval.** A few repeats say little about a submission. The share of failures is therefore
//! shown with the 95% score interval of Wilson (*Probable Inference, the Law of Succession, and Statistical
//! Inference*, 1927). It contains the observed share, stays within 0 and 1, and never has zero width.

use std::collections::BTreeMap;

use super::journal::KnownResults;
use super::record::{Breakdown, Decision, Mark, Prepared, UnitId, UnitRecord};
use super::rubric::{CheckPoints, Credit, Rubric, RubricItem};

#[derive(Clone, Debug, PartialEq)]
pub struct ClassScore {
    /// The submissions, sorted by name.
    pub submissions: Vec<SubmissionScore>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubmissionScore {
    pub name: String,
    /// Why it could not be graded, if so.
    pub refused: Option<String>,
    /// The rubric's items.
    pub items: Vec<ItemScore>,
    /// Points that were added or taken by hand, each with its note.
    pub added: Vec<(f64, String)>,
    /// The checks whose decision is not used, as they need no review.
    pub lapsed: Vec<String>,
}

/// The scores of an item of a submission.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ItemScore {
    /// The item's name.
    pub name: String,
    /// Whether the student can see it.
    pub visible: bool,
    /// The checks, in the rubric's order.
    pub checks: Vec<CheckScore>,
    /// The workload's other checks that found a violation, which costs no points.
    pub unscored: Vec<String>,
}

/// The score of a check of an item of a submission.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckScore {
    /// The check's name.
    pub check: String,
    /// Maximum points.
    pub of: f64,
    /// Repeats that passed.
    pub passed: u32,
    /// Repeats that failed.
    pub failed: u32,
    /// The subset of `failed` in which the submission did not run, so that the check found no violation.
    pub not_run: u32,
    /// What happened in each of those repeats in which the submission did start.
    pub breakdowns: Vec<Breakdown>,
    /// Whether a run that it passed was invalid for a violation that costs no points.
    pub beside_unscored: bool,
    /// Why the first undecided repeat is so.
    pub why_undecided: Option<String>,
    /// Undecided repeats.
    pub undecided: u32,
    /// Repeats that have not been run yet.
    pub missing: u32,
    /// Repeats that are not run, because they cannot change the points.
    pub skipped: u32,
    /// Whether the submission's program could not be found or unpacked.
    pub unread: bool,
    /// The points; `None`: no repeat was decided yet.
    pub points: Option<f64>,
    /// The note of the person who has decided the points, if one has.
    pub by_hand: Option<String>,
}

impl CheckScore {
    /// The share of decided repeats that failed, with the bounds of its confidence interval.
    pub fn failed_share(&self) -> Option<(f64, f64, f64)> {
        let decided = self.passed + self.failed;
        (decided > 0).then(|| {
            let (low, high) = wilson(self.failed, decided);
            (f64::from(self.failed) / f64::from(decided), low, high)
        })
    }

    /// Whether the check found a violation in at least one repeat.
    pub fn found_something(&self) -> bool {
        self.failed > self.not_run
    }

    /// Whether the submission did not run in any decided repeat.
    pub fn never_ran(&self) -> bool {
        self.not_run > 0 && self.passed == 0 && !self.found_something()
    }

    /// Whether it must be reviewed.
    pub fn needs_review(&self) -> bool {
        self.by_hand.is_none()
            && (self.points.is_none() || self.undecided > 0 || self.missing > 0 || self.unread)
    }

    /// Whether it has lost points, or would have if it had any.
    pub fn is_failed(&self) -> bool {
        if self.by_hand.is_some() { self.points < Some(round(self.of)) } else { self.failed > 0 }
    }
}

impl ItemScore {
    /// Such as `7.5 of 10`. An item of which nothing was decided has no points, which is not the same as 0.
    pub fn shown(&self) -> String {
        let (points, of) = self.points();
        let is_decided = self.checks.iter().any(|check| check.points.is_some());
        format!("{} of {}", if is_decided { show(points) } else { "–".to_owned() }, show(of))
    }

    /// The points, and the maximum.
    pub fn points(&self) -> (f64, f64) {
        let sum = self.checks.iter().map(|check| check.points.unwrap_or_default()).sum();
        (round(sum), round(self.checks.iter().map(|check| check.of).sum()))
    }
}

impl SubmissionScore {
    /// What a student may see of it, and the rest. Points by hand belong to the total, which she sees only without hidden items.
    pub fn by_visibility(&self) -> [SubmissionScore; 2] {
        let sees_total = self.items.iter().all(|item| item.visible);
        [true, false].map(|visible| SubmissionScore {
            items: self.items.iter().filter(|item| item.visible == visible).cloned().collect(),
            name: self.name.clone(),
            refused: self.refused.clone(),
            added: if visible && sees_total { self.added.clone() } else { Vec::new() },
            lapsed: Vec::new(),
        })
    }

    /// The points, and the maximum.
    pub fn points(&self) -> (f64, f64) {
        let (points, of) = self
            .items
            .iter()
            .map(ItemScore::points)
            .fold((0.0, 0.0), |sum, item| (sum.0 + item.0, sum.1 + item.1));
        let added: f64 = self.added.iter().map(|(points, _)| points).sum();
        (round((points + added).min(of).max(0.0)), round(of))
    }

    pub fn has_all_points(&self) -> bool {
        let (points, of) = self.points();
        points >= of
    }

    /// Whether it has failed a check that is worth something.
    pub fn has_failed(&self) -> bool {
        self.items.iter().flat_map(|item| &item.checks).any(|check| check.is_failed() && check.of > 0.0)
    }

    /// Whether it must be reviewed.
    pub fn needs_review(&self) -> bool {
        self.items.iter().flat_map(|item| &item.checks).any(CheckScore::needs_review)
    }
}

/// The bounds of Wilson's 95% score interval for `hits` of `all`, which must not be 0.
pub fn wilson(hits: u32, all: u32) -> (f64, f64) {
    const Z: f64 = 1.959_963_984_540_054;
    let (n, share) = (f64::from(all), f64::from(hits) / f64::from(all));
    let middle = share + Z * Z / (2.0 * n);
    let spread = Z * (share * (1.0 - share) / n + Z * Z / (4.0 * n * n)).sqrt();
    let bound = |value: f64| (value / (1.0 + Z * Z / n)).clamp(0.0, 1.0);
    // The formula is exact here, but floating point is not.
    let low = if hits == 0 { 0.0 } else { bound(middle - spread) };
    let high = if hits == all { 1.0 } else { bound(middle + spread) };
    (low, high)
}

/// Rounds to hundredths of a point, halves away from zero.
pub fn round(points: f64) -> f64 {
    // The offset compensates for floating point errors: 0.125 times 100 may be 12.499….
    (points * 100.0 + 1e-7).round() / 100.0
}

/// Formats points without trailing zeros: `7.5`, `10`.
pub fn show(points: f64) -> String {
    let text = format!("{points:.2}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Scores a class: only the given submissions.
pub fn score(rubric: &Rubric, submissions: &[String], known: &KnownResults) -> ClassScore {
    let names = histories::sorted(submissions.iter().cloned());
    let scored = |name: String| {
        let prepared = known.prepared.get(&name);
        let refused = prepared.and_then(|prepared| prepared.refused.clone());
        let items = rubric.items.iter().map(|item| of_item(item, &name, prepared, &known.units)).collect();
        let mut scored = SubmissionScore { name, refused, items, added: Vec::new(), lapsed: Vec::new() };
        known.decisions.iter().for_each(|decision| decide(&mut scored, decision));
        scored
    };
    ClassScore { submissions: names.into_iter().map(scored).collect() }
}

fn decide(scored: &mut SubmissionScore, Decision { submission, check, points, note }: &Decision) {
    if scored.name != *submission {
        return;
    }
    let Some((item, check)) = check else { return scored.added.push((*points, note.clone())) };
    let mut checks = scored.items.iter_mut().filter(|it| it.name == *item).flat_map(|it| &mut it.checks);
    match checks.find(|it| it.check == *check && it.needs_review()) {
        Some(check) => (check.points, check.by_hand) = (Some(*points), Some(note.clone())),
        None => scored.lapsed.push(format!("{check} in {item}")),
    }
}

fn of_item(
    item: &RubricItem,
    name: &str,
    prepared: Option<&Prepared>,
    units: &BTreeMap<UnitId, UnitRecord>,
) -> ItemScore {
    let refused = prepared.is_some_and(|prepared| prepared.refused.is_some());
    let unread = prepared.is_some_and(|prepared| prepared.review);
    let is_lost = is_lost(item, name, units);
    let check = |wanted: &CheckPoints| {
        let mut score =
            CheckScore { check: wanted.check.clone(), of: wanted.points, unread, ..CheckScore::default() };
        for repeat in 1..=item.repeats {
            let unit = UnitId { submission: name.to_owned(), item: item.name.clone(), repeat };
            let marks = units
                .get(&unit)
                .and_then(|record| record.checks.iter().find(|mark| mark.check == wanted.check));
            score.not_run += u32::from(refused || marks.is_some_and(|mark| mark.not_run));
            if let Some((mark, record)) = marks.zip(units.get(&unit)) {
                score.breakdowns.extend(mark.breakdown);
                score.beside_unscored |= mark.mark == Mark::Passed && !record.unscored.is_empty();
                if mark.mark == Mark::Undecided {
                    score.why_undecided.get_or_insert_with(|| mark.why.clone());
                }
            }
            match marks.map(|mark| mark.mark) {
                _ if refused => score.failed += 1,
                Some(Mark::Passed) => score.passed += 1,
                Some(Mark::Failed) => score.failed += 1,
                Some(Mark::Undecided) => score.undecided += 1,
                None if is_lost => score.skipped += 1,
                None => score.missing += 1,
            }
        }
        score.points = points(&score, item.credit);
        score
    };
    let unscored = runs(item, name, units).flat_map(|record| &record.unscored);
    ItemScore {
        name: item.name.clone(),
        visible: item.visible,
        checks: item.checks.iter().map(check).collect(),
        unscored: histories::sorted(unscored.flat_map(|it| it.finding.checks.clone())),
    }
}

/// The results of a submission's repeats of an item.
pub(super) fn runs<'a>(
    item: &RubricItem,
    submission: &str,
    units: &'a BTreeMap<UnitId, UnitRecord>,
) -> impl Iterator<Item = &'a UnitRecord> + use<'a> {
    let unit = |repeat| UnitId { submission: submission.to_owned(), item: item.name.clone(), repeat };
    units.range(unit(1)..=unit(item.repeats)).map(|(_, record)| record)
}

/// Whether no further repeat can change the points of an item: its credit is all or nothing, and each of its checks has
/// failed. With a share, every repeat counts.
pub fn is_lost(item: &RubricItem, submission: &str, units: &BTreeMap<UnitId, UnitRecord>) -> bool {
    let has_failed = |wanted: &CheckPoints| {
        let mut marks = runs(item, submission, units).flat_map(|record| &record.checks);
        marks.any(|mark| mark.check == wanted.check && mark.mark == Mark::Failed)
    };
    item.credit == Credit::AllOrNothing && item.checks.iter().all(has_failed)
}

/// Whether a run of `item` has failed a check that is worth something.
pub fn costs_points(item: &RubricItem, run: &UnitRecord) -> bool {
    let mut failed = run.checks.iter().filter(|mark| mark.mark == Mark::Failed);
    failed.any(|mark| item.checks.iter().any(|wanted| wanted.check == mark.check && wanted.points > 0.0))
}

fn points(score: &CheckScore, credit: Credit) -> Option<f64> {
    // Later repeats may still change this.
    if score.passed + score.failed == 0 {
        return None;
    }
    let not_passed = score.failed + score.undecided;
    Some(match credit {
        Credit::AllOrNothing if not_passed > 0 => 0.0,
        Credit::AllOrNothing => round(score.of),
        Credit::Share => round(score.of * f64::from(score.passed) / f64::from(score.passed + not_passed)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{CheckMark, JournalLine};
    use crate::rubric::SubmissionRules;
    use proptest::prelude::*;
    use std::time::Duration;

    fn rubric(repeats: u32, credit: Credit) -> Rubric {
        let check = |check: &str, points| CheckPoints { check: check.to_owned(), points };
        let item = RubricItem {
            name: "outage".into(),
            workload: "outage.toml".into(),
            repeats,
            timeout: Duration::from_secs(60),
            tables: vec!["cluster".to_owned()],
            checks: vec![check("convergence", 10.0), check("lww", 5.0)],
            credit,
            visible: true,
            ..Default::default()
        };
        let submission = SubmissionRules {
            node: "{{ dir }}/node".into(),
            build_timeout: Duration::from_secs(60),
            max_size: 1 << 20,
            ..Default::default()
        };
        Rubric {
            name: "Lab".into(),
            about: String::new(),
            seed: 1,
            submission,
            items: vec![item],
            references: Vec::new(),
        }
    }

    fn unit(repeat: u32, marks: [Mark; 2]) -> JournalLine {
        let mark = |check: &str, mark| CheckMark {
            check: check.to_owned(),
            mark,
            not_run: false,
            breakdown: None,
            why: String::new(),
            found: Vec::new(),
        };
        let unit = UnitId { submission: "ann".into(), item: "outage".into(), repeat };
        let checks = vec![mark("convergence", marks[0]), mark("lww", marks[1])];
        JournalLine::Unit(UnitRecord { unit, checks, ..UnitRecord::default() })
    }

    fn scored(records: &[JournalLine], repeats: u32, credit: Credit) -> SubmissionScore {
        let mut known = KnownResults::default();
        records.iter().cloned().for_each(|record| known.add(record));
        score(&rubric(repeats, credit), &["ann".to_owned()], &known).submissions.remove(0)
    }

    #[test]
    fn points_follow_the_decided_repeats() {
        use Mark::{Failed, Passed, Undecided};
        let records = [unit(1, [Passed, Passed]), unit(2, [Failed, Undecided]), unit(3, [Passed, Undecided])];
        let ann = scored(&records, 3, Credit::Share);
        let [convergence, lww] = &ann.items[0].checks[..] else { panic!() };
        assert_eq!((convergence.points, lww.points), (Some(6.67), Some(1.67)));
        assert_eq!((convergence.needs_review(), lww.needs_review()), (false, true));
        assert_eq!((ann.points(), ann.needs_review()), ((8.34, 15.0), true));
        assert_eq!(scored(&records, 3, Credit::AllOrNothing).points(), (0.0, 15.0));
        // An undecided check has no points, and must be reviewed.
        let ann = scored(&[unit(1, [Passed, Undecided])], 1, Credit::Share);
        assert!(ann.needs_review() && ann.items[0].checks[1].points.is_none());
        let none = scored(&[], 2, Credit::Share);
        assert_eq!((none.needs_review(), none.items[0].checks[0].missing), (true, 2));
    }

    #[test]
    fn repeats_without_a_run_need_review_unless_they_cannot_change_the_points() {
        use Mark::{Failed, Passed};
        let open = |marks, credit| {
            let ann = scored(&[unit(1, marks)], 3, credit);
            (ann.items[0].checks[0].missing, ann.items[0].checks[0].skipped, ann.needs_review())
        };
        assert_eq!(open([Failed, Failed], Credit::AllOrNothing), (0, 2, false));
        assert_eq!(open([Failed, Passed], Credit::AllOrNothing), (2, 0, true));
        assert_eq!(open([Failed, Failed], Credit::Share), (2, 0, true));
    }

    #[test]
    fn a_refused_submission_has_no_points() {
        let refused = Prepared {
            submission: "ann".into(),
            refused: Some("the build failed".into()),
            ..Prepared::default()
        };
        let unread = Prepared { review: true, ..refused.clone() };
        let ann = scored(&[JournalLine::Prepared(unread)], 3, Credit::Share);
        assert_eq!((ann.points(), ann.needs_review()), ((0.0, 15.0), true));
        let ann = scored(&[JournalLine::Prepared(refused)], 3, Credit::Share);
        assert_eq!((ann.points(), ann.needs_review()), ((0.0, 15.0), false));
        assert_eq!(ann.items[0].checks[0].failed, 3);
    }

    #[test]
    fn the_interval_matches_known_values_of_wilson() {
        let near = |(low, high): (f64, f64), expected: (f64, f64)| {
            assert!((low - expected.0).abs() < 5e-4 && (high - expected.1).abs() < 5e-4, "{low} {high}");
        };
        near(wilson(0, 10), (0.0, 0.2775));
        near(wilson(1, 10), (0.0179, 0.4042));
        near(wilson(5, 10), (0.2366, 0.7634));
        near(wilson(10, 10), (0.7225, 1.0));
        near(wilson(1, 1), (0.2065, 1.0));
    }

    proptest! {
        #![proptest_config(crate::seeded(256))]

        #[test]
        fn the_interval_contains_the_share(all in 1u32..500, hits in 0u32..500) {
            let hits = hits.min(all);
            let (low, high) = wilson(hits, all);
            let share = f64::from(hits) / f64::from(all);
            prop_assert!(0.0 <= low && low <= share && share <= high && high <= 1.0 && low < high);
        }

        #[test]
        fn the_order_of_records_does_not_matter(marks in prop::collection::vec((0u8..3, 0u8..3), 1..8), turn in 0usize..8, whole: bool) {
            let mark = |number| [Mark::Passed, Mark::Failed, Mark::Undecided][usize::from(number)];
            let mut records: Vec<JournalLine> =
                marks.iter().zip(1..).map(|((one, other), repeat)| unit(repeat, [mark(*one), mark(*other)])).collect();
            let credit = if whole { Credit::AllOrNothing } else { Credit::Share };
            let repeats = u32::try_from(records.len()).unwrap();
            let one = scored(&records, repeats, credit);
            records.rotate_left(turn % marks.len());
            prop_assert_eq!(&one, &scored(&records, repeats, credit));
            for check in &one.items[0].checks {
                prop_assert!(check.points.is_none_or(|points| (0.0..=check.of).contains(&points)));
                let all_passed = check.passed == repeats;
                prop_assert_eq!(all_passed, check.points == Some(check.of));
                prop_assert!(check.undecided == 0 || check.needs_review());
            }
        }
    }
}
