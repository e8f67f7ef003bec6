//! `simulation.json`: what a replay needs to repeat a run, and to know that it has.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use procfs_core::FromRead as _;
use serde::{Deserialize, Serialize};

use crate::run::folder::Folder;
use histories::seed::Rng;
use reports::results::json_text;
use simulator::{Job, Report};
use workload::Workload;

pub const FILE_NAME: &str = "simulation.json";

/// The variables that programs inherit. Others differ from shell to shell, or may be secrets, which must not be stored.
#[rustfmt::skip]
const VARIABLES: [&str; 20] = [
    "PATH", "HOME", "USER", "LANG", "LC_ALL", "TZ", "LD_LIBRARY_PATH", "PYTHONPATH", "PYTHONHOME", "PYENV_ROOT", "PYENV_VERSION",
    "VIRTUAL_ENV", "JAVA_HOME", "CLASSPATH", "NODE_PATH", "GEM_HOME", "GEM_PATH", "DOTNET_ROOT", "CARGO_HOME", "RUSTUP_HOME",
];

/// Without root no mount point can be made, so the run's folder appears in the first of these that is empty, or else in the last.
const COVERED: [&str; 6] = ["/srv", "/mnt", "/media", "/var/empty", "/var/local", "/var/tmp"];

#[derive(Default, Serialize, Deserialize)]
pub struct Record {
    argv: Vec<String>,
    env: BTreeMap<String, String>,
    cwd: PathBuf,
    place: PathBuf,
    seed: u64,
    user: u32,
    umask: u32,
    /// The simulated monotonic clock at the start of the history.
    pub began_ns: u64,
    pub steps: u64,
    pub hash: String,
    /// The [fingerprints](fingerprint) of the run's workload, and of the files that its processes have executed or read.
    workload: Option<String>,
    inputs: BTreeMap<String, String>,
    /// The other folders to which its nodes write, each with its [`listing`] from before the run.
    folders: BTreeMap<PathBuf, u32>,
}

impl Record {
    pub fn new(workload: &Workload, order: u64) -> io::Result<Self> {
        let is_empty = |folder: &&str| fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none());
        let place = Path::new(COVERED.into_iter().find(is_empty).unwrap_or(COVERED[5])).join("simulated-run");
        // The file of a search's trial has a random name, and will be gone. Nothing in it is relative.
        let file = if order == 0 { &workload.file } else { Path::new("trial.toml") };
        let argv = [&std::env::current_exe()?, Path::new("simulated"), Path::new("--"), &place, file];
        let outside = workload.cluster.dir.iter().chain(&workload.cluster.shared);
        let outside = outside.filter_map(|folder| std::path::absolute(folder).ok());
        Ok(Self {
            argv: argv.map(|word| word.display().to_string()).into(),
            env: VARIABLES
                .iter()
                .filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)))
                // Whether Python writes its caches depends on what ran before.
                .chain([("PYTHONDONTWRITEBYTECODE".to_owned(), "1".to_owned())])
                .collect(),
            cwd: std::env::current_dir()?,
            // Programs that read JSON as floating-point numbers would change a longer one.
            seed: Rng::new(workload.seed, &format!("order/{order}")).below(1 << 53),
            user: nix::unistd::geteuid().as_raw(),
            umask: procfs_core::process::Status::from_file("/proc/self/status")
                .ok()
                .and_then(|status| status.umask)
                .unwrap_or(0o022),
            folders: outside.map(|folder| (folder.clone(), listing(&folder))).collect(),
            place,
            ..Self::default()
        })
    }

    pub fn job(&self, folder: &Path) -> Job {
        Job {
            argv: self.argv.clone(),
            env: self.env.clone(),
            cwd: self.cwd.clone(),
            umask: self.umask,
            seed: self.seed,
            folder: folder.to_owned(),
            place: self.place.clone(),
            is_scratch: false,
            expected: None,
            stop_at: None,
            label: cluster::NODE_VARIABLE.to_owned(),
        }
    }

    /// `started`: a real time before the run.
    pub fn complete(&mut self, (began_ns, started): (u64, SystemTime), report: &Report, folder: &Folder) {
        (self.began_ns, self.steps, self.hash) = (began_ns, report.steps, hash(report));
        self.workload = fingerprint(&folder.workload());
        let as_read = |path: &Path| {
            let (now, written) = (fingerprint(path)?, fs::metadata(path).ok()?.modified().ok()?);
            // Which version the run has read is not known then. What it has written itself has a simulated time.
            let is_edited = (started..SystemTime::now()).contains(&written);
            Some(if is_edited { "changed during the run".to_owned() } else { now })
        };
        // The system's settings change often and rarely matter. If they do, the replay diverges.
        let is_input = |path: &Path| {
            !path.starts_with("/etc") && self.folders.keys().all(|folder| !path.starts_with(folder))
        };
        let inputs = report.inputs.iter().filter(|path| is_input(Path::new(path)));
        self.inputs = inputs.filter_map(|path| Some((path.clone(), as_read(Path::new(path))?))).collect();
    }

    pub fn write(&self, folder: &Path) -> io::Result<()> {
        fs::write(folder.join(FILE_NAME), json_text(self))
    }

    /// What is no longer as it was for the run in `folder`, each as a clause.
    pub fn changes(&self, folder: &Folder) -> Vec<String> {
        let inputs = self.inputs.iter().map(|(path, was)| (PathBuf::from(path), was));
        let change = |(path, was): (PathBuf, &String)| match fingerprint(&path) {
            Some(now) => (now != *was).then(|| format!("{} has changed", path.display())),
            None => Some(format!("{} is missing or cannot be read", path.display())),
        };
        let mut all = Vec::from_iter(
            self.workload.iter().map(|was| (folder.workload(), was)).chain(inputs).filter_map(change),
        );
        // A replay would not only diverge, but overwrite what the run has left there.
        let changed = self.folders.iter().filter(|(folder, was)| listing(folder) != **was);
        all.extend(changed.map(|(folder, _)| {
            format!("{}, to which the nodes write, has other files than before the run", folder.display())
        }));
        all.extend(
            (!self.cwd.is_dir()).then(|| format!("{}, where it was started, is missing", self.cwd.display())),
        );
        all.extend(
            (self.user != nix::unistd::geteuid().as_raw())
                .then(|| format!("it was made by another user ({})", self.user)),
        );
        all
    }
}

pub fn hash(report: &Report) -> String {
    format!("{:016x}", report.hash)
}

/// A sum over the paths and lengths of all that is below `path`, but folders.
fn listing(path: &Path) -> u32 {
    let of_entry = |entry: fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => listing(&entry.path()),
        about => {
            crc32fast::hash(format!("{:?} {:?}", entry.path(), about.map(|it| it.len()).ok()).as_bytes())
        }
    };
    fs::read_dir(path).into_iter().flatten().flatten().map(of_entry).fold(0, u32::wrapping_add)
}

/// The length and the CRC-32 of a regular file.
fn fingerprint(path: &Path) -> Option<String> {
    let length = fs::metadata(path).ok().filter(fs::Metadata::is_file)?.len();
    let (mut file, mut sum) =
        (BufReader::with_capacity(1 << 16, File::open(path).ok()?), crc32fast::Hasher::new());
    while !file.fill_buf().ok()?.is_empty() {
        sum.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Some(format!("{length}:{:08x}", sum.finalize()))
}
