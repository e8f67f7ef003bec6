//! Finds the `.proto` files of a program.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use crate::Running;
use crate::paths::is_foreign;
use workload::Workload;

/// The most files and folders that are looked at below one folder.
const MAX_ENTRIES: usize = 2000;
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
    folders.into_iter().flatten().map(below).find(|files| !files.is_empty()).unwrap_or_default()
}

fn below(root: PathBuf) -> Vec<PathBuf> {
    let (mut folders, mut files, mut left) = (VecDeque::from([root]), Vec::new(), MAX_ENTRIES);
    while let Some(folder) = folders.pop_front().filter(|_| left > 0) {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten().take(left);
        for path in histories::sorted(entries.map(|entry| entry.path())) {
            left -= 1;
            if path.is_dir() && !path.is_symlink() && !is_foreign(&path) {
                folders.push_back(path);
            } else if path.extension().is_some_and(|ending| ending == "proto") {
                files.extend(path.canonicalize());
            }
        }
    }
    files.truncate(MAX_FILES);
    files
}
