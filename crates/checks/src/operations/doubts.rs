//! Keeps verdicts from resting on a guess. Where a history may have another meaning, it is judged with that one too, and
//! a verdict that changes is `unknown`. So is `valid` if the history has nothing that could have been wrong.

use super::blind;
use crate::Verdict;
use crate::ladder::{Ladder, LevelResult};
use crate::models::{Ambiguity, Model};
use crate::plain::{self, CheckOptions, PlainCheck, PlainResult};
use histories::history::calls::{Call, Calls, OPEN, ValueId};
use histories::history::import::{OtherReading, with_final_reads_only};
use histories::history::{Outcome, Value};

/// [`climb`](crate::ladder::climb) or [`glance`](crate::ladder::glance).
pub type Climb = fn(&Calls, &CheckOptions) -> Result<Ladder, String>;

const FAILED_CAS: &str = "what a failed compare-and-set means decides here: it saw another value (--model \
                          etcd-cas-register: a violation), or only that it did not happen (--model cas-register)";

/// Another meaning of the history.
struct Doubt {
    /// The history with that meaning, if it differs in more than the model.
    calls: Option<Calls>,
    /// The model of that meaning, if it is another one.
    model: Option<Model>,
    /// The verdict that it can overturn: `valid` if it claims more, `invalid` if less. `None` for either.
    overturns: Option<Verdict>,
    why: &'static str,
}

impl Doubt {
    fn concerns(&self, verdict: Verdict) -> bool {
        verdict != Verdict::Unknown && self.overturns.is_none_or(|overturned| overturned == verdict)
    }

    fn options(&self, options: &CheckOptions) -> CheckOptions {
        CheckOptions { model: self.model.or(options.model), ..options.clone() }
    }
}

/// All reasons to distrust a verdict on one history.
#[derive(Default)]
pub(super) struct Doubts {
    others: Vec<Doubt>,
    /// Why no violation counts: the answers may not have been recorded.
    unrecorded: Option<&'static str>,
    /// Why no check could have found anything.
    blind: Option<&'static str>,
    /// Whether a failed compare-and-set is taken to have seen another value only if it answered `false`.
    only_false_observes: bool,
}

impl Doubts {
    /// Takes the meaning of an inferred model that the history shows, which may change both. Returns the model.
    pub(super) fn of_inferred(
        &mut self,
        calls: &mut Calls,
        model: Model,
        ambiguity: Option<Ambiguity>,
    ) -> Model {
        let answered_false = calls.values.find(&Value::Bool(false)).is_some_and(|no| {
            calls.calls.iter().any(|call| call.outcome == Outcome::Fail && call.output == no)
        });
        let doubt = |calls, model, overturns, why| Doubt { calls, model, overturns: Some(overturns), why };
        match (model, ambiguity) {
            (Model::EtcdCasRegister, _) => {
                let weaker = without_unexplained_failures(calls);
                self.others
                    .extend(weaker.map(|calls| doubt(Some(calls), None, Verdict::Invalid, FAILED_CAS)));
            }
            // `false` says that the register had another value, which only etcd's model takes into account.
            (Model::CasRegister, _) if answered_false => {
                self.only_false_observes = true;
                if let Some(explained) = without_unexplained_failures(calls) {
                    *calls = explained;
                }
                if let Some(Ambiguity { why, .. }) = ambiguity {
                    self.others.push(doubt(Some(without_reads_of_nil(calls)), None, Verdict::Invalid, why));
                }
                return Model::EtcdCasRegister;
            }
            (_, Some(Ambiguity { stricter: None, why })) => self.unrecorded = Some(why),
            (_, Some(Ambiguity { stricter, why })) => {
                self.others.push(doubt(without_unexplained_failures(calls), stricter, Verdict::Valid, why));
            }
            (_, None) => {}
        }
        model
    }

    /// Adds the other readings of the file, and finds whether the history has anything to judge.
    pub(super) fn of_file(&mut self, calls: &Calls, model: Option<Model>, readings: Vec<OtherReading>) {
        let stricter = self.others.iter().find_map(|doubt| doubt.model);
        self.blind = blind::why(calls, stricter.or(model));
        for OtherReading { mut calls, why, .. } in readings {
            if self.only_false_observes {
                calls = without_unexplained_failures(&calls).unwrap_or(calls);
            }
            self.others.push(Doubt { calls: Some(calls), model: None, overturns: None, why });
        }
    }

