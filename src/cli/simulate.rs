//! `--simulate`, and the two hidden commands behind it.

use std::path::{Path, PathBuf};

use clap::Args;

use super::EXIT_VALID;
use super::exit::{Exit, broken, usage};
use super::isolation::IsolationArgs;
use checks::{Capability, Offer};
use reports::progress::ProgressMode;
use run::options::Options;
use run::simulated;

pub(super) const NEEDS: &[Capability] = &[Capability::Simulator];

#[derive(Args, Clone, Copy, Debug)]
pub struct SimulateArgs {
    /// Run one thread at a time in simulated time, so that the same seed gives the same run and `harness replay` can repeat it. Data
    /// races and slow code are not tested
    #[arg(long)]
    pub simulate: bool,
}

impl SimulateArgs {
    pub fn check(self, offer: Offer) -> Result<(), (u8, String)> {
        offer
            .refusal(NEEDS)
            .filter(|_| self.simulate)
            .map_or(Ok(()), |why| Err(usage(format!("--simulate {why}"))))
    }

    pub fn flag(self) -> Option<String> {
        self.simulate.then(|| "--simulate".to_owned())
    }
}

pub(super) fn simulator() -> Exit {
    simulator::serve().map(|()| EXIT_VALID).map_err(broken)
}

/// `sandbox`: what the first harness has found of it, as JSON.
pub(super) fn simulated(folder: &Path, file: &Path, sandbox: Option<&str>, hidden: Vec<PathBuf>) -> Exit {
    let isolation = sandbox.map(serde_json::from_str).transpose().map_err(broken)?;
    // It does the same whether or not anybody sees its progress.
    let options = IsolationArgs::default().enter(false)?;
    let options = Options { progress: ProgressMode::Lines, is_simulated: true, isolation, hidden, ..options };
    simulated::perform_inside(folder, file, &options).map(|()| EXIT_VALID).map_err(broken)
}
