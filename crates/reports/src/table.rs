//! The summary of one run for the terminal: its workload, the checks, the faults, the problems, and the
//! command to repeat it.

use std::fmt::Write as _;

use super::assertions;
use super::evidence::{describe_check, describe_fault, number, outcomes};
use super::figures;
use super::finding::Finding;
use super::finding_text;
use super::isolation;
use super::power;
use super::problems::{self, Problem};
use super::results::{CheckRow, ExitRow, Failure, FailureReason, FaultRow, LoadRow, Results, ViolationRow};
use super::screen::{self, ReportPart};
use super::settled::settled;
use super::shrunk;
use super::style::{Paint, Style, one_line, shortened};
use super::violations;
use checks::{CheckMode, Verdict};
use histories::history::Outcome;
use histories::history::printed::{is_frame, last_panic};
use histories::history::spelling::quoted;

/// Maximum number of faults listed; those without effect come first.
const SHOWN_FAULTS: usize = 20;
/// Maximum number of problems described; the others are only named.
const SHOWN_PROBLEMS: usize = 3;
/// Maximum number of log lines shown per node.
const SHOWN_LOG_LINES: usize = 10;
/// Maximum number of kinds of invalid answers shown.
const SHOWN_NOT_UNDERSTOOD: usize = 5;
/// Below this share of the requested rate, the clients were too slow.
const KEPT: f64 = 0.95;

/// Formats the summary, with a final newline: complete if `verbose`, otherwise shortened to fit on a screen.
/// It ends with what a small terminal must still show: the cause of a violation and the next step, or else the command that repeats the run
/// and what was not promised.
pub fn render(results: &Results, style: &Style, verbose: bool) -> String {
    let problems = problems::group(&results.checks);
    let key = problems.first().and_then(|problem| violations::known_key(problem.first()));
    let decisive =
        problems.first().map(Finding::of).filter(|it| results.verdict == Verdict::Invalid && !it.is_allowed);
    let around = |more: bool| {
        let mut parts = vec![head(results, style)];
        parts.extend(of_checks(results, &problems, decisive.is_some(), style));
        parts.push(part(1, [SHOWN_LOG_LINES, 3, 0].map(|most| exits(results, style, most))));
        parts.push(part(1, [SHOWN_LOG_LINES, 2, 0].map(|most| not_understood(results, style, most))));
        parts.push(part(3, [SHOWN_LOG_LINES, 3, 0].map(|most| troubles(results, style, most))));
        parts.push(tail(results, (decisive.as_ref(), key), style, more));
        parts
    };
    fitted(around, verbose)
}

/// Formats the checks' results for an existing history, without information that is only available for runs.
pub fn render_checks(results: &Results, style: &Style, verbose: bool) -> String {
    let problems = problems::group(&results.checks);
    let parts = |more: bool| {
        let mut parts = of_checks(results, &problems, false, style);
        parts.push(ReportPart::fixed(if more { format!("\n{}", screen::MORE) } else { String::new() }));
        parts
    };
    fitted(parts, verbose)
}

fn fitted(parts: impl Fn(bool) -> Vec<ReportPart>, verbose: bool) -> String {
    screen::fitted(parts, (!verbose).then_some(screen::LINES))
}

fn part<const N: usize>(rank: u8, forms: [String; N]) -> ReportPart {
    ReportPart { forms: forms.into(), rank }
}

/// `has_ending`: the cause of the first problem is told at the end.
fn of_checks(results: &Results, problems: &[Problem], has_ending: bool, style: &Style) -> Vec<ReportPart> {
    let mut parts = vec![
        part(
            3,
            [checks(results, style), checks_one_line_each(results, style), checks_sentence(results, style)],
        ),
        part(5, [coverage(results, style), String::new()]),
        part(1, [usize::MAX, 1].map(|most| downtime(results, style, most))),
        part(9, [figures::section(results, style), String::new()]),
        part(4, [faults(results, style), faults_in_a_line(results, style)]),
    ];
    for (at, problem) in problems.iter().take(SHOWN_PROBLEMS).enumerate() {
        let rank = if at == 0 { 1 } else { 2 };
        parts.push(ReportPart { forms: forms(problem, has_ending && at == 0, style), rank });
        parts.push(part(6, [related(problem, style), String::new()]));
    }
    let others = problems.get(SHOWN_PROBLEMS..).unwrap_or_default();
    if !others.is_empty() {
        let whole = others
            .iter()
            .map(|problem| forms(problem, false, style).swap_remove(0) + &related(problem, style));
        let named: Vec<String> = others.iter().map(Problem::title).collect();
        let named = style.line(&format!("and {} more: {}", others.len(), named.join("; ")), "");
        parts.push(part(5, [whole.collect(), named]));
    }
    parts
}

