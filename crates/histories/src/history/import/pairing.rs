//! Converts events to calls: pairs each completion with its invocation, and reports contradictions.

use serde_json::Value as Json;

use super::clients::{NAMED, Names};
use super::echo::contradiction;
use super::event::{Actor, Event, EventType, NO_FUNCTION};
use super::order::{Order, Time, Times};
use super::outcomes::{failure_of_cas, failure_of_write, is_refusal};
use super::reading::OtherReading;
use super::steps::{steps, with_reads_of_nil};
use super::tuples::Tuples;
use crate::history::calls::{Call, Calls, OPEN, ValueId};
use crate::history::op::{returns_input, single_copy_name};
use crate::history::open::{Invoked, OpenOps, Unpaired};
use crate::history::syntax::error::{counted, printable};
use crate::history::syntax::recent::Recent;
use crate::history::syntax::strings::{Dialect, text};
use crate::history::transactions::decode::Decoder;
use crate::history::{Level, Outcome, Value};

/// One event, for the callback of [`read_watched`](super::read_watched).
#[derive(Clone, Debug)]
pub struct ReadEvent<'a> {
    /// Its position in the order of events.
    pub position: u32,
    /// Its time, if it has one (in Jepsen's and our histories in ns since the run began).
    pub time: Option<i64>,
    /// The client's number or name, or the nemesis's name.
    pub process: Json,
    /// `invoke`, `ok`, `fail` or `info`.
    pub kind: &'static str,
    /// The function; empty for a nemesis's event without one.
    pub f: &'a str,
    /// The key; [`Value::Nil`] if there is none.
    pub key: &'a Value,
    /// The value, without the key.
    pub value: &'a Json,
    /// All other fields, and `time` if it is not a whole number.
    pub more: &'a [(String, Json)],
}

/// Called for each event; an error ends the reading.
pub type Watch<'a> = dyn FnMut(ReadEvent<'_>) -> std::io::Result<()> + 'a;

#[derive(Clone, Copy)]
struct Pending {
    call: u32,
    line: u64,
    time: Option<Time>,
}

/// The event of an operation with the latest time so far.
struct Newest {
    time: Time,
    line: u64,
    kind: EventType,
    f: u16,
    client: u64,
}

/// Builds [`Calls`] from events in the order of their recording.
pub(super) struct Pairing<'a> {
    pub(super) calls: Calls,
    pub(super) watch: Option<&'a mut Watch<'a>>,
    /// If there is one, it gets the values, and the input of a call is the id of its transaction.
    pub(super) decoder: Option<&'a mut Decoder>,
    /// The error of the callback, if it failed.
    pub(super) refused: Option<std::io::Error>,
    /// Whether the first event was the `run` of our own recorder; `None` before the first event.
    ours: Option<bool>,
    /// Whether no name says anything about an input or an output, as in a custom load.
    pub(super) is_verbatim: bool,
    /// By the client's number, or its key in `names`.
    open: OpenOps<Pending>,
    names: Names,
    recent_functions: Recent,
    recent_keys: Recent,
    next: u32,
    /// Whether the indices began anew, as in logs that were joined; they are ignored from there on.
    renumbered: bool,
    newest: Option<Newest>,
    pub(super) times: Times,
    /// The number of events of the nemesis.
    faults: u64,
    /// The number of `info` events of named processes without an open operation.
    remarks: u64,
    /// The number of operations that completed `ok` with `false`.
    refusals: u64,
    tuples: Tuples,
    /// The line of the first operation, if that is a transaction without an invocation. Then none has one.
    uninvoked: Option<u64>,
    /// Whether the first operation is a transaction without a process. Then each gets one of its own.
    pub(super) has_no_processes: bool,
}

impl<'a> Pairing<'a> {
    pub(super) fn new(keyed: Option<bool>) -> Self {
        Pairing {
            calls: Calls::new(),
            watch: None,
            decoder: None,
            refused: None,
            ours: None,
            is_verbatim: false,
            open: OpenOps::default(),
            next: 0,
            newest: None,
            names: Names::default(),
            recent_functions: Recent::default(),
            recent_keys: Recent::default(),
            renumbered: false,
            times: Times::default(),
            faults: 0,
            remarks: 0,
            refusals: 0,
            tuples: Tuples::new(keyed),
            uninvoked: None,
            has_no_processes: false,
        }
    }

