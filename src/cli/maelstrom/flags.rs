//! The flags of `maelstrom test`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Args, ValueEnum};

use clients::client::maelstrom::{Dialect, Topology};
use network::router::Distribution;

/// The longest time that a flag may give, s.
const MAX_SECONDS: f64 = 86_400.0;

/// What `harness maelstrom test` and `harness glomers` have in common.
#[derive(Args, Clone, Debug)]
pub struct Program {
    /// The program that runs a node
    #[arg(long, value_name = "FILE")]
    pub bin: String,
    /// Arguments for it; those that begin with a dash come after --
    #[arg(value_name = "ARGUMENT")]
    pub arguments: Vec<String>,
    /// Take warnings for violations
    #[arg(long)]
    pub strict: bool,
    /// Let the nodes use this machine's network, to reach a server on it or beyond
    #[arg(long)]
    pub host_network: bool,
    #[command(flatten)]
    pub isolation: crate::cli::isolation::IsolationArgs,
    /// The seed of all random choices
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=i64::MAX as u64))]
    pub seed: Option<u64>,
    /// Print the nodes' logs when the run is over
    #[arg(long)]
    pub log_stderr: bool,
    /// The same for each message as it was sent
    #[arg(long)]
    pub log_net_send: bool,
    /// The same for each message as it was received
    #[arg(long)]
    pub log_net_recv: bool,
    /// Show everything that was found, not only what fits on a screen
    #[arg(long, short)]
    pub verbose: bool,
}

/// The flags that say what is tested.
#[derive(Args, Clone, Debug)]
pub struct Settings {
    /// What the nodes implement
    #[arg(long, short, value_name = "NAME", default_value = "lin-kv", value_parser = word(&Dialect::NAMES, Dialect::from_name))]
    pub workload: Dialect,
    /// The number of nodes, named n0, n1 … [default: five, named n1 to n5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=64))]
    pub node_count: Option<u16>,
    /// The name of one node; may be repeated
    #[arg(long, short, value_name = "NAME")]
    pub node: Vec<String>,
    /// The names of the nodes, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// A file with the name of a node on each line
    #[arg(long, value_name = "FILE")]
    pub nodes_file: Option<PathBuf>,
    /// The number of clients; 3n is three for each node
    #[arg(long, value_name = "N", default_value = "1n", value_parser = concurrency)]
    pub concurrency: Concurrency,
    /// How long clients send requests
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = |text: &str| number(text, 0.1, MAX_SECONDS))]
    pub time_limit: f64,
    /// Requests per second of all clients together
    #[arg(long, value_name = "RATE", default_value = "5", value_parser = |text: &str| number(text, 0.0, 1e6))]
    pub rate: f64,
    /// The mean time that a message takes between nodes
    #[arg(long, value_name = "MILLISECONDS", default_value = "0", value_parser = clap::value_parser!(u32).range(..=60_000))]
    pub latency: u32,
    /// How that time is chosen for each message
    #[arg(long, value_name = "NAME", default_value = "constant", value_parser = word(&Distribution::NAMES, Distribution::from_name))]
    pub latency_dist: Distribution,
    /// The faults to inject, separated by commas
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', value_parser = nemesis)]
    pub nemesis: Vec<Nemesis>,
    /// The mean time for which a fault lasts, and between two
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = |text: &str| number(text, 0.01, MAX_SECONDS))]
    pub nemesis_interval: f64,
    /// The neighbours that the nodes of a broadcast are told
    #[arg(long, value_name = "NAME", default_value = "grid", value_parser = word(&Topology::NAMES, Topology::from_name))]
    pub topology: Topology,
    /// The share of requests that must succeed: total, or from 0 to 1
    #[arg(long, value_name = "SHARE", value_parser = availability)]
    pub availability: Option<f64>,
    /// The isolation levels that transactions must have, separated by commas
    #[arg(long, value_name = "MODELS", default_value = "strict-serializable", value_delimiter = ',')]
    pub consistency_models: Vec<String>,
    /// The number of keys in use at a time, for transactions and kafka
    #[arg(long, value_name = "N", default_value = "10", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub key_count: u32,
    /// The most steps of a transaction
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub max_txn_length: u32,
    /// The number of writes after which a fresh key takes the place of one
    #[arg(long, value_name = "N", default_value = "16", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub max_writes_per_key: u32,
}

