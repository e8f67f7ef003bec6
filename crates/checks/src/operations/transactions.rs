//! Judges a history of transactions by its isolation levels.

use super::blind::NOTHING_WRITTEN;
use super::judged::{Judged, Levels, Rung};
use super::result::of_transactions;
use crate::isolation::{self, Level, Options};
use crate::models::Model;
use crate::plain::{CheckOptions, PlainResult};
use crate::{Verdict, catch_panic, find_of_operations};
use histories::history::transactions::Transactions;

/// Decides one level.
///
/// # Errors
/// The initial values do not fit the history.
pub fn level(history: &Transactions, level: Level, options: &Options) -> Result<Judged, String> {
    let answer = catch_panic(level.name(), || isolation::judge(history, level, options))
        .unwrap_or_else(|why| Ok(PlainResult::unknown(why)))?;
    judged(history, level.name(), answer, options).ok_or_else(|| format!("there is no check `{level}`"))
}

/// Decides all levels.
///
/// # Errors
/// As [`level`].
pub fn levels(history: &Transactions, options: &Options) -> Result<Levels, String> {
    let mut rungs: Vec<Rung> = Vec::new();
    for rung in catch_panic("of isolation", || isolation::ladder(history, options))?? {
        let judged = rung.answer.and_then(|answer| judged(history, rung.name, answer, options));
        let rung = Rung { name: rung.name, verdict: rung.verdict, implied_by: rung.implied_by, judged };
        rungs.push(match is_blind(history, rung.verdict) {
            true => Rung { verdict: Verdict::Unknown, implied_by: None, ..rung },
            false => rung,
        });
    }
    let is_strongest = |rung: &&Rung| rung.verdict == Verdict::Valid && rung.implied_by.is_none();
    Ok(Levels {
        verdict: rungs.first().map_or(Verdict::Unknown, |rung| rung.verdict),
        strongest: rungs.iter().filter(is_strongest).map(|rung| rung.name).collect(),
        failure: to_show(&rungs).cloned(),
        not_for_model: Vec::new(),
        note: None,
        rungs,
    })
}

/// The strongest violated level whose proofs also show why the weakest one is violated.
fn to_show(rungs: &[Rung]) -> Option<&Judged> {
    let own = rungs.iter().filter_map(|rung| rung.judged.as_ref());
    let mut violated = own.filter(|judged| judged.result.verdict == Verdict::Invalid);
    let worst = violated.clone().next_back()?.result.violations.first()?.kind;
    violated.find(|judged| judged.result.violations.iter().any(|violation| violation.kind == worst))
}

/// Whether the verdict is `valid` only because there was nothing to read.
fn is_blind(history: &Transactions, verdict: Verdict) -> bool {
    verdict == Verdict::Valid && !history.shows_a_write()
}

fn judged(history: &Transactions, name: &str, mut answer: PlainResult, options: &Options) -> Option<Judged> {
    if is_blind(history, answer.verdict) {
        (answer.verdict, answer.reason) = (Verdict::Unknown, Some(NOTHING_WRITTEN.to_owned()));
    }
    let options = CheckOptions {
        model: Some(Model::MultiRegister),
        initial: options.initial.clone(),
        budget: options.budget,
    };
    Some(Judged { check: find_of_operations(name)?, options, result: of_transactions(answer, history) })
}