/// The forms of a problem. The longest also names the cases that are not written out.
fn forms(problem: &Problem, has_ending: bool, style: &Style) -> Vec<String> {
    let context = finding_text::Context { has_ending, ..Default::default() };
    let mut forms = finding_text::forms(&Finding::of(problem), &context, style);
    let chosen = problem.chosen(usize::MAX);
    let is_shown = |violation: &&ViolationRow| chosen.iter().any(|chosen| std::ptr::eq(*chosen, *violation));
    let all = problem.found.iter().map(|(_, violation)| *violation);
    let others: Vec<&ViolationRow> = all.filter(|violation| !is_shown(violation)).collect();
    if !others.is_empty() {
        forms.insert(0, format!("{}{}\n", forms[0], style.wrap(&violations::name_others(&others), 2)));
    }
    forms
}

/// The other kinds of a problem that have proofs of their own.
fn related(problem: &Problem, style: &Style) -> String {
    let chosen = problem.chosen(usize::MAX);
    let is_chosen = |other: &&Finding| chosen.iter().any(|chosen| chosen.kind == other.kind);
    Finding::of(problem)
        .related
        .iter()
        .filter(is_chosen)
        .map(|other| finding_text::related(other, style))
        .collect()
}

fn section(style: &Style, name: &str) -> String {
    format!("\n{}\n", style.paint(Paint::Strong, &style.text(name)))
}

fn head(results: &Results, style: &Style) -> ReportPart {
    let nodes: Vec<&str> = results.nodes.iter().map(|node| node.id.as_str()).collect();
    let nodes = match nodes.as_slice() {
        [] => "no nodes".to_owned(),
        [only] => format!("1 node ({only})"),
        several => format!("{} nodes ({})", several.len(), several.join(" ")),
    };
    let seconds = results.duration_ms as f64 / 1e3;
    let line = format!("{} · seed {} · {nodes} · {seconds:.1} s", results.workload, results.seed);
    let mut out = format!("{}\n", style.paint(Paint::Strong, &style.wrap(&line, 2)));
    let load = &results.load;
    let asked =
        if load.asked_rate > 0.0 { format!(" of {} asked", number(load.asked_rate)) } else { String::new() };
    let line = format!(
        "{}: {}; {} a second{asked}",
        checks::counted(load.ok + load.fail + load.info, "operation"),
        outcomes([load.ok, load.fail, load.info]),
        number(load.achieved_rate)
    );
    let _ = writeln!(out, "{}", style.wrap(&line, 2));
    let mut short = out.clone();
    for line in not_ok(load) {
        let _ = writeln!(out, "{}", style.wrap(&line, 4));
    }
    let mut out = [&mut out, &mut short];
    let mut line = |text: &str| {
        for out in &mut out {
            let _ = writeln!(out, "{text}");
        }
    };
    // A node that has broken the protocol explains it already.
    let was_stopped = results.suspended_ms > 0 || results.failures.iter().any(|failure| failure.slip);
    if let Some(slow) = too_slow(load).filter(|_| !was_stopped) {
        line(&style.paint(Paint::Doubt, &style.wrap(&slow, 2)));
    }
    if let Some(row) = results.messages.filter(|row| row.of_servers > 0 && row.operations > 0) {
        let each = row.of_servers as f64 / row.operations as f64;
        line(
            &style.wrap(
                &format!("{} messages between servers: {each:.2} for each operation", row.of_servers),
                2,
            ),
        );
    }
    if let Some(settled) = settled(results) {
        line(&style.wrap(&settled, 2));
    }
    let versions = answer_versions(results, style);
    if !versions.is_empty() {
        line(versions.trim_end());
    }
    if let Some(row) = &results.isolation {
        line(&style.wrap(&isolation::line(row), 2));
    }
    part(2, out.map(|text| text.clone()))
}