    /// Whether there is a callback, which needs all fields of events.
    pub(super) fn watched(&self) -> bool {
        self.watch.is_some()
    }

    /// Tries to take the value of the next event, with which `text` begins, as the steps of a transaction. Returns its
    /// length in bytes.
    #[inline]
    pub(super) fn scan(&mut self, text: &[u8], dialect: Dialect) -> Option<usize> {
        self.decoder.as_mut()?.scan(text, dialect)
    }

    pub(super) fn has_scanned(&self) -> bool {
        self.decoder.as_ref().is_some_and(|decoder| decoder.scanned)
    }

    /// Whether the current event has steps; `value` is its value unless they were scanned.
    pub(super) fn has_steps(&self, value: &Json) -> bool {
        self.has_scanned() || steps(value).is_some_and(|steps| !steps.is_empty())
    }

    /// The process of an event that names none; `None` if it must.
    pub(super) fn unnamed_process(&mut self, is_invocation: bool, value: &Json) -> Option<u32> {
        let count = self.calls.calls.len() as u32;
        self.has_no_processes |= count == 0 && self.has_steps(value);
        match count.checked_sub(1).filter(|last| self.open.has((*last).into())) {
            _ if !self.has_no_processes => None,
            // Completions of overlapping transactions could not be told apart.
            Some(open) => (!is_invocation).then_some(open),
            None => Some(count),
        }
    }

    /// Whether no event has been added.
    pub(super) fn is_empty(&self) -> bool {
        self.ours.is_none()
    }

    pub(super) fn is_ours(&self) -> bool {
        self.ours == Some(true)
    }

    /// The id of a function. Its name stands in messages, so control characters in it are escaped.
    #[inline]
    pub(super) fn function(&mut self, name: &[u8]) -> u16 {
        let name = name.strip_prefix(b":").unwrap_or(name);
        let look_up = || match self.calls.functions.iter().position(|known| known.as_bytes() == name) {
            Some(known) => known as u32,
            None => self.calls.function(&printable(&text(name))).into(),
        };
        self.recent_functions.id(name, look_up) as u16
    }

    /// The id of a key that is a string.
    #[inline]
    pub(super) fn text_key(&mut self, name: &[u8]) -> u32 {
        self.recent_keys.id(name, || self.calls.text_key(&text(name)))
    }

    pub(super) fn note_incomplete(&mut self, line: u64) {
        self.calls.notes.push(format!("line {line} is incomplete and was ignored"));
    }

    /// Whether the event is the first of its client and has a time, by which another client's log can be ordered.
    fn begins_a_log(&self, event: &Event) -> bool {
        event.time.is_some()
            && match &event.actor {
                Actor::Numbered(process) => self.calls.calls.iter().all(|call| call.process != *process),
                Actor::Named(name) => self.names.find(name).is_none(),
                Actor::Other(_) => false,
            }
    }

    /// The position of the next event: its `index` if it has one, else one more than the last.
    fn position(&mut self, event: &Event) -> Result<u32, String> {
        if !self.renumbered && event.index.is_some_and(|index| index < u64::from(self.next)) {
            self.renumbered = self.begins_a_log(event);
        }
        let position = match event.index.filter(|_| !self.renumbered) {
            None => self.next,
            Some(index) => {
                let Some(position) = u32::try_from(index).ok().filter(|position| *position < OPEN - 1) else {
                    return Err(format!(
                        "index {index} is beyond 4,294,967,293, the most that can be checked"
                    ));
                };
                if position < self.next {
                    return Err(format!(
                        "index {position} comes after index {}: indices must increase",
                        self.next - 1
                    ));
                }
                position
            }
        };
        if position >= OPEN - 1 {
            return Err("more events than can be checked (4,294,967,293)".into());
        }
        self.next = position + 1;
        Ok(position)
    }

