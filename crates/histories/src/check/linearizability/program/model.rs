//! Speaks the protocol of `docs/guides/own-checkers.md`: asks a program for steps, checks its answers, and remembers them.

use std::collections::VecDeque;

use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::states::States;
use crate::check::budget::Budget;
use crate::check::machine::{NONE, SearchOp};
use crate::history::calls::{Call, Calls, OPEN, ValueId};
use crate::history::hash::{FastMap, FastSet};
use crate::history::syntax::error::{counted, printable};
use crate::history::{Number, Outcome, Value};

/// A line of questions ends once it is this long.
const LINE_BYTES: usize = 16 << 10;
/// Number of lines that are sent before an answer is awaited, so that both sides work at the same time.
const LINES_AHEAD: usize = 4;
/// With this many steps remembered, all are forgotten.
const MAX_STEPS: usize = 3 << 20;
/// States are not collected while they take less, since that also forgets all steps.
const FEW_STATES_BYTES: usize = 64 << 20;
/// Maximum number of next states in one answer.
const MAX_NEXT: usize = 4096;

/// The standard input and output of a program. An error is the program's mistake, as a sentence.
pub trait Dialogue {
    /// Sends a line, which is given without its end. Never blocks.
    fn send(&mut self, line: &str) -> Result<(), String>;
    /// Waits for the next line.
    fn receive(&mut self) -> Result<String, String>;
}

/// The first line of a model.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Greeting {
    initial: Box<RawValue>,
    read_only: Option<Vec<String>>,
    overwrites: Option<Vec<String>>,
}

/// What the model promises of the operations with one name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Promise {
    Nothing,
    ReadOnly,
    Overwrites,
}

/// An operation as the model sees it, or as a proof treats one that it leaves out.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    /// One of the calls of this kind.
    pub(super) call: u32,
    pub(super) form: Form,
    pub(super) promise: Promise,
    /// The state that it results in, if it overwrites and that is known; else [`NONE`].
    result: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Ok,
    Info,
    /// It can do all that these two kinds can. `info` alone would do for most models, but a proof must hold for all.
    Relaxed {
        ok: u32,
        info: u32,
    },
}

/// A step, as a number by which steps of one kind are neighbours.
pub(super) fn question(kind: u32, state: u32) -> u64 {
    u64::from(kind) << 32 | u64::from(state)
}

/// The kind and the state of a [`question`].
pub(super) fn parts(question: u64) -> (u32, u32) {
    ((question >> 32) as u32, question as u32)
}

pub(super) struct Model<'a> {
    dialogue: &'a mut dyn Dialogue,
    pub(super) calls: &'a Calls,
    by_key: bool,
    /// By function.
    promises: Vec<Promise>,
    pub(super) initial: u32,
    pub(super) states: States,
    pub(super) kinds: Vec<Kind>,
    kind_ids: FastMap<u128, u32>,
    /// By call: its kind as recorded and if relaxed; [`NONE`] if it has none so far.
    kinds_of_calls: Vec<[u32; 2]>,
    /// The next state, by [`question`].
    pub(super) steps: FastMap<u64, u32>,
    /// After the first mistake every step is impossible, so that a search ends soon. Its result means nothing.
    pub(super) mistake: Option<String>,
    /// Whether it has found a completed operation impossible in some state.
    pub(super) has_refused: bool,
}

impl<'a> Model<'a> {
    /// Reads the model's first line.
    pub(super) fn new(
        dialogue: &'a mut dyn Dialogue,
        calls: &'a Calls,
        by_key: bool,
    ) -> Result<Self, String> {
        let mut model = Model {
            dialogue,
            calls,
            by_key,
            promises: vec![Promise::Nothing; calls.functions.len()],
            initial: NONE,
            states: States::default(),
            kinds: Vec::new(),
            kind_ids: FastMap::default(),
            kinds_of_calls: Vec::new(),
            steps: FastMap::default(),
            mistake: None,
            has_refused: false,
        };
        // First, as the program is still starting.
        let kind = |(index, call): (u32, &Call)| match call.outcome {
            Outcome::Ok => [model.kind(index, Form::Ok), NONE],
            Outcome::Info => [model.kind(index, Form::Info); 2],
            // It stays without effect in a proof, too: the model knows nothing of failures.
            Outcome::Fail => [NONE; 2],
        };
        model.kinds_of_calls = (0..).zip(&calls.calls).map(kind).collect();
        model.greet()?;
        Ok(model)
    }