/// The parts of the answers that were interpreted as versions, so that their author can verify it.
pub fn answer_versions(results: &Results, style: &Style) -> String {
    if results.answer_versions.is_empty() {
        return String::new();
    }
    let told = |names: &String| match names.split_once(" of ") {
        Some((ts, origin)) => format!("timestamp in {}, and its node in {}", quoted(ts), quoted(origin)),
        None => format!("version in {}", quoted(names)),
    };
    let all: Vec<String> = results.answer_versions.iter().map(told).collect();
    format!("{}\n", style.wrap(&format!("Answers give a write's {}", all.join("; or its ")), 2))
}

/// Why operations failed or have an unknown outcome.
fn not_ok(load: &LoadRow) -> Vec<String> {
    let line = |row: &FailureReason| {
        let outcome = if row.outcome == Outcome::Fail { "fail" } else { "info" };
        let node = if row.node.is_empty() { String::new() } else { format!(" at {}", row.node) };
        format!("- {} {outcome}{node}: {}", row.count, row.why)
    };
    load.not_ok.iter().take(SHOWN_REASONS).map(line).collect()
}

/// Maximum number of these reasons shown.
const SHOWN_REASONS: usize = 4;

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

fn checks(results: &Results, style: &Style) -> String {
    checks_table(results, style, usize::MAX)
}

/// The same table with each row truncated to one line.
fn checks_one_line_each(results: &Results, style: &Style) -> String {
    let longest = |cell: fn(&CheckRow) -> usize| results.checks.iter().map(cell).max().unwrap_or(0);
    let others = longest(|check| check.name.chars().count())
        + longest(|check| mode(check.mode).len())
        + longest(|check| check.outcome().len()).max("verdict".len());
    // Four cells with two blanks each, and five borders.
    checks_table(results, style, style.width.saturating_sub(others + 13))
}

/// Such as `invalid: lww; valid: convergence; staleness: 3% stale`.
fn checks_sentence(results: &Results, style: &Style) -> String {
    let of = |verdict: Verdict| {
        let named =
            results.checks.iter().filter(|check| check.verdict == verdict && check.figure().is_none());
        let named: Vec<&str> = named.map(|check| &*check.name).collect();
        (!named.is_empty()).then(|| format!("{}: {}", verdict.name(), named.join(", ")))
    };
    let figures =
        results.checks.iter().filter_map(|check| Some(format!("{}: {}", check.name, check.figure()?)));
    let parts: Vec<String> = [Verdict::Invalid, Verdict::Unknown, Verdict::Valid]
        .into_iter()
        .filter_map(of)
        .chain(figures)
        .collect();
    if parts.is_empty() { String::new() } else { format!("\n{}\n", style.wrap(&parts.join("; "), 2)) }
}

fn checks_table(results: &Results, style: &Style, width: usize) -> String {
    if results.checks.is_empty() {
        return String::new();
    }
    let row = |check: &CheckRow| {
        let judged = shortened(&judged_text(check), width);
        vec![check.name.clone(), mode(check.mode), check.outcome(), judged]
    };
    let rows: Vec<Vec<String>> = results.checks.iter().map(row).collect();
    let verdict_paint =
        |column: usize, text: &str| Verdict::from_name(text).filter(|_| column == 2).map(Paint::of);
    let table = style.table(&["check", "mode", "verdict", "what it judged"], &rows, verdict_paint);
    format!("\n{table}\n")
}

fn coverage(results: &Results, style: &Style) -> String {
    assertions::sentence(&results.assertions)
        .map(|sentence| style.wrap(&sentence, 2) + "\n")
        .unwrap_or_default()
}

