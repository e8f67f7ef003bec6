//! A run in simulated time. Its phases with processes take place in a second harness, which the [`simulator`] runs together with
//! the links, the clients and the nodes. This process judges what they leave.

mod record;
pub mod replay;
mod session;

use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use nix::time::ClockId;

use self::record::Record;
pub use self::record::now_s;
use self::session::Session;
use crate::finish::outcome::Outcome;
use crate::folder::Folder;
use crate::options::Options;
use crate::phases;
use simulator::{Ending, Job};
use workload::{Overrides, Workload};

/// In this file the second harness hands over its outcome, and when its history began by the simulated clock.
const HANDOVER: &str = "outcome.json";

/// What all processes of a simulation in the sandbox may use beyond the limit of one node, in bytes.
const SPARE_MEMORY: u64 = 1 << 30;

/// When the simulated clock of the run in `folder` began, in seconds since 1970.
pub fn date_s(folder: &Path) -> Option<u64> {
    serde_json::from_slice::<Record>(&fs::read(folder.join(record::FILE_NAME)).ok()?)
        .ok()
        .map(|it| it.date_s())
}

/// Simulates a trivial program.
///
/// # Errors
/// Why this machine cannot.
pub fn probe(options: &Options) -> Result<(), String> {
    let start = || {
        Session::start(&Job {
            argv: vec![std::env::current_exe()?.display().to_string(), "--version".to_owned()],
            cwd: "/".into(),
            folder: tempfile::tempdir()?.keep(),
            place: record::place(),
            is_scratch: true,
            ..Job::default()
        })
    };
    match start().map_err(|error: io::Error| error.to_string())?.report(options)?.map(|it| it.ending) {
        Some(Ending::Exited) => Ok(()),
        Some(Ending::Refused(why)) => Err(why),
        _ => Err("the trial was interrupted".to_owned()),
    }
}

/// The part of the second harness. Relative paths of the workload in `folder` refer to `file`.
pub fn perform_inside(folder: &Path, file: &Path, options: &Options) -> io::Result<()> {
    let folder = Folder::at(folder.to_owned());
    let workload = Workload::parse(&fs::read_to_string(folder.workload())?, file, &Overrides::default());
    let workload = workload.map_err(|errors| io::Error::other(errors.render(false)))?;
    let began = Duration::from(ClockId::CLOCK_MONOTONIC.now()?).as_nanos();
    let outcome = phases::perform((&workload, options, &folder), None)?;
    fs::write(folder.root().join(HANDOVER), serde_json::to_vec(&(began, outcome))?)
}

pub(crate) fn perform((workload, options, folder): (&Workload, &Options, &Folder)) -> io::Result<Outcome> {
    let (mut record, started) = (Record::new(workload, options)?, SystemTime::now());
    let mut job = record.job(folder.root());
    if options.isolation.is_some() {
        // They are not stored, as in a grading they name the other submissions.
        job.argv.extend(options.hidden.iter().map(|path| path.display().to_string()));
        let limits = workload.layout().of_nodes().filter_map(|spec| spec.limits.memory);
        job.most_memory = limits.max().map(|most| most.saturating_add(SPARE_MEMORY));
    }
    let report = Session::start(&job)?.report(options);
    for entry in fs::read_dir(folder.nodes())?.flatten() {
        if entry.path().extension().is_some_and(|it| it == "host") {
            cluster::sandbox::tidy(&entry.path());
        }
    }
    // A simulation may end before it has made one.
    fs::File::options().create(true).append(true).open(folder.history())?;
    let void = |why| Ok(Outcome { void: Some(why), ..Outcome::default() });
    let mut report = match report {
        Ok(Some(report)) => report,
        Ok(None) => return Ok(Outcome::default()),
        Err(why) => return void(format!("{why}; `harness doctor` says what this machine allows")),
    };
    if let Ending::Refused(why) = &report.ending {
        return void(format!("the simulation was ended: {why}. Run it without --simulate"));
    }
    let (handover, output) = (folder.root().join(HANDOVER), folder.root().join(simulator::OUTPUT));
    let Ok(text) = fs::read_to_string(&handover) else {
        return void(format!("the harness failed inside the simulation; {} may say why", output.display()));
    };
    let in_json = |path: &Path| serde_json::json!(path.display().to_string()).to_string();
    let [inside, outside] = [&job.place, folder.root()].map(in_json);
    let (began, mut outcome): (u64, Outcome) =
        serde_json::from_str(&text.replace(&inside[1..inside.len() - 1], &outside[1..outside.len() - 1]))?;
    fs::remove_file(handover).and_then(|()| fs::remove_file(output))?;
    if workload
        .layout()
        .of_nodes()
        .any(|spec| spec.limits.memory.or(spec.limits.disk).is_some() || spec.limits.processes.is_some())
    {
        let what = "in simulated time the limits on memory, processes and disk are checked once a second, so they do not see a shorter peak";
        outcome.notes.push(what.to_owned());
    }
    if options.isolation.is_some() {
        // A fingerprint would tell a node of files that it may name but not read.
        report.inputs.retain(|path| Some(path) == job.argv.first());
    }
    // They run outside the simulation, but the stored verdict is theirs.
    let checkers = workload.checkers.iter().flat_map(|it| it.command.iter().map(|word| it.dir.join(word)));
    report.inputs.extend(checkers.map(|path| path.display().to_string()));
    record.complete((began, started), &report, folder);
    record.write(folder.root()).map(|()| outcome)
}