    fn greet(&mut self) -> Result<(), String> {
        let line = self.dialogue.receive()?;
        let unexpected = |why: String| {
            let (line, why) = (printable(line.trim_end()), printable(&why));
            format!("the model's first line is `{line}` ({why}); expected {{\"initial\": STATE}}")
        };
        if !line.trim_start().starts_with('{') {
            return Err(unexpected("not an object".into()));
        }
        let greeting: Greeting =
            serde_json::from_str(&line).map_err(|error| unexpected(error.to_string()))?;
        let [read_only, overwrites] =
            [greeting.read_only, greeting.overwrites].map(Option::unwrap_or_default);
        if let Some(both) = read_only.iter().find(|f| overwrites.contains(f)) {
            return Err(format!("the model has `{}` in both `read_only` and `overwrites`", printable(both)));
        }
        let promise = |f: &str| match [&read_only, &overwrites].map(|all| all.iter().any(|name| name == f)) {
            [true, _] => Promise::ReadOnly,
            [_, true] => Promise::Overwrites,
            _ => Promise::Nothing,
        };
        self.promises = self.calls.functions.iter().map(|f| promise(f)).collect();
        for kind in &mut self.kinds {
            kind.promise = self.promises[usize::from(self.calls.calls[kind.call as usize].f)];
        }
        self.initial =
            self.states.intern(&greeting.initial).map_err(|what| format!("the model begins with {what}"))?;
        Ok(())
    }

    /// The distinct kinds of these calls, by their first invocation.
    pub(super) fn kinds_of(&self, order: &[u32]) -> Vec<u32> {
        let mut seen = FastSet::default();
        let all = order.iter().map(|call| self.kinds_of_calls[*call as usize][0]);
        all.filter(|kind| *kind != NONE && seen.insert(*kind)).collect()
    }

    /// The same with those that a proof needs. Only afterwards do the calls have a relaxed [item](Model::item).
    pub(super) fn kinds_for_proof(&mut self, order: &[u32]) -> Vec<u32> {
        let (mut kinds, mut seen) = (Vec::new(), FastSet::default());
        for call in order {
            if let [ok, NONE] = self.kinds_of_calls[*call as usize]
                && ok != NONE
            {
                let info = self.kind(*call, Form::Info);
                self.kinds_of_calls[*call as usize][1] = self.kind(*call, Form::Relaxed { ok, info });
            }
            let both = self.kinds_of_calls[*call as usize].into_iter();
            kinds.extend(both.filter(|kind| *kind != NONE && seen.insert(*kind)));
        }
        kinds
    }

    pub(super) fn kind(&mut self, index: u32, form: Form) -> u32 {
        let call = &self.calls.calls[index as usize];
        let (tag, output) = match form {
            Form::Ok => (0, call.output),
            Form::Info => (1, ValueId::NIL),
            Form::Relaxed { .. } => (2, call.output),
        };
        let record = u128::from(call.input.raw())
            | u128::from(output.raw()) << 32
            | u128::from(if self.by_key { 0 } else { call.key }) << 64
            | u128::from(call.f) << 96
            | tag << 112;
        *self.kind_ids.entry(record).or_insert_with(|| {
            self.kinds.push(Kind {
                call: index,
                form,
                promise: self.promises[usize::from(call.f)],
                result: NONE,
            });
            self.kinds.len() as u32 - 1
        })
    }

    /// A call as input of the search; `None` if it failed.
    pub(super) fn item(&self, index: u32, relaxed: bool) -> Option<SearchOp> {
        let kind = self.kinds_of_calls[index as usize][usize::from(relaxed)];
        let call = &self.calls.calls[index as usize];
        let ret = if self.kinds.get(kind as usize)?.form == Form::Ok { call.ret } else { OPEN };
        Some(SearchOp { invoke: call.invoke, ret, kind, call: index })
    }

    /// The state after an operation, or [`NONE`]; `None` if that has to be [fetched](Model::fetch).
    #[inline]
    pub(super) fn known(&mut self, kind: u32, state: u32) -> Option<u32> {
        if self.mistake.is_some() {
            return Some(NONE);
        }
        self.steps.get(&question(kind, state)).copied().or_else(|| self.derive(kind, state))
    }

    /// The state in which an operation that overwrites has resulted before.
    pub(super) fn result(&self, kind: u32) -> Option<u32> {
        Some(self.kinds[kind as usize].result).filter(|result| *result != NONE)
    }

