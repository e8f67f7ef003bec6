//! The sections of the report of one run. The terminal, Markdown and the page each put them in their own order.

use super::document::{
    Doc, Text, abridged, brief, choice, code, command, detail, heading, line, link, list, literal, log, more,
    painted, paragraph, paragraphs, table, with_code,
};
use super::evidence::{describe_check, describe_fault, number, outcomes};
use super::finding::Finding;
use super::problems::Problem;
use super::results::{CheckRow, ExitRow, Failure, FailureReason, FaultRow, LoadRow, Results, ViolationRow};
use super::settled::settled;
use super::style::Paint;
use super::{assertions, finding_text, isolation, power, shrunk, violations};
use crate::cells;
use checks::{CheckMode, Verdict, counted};
use histories::history::Outcome;
use histories::history::printed::{crashed_frame, is_frame, last_panic};
use histories::history::spelling::quoted;

/// Maximum number of problems described on a screen; the others are only named.
const SHOWN_PROBLEMS: usize = 3;
/// Maximum number of reasons shown why operations were not ok.
const SHOWN_REASONS: usize = 4;
/// Maximum number of kinds of invalid answers shown.
const SHOWN_NOT_UNDERSTOOD: usize = 5;
/// The lines of each log in the longest form for a terminal. With fewer, only the first trouble of each kind is shown.
pub const LOG_LINES: usize = 10;
/// Maximum length of a fault's evidence in a terminal, in characters.
const EVIDENCE_WIDTH: usize = 160;
/// Below this share of the requested rate, the clients were too slow.
const KEPT: f64 = 0.95;

/// `seed 42 · 3 nodes (A B C) · 14.3 s`
pub fn facts(results: &Results) -> String {
    let nodes = match Vec::from_iter(results.nodes.iter().map(|node| node.id.as_str()))[..] {
        [] => "no nodes".to_owned(),
        ref ids => format!("{} ({})", counted(ids.len(), "node"), ids.join(" ")),
    };
    let cell: String = results.cell.iter().map(|(name, value)| format!("{name}={value} · ")).collect();
    format!("{cell}seed {} · {nodes} · {:.1} s", results.seed, results.duration_ms as f64 / 1e3)
}

/// `4 operations: 3 ok, 1 fail`
pub fn operations(&LoadRow { ok, fail, info, .. }: &LoadRow) -> String {
    format!("{}: {}", counted(ok + fail + info, "operation"), outcomes([ok, fail, info]))
}

/// What the clients did, and how the run ended.
pub fn load(results: &Results) -> Doc {
    let load = &results.load;
    let asked =
        if load.asked_rate > 0.0 { format!(" of {} asked", number(load.asked_rate)) } else { String::new() };
    let not_ok = |row: &FailureReason| {
        let outcome = if row.outcome == Outcome::Fail { "fail" } else { "info" };
        let node = if row.node.is_empty() { String::new() } else { format!(" at {}", row.node) };
        format!("{} {outcome}{node}: {}", row.count, row.why)
    };
    // A node that has broken the protocol explains it already.
    let was_stopped = results.suspended_ms > 0 || results.failures.iter().any(|failure| failure.slip);
    let messages = results.messages.filter(|row| row.of_servers > 0 && row.operations > 0).map(|row| {
        let each = row.of_servers as f64 / row.operations as f64;
        format!("{} messages between servers: {each:.2} for each operation", row.of_servers)
    });
    paragraph(format!("{}; {} a second{asked}", operations(load), number(load.achieved_rate)))
        + choice(2, [list(load.not_ok.iter().take(SHOWN_REASONS).map(not_ok)), Doc::default()])
        + paragraphs(too_slow(load).filter(|_| !was_stopped).map(|slow| painted(Paint::Doubt, slow)))
        + paragraphs(messages.into_iter().chain(settled(results)))
        + answer_versions(results)
        + paragraphs(results.isolation.as_ref().map(isolation::line))
}