/// The first `most` sentences about what did not work for a long time.
fn downtime(results: &Results, style: &Style, most: usize) -> String {
    let sentences = results.downtime.iter().take(most);
    sentences.map(|sentence| style.paint(Paint::Doubt, &style.wrap(sentence, 2)) + "\n").collect()
}

pub fn mode(mode: CheckMode) -> String {
    mode.name().replace('-', " ")
}

fn judged_text(check: &CheckRow) -> String {
    let mut parts = Vec::new();
    if check.violations_total > 0 {
        parts.push(check.count());
    }
    if let Some(reason) = &check.reason {
        parts.push(reason.clone());
    }
    let evidence = describe_check(&check.evidence);
    // The reason is more informative than zero counts.
    let idle = check.reason.is_some() && check.evidence.values().all(|count| count.as_u64() == Some(0));
    if !evidence.is_empty() && !idle {
        parts.push(evidence);
    }
    parts.extend(check.excuse());
    parts.join("; ")
}

fn faults(results: &Results, style: &Style) -> String {
    if results.faults.is_empty() {
        return String::new();
    }
    let mut listed: Vec<&FaultRow> = results.faults.iter().collect();
    let hidden = listed.len().saturating_sub(SHOWN_FAULTS);
    if hidden > 0 {
        // A stable sort: faults without effect first, otherwise in order of time.
        listed.sort_by_key(|fault| fault.has_struck());
        listed.truncate(SHOWN_FAULTS);
    }
    let rows: Vec<Vec<String>> = listed.iter().map(|fault| fault_cells(fault).to_vec()).collect();
    let table = style.table(&["fault", "when", "took effect", "ops"], &rows, |column, text| {
        (column == 2 && text.starts_with("NO")).then_some(Paint::Bad)
    });
    let mut out = format!("\n{table}\n");
    if hidden > 0 {
        let _ = writeln!(out, "and {hidden} more in results.json");
    }
    out
}