    /// Puts together a step on a set of states, or of a relaxed operation, from the model's answers.
    fn derive(&mut self, kind: u32, state: u32) -> Option<u32> {
        let Kind { form, promise, .. } = self.kinds[kind as usize];
        let mut next = Vec::new();
        for member in self.states.members(&state) {
            let answer = |kind: u32| self.steps.get(&question(kind, *member));
            match form {
                Form::Relaxed { ok, info } => {
                    next.extend(self.states.members(answer(info)?));
                    // To change nothing it need not take effect, and sets are costly.
                    let matters = |after: &&u32| *after != member || promise == Promise::Overwrites;
                    next.extend(self.states.members(answer(ok)?).iter().filter(matters));
                }
                Form::Ok | Form::Info => next.extend(self.states.members(answer(kind)?)),
            }
        }
        let next = self.states.any_of(&mut next);
        self.steps.insert(question(kind, state), next);
        if promise == Promise::Overwrites {
            self.kinds[kind as usize].result = next;
        }
        Some(next)
    }

    /// Makes these steps [known](Model::known), until the next call. It leaves off once a `budget` is used up.
    pub(super) fn fetch(&mut self, wanted: impl IntoIterator<Item = u64>, budget: Option<&Budget>) {
        if self.steps.len() > MAX_STEPS {
            self.steps.clear();
        }
        let mut questions = Vec::new();
        for (kind, state) in wanted.into_iter().map(parts) {
            let kinds = match self.kinds[kind as usize].form {
                Form::Relaxed { ok, info } => &[ok, info][..],
                Form::Ok | Form::Info => &[kind],
            };
            for member in self.states.members(&state) {
                let all = kinds.iter().map(|kind| question(*kind, *member));
                questions.extend(all.filter(|question| !self.steps.contains_key(question)));
            }
        }
        questions.sort_unstable();
        questions.dedup();
        self.ask(&questions, budget);
    }

    /// Asks for these steps of the model, also for those that are known.
    pub(super) fn ask(&mut self, questions: &[u64], budget: Option<&Budget>) {
        if self.mistake.is_none() {
            self.steps.reserve(questions.len());
            self.mistake = self.exchange(questions, budget).err();
        }
    }

    fn exchange(&mut self, mut questions: &[u64], budget: Option<&Budget>) -> Result<(), String> {
        let (mut sent, mut line) = (VecDeque::new(), String::new());
        loop {
            while !questions.is_empty() && sent.len() < LINES_AHEAD && !budget.is_some_and(Budget::is_over) {
                let (these, rest) = questions.split_at(self.write_line(questions, &mut line));
                self.dialogue.send(&line)?;
                sent.push_back(these);
                questions = rest;
            }
            let Some(these) = sent.pop_front() else { return Ok(()) };
            let reply = self.dialogue.receive()?;
            self.read_line(these, &reply)?;
        }
    }

    /// Writes the first of the questions as a line, and returns how many.
    fn write_line(&self, questions: &[u64], line: &mut String) -> usize {
        line.clear();
        let (mut count, mut last) = (0, None);
        while count < questions.len() && line.len() < LINE_BYTES {
            let (kind, state) = parts(questions[count]);
            if last == Some(kind) {
                line.push(',');
            } else {
                line.push_str(if last.is_none() { "[[" } else { "]],[" });
                self.write_operation(kind, line);
                line.push_str(",[");
            }
            line.push_str(self.states.text(state));
            (count, last) = (count + 1, Some(kind));
        }
        line.push_str("]]]");
        count
    }

    fn write_operation(&self, kind: u32, out: &mut String) {
        let Kind { call, form, .. } = self.kinds[kind as usize];
        let call = &self.calls.calls[call as usize];
        out.push_str("{\"f\":");
        write_text(self.calls.name(call), out);
        if !self.by_key {
            out.push_str(",\"key\":");
            write_value(&self.calls.keys[call.key as usize], out);
        }
        out.push_str(",\"input\":");
        write_value(&self.calls.values.get(call.input), out);
        if form == Form::Ok {
            out.push_str(",\"output\":");
            write_value(&self.calls.values.get(call.output), out);
            out.push_str(",\"type\":\"ok\"}");
        } else {
            out.push_str(",\"output\":null,\"type\":\"info\"}");
        }
    }

