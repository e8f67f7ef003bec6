//! What every command that starts nodes does first: it enters its namespaces, finds out how nodes can be isolated, and listens for signals.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::run::interrupt::Interrupt;
use crate::run::options::Options;
use checks::Capability;
use cluster::sandbox::{self, Isolation};
use reports::progress::ProgressMode;
use reports::verdict::{EXIT_BROKEN, EXIT_USAGE};
use workload::Workload;

pub(super) const NEEDS: &[Capability] = &[Capability::Sandbox];

#[derive(Args, Clone, Debug, Default)]
pub struct IsolationArgs {
    /// Isolate nodes from other files, processes and networks: none; auto, as far as this system supports it; full,
    /// the same with a warning about what is missing, but never as root
    #[arg(long, value_enum, value_name = "MODE", default_value_t = IsolationMode::None)]
    pub isolation: IsolationMode,
    /// End with exit code 4 if full isolation is not supported
    #[arg(long)]
    pub require_isolation: bool,
    /// With isolation: a folder that appears empty to nodes
    #[arg(long, value_name = "DIR")]
    pub hide: Vec<PathBuf>,
}

/// How far nodes are isolated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum IsolationMode {
    /// Not at all.
    #[default]
    None,
    /// As far as this system supports it.
    Auto,
    /// The same, with a warning about what is missing, but not if nodes would be root of this machine.
    Full,
    /// Fully, or the run fails: as `--require-isolation`.
    #[value(hide = true)]
    Required,
}

impl IsolationArgs {
    pub fn is_asked(&self) -> bool {
        self.require_isolation || self.isolation != IsolationMode::None
    }

    /// For a command that users see. `--hide` is left out: in a grading it names the other submissions.
    pub fn flags(&self) -> Vec<String> {
        let mut words = Vec::from_iter(self.require_isolation.then(|| "--require-isolation".to_owned()));
        if let Some(mode) =
            self.isolation.to_possible_value().filter(|_| self.isolation != IsolationMode::None)
        {
            words.extend(["--isolation".to_owned(), mode.get_name().to_owned()]);
        }
        words
    }

    /// For a run that the harness starts.
    pub fn all_flags(&self) -> Vec<String> {
        self.flags()
            .into_iter()
            .chain(self.hide.iter().map(|dir| format!("--hide={}", dir.display())))
            .collect()
    }

    /// Errors are an exit code and a sentence, here and below.
    pub fn check(&self, workload: &Workload) -> Result<(), (u8, String)> {
        let refusal = workload.offer().refusal(NEEDS).filter(|_| self.is_asked());
        refusal.map_or(Ok(()), |why| Err((EXIT_USAGE, format!("isolation {why}"))))
    }

    /// The options of a quiet run in this process, without a folder. Must be called before there is a second thread, and after images
    /// have been built. `has_networks`: [`Workload::has_networks`]; in the user namespace for these, ssh would distrust its own
    /// configuration.
    pub fn enter(&self, has_networks: bool, is_quiet: bool) -> Result<Options, (u8, String)> {
        if has_networks {
            // If private networks are not permitted, the run reports that.
            let _ = network::machine::prepare();
        }
        Ok(Options {
            isolation: isolate(self, is_quiet).map_err(|why| (EXIT_BROKEN, why))?,
            hidden: self.hide.clone(),
            interrupt: interrupt()?,
            results: PathBuf::new(),
            progress: ProgressMode::Quiet,
            rerun: String::new(),
            cell: Vec::new(),
            ends_at: None,
            simulation: None,
        })
    }
}

pub fn interrupt() -> Result<Interrupt, (u8, String)> {
    Interrupt::install().map_err(|error| (EXIT_BROKEN, format!("cannot listen for signals: {error}")))
}

/// Prints an error, and returns its exit code.
pub fn fail((code, why): (u8, String)) -> u8 {
    eprintln!("error: {why}");
    code
}

/// Moves this process to its own network, and tests which isolation is supported; `None` if it was not requested.
fn isolate(args: &IsolationArgs, is_quiet: bool) -> Result<Option<Isolation>, String> {
    let required = args.require_isolation || args.isolation == IsolationMode::Required;
    if !args.is_asked() {
        return Ok(None);
    }
    let entered = sandbox::run_network::enter();
    let mut isolation = sandbox::probe().map_err(|error| error.to_string())?;
    if let (false, Err(error)) = (isolation.network, entered) {
        let why = format!("no private network can be created: {error}");
        if !sandbox::is_refusal(&error) {
            return Err(why);
        }
        isolation.parts.insert("net".to_owned(), format!("not: {why}"));
    }
    let missing = isolation.missing();
    if required && !(isolation.is_full() && isolation.network) {
        let missing = missing.join("; ");
        return Err(format!(
            "--require-isolation: nodes cannot be isolated from other files, processes and networks: {missing}"
        ));
    }
    if isolation.root && args.isolation == IsolationMode::Full {
        return Err(format!("nodes would be root of this machine: {}", isolation.missing_namespaces()));
    }
    if args.isolation == IsolationMode::Full && !is_quiet {
        missing.iter().for_each(|line| eprintln!("warning: isolation: {line}"));
    }
    Ok(Some(isolation))
}