/// Such as `2 faults took effect: kill B 3.0–7.0 s, pause A 8.0–9.0 s`.
fn faults_in_a_line(results: &Results, style: &Style) -> String {
    let list_faults = |is_listed: fn(&FaultRow) -> bool, what: &str| {
        let faults: Vec<&FaultRow> = results.faults.iter().filter(|fault| is_listed(fault)).collect();
        let plural = if faults.len() == 1 { "fault" } else { "faults" };
        let named: Vec<String> = faults
            .iter()
            .map(|fault| {
                let [name, when, ..] = fault_cells(fault);
                format!("{name} {when}")
            })
            .collect();
        let line = format!("{} {plural} {what}: {}", faults.len(), named.join(", "));
        (!faults.is_empty()).then(|| format!("{}\n", one_line(&style.text(&line), style.width)))
    };
    let lines = [
        list_faults(|fault| !fault.took_effect && !fault.is_unobserved(), "did NOT take effect"),
        list_faults(FaultRow::is_unobserved, "still in force at the end"),
        list_faults(|fault| fault.took_effect && !fault.has_tested(), "tested nothing"),
        list_faults(|fault| fault.has_tested() && fault.touched_no_data(), "touched no data"),
        list_faults(FaultRow::has_struck, "took effect"),
    ];
    let lines: String = lines.into_iter().flatten().collect();
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

fn fault_cells(fault: &FaultRow) -> [String; 4] {
    let seconds = |ms: u64| ms as f64 / 1e3;
    let when = match fault.ended_ms {
        Some(ended_ms) => format!("{:.1}–{:.1} s", seconds(fault.began_ms), seconds(ended_ms)),
        None => format!("from {:.1} s", seconds(fault.began_ms)),
    };
    let evidence = shortened(&describe_fault(fault), 160);
    let effect = match (fault.took_effect, evidence.is_empty()) {
        _ if fault.touched_no_data() => format!("no: {evidence}"),
        (true, true) => "yes".to_owned(),
        (true, false) => evidence,
        (false, _) if fault.is_unobserved() => "unknown: the run ended first".to_owned(),
        (false, true) => "NO".to_owned(),
        (false, false) => format!("NO: {evidence}"),
    };
    let name =
        if fault.label.is_empty() { format!("{} {}", fault.f, fault.target) } else { fault.label.clone() };
    [name, when, effect, fault.overlapping_ops.to_string()]
}

fn exits(results: &Results, style: &Style, log_lines: usize) -> String {
    let mut exits: Vec<(&str, &ExitRow)> = Vec::new();
    for node in &results.nodes {
        exits.extend(node.exits.iter().filter(|exit| !exit.expected).map(|exit| (&*node.id, exit)));
    }
    // If a node ends repeatedly, the first time is the most informative.
    let shown = if log_lines == SHOWN_LOG_LINES { exits.len() } else { 1 };
    let mut out = String::new();
    for (node, exit) in exits.iter().take(shown) {
        let at_s = exit.at_ms as f64 / 1e3;
        let line = match &exit.limit {
            Some(limit) => format!("{node} was stopped at {at_s:.1} s: {limit}"),
            None => format!("{node} ended by itself at {at_s:.1} s: {}", how(exit)),
        };
        let _ = writeln!(out, "\n{}", style.paint(Paint::Bad, &style.wrap(&line, 2)));
        out.push_str(&log(without_stack(&exit.log), style, log_lines));
    }
    if exits.len() > shown {
        let _ = writeln!(out, "and {} more such ends", exits.len() - shown);
    }
    out
}

/// A log up to the lines that name its last panic, if a stack follows these: its end would crowd them out.
fn without_stack(log: &[String]) -> &[String] {
    let has_stack = |end: &usize| log[*end..].iter().any(|line| is_frame(line));
    &log[..last_panic(log).map(|lines| lines.end).filter(has_stack).unwrap_or(log.len())]
}

fn how(exit: &ExitRow) -> String {
    match (exit.signal, exit.code) {
        (Some(signal), _) => match signal_name(signal) {
            Some(name) => format!("signal {signal} ({name})"),
            None => format!("signal {signal}"),
        },
        (None, Some(code)) => format!("exit code {code}"),
        (None, None) => "unknown reason".to_owned(),
    }
}

/// Names of signals that end processes and have the same number on all Unix systems.
fn signal_name(signal: i32) -> Option<&'static str> {
    Some(match signal {
        1 => "SIGHUP",
        2 => "SIGINT",
        3 => "SIGQUIT",
        4 => "SIGILL",
        6 => "SIGABRT",
        8 => "SIGFPE",
        9 => "SIGKILL",
        11 => "SIGSEGV",
        13 => "SIGPIPE",
        14 => "SIGALRM",
        15 => "SIGTERM",
        _ => return None,
    })
}

fn log(lines: &[String], style: &Style, most: usize) -> String {
    let mut out = String::new();
    if lines.is_empty() && most > 0 {
        out.push_str("  (it logged nothing)\n");
    }
    for line in lines.iter().skip(lines.len().saturating_sub(most)) {
        let _ =
            writeln!(out, "  | {}", one_line(&style.text(line.trim_end()), style.width.saturating_sub(4)));
    }
    out
}

fn not_understood(results: &Results, style: &Style, raw_lines: usize) -> String {
    if results.not_understood.is_empty() {
        return String::new();
    }
    let mut out = section(style, "Answers that were not understood");
    let shown = if raw_lines == SHOWN_LOG_LINES { SHOWN_NOT_UNDERSTOOD } else { 1 };
    for answer in results.not_understood.iter().take(shown) {
        let line = format!("{} {} ×{}: {}", answer.node, answer.f, answer.count, answer.why);
        let _ = writeln!(out, "{}", style.wrap(&line, 2));
        let raw = if answer.raw.is_empty() { "(an empty body)" } else { &answer.raw };
        for line in raw.lines().take(raw_lines) {
            let _ = writeln!(
                out,
                "  | {}",
                one_line(&style.text(line.trim_end()), style.width.saturating_sub(4))
            );
        }
    }
    // `harness maelstrom` is given no file, and has other flags.
    let _ = match results.messages {
        Some(_) => writeln!(out, "`harness try {}` shows requests and answers.", results.file),
        None => writeln!(out, "`harness try` with the same file and flags shows requests and answers."),
    };
    let hidden = results.not_understood.len().saturating_sub(shown);
    if hidden > 0 {
        let _ = writeln!(out, "and {hidden} more kinds in results.json");
    }
    out
}

