//! Finds the `.proto` files of a program.

use std::path::{Path, PathBuf};

use crate::{Running, files};
use workload::Workload;

const MAX_FILES: usize = 10;

/// The files below the first folder that has any: that of the nodes, the program's, the current one, that above the program's.
pub(super) fn near(workload: &Workload, system: &Running) -> Vec<PathBuf> {
    let argv = system.shared.cluster.argv(&system.nodes[0]);
    // The last file is usually the script, after its interpreter.
    let program = argv.iter().rev().map(Path::new).find(|path| path.is_absolute() && path.is_file());
    let around = |levels| program.and_then(|program| program.ancestors().nth(levels)).map(Path::to_owned);
    let cluster = &workload.cluster;
    let folders =
        [cluster.copy.clone(), cluster.cwd.clone(), around(1), std::env::current_dir().ok(), around(2)];
    let mut found = folders.iter().flatten().map(|folder| files::below(folder, "proto".as_ref()));
    let nearest = found.find(|files| !files.is_empty()).unwrap_or_default();
    nearest.iter().flat_map(|file| file.canonicalize()).take(MAX_FILES).collect()
}