    /// Adds one event. The error describes a contradiction.
    #[inline]
    pub(super) fn push(&mut self, event: &mut Event) -> Result<(), String> {
        let position = self.position(event)?;
        if self.ours.is_none() {
            let run = self.calls.functions.get(usize::from(event.f)).is_some_and(|name| &**name == "run");
            self.ours = Some(run && matches!(event.actor, Actor::Other(name) if name == "nemesis"));
            self.is_verbatim |= self.is_ours() && event.value["load"] == crate::history::CUSTOM_LOAD;
        }
        if self.calls.calls.is_empty()
            && event.kind != EventType::Invoke
            && !matches!(event.actor, Actor::Other(_))
            && !self.is_ours()
            && self.has_steps(event.value)
        {
            self.uninvoked = Some(event.line);
        }
        let client = match &event.actor {
            Actor::Numbered(process) => Some(u64::from(*process)),
            Actor::Named(name)
                if event.kind == EventType::Done(Outcome::Info) && self.uninvoked.is_none() =>
            {
                let client = self.names.find(name).filter(|client| self.open.has(*client));
                self.remarks += u64::from(client.is_none());
                client
            }
            Actor::Named(name) => Some(self.names.add(name)),
            Actor::Other(_) => {
                self.faults += 1;
                None
            }
        };
        let key = match (client, event.kind, self.uninvoked) {
            (None, ..) => 0,
            (Some(client), _, Some(since)) => self.add_uninvoked(client, event, since)?,
            (Some(client), EventType::Invoke, None) => self.invoke(client, event, position)?,
            (Some(client), EventType::Done(outcome), None) => {
                self.complete(client, event, outcome, position)?
            }
        };
        if let Some(decoder) = &mut self.decoder {
            decoder.scanned = false;
        }
        let Some(watch) = &mut self.watch else { return Ok(()) };
        let is_tuple = client.is_some() && event.key.is_none() && self.tuples.are_used();
        let seen = ReadEvent {
            position,
            time: event.time.map(|time| time.whole),
            process: match event.actor {
                Actor::Numbered(process) => Json::from(process),
                Actor::Named(name) | Actor::Other(name) => name.clone(),
            },
            kind: event.kind.name(),
            f: self.calls.functions.get(usize::from(event.f)).map_or("", |name| name),
            key: self.calls.keys.get(key as usize).unwrap_or(&Value::Nil),
            value: event.value.get(1).filter(|_| is_tuple).unwrap_or(event.value),
            more: event.more,
        };
        watch(seen).map_err(|error| {
            self.refused = Some(error);
            String::new()
        })
    }

    /// Records the time of an invocation, or of a completion with a known outcome.
    fn record_time(&mut self, client: u64, call: u32, event: &Event) {
        // The recorder writes its events in the order of their times.
        if self.is_ours() {
            return;
        }
        let Event { line, kind, f, .. } = *event;
        self.times.record(call as usize, usize::from(kind != EventType::Invoke), event.time, line);
        let Some(time) = event.time else { return };
        let Some(newest) = self.newest.as_ref().filter(|newest| time < newest.time) else {
            self.newest = Some(Newest { time, line, kind, f, client });
            return;
        };
        self.times.disorder += 1;
        if self.times.first_disorder.is_none() {
            self.times.first_disorder = Some(format!(
                "line {line}: time {time} is before {} of line {}: {} comes after {}",
                newest.time,
                newest.line,
                self.named(client, kind, f),
                self.named(newest.client, newest.kind, newest.f),
            ));
        }
    }

    /// Describes an event: `process 3's ok of read`.
    fn named(&self, client: u64, kind: EventType, f: u16) -> String {
        format!(
            "process {}'s {} of {}",
            self.names.show(client),
            kind.name(),
            self.calls.functions[usize::from(f)]
        )
    }

