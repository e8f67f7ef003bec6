//! `simulation.json`: what a replay needs to repeat a run, and to know that it has.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use procfs_core::FromRead as _;
use serde::{Deserialize, Serialize};

use crate::folder::Folder;
use crate::options::Options;
use histories::seed::Rng;
use reports::results::json_text;
use simulator::{Job, Report};
use workload::Workload;

pub const FILE_NAME: &str = "simulation.json";

/// The variable that says when a simulation begins, in the place of now.
const DATE: &str = "HARNESS_DATE";
/// When those began whose records do not say so, s.
const OLDER_EPOCH_S: u64 = 1_800_000_000;

/// The variables that are stored whatever their values look like.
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
    /// The variables that are settings.
    env: BTreeMap<String, String>,
    /// The others, which may be secrets: the length of each, and so little of its checksum that it gives nothing away.
    #[serde(default)]
    named: BTreeMap<String, (usize, u8)>,
    /// When the simulated wall clock began, s.
    epoch_s: Option<u64>,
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

/// Where programs see the folder of their run.
pub fn place() -> PathBuf {
    let is_empty = |folder: &&str| fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none());
    Path::new(COVERED.into_iter().find(is_empty).unwrap_or(COVERED[5])).join("simulated-run")
}

impl Record {
    pub fn new(workload: &Workload, options: &Options) -> io::Result<Self> {
        let (trial, sandbox) =
            (options.trial, options.isolation.as_ref().map(serde_json::to_string).transpose()?);
        let place = place();
        // The file of a search's trial has a random name, and will be gone. Nothing in it is relative.
        let file = if trial.is_none() { &workload.file } else { Path::new("trial.toml") };
        let argv = [&std::env::current_exe()?, Path::new("simulated"), Path::new("--"), &place, file];
        let outside = workload.cluster.dir.iter().chain(&workload.cluster.shared);
        let outside = outside.filter_map(|folder| std::path::absolute(folder).ok());
        let is_setting = |(name, value): &(String, String)| {
            let is_harmless =
                !name.starts_with(secrets::VARIABLE) && secrets::mask_value(name, value) == *value;
            is_harmless && (VARIABLES.contains(&&**name) || secrets::is_setting(value))
        };
        let (env, named): (Vec<_>, Vec<_>) = environment().into_iter().partition(is_setting);
        let date_s = trial.map_or_else(now_s, Ok)?;
        Ok(Self {
            argv: argv.map(|word| word.display().to_string()).into_iter().chain(sandbox).collect(),
            env: env.into_iter().collect(),
            named: named.into_iter().map(|(name, value)| (name, outline(&value))).collect(),
            epoch_s: Some(date_s.saturating_sub(Job::BOOTED_FOR_S)),
            cwd: std::env::current_dir()?,
            // Programs that read JSON as floating-point numbers would change a longer one.
            seed: Rng::new(workload.seed, "order/0").below(1 << 53),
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

    pub fn date_s(&self) -> u64 {
        self.epoch_s.unwrap_or(OLDER_EPOCH_S) + Job::BOOTED_FOR_S
    }

    /// The variables that are not what they were. Most are of the shell, and no program reads them.
    pub fn other_variables(&self) -> Vec<&str> {
        let now = environment();
        self.named.keys().filter(|name| self.value_of(name, &now).is_none()).map(|name| &**name).collect()
    }

    fn value_of(&self, name: &str, now: &BTreeMap<String, String>) -> Option<String> {
        let names = [name, name.trim_start_matches(secrets::VARIABLE)];
        names
            .into_iter()
            .filter_map(|own| now.get(own))
            .find(|value| self.named.get(name) == Some(&outline(value)))
            .cloned()
    }

    pub fn job(&self, folder: &Path) -> Job {
        let now = environment();
        // The length of a variable decides addresses, also in a program that never reads it.
        let value = |(name, (length, _)): (&String, &(usize, u8))| {
            (name.clone(), self.value_of(name, &now).unwrap_or_else(|| "x".repeat(*length)))
        };
        Job {
            argv: self.argv.clone(),
            env: self.env.clone().into_iter().chain(self.named.iter().map(value)).collect(),
            epoch: self.epoch_s.unwrap_or(OLDER_EPOCH_S) * 1_000_000_000,
            cwd: self.cwd.clone(),
            umask: self.umask,
            seed: self.seed,
            folder: folder.to_owned(),
            place: self.place.clone(),
            is_scratch: false,
            expected: None,
            stop_at: None,
            most_memory: None,
            label: cluster::NODE_VARIABLE.to_owned(),
        }
    }

    /// `started`: a real time before the run.
    pub fn complete(&mut self, (began_ns, started): (u64, SystemTime), report: &Report, folder: &Folder) {
        (self.began_ns, self.steps, self.hash) = (began_ns, report.steps, hash(report));
        self.workload = fingerprint(&folder.workload());
        let as_read = |path: &Path| {
            let (now, written) = (fingerprint(path)?, fs::metadata(path).ok()?.modified().ok()?);
            // Which version the run has read is not known then.
            let is_edited =
                (started..SystemTime::now()).contains(&written) && !report.written.contains(path.to_str()?);
            Some(if is_edited { "changed during the run".to_owned() } else { now })
        };
        // The system's settings change often and rarely matter. If they do, the replay diverges.
        let is_input = |path: &Path| {
            !path.starts_with("/etc")
                && !secrets::are_in(path)
                && self.folders.keys().all(|folder| !path.starts_with(folder))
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

/// When a simulation that begins now does so by its own clock, in seconds since 1970.
pub fn now_s() -> io::Result<u64> {
    let date = std::env::var(DATE).map_or(Ok(SystemTime::now()), |date| {
        humantime::parse_rfc3339(&date).map_err(|_| {
            io::Error::other(format!("{DATE} is {date:?}; expected a time such as 2027-01-15T08:00:00Z"))
        })
    })?;
    Ok(date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs())
}

/// The variables that simulated programs get.
fn environment() -> BTreeMap<String, String> {
    let own =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    // Whether Python writes its caches depends on what ran before.
    own.chain(secrets::for_child()).chain([("PYTHONDONTWRITEBYTECODE".to_owned(), "1".to_owned())]).collect()
}

fn outline(value: &str) -> (usize, u8) {
    (value.len(), crc32fast::hash(value.as_bytes()) as u8)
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
