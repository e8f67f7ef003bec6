//! The commands that the README and the guides show, run as they are written. Nodes of `tests/nodes` stand in for the reader's
//! programs. What takes long is interrupted once its load has begun; other tests check the verdicts.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::signal::Signal;
use regex::Regex;

use crate::common::{harness, require};
use crate::support::{Lab, Running, cases};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The programs that the workloads in these folders start.
const SERVERS: [(&str, &str); 3] = [("etcd", "etcd"), ("redis", "redis-server"), ("postgresql", "psql")];
/// The workloads in these folders are only validated: CI does not install their systems, which take long to start.
const BY_HAND: [&str; 7] =
    ["galera/", "mariadb/", "mongodb/", "nats/", "patroni/", "rabbitmq/", "zookeeper/"];

/// The reader's programs, in Python. `node(script, *arguments)` runs a script of `tests/nodes`.
const PROGRAMS: [(&str, &str); 6] = [
    ("node", "os.execvp('harness', ['harness', 'node', 'maelstrom', 'broadcast'])"),
    ("path/to/node.py", "node('threading_ok.py', *given)"),
    (
        "submissions/ada/node.py",
        "os.execvp('python3', ['python3', os.path.dirname(sys.argv[0]) + '/store.py', *given])",
    ),
    ("kv.py", "node('unframed.py', *given[:2], 'text')"),
    (
        "app.py",
        "os.environ.update(ROLE='first' if os.environ['ROLE'] == 'master' else 'copy', COPIES=os.environ['SECONDARIES'])\n\
         node('pubsub/single_log.py')",
    ),
    (
        "chat",
        "os.execvp('sh', ['sh', '-c', f'grep --line-buffered -v ^add | harness node broadcast --id {given[0]} --config peers.txt'])",
    ),
];

/// `line` without a redirection or an alternative. Those within quotes are part of the command.
fn alone(line: &str) -> &str {
    let ends = line.match_indices(" > ").chain(line.match_indices(" || ")).map(|(at, _)| &line[..at]);
    ends.filter(|command| shell_words::split(command).is_ok()).min().unwrap_or(line)
}

/// The commands of a page that begin with `harness`, each without that word, and its `curl` commands for a lab.
fn commands(page: &str) -> [Vec<String>; 2] {
    let before = r#"(?:- (?:run: )?|\$ |setpriv .*|command: \[sh, -c, ")?"#;
    let harness = format!(r"{before}(?:cargo run --|(?:\./)?harness|args:) ([a-z]+(?: .*)?)");
    let text = page.replace("\\\n", "");
    [harness.as_str(), "(curl .*localhost:8080/.*)"].map(|pattern| {
        let pattern = Regex::new(&format!("(?m)^ *{pattern}$")).unwrap();
        let mut commands = Vec::new();
        // A synopsis is no command.
        for found in pattern.captures_iter(&text).filter(|found| !found[1].contains("--rubric FILE")) {
            let command = alone(&found[1]);
            commands.extend(["1", "2", "3", "4"].map(|part| command.replace("${{ matrix.part }}", part)));
        }
        commands.dedup();
        commands
    })
}

/// The folder of a reader, who has the binary and no checkout.
struct Reader(Lab);

