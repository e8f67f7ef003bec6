//! Runs the user's checkers and models. [`crate::check::own`] has what they are told and what they may answer.

mod process;

use std::path::Path;

use self::process::Process;
use crate::check::modelled::{self, Dialogue, Mistake};
use crate::check::own::{self, Answer, Subject};
use crate::check::plain::CheckOptions;
use crate::check::{CheckResult, Checked, Run};
use crate::history::checker::{Checker, Role};
use crate::report::results::Failure;

/// Puts the results of `checkers` in their places among `checked`, and returns their mistakes. Their standard error goes to
/// files in `logs`.
pub fn judge_run(
    checkers: &[Checker],
    run: &Run,
    checked: &mut [Checked],
    logs: Option<&Path>,
) -> Vec<Failure> {
    let mut mistakes = Vec::new();
    for (name, _, result) in checked {
        let Some(checker) = checkers.iter().find(|checker| checker.name == *name) else { continue };
        let log = logs.map(|folder| folder.join(format!("{name}.log")));
        let (found, mistake) = judge(checker, Subject::Run(run), &CheckOptions::default(), log.as_deref());
        *result = own::confirmed(run, checker, found);
        mistakes.extend(mistake);
    }
    mistakes
}

/// Runs one program. After a mistake of its own the result is `unknown`. `options` limit the search against a model.
pub fn judge(
    checker: &Checker,
    subject: Subject,
    options: &CheckOptions,
    log: Option<&Path>,
) -> (CheckResult, Option<Failure>) {
    let noun = checker.role.noun();
    let of_it = |why: String| format!("the {noun} {why}");
    let started = Process::start(checker, log).map_err(|why| (of_it(why), Vec::new()));
    let judged = started.and_then(|mut process| {
        let result = match checker.role {
            Role::Checker => ask_checker(&mut process, subject).map_err(of_it),
            role => ask_model(&mut process, subject, options, role == Role::ModelOfKey),
        };
        result.map_err(|what| (what, process.last_lines()))
    });
    match judged {
        Ok(result) => (result, None),
        Err((what, log)) => {
            let failure = Failure {
                what: format!("{}: {what}", checker.name),
                log,
                checker: true,
                ..Failure::default()
            };
            (CheckResult::unknown(of_it("made a mistake".into())), Some(failure))
        }
    }
}

fn ask_checker(process: &mut Process, subject: Subject) -> Result<CheckResult, String> {
    let ended = process.filter(|input| subject.write_lines(input))?;
    let answer = Answer::parse(&ended.output, subject);
    // Scripts often tell by exit code 1 that they have found something.
    let has_found = answer.as_ref().is_ok_and(Answer::has_violations);
    if ended.status.code != Some(0) && !(has_found && ended.status.code == Some(1)) {
        return Err(format!("failed: {}", ended.status));
    }
    let mut answer = answer?;
    if !ended.has_read_all {
        answer.left_input_unread();
    }
    Ok(answer.into_result(subject))
}

fn ask_model(
    process: &mut Process,
    subject: Subject,
    options: &CheckOptions,
    by_key: bool,
) -> Result<CheckResult, String> {
    let result = match subject {
        Subject::Run(run) => modelled::of_run(run, process, by_key),
        Subject::Operations(calls) => modelled::of_operations(calls, options, process, by_key),
    };
    result.map_err(|Mistake(what)| what)
}

impl Dialogue for Process {
    fn send(&mut self, line: &str) -> Result<(), String> {
        self.write_line(line).map_err(|why| format!("the model {why}"))
    }

    fn receive(&mut self) -> Result<String, String> {
        self.read_line().map_err(|why| format!("the model {why}"))
    }
}
