//! Runs the user's checkers and models. [`checks::own`] has what they are told and what they may answer.

mod process;

use std::path::Path;

pub(crate) use self::process::Process;
use checks::budget::Budget;
use checks::modelled::{self, Dialogue, Mistake};
use checks::own::{self, Answer, Subject};
use checks::plain::CheckOptions;
use checks::{CheckMode, CheckResult, Checked, Run, assertions};
use histories::history::checker::{Checker, Role};
use reports::results::Failure;

/// The programs of the user that judge a run.
#[derive(Clone, Copy)]
pub struct Programs<'a> {
    pub checkers: &'a [Checker],
    /// Makes the budget of each search against a model, whose time runs from then on.
    pub budget: &'a dyn Fn() -> Budget,
    /// The folder for their standard error.
    pub logs: Option<&'a Path>,
}

impl<'a> Programs<'a> {
    /// With the default budget, and without logs.
    pub fn new(checkers: &'a [Checker]) -> Self {
        Self { checkers, budget: &Budget::default, logs: None }
    }
}

/// Judges a run by the checks that are `asked` for, built in or programs, and if it `implies` also by those that a run gets without
/// asking. Returns their results, and the mistakes of the programs.
pub fn judge_run<'a>(
    run: &Run,
    asked: impl IntoIterator<Item = (&'a str, CheckMode)>,
    implies: bool,
    programs: Programs,
) -> (Vec<Checked>, Vec<Failure>) {
    let mut asked = Vec::from_iter(asked);
    asked.extend(assertions::implied(run, asked.iter().map(|(name, _)| *name)).filter(|_| implies));
    let (mut checked, mut mistakes) = (checks::judge(asked, run), Vec::new());
    for (name, _, result) in &mut checked {
        let Some(checker) = programs.checkers.iter().find(|checker| checker.name == *name) else { continue };
        let log = programs.logs.map(|folder| folder.join(format!("{name}.log")));
        let options = CheckOptions { budget: (programs.budget)(), ..CheckOptions::default() };
        let (found, mistake) = judge(checker, Subject::Run(run), &options, log.as_deref());
        *result = own::confirmed(run, checker, found);
        mistakes.extend(mistake);
    }
    (checked, mistakes)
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
            Role::Checker => ask_checker(&mut process, checker, subject).map_err(of_it),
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

fn ask_checker(process: &mut Process, checker: &Checker, subject: Subject) -> Result<CheckResult, String> {
    let ended = process.filter(|input| subject.write_lines(checker, input))?;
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
        Subject::Run(run) => modelled::of_run(run, options, process, by_key),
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
