//! Operations per second of a whole run through a client program in Python that does nothing, and through a director:
//! `cargo bench --bench programs -- [BINARY]`, by default with the binary that Cargo has built.
//!
//! The baseline is the same program, given one line at a time through a bare pipe. The best round counts, as other load on the
//! machine only lowers a rate.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const PROGRAM: &str = r#"import json, sys
input()
for line in sys.stdin:
    sys.stdout.write(json.dumps({"id": json.loads(line)["id"], "type": "ok", "value": None}) + "\n")
    sys.stdout.flush()
"#;

const WORKLOAD: &str = r#"
cluster = { nodes = ["n1"], command = "{{ harness }} node lww --id {{ id }} --port {{ port }}" }
client  = { command = "python3 nothing.py", timeout = "10s" }
load    = { rate = 0, duration = "2s" }
checks  = { availability = "reported" }
"#;

/// It answers the end of each operation with the next one.
const DIRECTOR: &str = r#"import json, sys
for event in map(json.loads, sys.stdin):
    clients = range(event["clients"]) if event["type"] == "init" else [event["client"]] if "client" in event else []
    print(json.dumps([{"client": client, "f": "read", "key": "k1"} for client in clients]), flush=True)
"#;

const ROUNDS: usize = 2;

fn main() -> io::Result<()> {
    let named = std::env::args().skip(1).find(|argument| !argument.starts_with("--"));
    let binary = std::path::absolute(named.as_deref().unwrap_or(env!("CARGO_BIN_EXE_harness")))?;
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("nothing.py"), PROGRAM)?;
    std::fs::write(folder.path().join("nothing.toml"), WORKLOAD)?;
    let best = |measure: &dyn Fn() -> io::Result<f64>| {
        (0..ROUNDS).try_fold(0.0, |best, _| measure().map(|rate| rate.max(best)))
    };
    let bare = best(&|| bare(folder.path()))?;
    println!("{bare:>8.0} operations/s         a bare pipe to one process");
    for (what, clients, shared) in
        [("1 client", 1, false), ("6 clients", 6, false), ("6 clients, one process", 6, true)]
    {
        let sets = [format!("--set=load.clients={clients}"), format!("--set=client.shared={shared}")];
        let rate = best(&|| run(&binary, folder.path(), &sets))?;
        println!("{rate:>8.0} operations/s  {:>5.2}  {what}", rate / bare);
    }
    std::fs::write(folder.path().join("director.py"), DIRECTOR)?;
    let direct = [
        "--unset=client.command",
        "--set=client.protocol=lab2",
        "--set=load.clients=12",
        "--set=load.mix={read=1}",
    ];
    let directed =
        [&direct[..], &["--set=director={command='python3 director.py', operations=true}"]].concat();
    let [plain, directed] =
        [&direct[..], &directed].map(|sets| Vec::from_iter(sets.iter().map(ToString::to_string)));
    let (plain, directed) =
        (best(&|| run(&binary, folder.path(), &plain))?, best(&|| run(&binary, folder.path(), &directed))?);
    println!("{plain:>8.0} operations/s         12 clients over HTTP");
    println!("{directed:>8.0} operations/s  {:>5.2}  the same, each ordered by a director", directed / plain);
    Ok(())
}

fn bare(folder: &Path) -> io::Result<f64> {
    let mut python = Command::new("python3");
    let mut child =
        python.arg(folder.join("nothing.py")).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let (mut input, mut output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
    input.write_all(b"{}\n")?;
    let mut ask = || {
        input.write_all(
            b"{\"id\":7,\"process\":3,\"node\":\"n1\",\"f\":\"write\",\"key\":\"k1\",\"value\":100017}\n",
        )?;
        output.read_line(&mut String::new())
    };
    ask()?;
    let (began, mut count) = (Instant::now(), 0.0);
    while began.elapsed() < Duration::from_secs(1) {
        ask()?;
        count += 1.0;
    }
    let rate = count / began.elapsed().as_secs_f64();
    drop(input);
    child.wait().map(|_| rate)
}

fn run(binary: &Path, folder: &Path, sets: &[String]) -> io::Result<f64> {
    let output = Command::new(binary)
        .current_dir(folder)
        .args(["run", "nothing.toml", "--json", "--quiet"])
        .args(sets)
        .output()?;
    let results: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let load = &results["load"];
    assert!(
        load["fail"] == 0 && load["info"] == 0 && results["failures"] == serde_json::json!([]),
        "{results}"
    );
    Ok(load["ok"].as_f64().unwrap_or_default() / 2.0)
}
