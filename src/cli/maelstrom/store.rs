//! The files that scripts expect in Maelstrom's `store/latest`, beside those of every run.

use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::Path;
use std::time::Duration;

use histories::history::History;
use histories::history::export::{Target, convert};
use histories::history::import::Options;
use output::file;
use reports::page::{self, RunFiles};
use reports::results::Results;
use run::folder::{Folder, point_or_warn};

/// The folder of all runs, in the current directory.
pub const STORE: &str = "store";

/// Adds them to the folder of a run, and points `latest` to it. `map` is the results map, and `report` all that the terminal
/// has shown.
pub fn complete(
    folder: &Folder,
    (results, record): (&Results, &History),
    map: &str,
    report: &str,
) -> io::Result<()> {
    let root = folder.root();
    let files = RunFiles::read(root, results, Some(record));
    // The page of the run was written before the commands were in its results.
    file::replace(&folder.page(), &page::render(results, &files))?;
    fs::write(
        root.join("messages.svg"),
        page::messages_picture(results, &files, Duration::ZERO..Duration::MAX),
    )?;
    fs::write(root.join("results.edn"), map)?;
    fs::write(root.join("jepsen.log"), report)?;
    fs::create_dir(root.join("node-logs"))?;
    for name in results.nodes.iter().map(|node| format!("{}.log", node.id)) {
        let log = folder.nodes().join(&name);
        if log.is_file() {
            fs::copy(log, root.join("node-logs").join(name))?;
        }
    }
    let open = || File::create(root.join("history.edn")).map(BufWriter::new);
    convert(&folder.history(), Options::default(), Target::Edn, open).map_err(io::Error::other)?;
    let own = Path::new(&results.workload).join(root.file_name().unwrap_or_default());
    for name in ["latest", "current"] {
        point_or_warn(&Path::new(STORE).join(name), &own);
    }
    Ok(())
}
