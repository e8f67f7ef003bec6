//! The folder of a finding: the damaged files, and what somebody without the harness needs to see them fail.

use std::collections::{BTreeSet, HashSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use tracer::record::{Entry, Files};

use super::commands::Commands;
use super::life::{self, State};
use super::places::Home;
use super::script::{requests, script};
use super::summary::Finding;
use super::tester::Tester;
use super::{calls, program};
use histories::history::{Body, History, Name, Op, Value};
use loads::Load;
use output::file;
use run::prepare::provision;

/// The most calls of one life in `calls.txt`.
const MAX_CALLS: usize = 2000;
/// The most operations that the README lists, and the most letters of a value there.
const SHOWN: (usize, usize) = (6, 60);

/// A state with what its recovery has shown.
#[derive(Clone, Copy)]
pub struct Case<'a> {
    pub state: &'a State,
    pub history: &'a str,
    /// The indices of the operations that show the violation.
    pub proof: &'a [u64],
}

impl Case<'_> {
    /// Makes a new folder in `out` with the files, the script that starts the program on them, and the reports.
    pub fn save(self, tester: &Tester<'_>, out: &Path, name: &str) -> io::Result<PathBuf> {
        let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let is_free = |name: &Path| {
            fs::create_dir(out.join(name))
                .err()
                .is_none_or(|error| error.kind() != io::ErrorKind::AlreadyExists)
        };
        let folder = out.join(file::first_name(Path::new(&name), is_free));
        let (rig, commands) = (&tester.rig, &tester.common.subject.commands);
        let (home, files) = (tester.home(), self.state.crash().files(&self.state.lost));
        write_files(&files, &home, rig.directories().1, &folder)?;
        let plan = &rig.shared().plan;
        let words =
            plan.program.iter().map(|it| &it.process).chain([&plan.nodes[0].process]).flat_map(|it| &it.argv);
        let named = words.map(PathBuf::from).filter(|path| !path.starts_with(tester.common.scratch));
        let copies = program::carry(
            commands.as_ref().map_or_else(|| named.collect(), |it| it.scripts.clone()),
            &folder.join("program"),
        )?;
        fs::write(folder.join("repeat.sh"), script(tester, &files, &copies))?;
        write_masked(
            &folder.join("calls.txt"),
            &(calls::lines(self.state, &home, MAX_CALLS).join("\n") + "\n"),
        )?;
        if commands.is_some() {
            return write_masked(&folder.join("output.txt"), &String::from_utf8_lossy(self.state.printed()))
                .map(|()| folder);
        }
        if rig.shared().targets.library(0).is_some() {
            write_masked(
                &folder.join("requests.jsonl"),
                &requests(rig, &self.requests(&self.read()?, tester.common.subject.workload.load.kind)),
            )?;
        }
        fs::create_dir(folder.join("run"))?;
        rig.report(self.history, &folder.join("run"))?;
        Ok(folder)
    }

    fn read(self) -> io::Result<History> {
        life::read(self.history).map_err(io::Error::other)
    }

    fn proof(self, history: &History) -> Vec<Op> {
        let ops: Vec<&Op> = self.proof.iter().filter_map(|index| history.op(*index)).collect();
        as_reads(&ops, &ops.iter().filter_map(|op| op.key).collect())
    }

    /// What to ask of the program after the crash: the operations of the proof if it has any then, and else all. Each comes once.
    fn requests(self, history: &History, load: &Load) -> Vec<Op> {
        let is_later = |op: &Op| op.invoked_ns > self.state.time() && op.is_load();
        let mut asked: Vec<Op> = self.proof(history).into_iter().filter(is_later).collect();
        // What a change returns depends on those before it, even if it is a dequeue that found nothing.
        let asks_for_change = |op: &Op| load.spec(&op.f).changes(op.input());
        if asked.is_empty() || asked.iter().any(asks_for_change) {
            let (earlier, later): (Vec<&Op>, Vec<&Op>) =
                history.ops.iter().partition(|op| op.invoked_ns <= self.state.time());
            asked = as_reads(&later, &earlier.iter().filter_map(|op| op.key).collect());
            asked.retain(Op::is_load);
        }
        let mut seen = HashSet::new();
        asked.retain(|op| asks_for_change(op) || seen.insert((op.f, op.key, op.input().clone())));
        asked
    }

    /// Writes the README of a finding that has been saved.
    pub fn describe(self, finding: &Finding, tester: &Tester<'_>) -> io::Result<()> {
        let short = |value: &Value| {
            let text = value.to_json().to_string();
            if text.chars().count() > SHOWN.1 {
                text.chars().take(SHOWN.1).chain(['…']).collect()
            } else {
                text
            }
        };
        let operation = |op: &Op| {
            let when =
                if op.invoked_ns <= self.state.time() { "before the crash" } else { "after the crash " };
            let input = Some(op.input()).filter(|input| !input.is_nil()).map(short);
            let asked: Vec<String> = [op.f.to_string()]
                .into_iter()
                .chain(op.key.as_deref().map(str::to_owned))
                .chain(input)
                .collect();
            let answer = match (
                op.error(),
                op.is_ok() && op.snapshot().is_none() && (op.input().is_nil() || op.output() != op.input()),
            ) {
                (Some(error), _) => format!(", {error}"),
                (None, true) => format!(", returns {}", short(op.output())),
                (None, false) => String::new(),
            };
            format!("{when}  {}: {}{answer}", asked.join(" "), op.outcome.name())
        };
        let block = |lines: &[String]| {
            lines
                .iter()
                .map(|line| format!("    {}\n", line.replace('\n', " ").trim_end()))
                .collect::<String>()
        };
        let shown = match &tester.common.subject.commands {
            Some(Commands { setup, run, check, .. }) => {
                let lines = setup
                    .iter()
                    .map(|it| format!("first    {it}"))
                    .chain([format!("crashed  {run}"), format!("check    {check}")]);
                format!(
                    "\n`output.txt` has what the command had printed until the crash. The commands were:\n\n{}",
                    block(&Vec::from_iter(lines))
                )
            }
            None => {
                let operations =
                    block(&Vec::from_iter(self.proof(&self.read()?).iter().take(SHOWN.0).map(operation)));
                let how = match tester.rig.shared().targets.library(0) {
                    Some(_) => {
                        "It sends the lines of `requests.jsonl`, and prints the answers. These operations show the failure"
                    }
                    None => "Then send it the operations that come after the crash here",
                };
                let shown =
                    if operations.is_empty() { operations } else { format!("\n{how}:\n\n{operations}") };
                shown + "\n`run/` has the whole history, and its report.\n"
            }
        };
        let program = if finding.folder.join("program").is_dir() {
            " `program/` has the files that the commands name."
        } else {
            ""
        };
        let smallest = match (finding.file_system, finding.is_minimal) {
            (None, _) => "",
            (_, true) => "No smaller part of the last loss that was tried fails. ",
            (_, false) => "A smaller loss may be enough. ",
        };
        let text = format!(
            "# {kind}\n\n{story}\nIt follows {cause}. These system calls matter:\n\n{calls}\n\
             {smallest}`calls.txt` has more of the calls.\n\
             The crash is simulated: `files/` was built from a record of the program's system calls, for a disk that writes \
             each sector of 512 bytes whole.\n\n\
             ## To repeat it\n\n    sh repeat.sh\n\n\
             This starts the program on a copy of `files/`, and needs nothing of the harness.{program}\n{shown}",
            kind = finding.kind,
            story = block(std::slice::from_ref(&finding.story)),
            cause = finding.cause(),
            calls = block(&finding.calls),
        );
        write_masked(&finding.folder.join("README.md"), &text)
    }
}

