//! The flags that change a workload, shared by the commands that read one.

use std::io::IsTerminal;
use std::path::PathBuf;

use clap::Args;

use checks::offer::{EXTERNAL, HOSTS, Offer};
use clients::client::Protocol;
use workload::{Overrides, Workload, WorkloadErrors};

/// Flags that change a workload.
#[derive(Args, Clone, Debug, Default)]
pub struct OverrideArgs {
    /// Run this implementation: short for --var node=CMD
    #[arg(long, value_name = "CMD")]
    pub node: Option<String>,
    /// Run the services of this Compose file as the nodes: short for --set compose.file=…, but relative to the current
    /// directory. Several are merged
    #[arg(long, value_name = "FILE")]
    pub compose: Vec<PathBuf>,
    /// Set a variable of the workload
    #[arg(long = "var", value_name = "NAME=VALUE")]
    pub vars: Vec<String>,
    /// Use this protocol: short for --set client.protocol=…, but relative to the current directory
    #[arg(long, value_name = "NAME|FILE")]
    pub protocol: Option<String>,
    /// Use a cluster that already runs, and start no node: short for --set cluster.at=…
    #[arg(long, value_name = "ID=HOST:PORT,…", value_parser = |text: &str| by_id(text, "address, as in A=db1:5432,B=db2:5432"))]
    pub at: Option<String>,
    /// Remove a key of the workload: cluster.elect-within, fault.1
    #[arg(long = "unset", value_name = "PATH")]
    pub unsets: Vec<String>,
    /// Run the nodes on these machines, over SSH: short for --set cluster.hosts=…
    #[arg(long, value_name = "ID=USER@HOST,…", value_parser = |text: &str| by_id(text, "host, as in A=me@one,B=me@two"))]
    pub hosts: Option<String>,
    /// Set any key of the workload: load.rate=500, fault.0.at=2s
    #[arg(long = "set", value_name = "PATH=VALUE")]
    pub sets: Vec<String>,
    /// The seed of all random choices
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=i64::MAX as u64))]
    pub seed: Option<u64>,
}

impl OverrideArgs {
    /// What the backend offers that these flags choose.
    pub fn offer(&self) -> Offer {
        Offer::default().with(&EXTERNAL, self.at.is_some()).with(&HOSTS, self.hosts.is_some())
    }

    /// The overrides for loading a workload.
    pub fn overrides(&self) -> Overrides {
        let protocol = self.protocol.iter().map(|name| {
            let file = std::path::absolute(name).ok().filter(|_| Protocol::is_path(name));
            let name = file.map_or_else(|| name.clone(), |file| file.display().to_string());
            format!("client.protocol={}", toml::Value::from(name))
        });
        let absolute =
            |file: &PathBuf| std::path::absolute(file).unwrap_or_else(|_| file.clone()).display().to_string();
        let files = toml::Value::from(self.compose.iter().map(absolute).collect::<Vec<_>>());
        let compose = (!self.compose.is_empty()).then(|| format!("{}{files}", Overrides::COMPOSE));
        Overrides {
            node: self.node.clone(),
            vars: self.vars.clone(),
            unsets: self.unsets.clone(),
            sets: protocol
                .chain(compose)
                .chain(self.at.iter().map(|table| format!("cluster.at={table}")))
                .chain(self.hosts.iter().map(|table| format!("cluster.hosts={table}")))
                .chain(self.sets.iter().cloned())
                .collect(),
            seed: self.seed,
            ..Overrides::default()
        }
    }
}

/// A list of `ID=VALUE` as a table of TOML, which the workload's reader checks. `what` names the value, with an example.
fn by_id(text: &str, what: &str) -> Result<String, String> {
    let mut table = toml::Table::new();
    for pair in text.split(',') {
        let (id, value) = pair.split_once('=').ok_or_else(|| format!("expected an id before each {what}"))?;
        if table.insert(id.trim().to_owned(), value.trim().into()).is_some() {
            return Err("expected each id once".to_owned());
        }
    }
    Ok(toml::Value::Table(table).to_string())
}

/// Prints what was assumed of a Compose file or an image, for the commands that write no report with it.
pub fn show_assumed(workload: &Workload) {
    workload.assumed.iter().for_each(|note| eprintln!("note: {note}"));
}

/// Prints mistakes to stderr, in colour on a terminal unless `NO_COLOR` is set.
pub fn show_errors(errors: &WorkloadErrors) {
    let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    if std::io::stderr().is_terminal() && !no_colour {
        // Cleaning would show the colours' codes.
        std::eprintln!("{}", errors.render(true));
    } else {
        eprintln!("{}", errors.render(false));
    }
}
