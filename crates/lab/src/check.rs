//! Checks a running session.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use tokio::sync::oneshot;

use super::session::Session;
use super::{Lab, Refusal, RunCommand};
use histories::history::History;
use reports::RunFacts;
use reports::page::{self, RunFiles};
use reports::results::{Results, Versions};
use run::finish::checkers::{self, Programs};
use run::finish::memory;
use run::observe::live;

/// The most violations in a summary. The report has more.
const SHOWN: usize = 10;

/// Checks the history so far. `settle`: first lifts all faults and waits for convergence, which final-state checks need.
///
/// # Errors
/// Another check is in progress, or the history cannot be read.
pub(super) async fn now(lab: &Arc<Lab>, settle: bool) -> Result<Json, Refusal> {
    let Ok(_checking) = lab.checking.try_lock() else {
        return Err(Refusal::conflict("another check is in progress"));
    };
    let session = lab.session()?;
    let settled = match settle {
        true => {
            let (done, settled) = oneshot::channel();
            lab.give(RunCommand::Settle(done));
            let history = settled.await.map_err(|_| Refusal::conflict("the run has ended"))?;
            Some(history.map_err(Refusal::conflict)?)
        }
        false => None,
    };
    let recorder = Arc::clone(&session.shared()?.recorder);
    let (done, judged) = oneshot::channel();
    let judging = Arc::clone(lab);
    let work = move || {
        live::yield_to_nodes();
        let history = settled.map_or_else(|| recorder.history_from(0).map_err(|error| error.to_string()), Ok);
        // Fails if the request was dropped.
        let _ = done.send(history.and_then(|history| judge(&judging, &session, history)));
        memory::release();
    };
    let failed = |why: String| Refusal { status: 500, detail: why };
    std::thread::Builder::new()
        .name("check".into())
        .spawn(work)
        .map_err(|error| failed(error.to_string()))?;
    let judged = judged.await.unwrap_or_else(|_| Err("the check broke down".to_owned()));
    let (results, report) = judged.map_err(failed)?;
    *lab.report.lock() = Some(report);
    let summary = summary(&results, if settle { "after settling" } else { "so far" });
    lab.view.checked(summary.clone());
    Ok(summary)
}

fn judge(lab: &Lab, session: &Session, history: History) -> Result<(Results, String), String> {
    let sent = session.shared().ok().and_then(|shared| shared.sent_so_far());
    let mut record = history.with_sent(sent);
    checks::early::trust_open_faults(&mut record);
    // A session may have a power loss, but need not.
    let applies =
        |name: &str| name != checks::RECOVERY.name || (checks::RECOVERY.default_mode)(&record).is_some();
    let asked = lab.workload().checks.iter().map(|(name, mode)| (name.as_str(), *mode));
    let asked: Vec<_> = asked.filter(|(name, _)| applies(name)).collect();
    let run = checks::Run::prepared(&mut record);
    let (checked, failures) = checkers::judge_run(&run, asked, true, Programs::new(&lab.workload().checkers));
    let results = Results::build(&run, checked, RunFacts { failures, ..facts(lab, session, run.history) });
    let page = page::render(&results, &RunFiles::read(&session.folder, &results, Some(&record)));
    Ok((results, page))
}

fn facts(lab: &Lab, session: &Session, history: &History) -> RunFacts {
    let workload = lab.workload();
    let last_ns = history.ops.iter().map(|op| op.returned_ns().unwrap_or(op.invoked_ns)).max().unwrap_or(0);
    RunFacts {
        workload: workload.name.clone(),
        file: workload.file.display().to_string(),
        seed: workload.seed,
        vars: workload.vars.clone(),
        duration_ms: last_ns / 1_000_000,
        rerun: lab.setup().options.rerun.clone(),
        folder: Some(session.folder.display().to_string()),
        clients: u64::from(workload.load.clients),
        versions: Versions::here(),
        ..RunFacts::default()
    }
}

/// The results in short. `when`: what was checked.
pub(super) fn summary(results: &Results, when: &str) -> Json {
    let checks = results.checks.iter().map(|check| {
        json!({
            "name": check.name,
            "verdict": check.verdict.name(),
            "figure": check.figure(),
            "reason": check.reason,
            "violations": check.violations_total,
        })
    });
    let found = results.checks.iter().flat_map(|check| &check.violations).take(SHOWN).map(|violation| {
        json!({
            "kind": violation.kind,
            "key": violation.key,
            "story": violation.story,
            "cause": violation.cause,
        })
    });
    json!({
        "when": when,
        "verdict": results.verdict.name(),
        "why": results.why,
        "checks": checks.collect::<Vec<_>>(),
        "violations": found.collect::<Vec<_>>(),
    })
}
