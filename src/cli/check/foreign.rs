//! Reads the operations of a history for the plain checks, and shows what these find.

use std::fmt::Write as _;

use serde_json::{Map, Value as Json, json};

use super::file_results::{FileResults, rung_json};
use super::{Args, Input};
use checks::models::{Initial, Model};
use checks::operations::{Operations, Rung};
use checks::plain::CheckOptions;
use checks::{Check, Verdict, ladder, start};
use histories::history::History;
use histories::history::calls::Calls;
use histories::history::import::{self, Format};
use reports::plain as shown;
use reports::style::{Style, one_line};

/// The most characters of an error that may quote a value of the history.
const MAX_QUOTED: usize = 500;

/// A file, read as operations.
pub(super) struct Foreign {
    name: String,
    format: Option<Format>,
    operations: Operations,
}

impl Foreign {
    /// Reads a file.
    pub(super) fn read(args: &Args, file: &Input, format: Option<Format>) -> Result<Self, String> {
        let name = one_line(&file.name().display().to_string(), usize::MAX);
        let options = import::Options { format, keyed: None };
        let (calls, readings) = import::read_ordered(file.read()?, file.name(), options, args.order)
            .map_err(|error| error.to_string())?;
        let asked = CheckOptions {
            model: args.model,
            initial: args.initial.clone().unwrap_or_default(),
            budget: args.budget(),
        };
        Ok(Foreign { name, format, operations: Operations::new(calls, readings, format, asked) })
    }

    /// The same file with its final reads alone, and their check; `None` if it is of no counter, set or broadcast.
    pub(super) fn with_final_reads_only(&self) -> Option<(Self, &'static Check)> {
        let (operations, check) = self.operations.with_final_reads_only()?;
        Some((Foreign { name: self.name.clone(), format: self.format, operations }, check))
    }

    /// Applies what the recorded history knows about these operations.
    pub(super) fn follow(&mut self, history: &History) {
        self.operations.calls.follow(history);
    }

    /// Says of a file of transactions why it is not placed among the isolation levels.
    pub(super) fn note_no_isolation(&mut self, why: &str) {
        if self.operations.model == Ok(Model::MultiRegister) {
            let note = format!("isolation levels are not judged: {}", one_line(why, MAX_QUOTED));
            self.operations.calls.notes.push(note);
        }
    }

    pub(super) fn into_calls(self) -> Calls {
        self.operations.calls
    }

    /// Adds the heading for this file.
    pub(super) fn add_head(&self, judged: &mut FileResults, style: &Style) {
        judged.add_head(&self.name, self.format, &self.operations.calls, self.model_line(), style);
    }

    pub(super) fn model_line(&self) -> Option<String> {
        let model = self.operations.model.as_ref().ok()?;
        let mut line = format!("model: {model}");
        if self.operations.chosen.is_none() {
            line.push_str(", inferred from the operations; --model chooses another");
        }
        let register = matches!(model, Model::Register | Model::CasRegister | Model::EtcdCasRegister);
        match &self.operations.options.initial {
            Initial::Default if register => line.push_str("; initial value nil, --initial chooses another"),
            Initial::Default if *model == Model::MultiRegister => {
                line.push_str("; initial values nil, --initial x=0,y=0 chooses others");
            }
            Initial::Default => {}
            Initial::Value(value) if value.is_nil() => line.push_str("; initial value nil"),
            Initial::Value(value) => {
                let _ = write!(line, "; initial value {value}");
            }
            Initial::Registers(registers) => {
                let each = registers.iter().map(|(name, value)| format!("{name}={value}"));
                let _ = write!(line, "; initial values {}", each.collect::<Vec<_>>().join(","));
            }
        }
        Some(line)
    }

    /// Fields of the file's JSON object.
    pub(super) fn facts(&self) -> Map<String, Json> {
        let mut facts = Map::new();
        facts.insert("format".into(), json!(self.format.map(Format::name)));
        facts.insert("model".into(), json!(self.operations.model.as_ref().ok().map(|model| model.name())));
        facts.insert("operations".into(), json!(self.operations.calls.calls.len()));
        facts.insert("notes".into(), json!(self.operations.calls.notes));
        facts
    }

    /// Runs the checks and adds their results.
    pub(super) fn add_checks(
        &self,
        checks: &[&'static Check],
        judged: &mut FileResults,
        style: &Style,
    ) -> Result<(), String> {
        let runs = checks.iter().map(|check| self.operations.judge(check));
        let runs = runs.collect::<Result<Vec<_>, _>>().map_err(|why| self.unsuitable(&why))?;
        judged.add_results(runs, &self.operations.calls, style);
        Ok(())
    }

    /// Adds what is checked if no check is named: the ladder and the check for the kind of object, or the only check of
    /// objects that have no model.
    pub(super) fn add_usual(
        &self,
        args: &Args,
        judged: &mut FileResults,
        style: &Style,
    ) -> Result<(), String> {
        if let Some(check) = self.operations.check_without_model() {
            return self.add_checks(&[check], judged, style);
        }
        let of_ladder = self.add_ladder(args, judged, style)?;
        // This finds violations that do not depend on the order of operations, such as an element listed twice in a set.
        // If its verdict is unknown, that of the ladder stands.
        self.add_checks(self.operations.check_of_object().as_slice(), judged, style)?;
        if judged.verdict != Verdict::Invalid {
            judged.verdict = of_ladder;
        }
        Ok(())
    }

    fn unsuitable(&self, why: &str) -> String {
        format!("{}: {}{}", self.name, one_line(why, MAX_QUOTED), self.hint())
    }

    /// A suggestion for when the model is wrong.
    fn hint(&self) -> String {
        match self.operations.chosen {
            None => format!("; --model chooses one of {}", Model::NAMES.join(", ")),
            Some(_) => String::new(),
        }
    }

    /// Checks all levels of the ladder and adds the result. Returns the verdict of the strongest level.
    pub(super) fn add_ladder(
        &self,
        args: &Args,
        judged: &mut FileResults,
        style: &Style,
    ) -> Result<Verdict, String> {
        let climb = if args.ladder { ladder::climb } else { ladder::glance };
        let levels = self.operations.levels(climb).map_err(|why| self.unsuitable(&why))?;
        if let Some(why) = levels.note {
            judged.more.insert("note".into(), json!(why));
        }
        judged.text.push_str(&shown::ladder(
            &levels,
            &self.operations.calls,
            self.operations.options.model,
            style,
        ));
        let is_open = |rung: &Rung| rung.verdict == Verdict::Unknown && rung.name != "eventual";
        if !args.ladder && levels.rungs.iter().skip(1).any(is_open) {
            judged.remark("--ladder takes the time to decide the weaker levels.".to_owned(), style);
        }
        judged.more.insert("ladder".into(), levels.rungs.iter().map(rung_json).collect());
        judged.more.insert("strongest".into(), json!(levels.strongest));
        judged.found.model = self.operations.options.model;
        Ok(judged.found.levels.insert(levels).verdict)
    }

    /// Adds a hint if the violation depends on the initial value, which is not known.
    pub(super) fn add_start(&self, judged: &mut FileResults, style: &Style) {
        if judged.verdict != Verdict::Invalid {
            return;
        }
        let Some(initial) = start::suggest(&self.operations.calls, &self.operations.options) else { return };
        let hint = format!("With --initial {initial} it is linearizable.");
        judged.more.insert("hint".into(), json!(hint));
        judged.remark_apart(hint, style);
    }
}