/// Flags that Maelstrom has from Jepsen, and that do nothing there either, or only to the form of its own log.
#[derive(Args, Clone, Debug)]
pub struct Ignored {
    #[arg(long, hide = true)]
    username: Option<OsString>,
    #[arg(long, hide = true)]
    password: Option<OsString>,
    #[arg(long, hide = true)]
    ssh_private_key: Option<OsString>,
    #[arg(long, hide = true)]
    strict_host_key_checking: bool,
    #[arg(long, hide = true)]
    no_ssh: bool,
    #[arg(long, hide = true)]
    leave_db_running: bool,
    #[arg(long, hide = true)]
    logging_json: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Concurrency {
    InAll(u32),
    ForEachNode(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Nemesis {
    Partition,
    Kill,
    Pause,
}

fn word<T: Clone + Send + Sync + 'static>(
    names: &[&'static str],
    find: fn(&str) -> Option<T>,
) -> impl clap::builder::TypedValueParser<Value = T> + use<T> {
    PossibleValuesParser::new(names).try_map(move |name| find(&name).ok_or("expected another name"))
}

fn number(text: &str, least: f64, most: f64) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| (least..=most).contains(number));
    number.ok_or_else(|| format!("expected a number from {least} to {most}"))
}

fn nemesis(text: &str) -> Result<Nemesis, &'static str> {
    Nemesis::from_str(text.trim(), false).map_err(|_| "expected partition, kill or pause")
}

fn availability(text: &str) -> Result<f64, String> {
    if text == "total" {
        Ok(1.0)
    } else {
        number(text, 0.0, 1.0).map_err(|expected| format!("{expected}, or total"))
    }
}

fn concurrency(text: &str) -> Result<Concurrency, &'static str> {
    let count = |text: &str| text.parse().ok().filter(|count| (1..=10_000).contains(count));
    let parsed = match text.strip_suffix('n') {
        Some(each) => count(each).map(Concurrency::ForEachNode),
        None => count(text).map(Concurrency::InAll),
    };
    parsed.ok_or(
        "expected a number from 1 to 10000, which n may follow: 10, or 2n for two clients at each node",
    )
}

/// A sentence about the first flag that has a typographic dash. Maelstrom passes such a flag on to the node, and then tests
/// less than was asked.
pub fn wrong_dash(arguments: &[OsString]) -> Option<String> {
    let is_dash = |letter: char| matches!(letter, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}');
    arguments.iter().take_while(|word| *word != "--").filter_map(|word| word.to_str()).find_map(|word| {
        let name = word.split('=').next().filter(|name| name.starts_with(is_dash))?;
        name.contains(|letter| letter != '-' && is_dash(letter)).then(|| {
            let plain = name.trim_start_matches(is_dash).replace(is_dash, "-");
            let dashes = if plain.len() == 1 { "-" } else { "--" };
            format!("`{name}` has a typographic dash, as commands that are copied from a web page do; type `{dashes}{plain}` with hyphens")
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typographic_dash_is_found_in_flags_alone() {
        let found = |line: &str| wrong_dash(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for flag in ["–-nemesis", "—nemesis", "-–nemesis=a–b"] {
            assert!(
                found(&format!("test {flag} partition")).unwrap().ends_with("type `--nemesis` with hyphens")
            );
        }
        assert!(found("test –w echo").unwrap().contains("`-w`"));
        assert_eq!(found("test --bin a–b --node=a–b -- –x"), None);
    }
}