/// Why noticeably fewer operations were sent than requested, if so.
fn too_slow(load: &LoadRow) -> Option<String> {
    if load.asked_rate <= 0.0 || load.achieved_rate >= KEPT * load.asked_rate {
        return None;
    }
    let why = match &load.held_up_by {
        Some(fault) => format!("the clients were waiting for answers under {fault}"),
        None => "the clients were still waiting for earlier answers".to_owned(),
    };
    Some(match load.skipped {
        0 => "The clients could not keep the rate that was asked for.".to_owned(),
        count => format!("Slower than asked: {count} operations were never sent, because {why}."),
    })
}

/// The parts of the answers that were interpreted as versions, so that their author can verify it.
pub fn answer_versions(results: &Results) -> Doc {
    let told = |names: &String| match names.split_once(" of ") {
        Some((ts, origin)) => format!("timestamp in {}, and its node in {}", quoted(ts), quoted(origin)),
        None => format!("version in {}", quoted(names)),
    };
    let all: Vec<String> = results.answer_versions.iter().map(told).collect();
    paragraphs((!all.is_empty()).then(|| format!("Answers give a write's {}", all.join("; or its "))))
}

/// The verdicts of `checks`. On a page, each links to the first of `problems` that it found.
pub fn checks(checks: &[&CheckRow], problems: &[Problem]) -> Doc {
    let row = |check: &&CheckRow| {
        let sees = |problem: &Problem| problem.found.iter().any(|(seen, _)| seen.name == check.name);
        let name = match problems.iter().position(sees) {
            Some(at) => link(&format!("#problem-{}", at + 1), &check.name),
            None => Text::from(&check.name),
        };
        let verdict = painted(paint(check), check.outcome());
        cells![name, check.mode.name().replace('-', " "), verdict, judged(check), &check.promise]
    };
    let header = cells!["check", "mode", "verdict", "what it judged", detail("promised")];
    let whole = table(header, checks.iter().map(row));
    let verdicts = verdicts(checks);
    let forms =
        [whole.clone(), whole.with_brief_cells(), paragraph(verdicts.clone()), brief(3, verdicts, "")];
    choice(3, forms.map(|form| form.under(detail("Checks"))))
}

/// Good if the check came out as the workload wants it.
fn paint(check: &CheckRow) -> Option<Paint> {
    match (check.mode, check.verdict) {
        _ if check.figure().is_some() => None,
        (CheckMode::Reported, Verdict::Invalid) => Some(Paint::Doubt),
        (CheckMode::ExpectedToFail, Verdict::Invalid) => Some(Paint::Good),
        (CheckMode::ExpectedToFail, Verdict::Valid) => Some(Paint::Bad),
        (_, verdict) => Some(Paint::of(verdict)),
    }
}

fn judged(check: &CheckRow) -> String {
    // The reason is more informative than zero counts.
    let is_idle = check.reason.is_some() && check.evidence.values().all(|count| count.as_u64() == Some(0));
    let evidence = Some(describe_check(&check.evidence)).filter(|evidence| !evidence.is_empty() && !is_idle);
    let parts =
        [(check.violations_total > 0).then(|| check.count()), check.reason.clone(), evidence, check.excuse()];
    Vec::from_iter(parts.into_iter().flatten()).join("; ")
}

/// Such as `invalid: lww; valid: convergence; staleness: 3% stale`.
fn verdicts(checks: &[&CheckRow]) -> String {
    let with = |verdict: Verdict| {
        let named = checks.iter().filter(|check| check.verdict == verdict && check.figure().is_none());
        let named: Vec<&str> = named.map(|check| &*check.name).collect();
        (!named.is_empty()).then(|| format!("{}: {}", verdict.name(), named.join(", ")))
    };
    let figures = checks.iter().filter_map(|check| Some(format!("{}: {}", check.name, check.figure()?)));
    let verdicts = [Verdict::Invalid, Verdict::Unknown, Verdict::Valid].into_iter().filter_map(with);
    Vec::from_iter(verdicts.chain(figures)).join("; ")
}

