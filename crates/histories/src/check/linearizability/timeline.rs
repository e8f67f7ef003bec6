//! Draws operations as text: processes as rows, time from left to right, and below them the possible states of the
//! object at each completion.
//!
//! ```text
//! p0 ├─ write 17 ─┤
//! p1                ├─ write 18 ─┤
//! p3                               ├─ read 17 ─┤
//! =               17             18            ✗ 18
//! ```

use std::fmt::Write as _;

use super::Options;
use super::options::machine;
use super::steps::{Step, steps};
use crate::check::models::show_value;
use crate::check::plain::{CheckOptions, PlainViolation};
use crate::history::Outcome;
use crate::history::calls::{Calls, OPEN, ValueId};

/// Maximum number of operations in a diagram.
const MAX_OPERATIONS: usize = 16;
/// Maximum length of an operation's label, characters; tried in this order until the diagram is narrow enough.
const LABELS: [usize; 5] = [60, 30, 20, 14, 9];
/// Maximum number of states shown for one moment.
pub(super) const MAX_STATES: usize = 3;

/// Draws the operations of a proof; further operations that help to understand it are drawn as `├┄ … ┄┤`. If the
/// diagram does not fit into `width` columns, lists one operation per line. For violations of linearizability with a
/// known model, adds the possible states with all other operations relaxed. `None` if there is nothing to draw.
pub fn picture(
    calls: &Calls,
    options: &CheckOptions,
    proof: &PlainViolation,
    width: usize,
) -> Option<String> {
    let after = steps_of(calls, options, proof).unwrap_or_default();
    with_states(calls, proof, &after, width, &|index, limit| label(calls, index, limit))
}

/// The completed operations of a proof against linearizability, in an order that fits the model and real time up to the last of
/// them, which fits no order. All other operations may have taken effect between them. `None` for other proofs, without a model, and
/// if there are too many orders to follow.
pub fn order_until_impossible(
    calls: &Calls,
    options: &CheckOptions,
    proof: &PlainViolation,
) -> Option<Vec<u32>> {
    let Step { call, mut order, .. } = steps_of(calls, options, proof)?.pop()?;
    order.push(call);
    Some(order)
}

fn steps_of(calls: &Calls, options: &CheckOptions, proof: &PlainViolation) -> Option<Vec<Step>> {
    // Other checks allow orders that contradict real time, so these states would be wrong.
    let model = options.model.filter(|_| proof.kind == super::judgement::KIND)?;
    let (by_key, key) = (model.by_key(), calls.calls.get(*proof.ops.first()? as usize)?.key);
    let of_key = |index: &u32| !by_key || calls.calls[*index as usize].key == key;
    let order: Vec<u32> = (0..calls.calls.len() as u32).filter(of_key).collect();
    let mut machine = machine(&Options::new(model, options.initial.clone())).ok()?;
    steps(calls, &mut *machine, &order, &crate::sorted(proof.ops.iter().copied()))
}

/// Gives the label of a call, of at most so many characters.
type Label<'a> = &'a dyn Fn(u32, usize) -> String;

/// As [`picture`], with the states given.
pub(super) fn with_states(
    calls: &Calls,
    proof: &PlainViolation,
    after: &[Step],
    width: usize,
    label: Label,
) -> Option<String> {
    let mut ops = proof.ops.clone();
    ops.sort_unstable_by_key(|call| calls.calls[*call as usize].invoke);
    ops.dedup();
    let hidden = ops.len().saturating_sub(MAX_OPERATIONS);
    // Keep the end, where the contradiction is.
    ops.drain(..hidden);
    let room = MAX_OPERATIONS - ops.len();
    let context = proof.context.iter().filter(|call| !proof.ops.contains(call)).copied();
    let context: Vec<u32> = if hidden == 0 { context.take(room).collect() } else { Vec::new() };
    let mut drawn = draw(calls, &ops, &context, after, width, label)?;
    if hidden > 0 {
        let _ = writeln!(drawn, "and {hidden} operations before these");
    }
    Some(drawn)
}

/// Draws these calls. Columns show the order of events, not their distance. Calls that never completed extend to the
/// right. `None` if there are none or too many.
pub fn timeline(calls: &Calls, indices: &[u32]) -> Option<String> {
    if indices.len() > MAX_OPERATIONS {
        return None;
    }
    draw(calls, indices, &[], &[], usize::MAX, &|index, limit| label(calls, index, limit))
}

