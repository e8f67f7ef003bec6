//! How time and memory grow with the job, for whole processes: `cargo bench --profile dev --bench growth -- [BINARY] [PART…]`.
//!
//! The parts are the names of models, for plain `harness check`, and `crash`. Each line ends with the ratios to its smallest size.

mod process;

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::process::Command;

use checks::models::Model;
use histories::seed::Rng;
use process::{Cost, cost};
use serde_json::{Value as Json, json};

const CLIENTS: usize = 5;
/// So many reads list a whole set, whatever the size of its history.
const READS_OF_SET: u64 = 20;

/// One copy of each kind of object.
#[derive(Default)]
struct Object {
    number: Option<u64>,
    numbers: [Option<u64>; 3],
    text: String,
    set: BTreeSet<u64>,
    queue: VecDeque<u64>,
    holder: Option<usize>,
}

impl Object {
    /// Draws an operation and performs it: its name, its argument, and its result unless it fails. `fresh` is a new value.
    fn perform(
        &mut self,
        model: Model,
        client: usize,
        fresh: u64,
        size: u64,
        rng: &mut Rng,
    ) -> (&'static str, Json, Option<Json>) {
        let changed = |f, value: Json| (f, value.clone(), Some(value));
        let (reads, small) = (rng.below(2) == 0, rng.below(5));
        match model {
            Model::Register | Model::CasRegister | Model::EtcdCasRegister | Model::Counter if reads => {
                ("read", Json::Null, Some(json!(self.number)))
            }
            Model::Register => changed("write", json!(self.number.insert(fresh))),
            Model::CasRegister | Model::EtcdCasRegister if rng.below(2) == 0 => {
                let (from, held) = (rng.below(5), self.number);
                self.number = if held == Some(from) { Some(small) } else { held };
                ("cas", json!([from, small]), (held == Some(from)).then(|| json!([from, small])))
            }
            Model::CasRegister | Model::EtcdCasRegister => changed("write", json!(self.number.insert(small))),
            Model::Counter => {
                *self.number.get_or_insert(0) += 1 + small;
                changed("add", json!(1 + small))
            }
            Model::MultiRegister => {
                let [read, written] = [rng.below(3) as usize, rng.below(3) as usize];
                let step = |f, at: usize, value: Option<u64>| json!([f, (["x", "y", "z"][at]), value]);
                let seen = self.numbers[read];
                self.numbers[written] = Some(fresh);
                let steps = |value| json!([step("r", read, value), step("w", written, Some(fresh))]);
                ("txn", steps(None), Some(steps(seen)))
            }
            Model::KvAppend if reads => ("get", Json::Null, Some(json!(self.text))),
            Model::KvAppend => {
                let (f, tail) = (if small == 0 { "put" } else { "append" }, format!("{fresh};"));
                self.text = if small == 0 { tail.clone() } else { format!("{}{tail}", self.text) };
                changed(f, json!(tail))
            }
            Model::Set if fresh.is_multiple_of(size / READS_OF_SET) => {
                ("read", Json::Null, Some(json!(self.set)))
            }
            Model::Set => {
                self.set.insert(fresh);
                changed("add", json!(fresh))
            }
            Model::Queue if reads => ("dequeue", Json::Null, Some(json!(self.queue.pop_front()))),
            Model::Queue => {
                self.queue.push_back(fresh);
                changed("enqueue", json!(fresh))
            }
            Model::Mutex if self.holder.take_if(|holder| *holder == client).is_some() => {
                changed("release", Json::Null)
            }
            Model::Mutex => {
                ("acquire", Json::Null, (*self.holder.get_or_insert(client) == client).then_some(Json::Null))
            }
        }
    }
}

/// Writes the history of one object. One that is not `is_right` loses what it holds shortly before the end.
fn write_history(path: &Path, model: Model, size: u64, is_right: bool) -> io::Result<()> {
    let (mut file, mut rng) = (BufWriter::new(File::create(path)?), Rng::new(7, "growth"));
    let (mut object, mut open) = (Object::default(), [const { None::<Json> }; CLIENTS]);
    let mut begun = 0;
    while begun < size {
        let process = rng.below(CLIENTS as u64) as usize;
        if let Some(completion) = open[process].take() {
            writeln!(file, "{completion}")?;
            continue;
        }
        begun += 1;
        if !is_right && begun > size - size / 100 && begun.is_multiple_of(10) {
            // A read of nil says nothing about a `cas-register`.
            object = Object { number: Some(size + begun), ..Object::default() };
        }
        let (f, value, result) = object.perform(model, process, begun, size, &mut rng);
        writeln!(file, "{}", json!({"process": process, "type": "invoke", "f": f, "value": value}))?;
        let outcome = if result.is_some() { "ok" } else { "fail" };
        open[process] =
            Some(json!({"process": process, "type": outcome, "f": f, "value": result.unwrap_or(value)}));
    }
    open.iter().flatten().try_for_each(|completion| writeln!(file, "{completion}"))?;
    file.flush()
}

fn report(title: &str, costs: &[Cost]) {
    let each = costs
        .iter()
        .map(|Cost { seconds, peak_mb, code }| format!("{seconds:7.3} s {peak_mb:4.0} MB exit {code}"));
    let (first, last) = (&costs[0], &costs[costs.len() - 1]);
    let (time, memory) = (last.seconds / first.seconds, last.peak_mb / first.peak_mb);
    println!("{title:<26} {}  time ×{time:.1}, memory ×{memory:.1}", Vec::from_iter(each).join("  "));
}

fn main() -> io::Result<()> {
    let words = std::env::args().skip(1).filter(|word| word != "--bench");
    let (binaries, parts): (Vec<String>, Vec<String>) = words.partition(|word| word.contains('/'));
    let binary = std::path::absolute(binaries.first().map_or(env!("CARGO_BIN_EXE_harness"), String::as_str))?;
    let is_asked = |part: &str| parts.is_empty() || parts.iter().any(|asked| asked == part);
    let folder = tempfile::tempdir()?;
    let harness = |words: &[&str]| cost(Command::new(&binary).args(words).current_dir(&folder));

    println!("check, of 10,000 and 100,000 operations by {CLIENTS} clients");
    for name in Model::NAMES.iter().filter(|name| is_asked(name)) {
        for (is_right, verdict) in [(true, "valid"), (false, "invalid")] {
            let costs = [10_000, 100_000].map(|size| {
                let model = name.parse().map_err(io::Error::other)?;
                write_history(&folder.path().join("history.jsonl"), model, size, is_right)?;
                harness(&["check", "history.jsonl", "--model", name])
            });
            report(&format!("{name}, {verdict}"), &costs.into_iter().collect::<io::Result<Vec<_>>>()?);
        }
    }
    if is_asked("crash") {
        println!("crash --run --for 10s, of a command that writes 1, 10 and 100 MB");
        let costs = [1, 10, 100].map(|mb| {
            let run = format!("--run=head -c {mb}000000 /dev/zero > new");
            harness(&[
                "crash",
                "--setup=echo old > kept",
                &run,
                "--check=grep -q old kept",
                "--for=10s",
                "--jobs=1",
            ])
        });
        report("crash", &costs.into_iter().collect::<io::Result<Vec<_>>>()?);
    }
    Ok(())
}