/// Which assertions were covered.
pub fn coverage(results: &Results) -> Doc {
    choice(5, [paragraphs(assertions::sentence(&results.assertions).map(with_code)), Doc::default()])
}

/// The first `most` sentences about what did not work for a long time.
pub fn downtime(results: &Results, most: usize) -> Doc {
    paragraphs(results.downtime.iter().take(most).map(|sentence| painted(Paint::Doubt, sentence)))
}

/// A table of at most `most` faults.
pub fn faults(results: &Results, most: usize) -> Doc {
    let mut listed: Vec<&FaultRow> = results.faults.iter().collect();
    let hidden = listed.len().saturating_sub(most);
    if hidden > 0 {
        // A stable sort: faults without effect first, otherwise in order of time.
        listed.sort_by_key(|fault| fault.has_struck());
        listed.truncate(most);
    }
    let row = |fault: &FaultRow| {
        cells![label(fault), when(fault), effect(fault), fault.overlapping_ops.to_string()]
    };
    let header = cells!["fault", "when", "took effect", Text::from("ops") + detail(" meanwhile")];
    let whole = table(header, listed.into_iter().map(row)) + more(hidden, "in results.json");
    choice(4, [whole, faults_in_lines(results)].map(|form| form.under(detail("Faults"))))
}

/// Such as `2 faults took effect: kill B 3.0–7.0 s, pause A 8.0–9.0 s`.
fn faults_in_lines(results: &Results) -> Doc {
    let line = |is_listed: fn(&FaultRow) -> bool, what: &str| {
        let faults = results.faults.iter().filter(|fault| is_listed(fault));
        match Vec::from_iter(faults.map(|fault| format!("{} {}", label(fault), when(fault))))[..] {
            [] => Doc::default(),
            ref named => {
                brief(1, format!("{} {what}: {}", counted(named.len(), "fault"), named.join(", ")), "")
            }
        }
    };
    line(|fault| !fault.took_effect && !fault.is_unobserved(), "did NOT take effect")
        + line(FaultRow::is_unobserved, "still in force at the end")
        + line(|fault| fault.took_effect && !fault.has_tested(), "tested nothing")
        + line(|fault| fault.has_tested() && fault.touched_no_data(), "touched no data")
        + line(FaultRow::has_struck, "took effect")
}

fn label(fault: &FaultRow) -> String {
    if fault.label.is_empty() { format!("{} {}", fault.f, fault.target) } else { fault.label.clone() }
}

fn when(fault: &FaultRow) -> String {
    let began_s = fault.began_ms as f64 / 1e3;
    match fault.ended_ms {
        Some(ended_ms) => format!("{began_s:.1}–{:.1} s", ended_ms as f64 / 1e3),
        None => format!("from {began_s:.1} s"),
    }
}

fn effect(fault: &FaultRow) -> Text {
    let answer = match fault.took_effect {
        _ if fault.touched_no_data() => painted(Paint::Doubt, "no"),
        true => painted(Paint::Good, "yes"),
        false if fault.is_unobserved() => painted(Paint::Doubt, "unknown") + ": the run ended first",
        false => painted(Paint::Bad, "NO"),
    };
    let evidence = describe_fault(fault);
    if evidence.is_empty() {
        return answer;
    }
    if fault.is_unobserved() {
        return answer + detail(format!("; {evidence}"));
    }
    answer + ": " + abridged(EVIDENCE_WIDTH, evidence)
}

/// Each problem with its proof. `has_ending`: the cause of the first is told at the end of the report.
pub fn problems(problems: &[Problem], has_ending: bool) -> Doc {
    let (first, others) = problems.split_at(problems.len().min(SHOWN_PROBLEMS));
    let mut out = Doc::default();
    for (at, problem) in first.iter().enumerate() {
        out += choice(if at == 0 { 1 } else { 2 }, forms(problem, has_ending && at == 0));
        out += choice(6, [related(problem), Doc::default()]);
    }
    if !others.is_empty() {
        let whole = others.iter().map(|problem| forms(problem, false).swap_remove(0) + related(problem));
        let titles = Vec::from_iter(others.iter().map(Problem::title)).join("; ");
        out += choice(5, [whole.collect(), brief(1, format!("and {} more: {titles}", others.len()), "")]);
    }
    out
}

