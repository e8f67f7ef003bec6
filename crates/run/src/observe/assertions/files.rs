//! Where the files for assertions are. Each process has its own, as some SDKs truncate it, and so a folder of its own, as the
//! name of the file is fixed.

use std::path::{Path, PathBuf};

use crate::folder::Folder;
use cluster::sandbox::Jail;
use workload::fault::CLIENTS;

/// Names the file for Antithesis's SDKs.
pub const FILE_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// Names its folder for programs without an SDK.
pub const FOLDER_VARIABLE: &str = "ANTITHESIS_OUTPUT_DIR";
/// No node's id has a plus.
const ROOT: &str = "+assertions";

pub fn root(folder: &Folder) -> PathBuf {
    folder.nodes().join(ROOT)
}

/// The file of a writer, which is a node, [`commands`] or a [`client`].
pub fn of(root: &Path, writer: &str) -> PathBuf {
    root.join(writer).join("sdk.jsonl")
}

/// The steps of the setup and the commands of faults at `node`, which run one after another.
pub fn commands(node: &str) -> String {
    format!("{node}+commands")
}

/// A process of the client program. There may be hundreds, so one folder shows all their files in the sandbox.
pub fn client(number: usize) -> String {
    format!("{CLIENTS}/{number}")
}

/// Where a process finds `path`. In a view of its own, the real path may lead through its temporary folder, and the mount point
/// would count as its data.
pub fn place(path: &Path, jail: &Jail) -> PathBuf {
    let root = path.ancestors().find(|above| above.ends_with(ROOT)).filter(|_| jail.has_user_namespace());
    let inner = root.and_then(|root| path.strip_prefix(root).ok());
    inner.map_or_else(|| path.to_owned(), |inner| Path::new("/dev/assertions").join(inner))
}