    fn read_line(&mut self, questions: &[u64], line: &str) -> Result<(), String> {
        // Go prints an empty list as `null`.
        let answers: Vec<Option<Vec<&RawValue>>> = serde_json::from_str(line).map_err(|error| {
            format!(
                "the model answered `{}` ({}); expected a list with a list of next states for each question, such as [[3],[]]",
                printable(line.trim_end()),
                printable(&error.to_string())
            )
        })?;
        if answers.len() != questions.len() {
            return Err(format!(
                "the model gave {} to a line of {}; expected one for each state of each operation",
                counted(answers.len() as u64, "answer", "answers"),
                counted(questions.len() as u64, "question", "questions")
            ));
        }
        let mut members = Vec::new();
        for (asked, answer) in questions.iter().zip(answers.into_iter().map(Option::unwrap_or_default)) {
            if answer.len() > MAX_NEXT {
                let what = format!("{} next states; expected at most {MAX_NEXT}", answer.len());
                return Err(self.answered(*asked, &what));
            }
            members.clear();
            for state in answer {
                members.push(self.states.intern(state).map_err(|what| self.answered(*asked, &what))?);
            }
            let next = self.states.any_of(&mut members);
            self.remember(*asked, next).map_err(|why| self.answered(*asked, &(self.answer(next) + &why)))?;
        }
        Ok(())
    }

    /// The error says what the answer contradicts.
    fn remember(&mut self, asked: u64, next: u32) -> Result<(), String> {
        if let Some(before) = self.steps.insert(asked, next).filter(|before| *before != next) {
            let before = self.answer(before);
            return Err(format!(
                ", and before with {before}; a step may depend only on the state and the operation"
            ));
        }
        let (kind, state) = parts(asked);
        let Kind { form, promise, result, .. } = self.kinds[kind as usize];
        self.has_refused |= next == NONE && form == Form::Ok;
        match promise {
            Promise::ReadOnly if next != NONE && next != state => {
                Err(", but it has this operation in `read_only`, which never change the state".into())
            }
            Promise::Overwrites if next == NONE => {
                Err(", but it has this operation in `overwrites`, which are possible in every state".into())
            }
            Promise::Overwrites if result != NONE && result != next => Err(format!(
                ", and in another state with {}, but it has this operation in `overwrites`, whose next state is always the same",
                self.answer(result)
            )),
            Promise::Overwrites => {
                self.kinds[kind as usize].result = next;
                Ok(())
            }
            Promise::ReadOnly | Promise::Nothing => Ok(()),
        }
    }

    /// An answer, for a message.
    pub(super) fn answer(&self, next: u32) -> String {
        let texts: Vec<&str> =
            self.states.members(&next).iter().map(|state| self.states.text(*state)).collect();
        format!("[{}]", printable(&texts.join(",")))
    }

    /// The beginning of a message: the model answered a question with `what`.
    pub(super) fn answered(&self, asked: u64, what: &str) -> String {
        let ((kind, state), mut operation) = (parts(asked), String::new());
        self.write_operation(kind, &mut operation);
        let (operation, state) = (printable(&operation), printable(self.states.text(state)));
        format!("the model answered {operation} in the state {state} with {what}")
    }

    pub(super) fn bytes(&self) -> usize {
        self.states.bytes + self.steps.capacity() * 20
    }

    /// If the states take much memory, forgets all steps, and all states but the `live` ones. Returns whether it did.
    pub(super) fn collect_garbage(&mut self, live: impl Iterator<Item = u32>) -> bool {
        if self.states.bytes < FEW_STATES_BYTES {
            return false;
        }
        let results = self.kinds.iter().map(|kind| kind.result).filter(|result| *result != NONE);
        self.states.keep_only(&live.chain(results).chain([self.initial]).collect::<Vec<_>>());
        self.steps.clear();
        true
    }
}

fn write_value(value: &Value, out: &mut String) {
    match value {
        Value::Nil => out.push_str("null"),
        Value::Number(Number::Int(int)) => out.push_str(itoa::Buffer::new().format(*int)),
        Value::Text(text) => write_text(text, out),
        Value::Json(json) => out.push_str(json),
        Value::Bool(_) | Value::Number(_) => out.push_str(&value.to_json().to_string()),
    }
}

fn write_text(text: &str, out: &mut String) {
    match text.bytes().all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\') {
        true => out.extend(["\"", text, "\""]),
        false => out.push_str(&Json::from(text).to_string()),
    }
}