/// The forms of a problem. The longest also names the cases that are not written out.
fn forms(problem: &Problem, has_ending: bool) -> Vec<Doc> {
    let context = finding_text::Context { has_ending, ..Default::default() };
    let mut forms = finding_text::forms(&Finding::of(problem), &context);
    let chosen = problem.chosen(usize::MAX);
    let is_shown = |violation: &&ViolationRow| chosen.iter().any(|chosen| std::ptr::eq(*chosen, *violation));
    let all = problem.found.iter().map(|(_, violation)| *violation);
    let others: Vec<&ViolationRow> = all.filter(|violation| !is_shown(violation)).collect();
    if !others.is_empty() {
        forms.insert(0, forms[0].clone() + paragraph(violations::name_others(&others)));
    }
    forms
}

/// The other kinds of a problem that have proofs of their own.
fn related(problem: &Problem) -> Doc {
    let chosen = problem.chosen(usize::MAX);
    let is_chosen = |other: &&Finding| chosen.iter().any(|chosen| chosen.kind == other.kind);
    Finding::of(problem).related.iter().filter(is_chosen).map(finding_text::related).collect()
}

/// All that happened besides violations, with whole logs.
pub fn troubles(results: &Results) -> Doc {
    let all = exits(results, usize::MAX) + failures(results, usize::MAX) + downtime(results, usize::MAX);
    (all + paragraphs(results.unpromised())).under("What else happened") + not_understood(results, usize::MAX)
}

/// The nodes that ended unexpectedly, with `log_lines` of each log.
pub fn exits(results: &Results, log_lines: usize) -> Doc {
    let mut exits: Vec<(&str, &ExitRow)> = Vec::new();
    for node in &results.nodes {
        exits.extend(node.exits.iter().filter(|exit| !exit.expected).map(|exit| (&*node.id, exit)));
    }
    let told = |(node, exit): &(&str, &ExitRow)| {
        let at_s = exit.at_ms as f64 / 1e3;
        let what = match &exit.limit {
            Some(limit) => format!("{node} was stopped at {at_s:.1} s: {limit}"),
            None => format!("{node} ended by itself at {at_s:.1} s: {}", how(exit)),
        };
        with_log(&what, if log_lines < usize::MAX { without_stack(&exit.log) } else { &exit.log }, log_lines)
    };
    // If a node ends repeatedly, the first time is the most informative.
    let shown = if log_lines < LOG_LINES { 1 } else { exits.len() };
    Doc::from_iter(exits.iter().take(shown).map(told)) + more(exits.len().saturating_sub(shown), "such ends")
}

/// A log up to the frame that has crashed, or the lines that name its last panic, if a stack follows these: its end would crowd them out.
fn without_stack(log: &[String]) -> &[String] {
    let has_stack = |end: &usize| log[*end..].iter().any(|line| is_frame(line));
    let panic = || last_panic(log).map(|lines| lines.end).filter(has_stack);
    &log[..crashed_frame(log).map(|(at, _)| at + 1).or_else(panic).unwrap_or(log.len())]
}

fn how(exit: &ExitRow) -> String {
    match (exit.signal, exit.code) {
        (Some(number), _) => match nix::sys::signal::Signal::try_from(number) {
            Ok(name) => format!("signal {number} ({name})"),
            Err(_) => format!("signal {number}"),
        },
        (None, Some(code)) => format!("exit code {code}"),
        (None, None) => "unknown reason".to_owned(),
    }
}

/// What went wrong with a program, and the last `most` of its `lines`.
pub fn with_log(what: &str, lines: &[String], most: usize) -> Doc {
    let silent = if lines.is_empty() { " (it logged nothing)" } else { "" };
    (paragraph(painted(Paint::Bad, what) + silent) + log(lines, most)).apart()
}

