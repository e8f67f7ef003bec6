//! Histories that consist only of operations: read as [`Calls`], checked by the plain checks.

use std::fmt::Write as _;

use serde_json::{Map, Value as Json, json};

use super::doubts::Doubts;
use super::file_results::FileResults;
use super::{Args, Input};
use crate::check::ladder::{self, Ladder};
use crate::check::models::{Initial, Model};
use crate::check::plain::{self, CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::check::start;
use crate::check::{CheckMode, Verdict};
use crate::history::History;
use crate::history::calls::Calls;
use crate::history::import::{self, Format};
use crate::report::plain::{self as shown, PlainCheckRun};
use crate::report::style::{Style, one_line};

/// The most characters of an error that may quote a value of the history.
const MAX_QUOTED: usize = 500;

/// A history of operations, with its model.
pub(super) struct Foreign {
    name: String,
    calls: Calls,
    format: Option<Format>,
    chosen: Option<Model>,
    /// The model to check against, or why none could be inferred.
    model: Result<Model, String>,
    doubts: Doubts,
    check_options: CheckOptions,
}

impl Foreign {
    /// Reads a file.
    pub(super) fn read(args: &Args, file: &Input, format: Option<Format>) -> Result<Self, String> {
        let name = one_line(&file.name().display().to_string(), usize::MAX);
        let options = import::Options { format, keyed: None };
        let (mut calls, readings) = import::read_ordered(file.read()?, file.name(), options, args.order)
            .map_err(|error| error.to_string())?;
        let mut doubts = Doubts::default();
        let model = match args.model {
            Some(model) => Ok(model),
            None => Model::infer_read_as(&calls, format)
                .map(|inferred| doubts.of_inferred(&mut calls, inferred.model, inferred.ambiguity)),
        };
        doubts.of_file(&calls, model.clone().ok(), readings);
        let check_options = CheckOptions {
            model: model.clone().ok(),
            initial: args.initial.clone().unwrap_or_default(),
            budget: args.budget(),
        };
        Ok(Foreign { name, calls, format, chosen: args.model, model, doubts, check_options })
    }

    /// Applies what the recorded history knows about these operations.
    pub(super) fn follow(&mut self, history: &History) {
        self.calls.follow(history);
    }

    /// The heading for this file.
    pub(super) fn head(&self, style: &Style) -> String {
        let count = self.calls.calls.len();
        let plural = if count == 1 { "operation" } else { "operations" };
        let format = self.format.map_or("unknown format", Format::name);
        let mut text = format!("{}: {count} {plural} ({format})\n", style.text(&self.name));
        text.push_str(&self.model_line(style));
        for note in &self.calls.notes {
            let _ = writeln!(text, "{}", style.wrap(&format!("note: {note}"), 2));
        }
        text.push('\n');
        text
    }

    pub(super) fn model_line(&self, style: &Style) -> String {
        let Ok(model) = &self.model else { return String::new() };
        let mut line = format!("model: {model}");
        if self.chosen.is_none() {
            line.push_str(", inferred from the operations; --model chooses another");
        }
        let register = matches!(model, Model::Register | Model::CasRegister | Model::EtcdCasRegister);
        match &self.check_options.initial {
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
        style.wrap(&line, 2) + "\n"
    }

    /// Fields of the file's JSON object.
    pub(super) fn facts(&self) -> Map<String, Json> {
        let mut facts = Map::new();
        facts.insert("format".into(), json!(self.format.map(Format::name)));
        facts.insert("model".into(), json!(self.model.as_ref().ok().map(|model| model.name())));
        facts.insert("operations".into(), json!(self.calls.calls.len()));
        facts.insert("notes".into(), json!(self.calls.notes));
        facts
    }

    /// Runs the named checks and adds their results.
    pub(super) fn add_checks(
        &self,
        names: &[String],
        judged: &mut FileResults,
        style: &Style,
    ) -> Result<(), String> {
        let checks = names.iter().filter_map(|name| plain::find(name));
        let runs = checks.map(|check| self.run(check)).collect::<Result<Vec<_>, _>>()?;
        let found = self.add_runs(runs, judged, style);
        judged.verdict = judged.verdict.max(found);
        Ok(())
    }

    /// Adds the results of checks; returns the worst verdict.
    fn add_runs(&self, runs: Vec<PlainCheckRun>, judged: &mut FileResults, style: &Style) -> Verdict {
        let mut worst = Verdict::Valid;
        for run in &runs {
            worst = worst.max(run.answer.verdict);
            judged.checks.push(self.check_json(run.check.name, run.question.model, &run.answer));
        }
        if !runs.is_empty() {
            judged.text.push_str(&shown::checks(&runs, &self.calls, style));
        }
        worst
    }

    fn run(&self, check: &'static PlainCheck) -> Result<PlainCheckRun, String> {
        let mut options = self.check_options.clone();
        // A check for a single model implies that model.
        if let (None, [only]) = (self.chosen, check.models) {
            options.model = Some(*only);
        }
        if let Some(model) = options.model
            && !ladder::judges(check, model)
        {
            let names: Vec<&str> = check.models.iter().map(|model| model.name()).collect();
            return Err(format!(
                "{}: `{}` judges the model {}, not {model}{}",
                self.name,
                check.name,
                names.join(" or "),
                self.hint()
            ));
        }
        let mut answer = plain::judge(check, &self.calls, &options).map_err(|why| self.unsuitable(&why))?;
        if let Some(why) = self.doubts.of_check(check, answer.verdict, &self.calls, &options) {
            answer = PlainResult { evidence: answer.evidence, ..PlainResult::unknown(why) };
        }
        Ok(PlainCheckRun { check, question: options, answer })
    }

    fn unsuitable(&self, why: &str) -> String {
        format!("{}: {}{}", self.name, one_line(why, MAX_QUOTED), self.hint())
    }

    /// A suggestion for when the model is wrong.
    fn hint(&self) -> String {
        match self.chosen {
            None => format!("; --model chooses one of {}", Model::NAMES.join(", ")),
            Some(_) => String::new(),
        }
    }

    /// Checks all levels of the ladder and adds the result. Returns the verdict of the strongest level.
    pub(super) fn add_ladder(&self, judged: &mut FileResults, style: &Style) -> Result<Verdict, String> {
        if let Err(why) = &self.model {
            return Err(self.unsuitable(why));
        }
        let (calls, options) = (&self.calls, &self.check_options);
        let mut ladder = ladder::climb(calls, options).map_err(|why| self.unsuitable(&why))?;
        if let Some(why) =
            self.doubts.of_ladder(&mut ladder, calls, options).map_err(|why| self.unsuitable(&why))?
        {
            judged.more.insert("note".into(), json!(why));
        }
        judged.text.push_str(&shown::ladder(&ladder, &self.calls, &self.check_options, style));
        judged.more.insert("ladder".into(), self.ladder_json(&ladder));
        judged.more.insert("strongest".into(), json!(ladder.strongest()));
        Ok(ladder.verdict())
    }

    /// Adds the check for the kind of object, if there is one. It finds violations that do not depend on the order of
    /// operations, such as an element listed twice in a set. If its verdict is unknown, that of the ladder stands.
    pub(super) fn add_object(&self, judged: &mut FileResults, style: &Style) -> Result<(), String> {
        let Some(check) = self.model.as_ref().ok().and_then(|model| plain::of_object(*model)) else {
            return Ok(());
        };
        let found = self.add_runs(vec![self.run(check)?], judged, style);
        judged.verdict = judged.verdict.max(if found == Verdict::Invalid { found } else { Verdict::Valid });
        Ok(())
    }

    /// Checks a history of objects that have a check but no model. Returns false if it is not one.
    pub(super) fn add_without_model(&self, judged: &mut FileResults, style: &Style) -> Result<bool, String> {
        let Some(check) = self.model.as_ref().err().and_then(|_| plain::without_model(&self.calls)) else {
            return Ok(false);
        };
        judged.verdict = self.add_runs(vec![self.run(check)?], judged, style);
        Ok(true)
    }

    /// Adds a hint if the violation depends on the initial value, which is not known.
    pub(super) fn add_start(&self, judged: &mut FileResults, style: &Style) {
        if judged.verdict != Verdict::Invalid {
            return;
        }
        let Some(initial) = start::suggest(&self.calls, &self.check_options) else { return };
        let hint = format!("With --initial {initial} it is linearizable.");
        let _ = writeln!(judged.text, "\n{}", style.wrap(&hint, 2));
        judged.more.insert("hint".into(), json!(hint));
    }

    fn ladder_json(&self, ladder: &Ladder) -> Json {
        let rungs = ladder.rungs.iter().map(|rung| {
            let model = self.check_options.model;
            let found = rung.answer.as_ref().map(|answer| self.check_json(rung.name, model, answer));
            json!({
                "name": rung.name,
                "verdict": rung.verdict,
                "implied_by": rung.implied_by,
                "check": found,
            })
        });
        rungs.collect()
    }

    fn check_json(&self, name: &str, model: Option<Model>, answer: &PlainResult) -> Json {
        let violations: Vec<Json> = answer.proofs.iter().map(|proof| self.violation_json(proof)).collect();
        json!({
            "name": name,
            "mode": CheckMode::Required,
            "model": model.map(Model::name),
            "verdict": answer.verdict,
            "reason": answer.reason,
            "evidence": answer.evidence,
            "violations": violations,
            "violations_total": answer.total,
            "excused": 0,
            "stats": answer.stats,
        })
    }

    /// The fields of a violation of a recorded run, and those that only plain checks have.
    fn violation_json(&self, proof: &PlainViolation) -> Json {
        let positions = |indices: &[u32]| -> Vec<u32> {
            indices.iter().filter_map(|index| Some(self.calls.calls.get(*index as usize)?.invoke)).collect()
        };
        let described: Vec<String> = proof
            .ops
            .iter()
            .filter_map(|index| Some(self.calls.describe(self.calls.calls.get(*index as usize)?)))
            .collect();
        let mut violation = json!({
            "kind": proof.kind,
            "nodes": [],
            "story": proof.story,
            "cause": "",
            "ops": positions(&proof.ops),
            "faults": [],
            "minimal": proof.minimal,
            "told": described,
            "context": positions(&proof.context),
            "states": proof.states,
        });
        if let (Some(violation), false) = (violation.as_object_mut(), proof.key.is_nil()) {
            let key = match proof.key.to_json() {
                Json::String(key) => key,
                other => other.to_string(),
            };
            violation.insert("key".into(), Json::String(key));
        }
        violation
    }
}
