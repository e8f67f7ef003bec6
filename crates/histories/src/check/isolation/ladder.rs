//! Where a history stands among all levels.

use super::judge::Judge;
use super::level::Level;
use super::options::Options;
use crate::check::Verdict;
use crate::check::ladder::LevelResult;
use crate::history::transactions::Transactions;

/// Decides all levels, strongest first. One that holds decides those that it implies, and a violated one those that imply it.
///
/// # Errors
/// As [`judge`](super::judge()).
pub fn ladder(history: &Transactions, options: &Options) -> Result<Vec<LevelResult>, String> {
    let mut judge = Judge::new(history, options)?;
    let mut rungs: Vec<LevelResult> = Vec::new();
    for level in Level::ALL {
        let name = level.name();
        let holds =
            |(above, rung): &(Level, &LevelResult)| rung.verdict == Verdict::Valid && above.implies(level);
        let stronger = Level::ALL.into_iter().zip(&rungs).find(holds).map(|(above, _)| above.name());
        if stronger.is_some() {
            rungs.push(LevelResult { name, verdict: Verdict::Valid, implied_by: stronger, answer: None });
            continue;
        }
        // Reserves time for the levels below.
        let answer = judge.in_each_order(level, options.budget.within(options.budget.left() / 2))?;
        for (above, rung) in Level::ALL.into_iter().zip(&mut rungs) {
            if answer.verdict == Verdict::Invalid && rung.verdict == Verdict::Unknown && above.implies(level)
            {
                (rung.verdict, rung.implied_by) = (Verdict::Invalid, Some(name));
            }
        }
        rungs.push(LevelResult { name, verdict: answer.verdict, implied_by: None, answer: Some(answer) });
    }
    Ok(rungs)
}
