//! The disks, files and clocks of the nodes, as faults reach them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;
use tracer::{Counts, Loss, LostFile, LostName, Traced, Tracer};

use crate::backend::Backend;
use crate::folder::Folder;
use crate::observe::forbidden::LogFiles;
use crate::prepare::initial_files::InitialFiles;
use crate::prepare::plan::ClusterPlan;
use crate::prepare::volumes::Mount;
use clients::load::WrittenValues;
use cluster::{Change, NodeSpec, Tracing, sandbox};
use histories::history::machine::{LostBytes, MachineEvidence, Seen};
use histories::history::recorder::Recorder;
use histories::history::sent::word_of;
use workload::fault::files::Damage;
use workload::fault::reads::{self, Unread, WatchedStart};
use workload::fault::tree::{self, Root};
use workload::fault::wound::Wound;

/// The most files, and the most changes of names, that the evidence of a power loss lists.
const MAX_LISTED: usize = 100;
/// The most values that it lists in all.
const MAX_VALUES: usize = 20_000;
/// The most damages of one node that can be undone: the latest.
const MAX_REPAIRED: usize = 8;

struct Machine {
    /// The node's own directory.
    dir: PathBuf,
    /// All folders that it writes to.
    roots: Vec<Root>,
    tracing: Option<Arc<dyn Tracing>>,
    /// The same, if it is a thread of this process.
    tracer: Option<Arc<Tracer>>,
    /// `None`: the workload has no wipe.
    initial: Option<InitialFiles>,
    /// The folders of its own volumes with names, and what they had at its first start: a job may have filled them.
    volumes: (Vec<PathBuf>, OnceLock<InitialFiles>),
    /// The volumes that it can write to, and that other nodes mount too.
    shared: Vec<Root>,
    has_disk: bool,
    damages: Mutex<Damages>,
    logs: Option<LogFiles>,
}

#[derive(Debug, Default)]
struct Damages {
    unread: Unread,
    /// Those that were not undone, oldest first, each with the number of its fault and the name of its file.
    done: Vec<(u64, String, Wound)>,
    /// The files in which the last power loss took written values, in the same way. Each is open and watched.
    lost: Vec<(u64, String, File)>,
}

/// The machines of a run, by node.
pub struct NodeMachines {
    backend: Arc<dyn Backend>,
    machines: BTreeMap<String, Machine>,
    /// A time before the first start of a node, and after its directory was filled.
    since: SystemTime,
    load_began: OnceLock<SystemTime>,
    damaged: Mutex<BTreeSet<String>>,
}

impl NodeMachines {
    /// Gives `specs`, one for each node, the tracers that their faults need.
    ///
    /// # Errors
    /// Why processes cannot be traced here, or logs not be searched.
    pub(crate) fn prepare(
        plan: &ClusterPlan,
        specs: &mut [NodeSpec],
        folder: &Folder,
        backend: &Arc<dyn Backend>,
        recorder: &Arc<Recorder>,
    ) -> Result<Self, String> {
        let mut machines = BTreeMap::new();
        for ((node, site), spec) in plan.nodes.iter().zip(&plan.sites).zip(specs) {
            let of_commands = spec.tracer.take().map(|(tracer, _)| tracer);
            let trace = |traced: Traced| {
                let faults = match traced {
                    Traced { disk: true, .. } => "`power-loss` and `disk` need",
                    Traced { clock: true, .. } => "`clock` needs",
                    _ => "`file` in `forbid-in-log` needs",
                };
                let refuse = |why| format!("{faults} to trace the nodes, which is not possible here: {why}");
                backend.trace(node, spec, traced).map_err(refuse)
            };
            let (tracing, confinement) = (node.traced.map(trace).transpose()?, &node.process.confinement);
            let dir = spec.jail.own.first().unwrap_or(&spec.cwd);
            let dir = dir.canonicalize().unwrap_or_else(|_| dir.clone());
            // A working directory for all nodes is the user's, unless each writes to a private copy of it.
            let is_own = !spec.jail.own.is_empty() || confinement.common_cwd.is_none();
            let private = spec.jail.own.iter().skip(1).map(|host| (sandbox::private_files(host), "/".into()));
            let named = |is_shared| {
                let mounts = node.process.mounts.iter().filter(move |mount| mount.is_shared == is_shared);
                mounts.filter_map(Mount::named_folder)
            };
            let roots: Vec<Root> = is_own
                .then(|| (dir.clone(), PathBuf::new()))
                .into_iter()
                .chain(private)
                .chain(named(false))
                .collect();
            let initial = node.may_be_reset.then(|| InitialFiles::of(&node.process, folder)).transpose();
            let initial =
                initial.map_err(|error| format!("the files of {} cannot be read: {error}", spec.id))?;
            let tracer = spec.tracer.clone().map(|(tracer, _)| tracer);
            machines.insert(
                spec.id.clone(),
                Machine {
                    dir: site.directory.clone().unwrap_or(dir),
                    logs: LogFiles::watch(node, &roots, tracer.iter().chain(&of_commands), recorder)?,
                    roots,
                    tracing,
                    tracer,
                    initial,
                    volumes: (named(false).map(|(folder, _)| folder).collect(), OnceLock::new()),
                    shared: named(true).collect(),
                    has_disk: node.has_disk,
                    damages: Mutex::default(),
                },
            );
        }
        Ok(Self {
            backend: Arc::clone(backend),
            machines,
            since: SystemTime::now(),
            load_began: OnceLock::new(),
            damaged: Mutex::default(),
        })
    }

