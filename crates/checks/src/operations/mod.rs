//! Judges a history that consists only of operations, such as one of Jepsen's, with the checks of [`OF_OPERATIONS`](crate::OF_OPERATIONS).

mod blind;
mod doubts;
mod judged;
mod maelstrom;
pub(crate) mod result;
pub mod transactions;

pub use self::doubts::Climb;
use self::doubts::Doubts;
pub use self::judged::{Judged, Levels, Rung};
pub use self::result::{order, order_in_run, picture};
use crate::models::Model;
use crate::plain::{self, CheckOptions};
use crate::{Check, CheckResult, find_of_operations, ladder, objects};
use histories::history::Outcome;
use histories::history::calls::Calls;
use histories::history::import::{Format, OtherReading};

/// The check that judges operations alone under this name: a plain one, or that of Maelstrom's `echo` or `kafka`.
pub fn find(name: &str) -> Option<&'static Check> {
    find_of_operations(name).or_else(|| crate::find(maelstrom::find(name)?.name))
}

/// A history of operations, with its model and the other meanings that it may have.
pub struct Operations {
    pub calls: Calls,
    /// The model to check against, or why none could be inferred.
    pub model: Result<Model, String>,
    /// The model that the user asked for.
    pub chosen: Option<Model>,
    pub options: CheckOptions,
    doubts: Doubts,
}

impl Operations {
    /// `readings`: the other ways to read the file. Without a model in `asked`, one is inferred.
    pub fn new(
        mut calls: Calls,
        readings: Vec<OtherReading>,
        format: Option<Format>,
        asked: CheckOptions,
    ) -> Self {
        let mut doubts = Doubts::default();
        let model = match asked.model {
            Some(model) => Ok(model),
            None => Model::infer_read_as(&calls, format)
                .map(|inferred| doubts.of_inferred(&mut calls, inferred.model, inferred.ambiguity)),
        };
        doubts.of_file(&calls, model.clone().ok(), readings);
        let unserved = blind::never_served(&calls);
        let note = unserved.map(|(f, count)| format!("none of {count} operations `{f}` succeeded"));
        calls.notes.extend(note);
        let chosen = asked.model;
        let options = CheckOptions { model: model.clone().ok(), ..asked };
        Operations { calls, model, chosen, options, doubts }
    }

    /// Runs one check. A verdict that rests on a guess about the history's meaning is `unknown`.
    ///
    /// # Errors
    /// The check cannot judge this history.
    pub fn judge(&self, check: &'static Check) -> Result<Judged, String> {
        let Some(plain) = check.plain.map(|plain| plain.check).or_else(|| maelstrom::find(check.name)) else {
            return Err(format!("`{}` needs a history recorded by harness", check.name));
        };
        let mut options = self.options.clone();
        // A check for a single model implies that model.
        if let (None, [only]) = (self.chosen, plain.models) {
            options.model = Some(*only);
        }
        if let Some(model) = options.model
            && !ladder::judges(plain, model)
        {
            let names: Vec<&str> = plain.models.iter().map(|model| model.name()).collect();
            return Err(format!("`{}` judges the model {}, not {model}", check.name, names.join(" or ")));
        }
        let answer = plain::judge(plain, &self.calls, &options)?;
        let result = match self.doubts.of_check(plain, answer.verdict, &self.calls, &options) {
            Some(why) => CheckResult { evidence: answer.evidence, ..CheckResult::unknown(why) },
            None => result::of_operations(answer, &self.calls),
        };
        Ok(Judged { check, options, result })
    }

    /// Decides all levels of the strength ladder.
    ///
    /// # Errors
    /// The history has no model, or the check of a level cannot judge it.
    pub fn levels(&self, climb: Climb) -> Result<Levels, String> {
        self.model.clone()?;
        let mut ladder = climb(&self.calls, &self.options)?;
        let note = self.doubts.of_ladder(&mut ladder, climb, &self.calls, &self.options)?;
        let (verdict, strongest) = (ladder.verdict(), ladder.strongest());
        let failed = ladder.failure().map(|(rung, _)| rung.name);
        let rung = |level: ladder::LevelResult| {
            let judged = level.answer.zip(find_of_operations(level.name)).map(|(answer, check)| Judged {
                check,
                options: self.options.clone(),
                result: result::of_operations(answer, &self.calls),
            });
            Rung { name: level.name, verdict: level.verdict, implied_by: level.implied_by, judged }
        };
        let rungs: Vec<Rung> = ladder.rungs.into_iter().map(rung).collect();
        let failure =
            rungs.iter().find(|rung| Some(rung.name) == failed).and_then(|rung| rung.judged.clone());
        Ok(Levels { verdict, rungs, not_for_model: ladder.not_for_model, strongest, failure, note })
    }

    /// The check for the model's kind of object, which does not depend on the order of operations.
    pub fn check_of_object(&self) -> Option<&'static Check> {
        find_of_operations(plain::of_object(*self.model.as_ref().ok()?)?.name)
    }

    /// The check for these operations, if they have a check but no model.
    pub fn check_without_model(&self) -> Option<&'static Check> {
        self.model.as_ref().err()?;
        find(plain::without_model(&self.calls).or_else(|| maelstrom::of(&self.calls))?.name)
    }

    /// The history without the reads that are not final, and the check for that. `None` unless it is of a counter, a set or
    /// a broadcast.
    pub fn with_final_reads_only(&self) -> Option<(Operations, &'static Check)> {
        let check = self.check_of_object().or_else(|| self.check_without_model());
        let check = check.filter(|check| [objects::SET.name, objects::COUNTER.name].contains(&check.name))?;
        let (mut calls, doubts) = self.doubts.of_final_reads(&self.calls);
        let is_marked = !self.calls.final_reads.is_empty();
        let finals = calls.calls.iter().filter(|call| calls.final_reads.contains(&call.invoke));
        let count = finals.filter(|call| call.outcome == Outcome::Ok).count();
        let which =
            if is_marked { "those that are marked" } else { "the last of each client, after all updates" };
        calls.notes.push(format!("only final reads are judged, which are {which}; {count} completed"));
        let (model, options) = (self.model.clone(), self.options.clone());
        Some((Operations { calls, model, chosen: self.chosen, options, doubts }, check))
    }
}
