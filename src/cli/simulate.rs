//! `--simulate`, and the two hidden commands behind it.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;

use super::EXIT_VALID;
use super::exit::{broken, usage};
use super::isolation::{IsolationArgs, fail};
use checks::offer::ISOLATED;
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
    pub fn check(self, offer: Offer, isolation: &IsolationArgs) -> Result<(), (u8, String)> {
        let refusal = offer.with(&ISOLATED, isolation.is_asked()).refusal(NEEDS).filter(|_| self.simulate);
        refusal.map_or(Ok(()), |why| Err(usage(format!("--simulate {why}"))))
    }

    pub fn flag(self) -> Option<String> {
        self.simulate.then(|| "--simulate".to_owned())
    }
}

fn exit_code(done: io::Result<()>) -> u8 {
    done.map_or_else(|error| fail(broken(error)), |()| EXIT_VALID)
}

pub(super) fn simulator() -> ExitCode {
    exit_code(simulator::serve()).into()
}

pub(super) fn simulated(folder: &Path, file: &Path) -> ExitCode {
    // It does the same whether or not anybody sees its progress.
    let perform = |options| {
        let options = Options { progress: ProgressMode::Lines, simulation: Some(0), ..options };
        exit_code(simulated::perform_inside(folder, file, &options))
    };
    IsolationArgs::default().enter(false).map_or_else(fail, perform).into()
}