    /// Notes that the load begins.
    pub fn begin(&self) {
        self.load_began.get_or_init(SystemTime::now);
    }

    /// Before a start of `node`: notes what a wipe sets its volumes back to.
    pub fn keep_volumes(&self, node: &str) -> io::Result<()> {
        let Some(Machine { volumes: (folders, kept), initial: Some(_), .. }) = self.machines.get(node) else {
            return Ok(());
        };
        if kept.get().is_none() {
            // Only one thread starts a node.
            let _ = kept.set(InitialFiles::of_folders(folders.clone())?);
        }
        Ok(())
    }

    /// The place of a volume that `node` shares with others, and in which files have changed under the load.
    pub fn unreached(&self, node: &str) -> Option<String> {
        let (shared, since) = (&self.machines.get(node)?.shared, *self.load_began.get()?);
        let has_changed = |root: &&Root| {
            !tree::written(std::slice::from_ref(root), since).is_ok_and(|files| files.is_empty())
        };
        shared.iter().find(has_changed).map(|(_, place)| place.display().to_string())
    }

    pub fn change(&self, node: &str, change: Change) {
        self.tracing(node).into_iter().for_each(|tracing| tracing.change(change));
    }

    pub fn tracing(&self, node: &str) -> Option<&dyn Tracing> {
        self.machines.get(node)?.tracing.as_deref()
    }

    pub fn tracer(&self, node: &str) -> Option<&Tracer> {
        self.machines.get(node)?.tracer.as_deref()
    }

    /// Lets all that the nodes have written so far count as synced.
    pub fn checkpoint(&self) {
        self.machines.keys().for_each(|node| self.change(node, Change::Checkpoint));
    }