/// A failure as a paragraph, with at most `log_lines` of its log.
pub fn failure(failure: &Failure, style: &Style, log_lines: usize) -> String {
    let what = style.paint(Paint::Bad, &style.wrap(&failure.what, 2));
    format!("\n{what}\n{}", log(&failure.log, style, log_lines))
}

/// Failures with their logs, bypassed links, and notes.
fn troubles(results: &Results, style: &Style, log_lines: usize) -> String {
    let mut out = String::new();
    let logged = results.failures.iter().filter(|failure| failure.node.is_some() || !failure.log.is_empty());
    // The others are mentioned with the verdict.
    let shown = if log_lines == SHOWN_LOG_LINES { usize::MAX } else { 1 };
    out.extend(logged.take(shown).map(|logged| failure(logged, style, log_lines)));
    let mut notes = Vec::new();
    for bypass in &results.bypasses {
        let line = format!(
            "note: {} talks to {} at an address it was not given; faults on links do not affect such connections ({} seen)",
            bypass.from, bypass.to, bypass.seen
        );
        notes.push(line);
    }
    notes.extend(results.notes.iter().map(|note| format!("note: {note}")));
    if !notes.is_empty() {
        out.push('\n');
    }
    let most = if log_lines == SHOWN_LOG_LINES { notes.len() } else { log_lines.max(1) };
    for note in notes.iter().take(most) {
        let _ = writeln!(out, "{}", style.wrap(note, 2));
    }
    if notes.len() > most {
        let more = notes.len() - most;
        let _ = writeln!(out, "and {}", checks::counted(more, "more note"));
    }
    out
}

fn tail(
    results: &Results,
    (decisive, key): (Option<&Finding>, Option<&str>),
    style: &Style,
    more: bool,
) -> ReportPart {
    let end = end(results, key, style, more);
    let page = results.folder.as_ref().map(|folder| format!("{folder}/report.html"));
    let has_proof = results.checks.iter().any(|check| !check.violations.is_empty());
    let form = |most| {
        let verdict = verdict(results, style, most);
        let Some(finding) = decisive else {
            let page = page
                .as_ref()
                .filter(|_| has_proof)
                .map(|it| style.advice("To see the proof in pictures", it));
            let unpromised = results.unpromised().map(|line| style.wrap(&line, 0) + "\n");
            return format!("{verdict}{}{end}{}", page.unwrap_or_default(), unpromised.unwrap_or_default());
        };
        format!(
            "\n{end}{verdict}{}",
            finding_text::ending(finding, results.why.len() > 1, page.as_deref(), style)
        )
    };
    part(0, [results.why.len(), 3].map(form))
}

/// The verdict, with at most `most` reasons.
fn verdict(results: &Results, style: &Style, most: usize) -> String {
    let mut out = String::from("\n");
    let verdict = style.paint(Paint::of(results.verdict), &results.verdict.name().to_uppercase());
    let sentence = match (results.verdict, results.exit_code) {
        (Verdict::Valid, _) => describe_valid(results),
        (Verdict::Invalid, _) => match results.failing_checks().next().map(|check| check.mode) {
            Some(CheckMode::ExpectedToFail) => String::from("an expected violation was not found"),
            _ => String::from("guarantees were violated"),
        },
        (Verdict::Unknown, 4) => String::from("the run did not go as planned"),
        (Verdict::Unknown, _) => String::from("not every guarantee could be checked"),
    };
    let sentence = match results.why.as_slice() {
        [] => sentence,
        [only] => only.clone(),
        _ => format!("{sentence}:"),
    };
    // Coloured after wrapping, as colour codes have no width.
    let plain = format!("{} {sentence}", results.verdict.name().to_uppercase());
    let wrapped = style.wrap(&plain, 2);
    let _ = writeln!(out, "{}", wrapped.replacen(&results.verdict.name().to_uppercase(), &verdict, 1));
    if results.why.len() > 1 {
        for why in results.why.iter().take(most) {
            let why =
                if most < results.why.len() { one_line(why, style.width - "- ".len()) } else { why.clone() };
            let _ = writeln!(out, "{}", style.wrap(&format!("- {why}"), 2));
        }
        if results.why.len() > most {
            let _ = writeln!(out, "- and {} more", results.why.len() - most);
        }
    }
    if let Some(line) = power::line(results) {
        let _ = writeln!(out, "{}", style.wrap(&line, 2));
    }
    out
}