fn draw(
    calls: &Calls,
    ops: &[u32],
    context: &[u32],
    after: &[Step],
    width: usize,
    label: Label,
) -> Option<String> {
    if ops.is_empty() {
        return None;
    }
    let mut shown: Vec<(u32, bool)> = ops.iter().map(|op| (*op, false)).collect();
    shown.extend(context.iter().map(|op| (*op, true)));
    shown.sort_by_key(|(index, _)| calls.calls[*index as usize].invoke);
    shown.dedup_by_key(|(index, _)| *index);
    for limit in LABELS {
        let picture = draw_columns(calls, &shown, after, limit, label);
        if picture.lines().all(|line| line.chars().count() <= width) {
            return Some(picture);
        }
    }
    Some(draw_lines(calls, &shown, after, label))
}

/// The label of an operation, without process and key.
fn label(calls: &Calls, index: u32, limit: usize) -> String {
    let call = &calls.calls[index as usize];
    let f = calls.name(call);
    let show = |id: ValueId| show_value(calls, id);
    let has_result = call.output != ValueId::NIL && call.output != call.input;
    let said = match call.outcome {
        Outcome::Ok if has_result && call.input != ValueId::NIL => {
            format!("{f} {} → {}", show(call.input), show(call.output))
        }
        Outcome::Ok if has_result => format!("{f} {}", show(call.output)),
        // Without a completion there is no result: a read of unknown outcome is not a read of nil.
        Outcome::Info | Outcome::Fail if call.input == ValueId::NIL => f.to_owned(),
        _ => format!("{f} {}", show(call.input)),
    };
    let said = cut(&said, limit);
    if call.outcome == Outcome::Fail { format!("{said} failed") } else { said }
}

pub(super) fn cut(text: &str, limit: usize) -> String {
    let text: String = text.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect();
    if text.chars().count() <= limit {
        return text;
    }
    let kept: String = text.chars().take(limit - 1).collect();
    format!("{kept}…")
}

/// The possible states at one moment, each cut to `limit` characters.
pub(super) fn show_states(states: &[String], between: &str, limit: usize) -> String {
    let mut shown: Vec<String> = states.iter().take(MAX_STATES).map(|state| cut(state, limit)).collect();
    if states.len() > MAX_STATES {
        shown.push("…".into());
    }
    shown.join(between)
}

fn state(step: &Step, limit: usize) -> String {
    let states = show_states(&step.states, "|", limit);
    if step.fits { states } else { format!("✗ {states}").trim_end().to_owned() }
}

/// Processes as rows, time as columns.
fn draw_columns(calls: &Calls, shown: &[(u32, bool)], after: &[Step], limit: usize, label: Label) -> String {
    let labels: Vec<String> = shown.iter().map(|(index, _)| label(*index, limit)).collect();
    let mut events: Vec<(u32, usize, bool)> = Vec::new();
    for (at, (index, _)) in shown.iter().enumerate() {
        let call = &calls.calls[*index as usize];
        events.push((call.invoke, at, false));
        if call.ret != OPEN {
            events.push((call.ret, at, true));
        }
    }
    events.sort_unstable();
    let mut spans = vec![(0, usize::MAX); shown.len()];
    let mut states = String::new();
    let mut column = 0;
    for (_, at, completes) in events {
        if !completes {
            column += 2;
            spans[at].0 = column;
            continue;
        }
        column = (column + 2).max(spans[at].0 + labels[at].chars().count() + 5);
        if let Some(step) = after.iter().find(|step| step.call == shown[at].0) {
            // A state is printed below the end of its operation, so keep the ends apart.
            let used = states.chars().count();
            column = if used == 0 { column } else { column.max(used + 1) };
            states.extend(std::iter::repeat_n(' ', column - used));
            states.push_str(&state(step, limit));
        }
        spans[at].1 = column;
    }
    let processes = crate::sorted(shown.iter().map(|(index, _)| calls.calls[*index as usize].process));
    let margin = processes.iter().map(|process| process.to_string().len() + 1).max().unwrap_or(2);
    let mut picture = String::new();
    for process in processes {
        let mut row = String::new();
        for (at, (index, helps)) in shown.iter().enumerate() {
            if calls.calls[*index as usize].process != process {
                continue;
            }
            let (from, to) = spans[at];
            let line = if *helps { '┄' } else { '─' };
            let gap = from.saturating_sub(row.chars().count());
            row.extend(std::iter::repeat_n(' ', gap));
            let _ = write!(row, "├{line} {} ", labels[at]);
            if to == usize::MAX {
                let _ = write!(row, "{line} …");
            } else {
                let rest = to.saturating_sub(row.chars().count()).max(1);
                row.extend(std::iter::repeat_n(line, rest));
                row.push('┤');
            }
        }
        let _ = writeln!(picture, "{:<margin$}{}", format!("p{process}"), row.trim_end());
    }
    if !states.is_empty() {
        let _ = writeln!(picture, "{:<margin$}{states}", "=");
    }
    picture
}