    /// A sentence for a node that did not start, if the tracer may be the reason.
    pub fn refusal(&self, node: &str) -> Option<&'static str> {
        (self.tracing(node)?.counts().refused_io_uring > 0).then_some(
            "it was refused io_uring, whose syncs cannot be traced: a program that needs it cannot be tested with \
             `power-loss`, `disk`, or `file` in `forbid-in-log`",
        )
    }

    /// The nodes whose files have been damaged or wiped.
    pub fn damaged(&self) -> BTreeSet<String> {
        self.damaged.lock().clone()
    }

    /// Gives paths of `node` as reports show them.
    pub fn shortener(&self, node: &str) -> impl Fn(&Path) -> String + Send + use<> {
        let dir = self.machines.get(node).map(|machine| machine.dir.clone());
        move |path| match dir.as_ref().and_then(|dir| path.strip_prefix(dir).ok()) {
            Some(inner) if inner.as_os_str().is_empty() => ".".to_owned(),
            inner => inner.unwrap_or(path).display().to_string(),
        }
    }

    /// The files that `node` has written. They only guide the choice of a fault, which reports if they cannot be listed.
    pub fn written(&self, node: &str) -> Vec<Root> {
        self.machines.get(node).and_then(|it| tree::written(&it.roots, self.since).ok()).unwrap_or_default()
    }

    /// The files of `node` that `forbid-in-log` names.
    pub(crate) fn logs(&self, node: &str) -> Option<&LogFiles> {
        self.machines.get(node)?.logs.as_ref()
    }

    pub(crate) fn all_logs(&self) -> impl Iterator<Item = &LogFiles> {
        self.machines.values().flat_map(|machine| &machine.logs)
    }

    /// Notes which files `node` did not read in a start that has just ended.
    pub fn learn(&self, node: &str, start: WatchedStart) {
        if let Some(machine) = self.machines.get(node) {
            machine.damages.lock().unread = start.end(&self.written(node));
        }
    }

    /// Records what a fault did to a machine. After a power loss, it watches which of the files that lost values the node reads again.
    pub fn record(&self, evidence: &MachineEvidence, recorder: &Recorder) {
        recorder.machine(evidence);
        let (Seen::PowerLoss { files, .. }, Some(machine)) =
            (&evidence.seen, self.machines.get(&evidence.node))
        else {
            return;
        };
        let written = tree::readable(&machine.roots).unwrap_or_default().files;
        let watched =
            files.iter().filter(|file| !file.values.is_empty()).filter_map(|LostBytes { path, .. }| {
                let (found, _) = written
                    .iter()
                    .find(|(found, name)| name == Path::new(path) || *found == machine.dir.join(path))?;
                Some((evidence.of_fault, path.clone(), tree::open(found, false).ok().filter(reads::watch)?))
            });
        machine.damages.lock().lost = watched.collect();
    }

    /// Records whether `node` has read its damaged and its unsynced files. That is due before the harness itself reads them.
    pub fn record_reads(&self, node: &str, recorder: &Recorder) {
        let Some(machine) = self.machines.get(node) else { return };
        for (of_fault, path, _) in
            machine.damages.lock().lost.extract_if(.., |(.., file)| reads::was_read(file))
        {
            recorder.machine(&MachineEvidence {
                of_fault,
                node: node.to_owned(),
                seen: Seen::ReadBack { path },
            });
        }
        for (of_fault, path, wound) in &mut machine.damages.lock().done {
            if let Some(was_read) = wound.take_whether_read() {
                let seen = Seen::DamagedFile { path: path.clone(), was_read };
                recorder.machine(&MachineEvidence { of_fault: *of_fault, node: node.to_owned(), seen });
            }
        }
    }

    /// Whether `node` has a damaged file, and would keep its data if it were restarted for a repair.
    pub fn can_repair(&self, node: &str) -> bool {
        self.machines
            .get(node)
            .is_some_and(|machine| machine.has_disk && !machine.damages.lock().done.is_empty())
    }

    pub fn repair(&self, node: &str, recorder: &Recorder) -> Result<(), String> {
        let machine = self.machines.get(node).ok_or_else(|| format!("there is no node {node}"))?;
        self.record_reads(node, recorder);
        // As for `damage`.
        self.change(node, Change::Checkpoint);
        let _editing = self.logs(node).map(LogFiles::edit);
        let at_ns = recorder.clock().elapsed().as_nanos() as u64;
        let (done, mut repaired) = (std::mem::take(&mut machine.damages.lock().done), Vec::new());
        for (of_fault, path, wound) in done.into_iter().rev() {
            if wound.repair().map_err(|error| format!("{path}: {error}"))? {
                let seen = Seen::Repaired { path, at_ns };
                repaired.push(MachineEvidence { of_fault, node: node.to_owned(), seen });
            }
        }
        repaired.iter().rev().for_each(|evidence| _ = recorder.machine(evidence));
        Ok(())
    }

    pub fn damage(
        &self,
        node: &str,
        damage: &Damage,
        fault: u64,
        recorder: &Recorder,
    ) -> Result<Option<Seen>, String> {
        let machine = self.machines.get(node).ok_or_else(|| format!("there is no node {node}"))?;
        // A later power loss must not put back what was there before. A kernel may write its cache at any time.
        self.change(node, Change::Checkpoint);
        let _editing = self.logs(node).map(LogFiles::edit);
        self.record_reads(node, recorder);
        let mut damages = machine.damages.lock();
        let done = damage.apply(&machine.roots, self.since, &damages.unread);
        let done = done.map_err(|error| format!("no file of {node} could be damaged: {error}"))?;
        let Some((seen, wound)) = done else { return Ok(None) };
        if let Seen::CorruptFile { path, .. } = &seen {
            damages.done.push((fault, path.clone(), wound));
        }
        // Each holds a file open.
        if damages.done.len() > MAX_REPAIRED {
            damages.done.remove(0);
        }
        self.damaged.lock().insert(node.to_owned());
        Ok(Some(seen))
    }

    /// Sets back the files of a node that is down. Returns how many it had created or changed, and their length.
    pub fn renew(&self, node: &str) -> Result<(u64, u64), String> {
        let machine = self.machines.get(node).ok_or_else(|| format!("there is no node {node}"))?;
        let initial = machine
            .initial
            .as_ref()
            .ok_or("a node can get new files only if the workload has a `wipe` or [members]")?;
        // As for `damage`.
        self.change(node, Change::Checkpoint);
        let _editing = self.logs(node).map(LogFiles::edit);
        let restored = self.backend.renew(node, initial).and_then(|(files, bytes)| {
            let more = machine.volumes.1.get().map_or(Ok((0, 0)), InitialFiles::restore)?;
            Ok((files + more.0, bytes + more.1))
        });
        restored.map_err(|error| format!("the files of {node} could not be set back: {error}"))
    }

    /// [`Self::renew`] as a fault. `None`: it should have stored data, and has none that is its own.
    pub fn reset(&self, node: &str) -> Result<Option<Seen>, String> {
        let (files, bytes) = self.renew(node)?;
        let has_disk = self.machines.get(node).is_some_and(|machine| machine.has_disk);
        let mut damaged = self.damaged.lock();
        if bytes == 0 && has_disk && !damaged.contains(node) {
            return Ok(None);
        }
        damaged.insert(node.to_owned());
        Ok(Some(Seen::Wipe { files, bytes }))
    }

    /// Leaves the folders empty that a wipe may delete from, so that the nodes can be prepared again.
    pub fn clear(&self) -> io::Result<()> {
        self.machines
            .values()
            .filter_map(|machine| machine.initial.as_ref())
            .try_for_each(InitialFiles::clear)
    }

    /// Takes from a node that is down what it has not synced. `epoch`: the start of the run.
    pub fn lose_power(
        &self,
        node: &str,
        torn: Option<u64>,
        written: &WrittenValues,
        epoch: Instant,
    ) -> Result<Seen, String> {
        let tracer = self.tracing(node).ok_or_else(|| format!("{node} is not traced"))?;
        let _editing = self.logs(node).map(LogFiles::edit);
        let loss = tracer
            .lose_power(torn)
            .map_err(|error| format!("the files of {node} could not be set back: {error}"))?;
        Ok(self.evidence(node, loss, tracer.counts(), written, epoch))
    }

    /// What the history says of a power loss.
    pub fn evidence(
        &self,
        node: &str,
        loss: Loss,
        counts: Counts,
        written: &WrittenValues,
        epoch: Instant,
    ) -> Seen {
        let Loss { mut files, names } = loss;
        files.sort_by_key(|file| std::cmp::Reverse(file.bytes));
        let (shown, mut room) = (self.shortener(node), MAX_VALUES);
        let lost = |file: &LostFile| {
            let mut values = values_in(&file.content, written);
            values.truncate(room);
            room -= values.len();
            let synced_ns = file.last_synced.map(|at| at.saturating_duration_since(epoch).as_nanos() as u64);
            LostBytes { path: shown(&file.path), bytes: file.bytes, synced_ns, values }
        };
        let undone = |name: &LostName| match name {
            LostName::Created(path) => format!("creation of {}", shown(path)),
            LostName::Removed(path) => format!("removal of {}", shown(path)),
            LostName::Truncated(path) => format!("truncation of {}", shown(path)),
            LostName::Zeroed(path) => format!("zeroing in {}", shown(path)),
            LostName::Renamed { from, to } => {
                format!("renaming of {} to {}", shown(from), shown(to))
            }
        };
        Seen::PowerLoss {
            at_sync: None,
            writes: counts.writes,
            syncs: counts.syncs,
            files: files.iter().take(MAX_LISTED).map(lost).collect(),
            names: names.iter().take(MAX_LISTED).map(undone).collect(),
        }
    }
}

/// A note for the report, if a power loss cannot be a whole reboot.
pub fn note_on_reboots(plan: &ClusterPlan, specs: &[NodeSpec]) -> Option<String> {
    (plan.loses_power && specs.iter().any(|spec| !spec.jail.is_alone())).then(|| {
        "the nodes had no namespaces of their own, so their `boot_id`, System V objects and message queues outlasted a power loss"
            .to_owned()
    })
}

/// The words of the written values that `bytes` has, as text or as binary numbers.
fn values_in(bytes: &[u8], written: &WrittenValues) -> Vec<String> {
    let as_text = written.find_in(bytes, &[]).into_iter().map(|(_, at)| word_of(&bytes[at]).to_owned());
    let as_numbers = written.find_in_binary(bytes).into_iter().map(|write| write.value.to_string());
    let joined = written.find_joined(bytes).into_iter().map(|word| word_of(word).to_owned());
    histories::sorted(as_text.chain(as_numbers).chain(joined))
}
