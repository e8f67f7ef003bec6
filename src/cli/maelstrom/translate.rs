//! Turns the flags of `maelstrom test` into a workload: the built-in one of that name, with their settings.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use toml::{Table, Value};

use super::flags::{Concurrency, Nemesis, Program, Settings};
use super::nemesis;
use checks::weaker_level;
use clients::client::maelstrom::Dialect;
use config::{built_in, did_you_mean, list};
use workload::find_command;

/// How long Maelstrom waits after the heal before its final reads.
const RECOVERY: &str = "10s";
/// The rate that stands for none. In a workload, 0 is as fast as possible.
const NO_RATE: f64 = 1e-9;

/// The isolation levels that are checked, each with other names for it.
const LEVELS: [(&str, &[&str]); 10] = [
    ("strict-serializable", &["strong-serializable", "strict-1SR", "PL-SS"]),
    ("strong-session-serializable", &[]),
    ("serializable", &["conflict-serializable", "PL-3"]),
    ("strong-snapshot-isolation", &[]),
    ("strong-session-snapshot-isolation", &[]),
    ("snapshot-isolation", &["PL-SI"]),
    ("repeatable-read", &["PL-2.99"]),
    ("read-atomic", &[]),
    ("read-committed", &["PL-2"]),
    ("read-uncommitted", &["PL-1"]),
];

/// The text of a workload, and what the user should know of the translation.
pub struct Translated {
    pub text: String,
    pub notes: Vec<String>,
    /// The models that were asked for, and of which the workload checks only a weaker level.
    pub unchecked: Vec<String>,
}

struct Document(Table);

impl Document {
    /// `path`: names of tables and of a key, separated by dots.
    fn set(&mut self, path: &str, value: impl Into<Value>) {
        let (mut table, mut names) = (&mut self.0, path.split('.'));
        let key = names.next_back().unwrap_or_default();
        for name in names {
            let Value::Table(inner) = table.entry(name).or_insert_with(|| Table::new().into()) else {
                return;
            };
            table = inner;
        }
        table.insert(key.to_owned(), value.into());
    }

    fn checks(&mut self) -> impl Iterator<Item = &mut Table> {
        self.0.get_mut("checks").and_then(Value::as_table_mut).into_iter()
    }
}

/// `goals`: keys and values of `maelstrom.goals`. The error says what is wrong with the flags.
pub fn workload(
    settings: &Settings,
    program: &Program,
    goals: &[(&str, Value)],
    seed: u64,
) -> Result<Translated, String> {
    let dialect = settings.workload;
    let built_in = built_in::text(&format!("maelstrom/{dialect}")).and_then(|text| text.parse().ok());
    let (mut file, mut notes) = (Document(built_in.unwrap_or_default()), Vec::new());
    let nodes = nodes(settings)?;
    let ms = |seconds: f64| (seconds * 1e3).round() as u64;

    file.0.remove("about");
    file.set("name", dialect.name());
    file.set("seed", seed as i64);
    let command = command(program)?;
    // A variable is rendered again when the saved workload is loaded, so what looks like a template must not be in one.
    match ["{{", "{%", "{#"].iter().any(|mark| command.contains(mark)) {
        true => file.set("cluster.command", format!("{{% raw %}}{command}{{% endraw %}}")),
        false => file.set("vars.node", command),
    }
    file.set("cluster.nodes", nodes.clone());
    if program.host_network {
        file.set("cluster.host-network", true);
    }
    if settings.nemesis.contains(&Nemesis::Kill) {
        file.set("cluster.durability", "memory");
    }
    file.set("maelstrom.topology", settings.topology.name());
    file.set("maelstrom.latency", format!("{}ms", settings.latency));
    file.set("maelstrom.latency-dist", settings.latency_dist.name());
    let moments = [("send", program.log_net_send), ("recv", program.log_net_recv)];
    file.set(
        "maelstrom.log",
        moments.into_iter().filter_map(|(name, is_on)| is_on.then_some(name)).collect::<Vec<_>>(),
    );

    let clients = match settings.concurrency {
        Concurrency::InAll(clients) => clients,
        Concurrency::ForEachNode(each) => each * nodes.len() as u32,
    };
    file.set("load.clients", clients);
    file.set("load.rate", settings.rate.max(NO_RATE));
    file.set("load.duration", format!("{}ms", ms(settings.time_limit)));
    if dialect.has_one_object() {
        file.set("settle.after", RECOVERY);
    }
    if dialect == Dialect::LinKv {
        // Maelstrom gives each key to 2n clients for about a hundred operations.
        let keys = (clients / (2 * nodes.len() as u32)).max(1);
        let rotate_s = (100.0 * f64::from(keys) / settings.rate.max(NO_RATE)).clamp(1.0, 3600.0);
        file.set("load.keys", keys);
        file.set("load.rotate", format!("{}ms", ms(rotate_s)));
        file.set("client.timeout", format!("{}ms", (10 * settings.latency).max(1000)));
    }
    let has_transactions = matches!(dialect, Dialect::TxnListAppend | Dialect::TxnRwRegister);
    if has_transactions || dialect == Dialect::Kafka {
        file.set("load.keys", settings.key_count);
        file.set("load.writes-per-key", settings.max_writes_per_key);
    }
    if dialect == Dialect::TxnRwRegister {
        file.set("maelstrom.zero-is-null", !program.strict);
    }
    if dialect == Dialect::Kafka {
        // Maelstrom passes a node that lists no commits.
        file.set("checks.listed-offsets", "optional");
        file.set("checks.committed-offsets", "reported");
    }
    let mut unchecked = Vec::new();
    if has_transactions {
        file.set("load.steps", settings.max_txn_length);
        let models = || settings.consistency_models.iter().map(|model| model.trim());
        unchecked =
            histories::sorted(models().filter(|model| weaker_level(model).is_some()).map(str::to_owned));
        let levels = models().map(level);
        let levels: Table =
            levels.map(|level| Ok((level?.to_owned(), "required".into()))).collect::<Result<_, String>>()?;
        for checks in file.checks() {
            let others = std::mem::replace(checks, levels.clone());
            checks.extend(others.into_iter().filter(|(name, _)| name != LEVELS[0].0));
        }
    }

    let times = [ms(settings.time_limit), ms(settings.nemesis_interval)];
    file.set("fault", nemesis::faults(&settings.nemesis, &nodes, times, seed));
    if settings.nemesis.contains(&Nemesis::Partition) && nodes.len() < 2 {
        notes.push("a single node has no links, so there are no partitions".to_owned());
    }

    // Maelstrom allows no node to end.
    file.set("checks.crashes", "required");
    let mut goals = goals.to_vec();
    match settings.availability {
        Some(1.0) => file.set("checks.always-served", "required"),
        share => goals.extend(share.map(|share| ("availability", share.into()))),
    }
    for (name, goal) in goals {
        file.set(&format!("maelstrom.goals.{name}"), goal);
        file.set("checks.goals", "required");
    }
    let modes = file.checks().flat_map(|checks| checks.iter_mut()).map(|(_, mode)| mode);
    modes
        .filter(|mode| program.strict && mode.as_str() == Some("reported"))
        .for_each(|mode| *mode = "optional".into());
    Ok(Translated { text: file.0.to_string(), notes, unchecked })
}