    /// The history with its final reads alone, and the reasons to distrust a verdict on that.
    pub(super) fn of_final_reads(&self, calls: &Calls) -> (Calls, Doubts) {
        let (calls, other) = with_final_reads_only(calls);
        let reduced = |doubt: &Doubt| {
            Some(Doubt { calls: Some(with_final_reads_only(doubt.calls.as_ref()?).0), ..*doubt })
        };
        let mut doubts =
            Doubts { others: self.others.iter().filter_map(reduced).collect(), ..Doubts::default() };
        doubts.of_file(&calls, None, Vec::from_iter(other));
        (calls, doubts)
    }

    /// Why the verdict `found` of one check cannot be trusted.
    pub(super) fn of_check(
        &self,
        check: &PlainCheck,
        found: Verdict,
        calls: &Calls,
        options: &CheckOptions,
    ) -> Option<&'static str> {
        let differs = |doubt: &&Doubt| {
            let other = plain::judge(check, doubt.calls.as_ref().unwrap_or(calls), &doubt.options(options));
            other.is_ok_and(|other| other.verdict != found)
        };
        self.at_once(found).or_else(|| {
            self.others.iter().filter(|doubt| doubt.concerns(found)).find(differs).map(|doubt| doubt.why)
        })
    }

    /// Makes each level `unknown` whose verdict cannot be trusted. Returns the first reason, if there was one.
    pub(super) fn of_ladder(
        &self,
        ladder: &mut Ladder,
        climb: Climb,
        calls: &Calls,
        options: &CheckOptions,
    ) -> Result<Option<&'static str>, String> {
        let mut reasons = Vec::new();
        for rung in &mut ladder.rungs {
            reasons.extend(self.at_once(rung.verdict).inspect(|why| retract(rung, why)));
        }
        for doubt in &self.others {
            if !ladder.rungs.iter().any(|rung| doubt.concerns(rung.verdict)) {
                continue;
            }
            let other = climb(doubt.calls.as_ref().unwrap_or(calls), &doubt.options(options))?;
            if doubt.concerns(Verdict::Valid) && ladder.doubt(&other, doubt.why) {
                reasons.push(doubt.why);
            }
            for (rung, other) in ladder.rungs.iter_mut().zip(&other.rungs) {
                if rung.verdict == Verdict::Invalid
                    && doubt.concerns(rung.verdict)
                    && other.verdict != rung.verdict
                {
                    retract(rung, doubt.why);
                    reasons.push(doubt.why);
                }
            }
        }
        Ok(reasons.first().copied())
    }

    /// Why this verdict cannot be trusted, whatever another meaning gives.
    fn at_once(&self, verdict: Verdict) -> Option<&'static str> {
        match verdict {
            Verdict::Valid => self.blind,
            Verdict::Invalid => self.unrecorded,
            Verdict::Unknown => None,
        }
    }
}

fn retract(rung: &mut LevelResult, why: &str) {
    (rung.verdict, rung.implied_by, rung.answer) = (Verdict::Unknown, None, Some(PlainResult::unknown(why)));
}

/// The history in which a compare-and-set that failed without answering `false` observed nothing; `None` if there is
/// no such operation.
fn without_unexplained_failures(calls: &Calls) -> Option<Calls> {
    let is_unexplained = |call: &Call| {
        call.outcome == Outcome::Fail && call.output == ValueId::NIL && calls.name(call) == "cas"
    };
    let mut other = calls.calls.iter().any(is_unexplained).then(|| calls.clone())?;
    let error = other.values.intern(Value::Text("error".into()));
    other.calls.iter_mut().filter(|call| is_unexplained(call)).for_each(|call| call.output = error);
    Some(other)
}

/// The history in which the value of each read of nil is unknown.
fn without_reads_of_nil(calls: &Calls) -> Calls {
    let mut other = calls.clone();
    for call in &mut other.calls {
        if call.output == ValueId::NIL && matches!(calls.name(call), "read" | "get") {
            (call.outcome, call.ret) = (Outcome::Info, OPEN);
        }
    }
    other
}
