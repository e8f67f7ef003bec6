//! `harness serve` and `harness maelstrom serve`: shows a folder of results in the browser.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use clap::Args;

use super::exit::Exit;
use super::isolation::interrupt;
use super::{EXIT_BROKEN, EXIT_USAGE, EXIT_VALID, listen};
use crate::serve::{self, Root};

/// Show the runs, hunts and gradings of a folder in a browser
#[derive(Args, Clone, Debug)]
pub struct ServeArgs {
    /// The folder with the results. Nothing outside it is served
    #[arg(value_name = "FOLDER", default_value = super::run::DEFAULT_RESULTS)]
    folder: PathBuf,
    #[command(flatten)]
    server: ServerArgs,
}

// The short flags are Maelstrom's.
#[derive(Args, Clone, Debug)]
pub(super) struct ServerArgs {
    /// The port of the page; 0 takes a free one
    #[arg(long, short, value_name = "N", default_value_t = 8080)]
    port: u16,
    /// The address to listen on. Other machines need the token that is printed
    #[arg(long, short = 'b', value_name = "ADDRESS", default_value_t = Ipv4Addr::LOCALHOST.into(), value_parser = listen::host)]
    host: IpAddr,
    /// Do not open the page in a browser
    #[arg(long)]
    no_open: bool,
}

pub fn main(args: &ServeArgs) -> Exit {
    let advice = "name a folder with results, or make some with `harness run`";
    perform(&args.folder, &args.server, advice).map(|()| EXIT_VALID)
}

/// Serves `folder` until it is interrupted. `advice` is for a user who has no such folder. An error has its exit code.
pub(super) fn perform(folder: &Path, args: &ServerArgs, advice: &str) -> Result<(), (u8, String)> {
    let root = Root::new(folder).map_err(|error| {
        let shown = folder.display();
        let why = match error.kind() {
            std::io::ErrorKind::NotFound => format!("there is no folder {shown}; {advice}"),
            std::io::ErrorKind::NotADirectory => format!("{shown} is not a folder; {advice}"),
            _ => format!("cannot read the folder {shown}: {error}"),
        };
        (EXIT_USAGE, why)
    })?;
    let server = listen::listen(args.host, args.port, serve::SITE)?;
    let interrupt = interrupt()?;
    if serve::is_empty(&root) {
        eprintln!(
            "note: {} has no runs, hunts or gradings yet; reload the page once it has",
            folder.display()
        );
    }
    listen::announce(&server.url());
    if !args.no_open {
        listen::open(&server.url());
    }
    serve::serve(root, server, &interrupt)
        .map_err(|error| (EXIT_BROKEN, format!("the page cannot be served: {error}")))
}
