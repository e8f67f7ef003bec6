//! What every command that starts nodes does first: it enters its namespaces, finds out how nodes can be isolated, and listens for signals.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use checks::Capability;
use cluster::sandbox::{self, Isolation};
use reports::progress::ProgressMode;
use reports::verdict::{EXIT_BROKEN, EXIT_USAGE};
use run::interrupt::Interrupt;
use run::options::Options;
use workload::Workload;

pub(super) const NEEDS: &[Capability] = &[Capability::Sandbox];
pub(super) const ACCEPT: &str = "`harness doctor` says what mends it, and --isolation auto accepts that risk";

#[derive(Args, Clone, Debug, Default)]
pub struct IsolationArgs {
    /// Isolate nodes from other files, processes and networks: none; auto, as far as this system supports it; full,
    /// or else end with exit code 4
    #[arg(long, value_enum, value_name = "MODE", default_value_t = IsolationMode::None)]
    pub isolation: IsolationMode,
    /// The same as --isolation full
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
    /// Fully, or the run fails.
    Full,
}

impl IsolationArgs {
    fn mode(&self) -> IsolationMode {
        if self.require_isolation { IsolationMode::Full } else { self.isolation }
    }

    pub fn is_asked(&self) -> bool {
        self.mode() != IsolationMode::None
    }

    /// For a command that users see. `--hide` is left out: in a grading it names the other submissions.
    pub fn flags(&self) -> Vec<String> {
        let mode = self.mode().to_possible_value().filter(|_| self.is_asked());
        mode.iter().flat_map(|mode| ["--isolation", mode.get_name()]).map(str::to_owned).collect()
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
    pub fn enter(&self, has_networks: bool) -> Result<Options, (u8, String)> {
        if has_networks {
            // If private networks are not permitted, the run reports that.
            let _ = network::machine::prepare();
        }
        self.options(false)
    }

    /// The same for a run in the simulator, which has a network of its own. This process stays in its network, in which simulations
    /// share out the cores.
    pub fn for_simulation(&self) -> Result<Options, (u8, String)> {
        self.options(true)
    }

    fn options(&self, is_simulated: bool) -> Result<Options, (u8, String)> {
        Ok(Options {
            isolation: isolate(self, is_simulated).map_err(|why| (EXIT_BROKEN, why))?,
            hidden: self.hide.clone(),
            interrupt: interrupt()?,
            results: PathBuf::new(),
            progress: ProgressMode::Quiet,
            rerun: String::new(),
            cell: Vec::new(),
            ends_at: None,
            is_simulated,
            trial: None,
        })
    }
}

pub fn interrupt() -> Result<Interrupt, (u8, String)> {
    Interrupt::install().map_err(|error| (EXIT_BROKEN, format!("cannot listen for signals: {error}")))
}

/// Whether this is a root who cannot give nodes other users, such as that of a container.
pub fn is_powerless_root() -> Result<bool, (u8, String)> {
    Ok(nix::unistd::geteuid().is_root() && !network::machine::is_privileged().map_err(super::exit::broken)?)
}

/// Prints an error, and returns its exit code.
pub fn fail((code, why): (u8, String)) -> u8 {
    eprintln!("error: {why}");
    code
}

/// Moves this process to its own network, and tests which isolation is supported; `None` if it was not requested.
fn isolate(args: &IsolationArgs, is_simulated: bool) -> Result<Option<Isolation>, String> {
    if !args.is_asked() {
        return Ok(None);
    }
    let entered = if is_simulated { Ok(false) } else { sandbox::run_network::enter() };
    let mut isolation = sandbox::probe().map_err(|error| error.to_string())?;
    if is_simulated {
        isolation = isolation.in_simulation();
    }
    if let (false, Err(error)) = (isolation.network, entered) {
        let why = format!("no private network can be created: {error}");
        if !sandbox::is_refusal(&error) {
            return Err(why);
        }
        isolation.parts.insert("net".to_owned(), format!("not: {why}"));
    }
    if args.mode() == IsolationMode::Full && isolation.root {
        return Err(format!(
            "nodes would be root of this machine: {}; {ACCEPT}",
            isolation.missing_namespaces()
        ));
    }
    if args.mode() == IsolationMode::Full && !(isolation.is_full() && isolation.network) {
        return Err(format!("the sandbox is incomplete: {}; {ACCEPT}", isolation.missing().join("; ")));
    }
    Ok(Some(isolation))
}