/// One operation per line, by invocation, for diagrams that are too wide. Positions show which operations overlap.
fn draw_lines(calls: &Calls, shown: &[(u32, bool)], after: &[Step], label: Label) -> String {
    let mut lines: Vec<[String; 4]> = Vec::new();
    for (index, helps) in shown {
        let call = &calls.calls[*index as usize];
        let until = if call.ret == OPEN { "…".into() } else { call.ret.to_string() };
        let mark = if *helps { "┄" } else { "─" };
        let held = after.iter().find(|step| step.call == *index).map(|step| format!("= {}", state(step, 20)));
        lines.push([
            format!("p{}", call.process),
            format!("{}{mark}{until}", call.invoke),
            label(*index, 40),
            held.unwrap_or_default(),
        ]);
    }
    crate::in_columns(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::linearizability::LINEARIZABILITY;
    use crate::check::models::Model;
    use crate::history::import::{Options, read_from};

    fn read(text: &str) -> Calls {
        match read_from(text.as_bytes(), std::path::Path::new("h"), Options::default()) {
            Ok(calls) => calls,
            Err(error) => panic!("{error}"),
        }
    }

    fn drawn(model: Model, text: &str, width: usize) -> String {
        let calls = read(text);
        let options = CheckOptions { model: Some(model), ..CheckOptions::default() };
        let answer = LINEARIZABILITY.judge(&calls, &options).unwrap_or_else(|why| panic!("{why}"));
        picture(&calls, &options, &answer.proofs[0], width).unwrap_or_default()
    }

    #[test]
    fn overlapping_operations_are_drawn_side_by_side() {
        let calls = read(
            "{:process 0 :type :invoke :f :write :value 17}{:process 1 :type :invoke :f :write :value 18}
            {:process 0 :type :ok :f :write :value 17}{:process 0 :type :invoke :f :read}
            {:process 0 :type :ok :f :read :value 18}{:process 12 :type :invoke :f :cas :value [1 2]}",
        );
        let expected = "\
p0   ├─ write 17 ─┤ ├─ read 18 ─┤
p1     ├─ write 18 ─ …
p12                               ├─ cas [1,2] ─ …
";
        assert_eq!(timeline(&calls, &[0, 1, 2, 3]).unwrap_or_default(), expected);
        assert_eq!(timeline(&calls, &[]), None);
    }

    #[test]
    fn the_order_that_fits_is_neither_that_of_invocations_nor_of_completions() {
        let calls = read(
            "0 :invoke :write 17\n1 :invoke :write 18\n0 :ok :write 17\n1 :ok :write 18\n\
             2 :invoke :read nil\n2 :ok :read 17\n3 :invoke :read nil\n3 :ok :read 18\n",
        );
        let options = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
        let mut proof = LINEARIZABILITY.judge(&calls, &options).unwrap().proofs.remove(0);
        proof.ops = vec![0, 1, 2, 3];
        assert_eq!(order_until_impossible(&calls, &options, &proof), Some(vec![1, 0, 2, 3]));
    }

    const STALE: &str =
        "{:process 0 :type :invoke :f :write :value 17}{:process 0 :type :ok :f :write :value 17}
        {:process 1 :type :invoke :f :write :value 18}{:process 1 :type :ok :f :write :value 18}
        {:process 3 :type :invoke :f :read}{:process 3 :type :ok :f :read :value 17}";

    #[test]
    fn states_are_printed_below_completions() {
        let expected = "\
p0  ├─ write 17 ─┤
p1                 ├─ write 18 ─┤
p3                                ├─ read 17 ─┤
=                17             18            ✗ 18
";
        assert_eq!(drawn(Model::Register, STALE, 80), expected);
    }

    #[test]
    fn wide_diagrams_become_one_line_per_operation() {
        let expected = "\
p0  0─1  write 17  = 17
p1  2─3  write 18  = 18
p3  4─5  read 17   = ✗ 18
";
        assert_eq!(drawn(Model::Register, STALE, 30), expected);
        let long = STALE.replace("17", "\"a value far too long for a picture of this width\"");
        let narrow = drawn(Model::Register, &long, 60);
        assert!(narrow.lines().all(|line| line.chars().count() <= 60), "{narrow}");
        assert!(narrow.starts_with("p0  ├─ write \"a… ─┤\n"), "{narrow}");
    }

    /// The story must not have `{1}` (from the whole history) while the diagram has `{1}|{1 2}` (from the proof).
    #[test]
    fn story_and_diagram_show_the_same_states() {
        // A set that only grows is decided without states.
        let set = "{:process 0 :type :invoke :f :remove :value 9}{:process 0 :type :ok :f :remove :value 9}
            {:process 0 :type :invoke :f :add :value 1}{:process 0 :type :ok :f :add :value 1}
            {:process 0 :type :invoke :f :read}{:process 0 :type :ok :f :read :value [1]}
            {:process 1 :type :invoke :f :add :value 2}{:process 2 :type :invoke :f :read}
            {:process 2 :type :ok :f :read :value []}{:process 1 :type :ok :f :add :value 2}";
        let calls = read(set);
        let options = CheckOptions { model: Some(Model::Set), ..CheckOptions::default() };
        let answer = LINEARIZABILITY.judge(&calls, &options).unwrap_or_else(|why| panic!("{why}"));
        let proof = &answer.proofs[0];
        assert_eq!(
            proof.story,
            "p2's read, which returned [], fits no order: when it completed the value could only be {1} or {1 2}, \
             whatever the order of the other operations"
        );
        assert_eq!(proof.states, ["{1}", "{1 2}"]);
        let picture = picture(&calls, &options, proof, 80).unwrap_or_default();
        assert!(picture.ends_with("✗ {1}|{1 2}\n"), "{picture}");
    }

    #[test]
    fn the_element_that_a_read_of_a_large_set_lacks_is_named() {
        let add = |value| {
            format!(
                "{{:process 0 :type :invoke :f :add :value {value}}}{{:process 0 :type :ok :f :add :value {value}}}"
            )
        };
        let shown: String =
            (1000..1020).filter(|value| *value != 1017).map(|value| format!("{value} ")).collect();
        let adds: String = (1000..1020).map(add).collect();
        let calls = read(&format!(
            "{adds}{{:process 1 :type :invoke :f :read}}{{:process 1 :type :ok :f :read :value [{shown}]}}"
        ));
        let options = CheckOptions { model: Some(Model::Set), ..CheckOptions::default() };
        let answer = LINEARIZABILITY.judge(&calls, &options).unwrap_or_else(|why| panic!("{why}"));
        assert_eq!(
            answer.proofs[0].story,
            "p0 add 1017 was acknowledged, yet a read that p1 began after that lacks the element"
        );
    }

    #[test]
    fn a_delete_that_the_proof_needs_but_does_not_show_is_named() {
        let calls = read(
            "{:process 5 :type :invoke :f :delete}{:process 5 :type :info :f :delete}
            {:process 0 :type :invoke :f :write :value 7}{:process 0 :type :ok :f :write :value 7}
            {:process 1 :type :invoke :f :read}{:process 1 :type :ok :f :read :value nil}
            {:process 2 :type :invoke :f :read}{:process 2 :type :ok :f :read :value 7}",
        );
        let options = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
        let story = &LINEARIZABILITY.judge(&calls, &options).unwrap().proofs[0].story;
        let end = "; or p1 was wrong to read nil, which needs a delete such as that of p5, whose outcome is unknown";
        assert!(
            story.starts_with("p2's read, which returned 7, fits no order") && story.ends_with(end),
            "{story}"
        );
    }

    #[test]
    fn histories_judged_by_search_have_states() {
        let queue =
            "{:process 0 :type :invoke :f :enqueue :value 1}{:process 1 :type :invoke :f :enqueue :value 2}
            {:process 0 :type :ok :f :enqueue :value 1}{:process 1 :type :ok :f :enqueue :value 2}
            {:process 0 :type :invoke :f :dequeue}{:process 0 :type :ok :f :dequeue :value 2}
            {:process 0 :type :invoke :f :dequeue}{:process 0 :type :ok :f :dequeue :value 2}";
        let expected = "\
p0                  ├─ dequeue 2 ─┤ ├─ dequeue 2 ─┤
p1  ├┄ enqueue 2 ┄┤
=                                 []|[1]          ✗ []|[1]
";
        assert_eq!(drawn(Model::Queue, queue, 80), expected);
    }
}