    /// Adds a transaction as if it was invoked just before its completion. `since` is the line of the first one.
    fn add_uninvoked(&mut self, client: u64, event: &mut Event, since: u64) -> Result<u32, String> {
        let EventType::Done(outcome) = event.kind else {
            return Err(format!(
                "process {} invokes, but the transaction of line {since} was never invoked: expected an invocation for each \
                 or for none",
                self.names.show(client)
            ));
        };
        if event.f == NO_FUNCTION {
            event.f = self.function(b"txn");
        }
        let (position, scanned) = (2 * self.calls.calls.len() as u32, self.has_scanned());
        self.invoke(client, &Event { kind: EventType::Invoke, ..*event }, position)?;
        if let Some(decoder) = &mut self.decoder {
            decoder.scanned = scanned;
        }
        self.complete(client, event, outcome, position + 1)
    }

    fn invoke(&mut self, client: u64, event: &Event, position: u32) -> Result<u32, String> {
        let (key, value) = self.tuples.split(event, &mut self.calls)?;
        let whole = with_reads_of_nil(value).filter(|_| {
            !self.is_verbatim && matches!(&*self.calls.functions[usize::from(event.f)], "txn" | "read")
        });
        let (key, value) = (key.unwrap_or(0), whole.as_ref().unwrap_or(value));
        let call = self.calls.calls.len() as u32;
        let pending = Pending { call, line: event.line, time: event.time };
        if let Err(open) = self.open.invoke(client, Invoked { f: event.f.into(), key: key as usize, pending })
        {
            return Err(format!(
                "process {} invokes while its operation of line {} is still open",
                self.names.show(client),
                open.line
            ));
        }
        let input = match &mut self.decoder {
            None => self.calls.values.intern_json(value),
            Some(decoder) => match &*self.calls.functions[usize::from(event.f)] {
                // An operation of the harness itself, which is dropped in the end.
                f if self.ours == Some(true) && single_copy_name(f).is_none() => ValueId::NIL,
                f => ValueId::small(decoder.invoke(f, key, value)?.into()).unwrap_or(ValueId::NIL),
            },
        };
        self.calls.calls.push(Call {
            process: (client % NAMED) as u32,
            key,
            input,
            output: ValueId::NIL,
            invoke: position,
            ret: OPEN,
            f: event.f,
            outcome: Outcome::Info,
        });
        if client >= NAMED {
            self.names.calls.push(call);
        }
        if event.is_final {
            self.calls.final_reads.insert(position);
        }
        self.record_time(client, call, event);
        Ok(key)
    }

    fn complete(
        &mut self,
        client: u64,
        event: &mut Event,
        mut outcome: Outcome,
        position: u32,
    ) -> Result<u32, String> {
        let (key, value) = match outcome {
            Outcome::Ok => self.tuples.split(event, &mut self.calls)?,
            _ => (None, event.value),
        };
        let key = key.map(|key| key as usize);
        let f = (event.f != NO_FUNCTION).then_some(usize::from(event.f));
        let pending =
            self.open.complete(client, f, key).map_err(|why| self.unpaired(client, event, key, why))?;
        let mut invoked = self.calls.calls[pending.call as usize];
        event.f = invoked.f;
        if let (Some(began), Some(ended)) = (pending.time, event.time)
            && ended < began
        {
            return Err(format!(
                "time runs backwards: process {} completes at {ended} what it invoked at {began} on line {}",
                self.names.show(client),
                pending.line
            ));
        }
        let mut output = ValueId::NIL;
        if let Some(decoder) = &mut self.decoder {
            if let (Outcome::Ok, Some(txn)) = (outcome, invoked.input.as_small()) {
                decoder.complete(txn, value)?;
            }
        } else if outcome == Outcome::Ok && self.is_verbatim {
            output = self.calls.values.intern_json(value);
        } else if outcome == Outcome::Ok && self.is_ours() {
            // As in `Op::succeed`, so that a run has the same calls however it is read.
            let f = self.calls.name(&invoked);
            if invoked.input != ValueId::NIL && Level::from_name(f).is_some() {
                invoked.input = ValueId::NIL;
            }
            output = if returns_input(f) { invoked.input } else { self.calls.values.intern_json(value) };
        } else if outcome == Outcome::Ok {
            let answers_false = matches!(value, Json::Bool(false));
            output = self.calls.values.intern_json(value);
            if answers_false && is_refusal(self.calls.name(&invoked), &self.calls.values.get(invoked.input)) {
                outcome = Outcome::Fail;
                self.refusals += 1;
            } else if output != ValueId::NIL && output != invoked.input {
                self.check_output(client, &invoked, output, pending.line)?;
            }
        } else if outcome == Outcome::Fail && !self.is_verbatim && self.calls.name(&invoked) == "cas" {
            output = self.calls.values.intern(failure_of_cas(event, self.is_ours()));
        } else if outcome == Outcome::Fail
            && !self.is_verbatim
            && !self.is_ours()
            && self.calls.name(&invoked) == "write"
        {
            output = self.calls.values.intern(failure_of_write(event, &self.calls));
        }
        self.calls.has_errors |= outcome == Outcome::Fail && event.error.is_some();
        if outcome != Outcome::Info {
            self.record_time(client, pending.call, event);
        }
        if event.is_final {
            self.calls.final_reads.insert(invoked.invoke);
        }
        let ret = if outcome == Outcome::Info { OPEN } else { position };
        self.calls.calls[pending.call as usize] = Call { outcome, output, ret, ..invoked };
        Ok(invoked.key)
    }