impl Reader {
    fn new(page: &str) -> Self {
        let reader = Reader(Lab::new("outage"));
        let nodes = format!("{ROOT}/tests/nodes");
        let head = format!(
            "#!/usr/bin/env python3\nimport os, sys\ngiven = sys.argv[1:]\n\
             def node(script, *arguments): os.execvp('python3', ['python3', '-B', {nodes:?} + '/' + script, *arguments])\n"
        );
        for (path, code) in PROGRAMS {
            let store =
                if page.ends_with("quorum-lab.md") { "quorum/quorum_ok.py" } else { "threading_ok.py" };
            reader.write(path, &format!("{head}{}\n", code.replace("threading_ok.py", store)));
        }
        reader.write("submissions/ada/store.py", &read("tests/nodes/threading_ok.py"));
        let rubric = format!(
            "name = 'Short'\nseed = 1\n[submission]\nnode = 'python3 {{{{ dir }}}}/node.py'\n[[item]]\n\
             workload = '{ROOT}/workloads/concurrent.toml'\nset = {{ load = {{ duration = '2s' }}, cluster = {{ durability = 'memory' }} }}\n\
             checks = {{ convergence = 1 }}\n[[reference]]\nname = 'right'\nnode = '{{{{ harness }}}} node lww'\npoints = 1\n"
        );
        // On other pages `harness run lab2` would take this file for the workload.
        if page.ends_with("grading.md") {
            reader.write("lab2.toml", &rubric);
            reader.write("gradebook-export.csv", "Name\nAda\n");
        }
        let dir = reader.0.dir.path();
        symlink("submissions", dir.join("class")).unwrap();
        symlink(harness(), dir.join("harness")).unwrap();
        reader
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.0.dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.dir.path().join(path)).unwrap()
    }

    fn start(&self, arguments: &str) -> Running {
        let mut shell = self.0.command_for("sh");
        let dir = self.0.dir.path();
        shell.env("PATH", format!("{}:{}", dir.display(), std::env::var("PATH").unwrap()));
        shell.env("GATEWAY_PORT", "0").env("SLURM_ARRAY_TASK_ID", "5").env("JOB_COMPLETION_INDEX", "6");
        shell.args(["-c", &format!("exec harness {arguments}")]).stdin(std::process::Stdio::piped());
        self.0.start_command(shell)
    }

    /// Leaves a run of `outage`, and its history as `history.edn`. Returns a value that was written.
    fn record(&self, flags: &str) -> String {
        self.start(&format!("run outage --unset fault.0 --set load.duration=1s {flags}")).wait();
        self.start("convert results/outage/latest --to edn -o history.edn").wait().expect_code(0);
        let write = Regex::new(r#""f":"write".*?"value":(\d+)"#).unwrap();
        write.captures(&self.read("results/outage/latest/history.jsonl")).unwrap()[1].to_owned()
    }

    /// The number of runs whose load has begun.
    fn loads(&self) -> usize {
        let within =
            |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        let runs = within(self.0.dir.path().join("results")).flat_map(within).filter(|run| !run.is_symlink());
        runs.filter(|run| {
            fs::read_to_string(run.join("history.jsonl")).is_ok_and(|text| text.contains("\"main\""))
        })
        .count()
    }

    /// `requests`: the `curl` commands of the page, for a lab of a workload.
    fn perform(&self, command: &str, requests: &[String]) {
        let (verb, rest) = command.split_once(' ').unwrap_or((command, ""));
        if BY_HAND.iter().any(|folder| rest.starts_with(folder)) {
            self.start(&format!("validate {rest}")).wait().expect_code(0);
            return;
        }
        let needs = |(folder, program): &(&str, &str)| {
            rest.contains(&format!("{folder}/")) || rest.contains(&format!("'{program} "))
        };
        for (_, program) in SERVERS.iter().filter(|server| needs(server)) {
            require(program);
        }
        let mut command = command.to_owned();
        if verb == "check" && rest.contains("--level") {
            self.start("run quorum/write-skew --set load.duration=2s").wait();
            self.start("convert results/*write-skew/latest --to edn -o history.edn --force")
                .wait()
                .expect_code(0);
        } else if let "trace" | "check" = verb {
            // Another client may miss a new key, and in EDN such a read cannot be told from one whose value was not recorded.
            let one_client = "--set load.clients=1 --set load.burst=1";
            let value = self.record(if rest.contains("history.edn") { one_client } else { "" });
            command = Regex::new(r" \d+$").unwrap().replace(&command, format!(" {value}")).into_owned();
        }
        if verb == "shrink" {
            let bug = "--node '{{ harness }} node lww --bug no-tick'";
            let short = "--seed 1 --set load.duration=7s --set settle.within=2s";
            self.start(&format!("run chaos {bug} {short}")).wait().expect_code(1);
        }
        if verb == "replay" {
            self.start("run outage --simulate --seed 7").wait().expect_code(0);
        }
        if verb == "serve" {
            let folder = rest.split_whitespace().next().filter(|word| !word.starts_with('-'));
            fs::create_dir_all(self.0.dir.path().join(folder.unwrap_or("results"))).unwrap();
            command.push_str(" --port 0");
        }
        let loads_before = self.loads();
        let mut running = self.start(&command);
        // What shows that it is under way.
        let (file, text) = match verb {
            "run" | "glomers" | "maelstrom" => ("stderr", "] main"),
            // The built-in rubrics take minutes.
            "grade" if !rest.contains(".toml") => ("stderr", " runs"),
            "hunt" => ("stderr", "hunting for"),
            "crash" => ("stderr", "recorded "),
            "shrink" => ("stderr", "shrinking"),
            "node" => ("stdout", "READY"),
            "lab" | "serve" => ("stdout", "http://"),
            _ => {
                // The recorded store need not be linearizable, and on a busy machine a grade may be undecided.
                let ended = running.wait();
                match (verb, ended.status.code()) {
                    ("check", Some(1)) | ("grade", Some(3)) => &ended,
                    // The starter of `harness init` does not replicate.
                    ("try", _) if rest.ends_with("'python3 node.py'") => ended.expect_code(1),
                    _ => ended.expect_code(0),
                };
                return;
            }
        };
        // Several workloads show no progress of their own.
        let has_begun = || verb == "run" && self.loads() > loads_before;
        running
            .until(&format!("`{command}` prints `{text}`"), || self.read(file).contains(text) || has_begun());
        if verb == "lab" && !rest.contains("--tour") {
            require("curl");
            self.ask(requests);
        }
        running.signal(Signal::SIGINT);
        running.wait();
        self.0.nothing_left();
    }

    /// Sends requests to the running lab, and saves its workload.
    fn ask(&self, requests: &[String]) {
        let printed = self.read("stdout");
        let address = printed.split_once("http://").unwrap().1.split_whitespace().next().unwrap();
        let save = "curl localhost:8080/workload -o pubsub-steady-saved.toml".to_owned();
        for request in requests.iter().chain([&save]) {
            let request =
                format!("{} --fail-with-body --noproxy '*'", request.replace("localhost:8080", address));
            let done = Command::new("sh").args(["-c", &request]).current_dir(&self.0.dir).output().unwrap();
            assert!(done.status.success(), "{request}: {done:?}");
        }
    }
}

