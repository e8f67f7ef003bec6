//! Runs the user's checkers and models. [`crate::check::own`] has what they are told and what they may answer.

mod process;

use std::path::Path;

use self::process::Process;
use crate::check::own::{self, Answer, MAX_ANSWER_BYTES, Subject};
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
    let judged = Process::start(checker, log).map_err(|why| (why, Vec::new())).and_then(|mut process| {
        let result = match checker.role {
            Role::Checker => ask_checker(&mut process, subject),
            role => ask_model(&mut process, subject, options, role == Role::ModelOfKey),
        };
        result.map_err(|why| (why, process.last_lines()))
    });
    let noun = checker.role.noun();
    match judged {
        Ok(result) => (result, None),
        Err((why, log)) => {
            let what = format!("the {noun} `{}` {why}", checker.name);
            let result = CheckResult::unknown(format!("the {noun} made a mistake"));
            (result, Some(Failure { what, log, checker: true, ..Failure::default() }))
        }
    }
}

fn ask_checker(process: &mut Process, subject: Subject) -> Result<CheckResult, String> {
    let ended = process.filter(|input| subject.write_lines(input), MAX_ANSWER_BYTES)?;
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
    _process: &mut Process,
    _subject: Subject,
    _options: &CheckOptions,
    _by_key: bool,
) -> Result<CheckResult, String> {
    Err("is a model".to_owned())
}