fn nodes(settings: &Settings) -> Result<Vec<String>, String> {
    if let Some(count) = settings.node_count {
        return Ok((0..count).map(|number| format!("n{number}")).collect());
    }
    let read = |file: &Path| {
        std::fs::read_to_string(file).map_err(|error| format!("--nodes-file {}: {error}", file.display()))
    };
    let listed = settings.nodes_file.as_deref().map(read).transpose()?.unwrap_or_default();
    let flags = settings.nodes.iter().chain(&settings.node).map(String::as_str);
    let named = listed
        .trim_start_matches('\u{feff}')
        .lines()
        .chain(flags)
        .map(str::trim)
        .filter(|name| !name.is_empty());
    let named: Vec<String> = named.map(str::to_owned).collect();
    Ok(if named.is_empty() { (1..=5).map(|number| format!("n{number}")).collect() } else { named })
}

/// How much of a script's first line the kernel reads.
const FIRST_LINE_BYTES: u64 = 256;

/// `--bin` is a file, as for Maelstrom, or else a program in PATH, such as an interpreter.
fn command(Program { bin, arguments, .. }: &Program) -> Result<String, String> {
    let word = if Path::new(bin).is_file() && !bin.contains('/') { format!("./{bin}") } else { bin.clone() };
    let found =
        find_command(&word, &[Path::new(".")], std::env::var_os("PATH").as_deref()).map_err(|error| {
            let unquoted = || format!("leave out the quotes: --bin {bin}");
            let hint = if bin.contains(' ') { Some(unquoted()) } else { error.hint };
            format!("--bin: {}{}", error.message, hint.map(|hint| format!("; {hint}")).unwrap_or_default())
        })?;
    let mut start = Vec::new();
    let is_read =
        File::open(&found).and_then(|file| file.take(FIRST_LINE_BYTES).read_to_end(&mut start)).is_ok();
    if let Some(flaw) = flaw_of_script(bin, &String::from_utf8_lossy(&start)).filter(|_| is_read) {
        return Err(format!("--bin: {flaw}"));
    }
    let found = std::path::absolute(&found).map_err(|error| format!("--bin: {error}"))?;
    let program = if word.contains('/') { found.display().to_string() } else { word };
    Ok(shell_words::join([&program].into_iter().chain(arguments)))
}

/// Why the kernel cannot run the file `name` that begins with `start`. The shell's own words for these mislead.
fn flaw_of_script(name: &str, start: &str) -> Option<String> {
    let first = start.split('\n').next().unwrap_or_default();
    if first.starts_with("#!") {
        // `env -S` takes a carriage return for a space.
        return (first.ends_with('\r') && !first.contains(" -S"))
            .then(|| format!("{name} has Windows line ends; remove them with `sed -i 's/\\r$//' {name}`"));
    }
    let interpreter = match Path::new(name).extension()?.to_str()? {
        "py" => "python3",
        "js" | "mjs" => "node",
        "rb" => "ruby",
        _ => return None,
    };
    Some(format!(
        "{name} does not begin with `#!/usr/bin/env {interpreter}`; add that line, or use --bin {interpreter} {name}"
    ))
}

/// The check for a consistency model, or for as much of it as can be checked.
fn level(model: &str) -> Result<&'static str, String> {
    let own = LEVELS.iter().find(|(level, same)| *level == model || same.contains(&model));
    if let Some(level) = own.map(|(level, _)| *level).or_else(|| weaker_level(model)) {
        return Ok(level);
    }
    let names = LEVELS.map(|(level, _)| level);
    let expected = did_you_mean(model, names, &format!("expected {}", list(&names, "or")));
    Err(format!("--consistency-models: there is no model {model:?}; {expected}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_cannot_be_run_is_told_why() {
        let flaw = |name, start| flaw_of_script(name, start).unwrap_or_default();
        assert!(flaw("n.py", "#!/usr/bin/env python3\r\nimport sys").contains("Windows line ends"));
        assert!(flaw("n.py", "import sys\n").ends_with("--bin python3 n.py"));
        assert_eq!(flaw("n.py", "#!/usr/bin/env python3\nimport sys\r\n"), "");
        assert_eq!(flaw("n.sh", "exec ./node\n"), "");
    }
}