/// Where to find more, and how to repeat the run. `key`: that of the first problem.
fn end(results: &Results, key: Option<&str>, style: &Style, more: bool) -> String {
    let mut out = String::new();
    if let Some(folder) = &results.folder {
        let quoted = shell_words::quote(folder);
        if more {
            out.push_str(
                &style.advice("To see the whole report", &format!("harness report {quoted} --verbose")),
            );
        }
        if let Some(key) = key {
            let trace = format!("harness trace {quoted} {}", shell_words::quote(key));
            out.push_str(&style.advice("To see which node sent what to whom", &trace));
        }
        if results.checks.iter().any(|check| !check.violations.is_empty()) {
            let mut violations = results.failing_checks().flat_map(|check| &check.violations);
            if results.simulated && violations.any(|violation| !violation.ops.is_empty()) {
                let replay = format!("harness replay {quoted} --stop-at violation");
                out.push_str(&style.advice("To debug the nodes at that moment", &replay));
            }
        } else {
            let _ = writeln!(out, "All files of the run are in {}", style.text(folder));
        }
    }
    if let Some(command) = shrunk::command(results) {
        out.push_str(&style.advice(shrunk::purpose(results), &command));
    }
    for install in results.failures.iter().filter_map(|failure| failure.install.as_ref()) {
        out.push_str(&style.advice("To install what is missing", install));
    }
    if !results.rerun.is_empty() {
        // Not wrapped, so that it can be copied.
        let _ = writeln!(out, "Run it again with the same seed:\n  {}", style.text(&results.rerun));
    }
    out
}

fn describe_valid(results: &Results) -> String {
    let held = |check: &&CheckRow| check.mode == CheckMode::Required && check.verdict == Verdict::Valid;
    let required = results.checks.iter().filter(held).filter(|check| check.figure().is_none()).count();
    let checks = match required {
        0 => "nothing was required".to_owned(),
        1 => "the required check held".to_owned(),
        2 => "both required checks held".to_owned(),
        count => format!("all {count} required checks held"),
    };
    let took = results.faults.iter().filter(|fault| fault.has_struck()).count();
    let are_all_idle = results.faults.iter().all(FaultRow::touched_no_data);
    let faults = match results.faults.len() {
        0 => "; no fault was injected".to_owned(),
        1 if are_all_idle => ", but the fault touched no data".to_owned(),
        count if are_all_idle => format!(", but the {count} faults touched no data"),
        // A fault drawn by `[chaos]` may not apply to the program.
        count if took < count => format!(", and {took} of {count} faults took effect"),
        1 => ", and the fault took effect".to_owned(),
        count => format!(", and all {count} faults took effect"),
    };
    /// ` (not required, and violated: lww)`: the names between `before` and `after`; empty without names.
    fn named<'n>(before: &str, names: impl Iterator<Item = &'n str>, after: &str) -> String {
        let names: Vec<&str> = names.collect();
        if names.is_empty() { String::new() } else { format!("{before}{}{after}", names.join(", ")) }
    }
    let violated = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let reported = named(" (not required, and violated: ", violated.map(|check| &*check.name), ")");
    let is_open = |check: &&CheckRow| check.mode == CheckMode::Optional && check.verdict == Verdict::Unknown;
    let open = results.checks.iter().filter(is_open).map(|check| &*check.name);
    let open = named(" (optional, and not decided: ", open, ")");
    format!("{checks}{faults}{reported}{open}")
}