    /// Describes a completion, of `key` if it names one, that has no invocation.
    #[cold]
    fn unpaired(&self, client: u64, event: &Event, key: Option<usize>, why: Unpaired<Pending>) -> String {
        let Calls { calls, functions, keys, .. } = &self.calls;
        let what = match why {
            Unpaired::NotInvoked => "an operation it never invoked".to_owned(),
            Unpaired::OtherFunction(Pending { call, line, .. }) => {
                let [completed, invoked] =
                    [event.f, calls[call as usize].f].map(|f| &functions[usize::from(f)]);
                format!("a {completed} but had invoked a {invoked} on line {line}")
            }
            Unpaired::OtherKey(Pending { call, line, .. }) => {
                let (completed, invoked) =
                    (&keys[key.unwrap_or(0)], &keys[calls[call as usize].key as usize]);
                format!("on key {completed} what it invoked on key {invoked} on line {line}")
            }
        };
        format!("process {} completes {what}", self.names.show(client))
    }

    /// Checks that a completion with another value than its invocation has a result, not a contradiction.
    fn check_output(&self, client: u64, invoked: &Call, output: ValueId, line: u64) -> Result<(), String> {
        let f = self.calls.name(invoked);
        // Fast path for reads.
        if matches!(f, "read" | "get") {
            return Ok(());
        }
        let (asked, answered) = (self.calls.values.get(invoked.input), self.calls.values.get(output));
        match contradiction(f, &asked, &answered) {
            Some(what) => Err(format!(
                "process {} completes {what}, invoked on line {line}: a completion has the value again, or nil",
                self.names.show(client)
            )),
            None => Ok(()),
        }
    }

    /// The calls after the last event. Open operations have an unknown outcome. Calls of our own runs are converted
    /// to those of a single copy, as by [`Calls::from_history`].
    pub(super) fn finish(mut self, order: Option<Order>) -> (Calls, Vec<OtherReading>) {
        self.calls.calls.shrink_to_fit();
        if self.is_ours() {
            self.calls.as_of_a_single_copy();
            return (self.calls, Vec::new());
        }
        self.names.number(&mut self.calls);
        for (count, one, many) in [
            (
                self.faults,
                "event of the nemesis is not an operation",
                "events of the nemesis are not operations",
            ),
            (
                self.remarks,
                "info event of a named process completes no operation and was skipped",
                "info events of named processes complete no operation and were skipped",
            ),
            (
                self.refusals,
                "operation completes ok with false, so it changed nothing",
                "operations complete ok with false, so they changed nothing",
            ),
        ] {
            self.calls.notes.extend((count > 0).then(|| counted(count, one, many)));
        }
        let mut others = self.times.arrange(&mut self.calls, order);
        if !self.is_verbatim {
            others.extend(super::outcomes::with_unclear_cas_failed(&self.calls));
        }
        if self.uninvoked.is_some() {
            self.calls
                .notes
                .push("the transactions have no invocations, so it is not known when they began".into());
            super::uninvoked::widen(&mut self.calls, &mut others);
        }
        (self.calls, others)
    }
}
