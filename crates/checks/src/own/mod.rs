//! The user's own checks, which are programs: what they are given, what they may answer, and how that becomes a result like any other.
//!
//! Nothing here starts a program.

mod answer;
mod lines;
mod result;

use std::collections::BTreeSet;

use parking_lot::Mutex;

pub use self::answer::Answer;
pub use self::lines::Subject;
use crate::{Check, CheckResult, Run, Sight, counted, evidence, find, find_of_operations, premises};
use histories::history::checker::{Checker, Role};

/// Whether a check of this name is none of the harness's.
pub fn is_own(check: &str) -> bool {
    find(check).or_else(|| find_of_operations(check)).is_none()
}

/// What went wrong in all violations of one kind that the program `name` has found. Its kinds mean what it says, even if a
/// built-in check has one of the same name.
pub fn headline(name: &str, result: &CheckResult, kind: &str) -> String {
    let found = result.affected.get(kind).map(|count| counted(*count, "violation"));
    format!("The check {name} found {}", found.as_deref().unwrap_or("one or more violations"))
}

/// A text that lives as long as the process, as the names of built-in checks and kinds do. Each is stored once.
pub fn interned(text: &str) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut texts = TEXTS.lock();
    texts.get(text).copied().unwrap_or_else(|| {
        let kept = &*Box::leak(Box::<str>::from(text));
        texts.insert(kept);
        kept
    })
}

/// What is known of the program as a check. A checker may look at times, so its violations are not taken for timeless.
pub fn check(checker: &Checker) -> Check {
    Check {
        name: interned(&checker.name),
        about: interned(&checker.about),
        must_see: &[Sight::Answer, Sight::AnswerAfterFault],
        timeless: checker.role != Role::Checker,
        ..Check::DEFAULT
    }
}

/// Holds the result of a program to the rules of all checks: it blames the nodes for nothing that the harness may have caused, and
/// its `valid` is earned. The program itself knows nothing of faults.
pub fn confirmed(run: &Run, checker: &Checker, result: CheckResult) -> CheckResult {
    let check = check(checker);
    evidence::earned(run, &check, premises::judge_own(run, &check, result))
}

#[cfg(test)]
mod tests;