fn read(page: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(page)).unwrap()
}

fn works(page: &str) {
    require("python3");
    let [commands, requests] = commands(&read(page));
    assert!(!commands.is_empty(), "no command was recognised in {page}");
    let reader = Reader::new(page);
    for command in commands {
        eprintln!("{page}: harness {command}");
        reader.perform(&command, &requests);
    }
}

cases! {
    #[ignore = "slow tier: needs python3"]
    every_command_works {
        readme => works("README.md"),
        running_md => works("docs/guides/running-tests.md"),
        simulation_md => works("docs/guides/simulated-time.md"),
        try_md => works("docs/guides/first-try.md"),
        live_md => works("docs/guides/live-cluster.md"),
        report_md => works("docs/guides/reading-reports.md"),
        quorum_md => works("docs/guides/quorum-lab.md"),
        broadcast_md => works("docs/guides/chat-lab.md"),
        pubsub_md => works("docs/guides/log-lab.md"),
        maelstrom_md => works("docs/guides/maelstrom.md"),
        isolation_md => works("docs/guides/isolation-levels.md"),
        systems_md => works("docs/guides/real-systems.md"),
        grading_md => works("docs/guides/grading.md"),
        ci_md => works("docs/guides/ci.md"),
        hunt_md => works("docs/guides/hunting.md"),
        crash_md => works("docs/guides/crash-points.md"),
        histories_md => works("docs/guides/checking-histories.md"),
    }
}

#[test]
fn every_guide_has_a_test() {
    let summary = read("docs/SUMMARY.md");
    let guides = summary.split_once("# Guides").unwrap().1.split("# Reference").next().unwrap().lines();
    let guides: Vec<_> = guides.filter_map(|line| line.rsplit_once('(')?.1.strip_suffix(')')).collect();
    assert!(!guides.is_empty(), "{summary}");
    // Their commands need the reader's hosts, images or programs. `src/cli/tests.rs` parses them, and the tests of each feature run their like.
    let elsewhere = "client-programs grpc compose ssh-hosts running-cluster groups-and-upgrades director own-checkers assertions assignments test-suites";
    for guide in
        guides.iter().filter(|it| !elsewhere.split(' ').any(|name| **it == format!("guides/{name}.md")))
    {
        assert!(
            include_str!("guides.rs").contains(&format!("works(\"docs/{guide}\")")),
            "{guide} has no test"
        );
    }
}