fn write_masked(path: &Path, text: &str) -> io::Result<()> {
    fs::write(path, &*secrets::mask(text))
}

/// `ops`, with reads of `keys` in the place of each snapshot.
fn as_reads(ops: &[&Op], keys: &BTreeSet<Name>) -> Vec<Op> {
    let of_one = |op: &&Op| -> Vec<Op> {
        let read = |key: &Name| {
            let value = op.snapshot().and_then(|held| Some(held.get(key)?.value.clone())).unwrap_or_default();
            let mut read = (*op).clone();
            (read.f, read.key, read.value, read.details_mut().body) =
                (Name::READ, Some(*key), value, Body::None);
            read
        };
        if op.is_load() || keys.is_empty() { vec![(*op).clone()] } else { keys.iter().map(read).collect() }
    };
    ops.iter().flat_map(of_one).collect()
}

fn write_files(files: &Files, home: &Home, template: &Path, folder: &Path) -> io::Result<()> {
    let real = |path: &Path| match path.strip_prefix(&home.0) {
        Ok(inner) => folder.join("files").join(inner),
        Err(_) => folder.join("elsewhere").join(path.strip_prefix("/").unwrap_or(path)),
    };
    fs::create_dir(folder.join("files"))?;
    provision::copy(template, &folder.join("files"), &[]).map_err(io::Error::other)?;
    for top in files.tops().filter(|top| files.0[*top] != Entry::Absent) {
        fs::create_dir_all(file::folder_of(&real(top)))?;
    }
    files.install(&real)?;
    // A node can leave a program that runs with the rights of its owner.
    cluster::sandbox::walk::drop_set_id(folder)
}