/// The answers that did not match the protocol, with `raw_lines` of each.
pub fn not_understood(results: &Results, raw_lines: usize) -> Doc {
    if results.not_understood.is_empty() {
        return Doc::default();
    }
    let mut out = heading("Answers that were not understood");
    let shown = if raw_lines < LOG_LINES { 1 } else { SHOWN_NOT_UNDERSTOOD };
    for answer in results.not_understood.iter().take(shown) {
        out += paragraph(format!("{} {} ×{}: {}", answer.node, answer.f, answer.count, answer.why));
        let raw = if answer.raw.is_empty() { "(an empty body)" } else { &answer.raw };
        out += log(&Vec::from_iter(raw.lines().take(raw_lines)), raw_lines);
    }
    // `harness maelstrom` is given no file, and has other flags.
    let how = match results.messages {
        Some(_) => format!("`harness try {}`", results.file),
        None => "`harness try` with the same file and flags".to_owned(),
    };
    out + line(with_code(format!("{how} shows requests and answers.")))
        + more(results.not_understood.len().saturating_sub(shown), "kinds in results.json")
}

/// Failures with `log_lines` of their logs, bypassed links, and notes.
pub fn failures(results: &Results, log_lines: usize) -> Doc {
    let [most_failures, most_notes] =
        if log_lines < LOG_LINES { [1, log_lines.max(1)] } else { [usize::MAX; 2] };
    // The others are mentioned with the verdict.
    let logged = results.failures.iter().filter(|failure| failure.node.is_some() || !failure.log.is_empty());
    let told = |failure: &Failure| with_log(&failure.what, &failure.log, log_lines);
    let bypasses = results.bypasses.iter().map(|bypass| {
        format!(
            "{} talks to {} at an address it was not given; faults on links do not affect such connections ({} seen)",
            bypass.from, bypass.to, bypass.seen
        )
    });
    let notes: Vec<String> = bypasses.chain(results.notes.iter().cloned()).collect();
    let hidden = notes.len().saturating_sub(most_notes);
    Doc::from_iter(logged.take(most_failures).map(told))
        + paragraphs(notes.iter().take(most_notes).map(|note| format!("note: {note}"))).apart()
        + more(hidden, if hidden == 1 { "note" } else { "notes" })
}

/// The reasons for the verdict, or what a valid run would have detected.
pub fn reasons(results: &Results) -> Doc {
    list(results.why.iter().map(with_code)) + paragraphs(power::line(results).map(with_code))
}

/// Where to find more, and how to repeat the run. `problems` are those of its checks.
pub fn commands(results: &Results, problems: &[Problem], may_shrink: bool) -> Doc {
    let mut out = Doc::default();
    if let Some(folder) = &results.folder {
        let quoted = shell_words::quote(folder);
        if let Some(key) = problems.first().and_then(|problem| violations::known_key(problem.first())) {
            let trace = format!("harness trace {quoted} {}", shell_words::quote(key));
            out += command("To see which node sent what to whom", &trace);
        }
        let mut violations = results.failing_checks().flat_map(|check| &check.violations);
        if results.simulated && violations.any(|violation| !violation.ops.is_empty()) {
            out += command(
                "To debug the nodes at that moment",
                &format!("harness replay {quoted} --stop-at violation"),
            );
        }
        if results.checks.iter().all(|check| check.violations.is_empty()) {
            out += line(Text::from("All files of the run are in ") + literal(folder));
        }
    }
    out += command(
        shrunk::purpose(results),
        &shrunk::command(results).filter(|_| may_shrink).unwrap_or_default(),
    );
    for install in results.failures.iter().filter_map(|failure| failure.install.as_ref()) {
        out += command("To install what is missing", install);
    }
    out + rerun(&results.rerun)
}

/// The command is on a line of its own, so that it can be copied.
pub fn rerun(command: &str) -> Doc {
    paragraphs((!command.is_empty()).then_some("Run it again with the same seed:")) + code(command)
}
