//! The processes on a host: the node, and the user's commands beside it. Each has a [`Cluster`] of its own.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _, Write as _};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracer::{FileSystem, Traced, Tracer};

use super::files;
use super::home::Home;
use crate::remote::protocol::{NODE, Report, Start, Stream};
use crate::sandbox::Jail;
use crate::{Cluster, ClusterError, Launch, NodeEvent, NodeSpec, Tracing, terminal};

/// How often a followed file is read.
const POLL: Duration = Duration::from_millis(10);
/// How long the output of a process that has ended is waited for. A process that has escaped may hold the pipe.
const DRAIN_LIMIT: Duration = Duration::from_secs(2);

pub(super) type Tell = Arc<dyn Fn(&Report, &[u8]) + Send + Sync>;

struct Supervised {
    jail: Jail,
    cluster: Arc<Cluster>,
    events: Mutex<Receiver<NodeEvent>>,
}

pub(super) struct Running {
    folder: PathBuf,
    tell: Tell,
    all: Mutex<BTreeMap<String, Arc<Supervised>>>,
    inputs: Mutex<BTreeMap<String, Sender<Vec<u8>>>>,
    home: Mutex<Option<Home>>,
    /// With the name of the process that it follows.
    tracer: OnceLock<(String, (Arc<Tracer>, Traced))>,
}

impl Running {
    pub fn new(folder: PathBuf, tell: Tell) -> Self {
        Self {
            folder,
            tell,
            all: Mutex::default(),
            inputs: Mutex::default(),
            home: Mutex::default(),
            tracer: OnceLock::new(),
        }
    }

    /// Gives the processes files of their own. Returns what they have to share all the same.
    pub fn separate(&self) -> Option<String> {
        let common = match Home::make(&self.folder) {
            Ok(home) => self.home.lock().insert(home).made.1.clone(),
            Err(why) => return Some(format!("all files outside their folders ({why})")),
        };
        let common: Vec<_> = common.iter().map(|folder| folder.display().to_string()).collect();
        (!common.is_empty()).then(|| common.join(", "))
    }

    /// As [`files::renew`]. An overlay does not notice that its files were changed from outside, so it is made anew.
    pub fn renew(&self) -> Result<(u64, u64), String> {
        let mut home = self.home.lock();
        let is_separate = home.take().is_some();
        let written = files::renew(&self.folder)?;
        *home = is_separate.then(|| Home::make(&self.folder)).transpose()?;
        Ok(written)
    }

    pub fn trace(
        &self,
        name: String,
        traced: Traced,
        model: FileSystem,
        mut shared: Vec<PathBuf>,
    ) -> Result<(), String> {
        tracer::probe(traced).map_err(|why| why.to_string())?;
        shared.push(self.followed(&name));
        let tracer = Tracer::start(&name, traced, shared).map_err(|error| error.to_string())?;
        tracer.set_file_system(model);
        self.tracer.set((name, (Arc::new(tracer), traced))).map_err(|_| "it is traced already".to_owned())
    }

    pub fn tracer(&self) -> Result<&dyn Tracing, String> {
        Ok(&*self.tracer.get().ok_or("it is not traced")?.1.0)
    }

    fn followed(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.followed"))
    }

    pub fn cluster(&self, name: &str) -> Result<Arc<Cluster>, String> {
        self.all
            .lock()
            .get(name)
            .map(|it| Arc::clone(&it.cluster))
            .ok_or_else(|| format!("{name} was never started"))
    }

    pub fn cpu_waits(&self) -> BTreeMap<String, Vec<(i32, Duration)>> {
        let all = self.all.lock().clone();
        all.iter().map(|(name, it)| (name.clone(), it.cluster.cpu_waits(Some(name)).threads())).collect()
    }

    /// Does not wait for the process, which may be paused.
    pub fn input(&self, name: &str, bytes: Vec<u8>) {
        // It may have ended.
        drop(self.inputs.lock().get(name).map(|input| input.send(bytes)));
    }

    /// Starts a process, and reports its whole life.
    pub fn start(&self, start: Start) {
        let (input, typed) = mpsc::channel();
        self.inputs.lock().insert(start.name.clone(), input);
        let (supervised, tell) = (self.supervised(&start.name), Arc::clone(&self.tell));
        let followed = self.followed(&start.name);
        std::thread::spawn(move || {
            let name = start.name.clone();
            if let Err(error) = supervised.and_then(|it| live(&it, start, followed, typed, &tell)) {
                let why =
                    if let ClusterError::Start { error, .. } = error { error } else { error.to_string() };
                tell(&Report::Started(name, Err(format!("{why}, on its host"))), &[]);
            }
        });
    }

    fn supervised(&self, name: &str) -> Result<Arc<Supervised>, ClusterError> {
        let machine = self.home.lock().as_ref().map(|home| home.made.0.clone()).unwrap_or_default();
        let jail = Jail { machine, ..Jail::default() };
        if let Some(known) = self.all.lock().get(name).filter(|known| known.jail == jail) {
            return Ok(Arc::clone(known));
        }
        let spec = NodeSpec {
            id: name.to_owned(),
            cwd: self.folder.join(NODE),
            // The output goes to the harness.
            log_path: self.folder.join(format!("{name}.log")),
            log_limit_bytes: 0,
            jail: jail.clone(),
            tracer: self.tracer.get().filter(|(own, _)| own == name).map(|(_, tracer)| tracer.clone()),
            ..NodeSpec::default()
        };
        let (tell, events) = mpsc::channel();
        let launch = Launch { run_id: "agent".to_owned(), epoch: Instant::now(), program: None };
        let cluster = Arc::new(Cluster::launch(launch, vec![spec], tell)?);
        let supervised = Arc::new(Supervised { jail, cluster, events: events.into() });
        self.all.lock().insert(name.to_owned(), Arc::clone(&supervised));
        Ok(supervised)
    }

    /// Kills all processes.
    pub fn end(&self) {
        // Nobody is left to tell of survivors.
        self.all.lock().values().for_each(|it| drop(it.cluster.shutdown()));
        self.home.lock().take();
    }
}

/// Errors only if the process does not start.
fn live(
    Supervised { cluster, events, .. }: &Supervised,
    Start { name, argv, mut env, has_terminal, has_input, follow }: Start,
    followed: PathBuf,
    typed: Receiver<Vec<u8>>,
    tell: &Tell,
) -> Result<(), ClusterError> {
    let failed = |error| ClusterError::Io { node: name.clone(), error };
    let create = |variable: String| {
        let original = PathBuf::from(env.remove(&variable).unwrap_or_default());
        let file = followed.join(original.file_name().unwrap_or_default());
        for value in env.values_mut().filter(|value| original.parent() == Some(value.as_ref())) {
            *value = followed.display().to_string();
        }
        env.insert(variable, file.display().to_string());
        std::fs::create_dir_all(&followed)?;
        File::create(&file).and_then(|_| File::open(&file))
    };
    let mut followed = follow.map(create).transpose().map_err(failed)?;
    let (out, stdout) = match has_terminal.then(terminal::open) {
        Some(Ok(ends)) => {
            env.entry(crate::UNBUFFERED.to_owned()).or_default();
            ends
        }
        _ => io::pipe().map(|(out, stdout)| (out, OwnedFd::from(stdout))).map_err(failed)?,
    };
    let ((stdin, mut input), (err, stderr)) = (io::pipe().map_err(failed)?, io::pipe().map_err(failed)?);
    std::thread::spawn(move || has_input && typed.iter().all(|bytes| input.write_all(&bytes).is_ok()));
    cluster.invoke_as(&name, argv, env, &[])?;
    let pid = cluster.start_with(&name, [Some(stdin.into()), Some(stdout), Some(stderr.into())])?;
    tell(&Report::Started(name.clone(), Ok(pid)), &[]);

    let (draining, drained) = mpsc::channel::<()>();
    for (mut pipe, stream) in [(out, Stream::Out), (err, Stream::Err)] {
        let (name, tell, draining) = (name.clone(), Arc::clone(tell), draining.clone());
        std::thread::spawn(move || {
            forward(&mut pipe, &Report::Output(name, stream), &tell);
            drop(draining);
        });
    }
    drop(draining);
    let last = loop {
        let event = events.lock().recv_timeout(POLL);
        if let Some(file) = &mut followed {
            // The process may have emptied it.
            if file.stream_position().ok() > file.metadata().ok().map(|about| about.len()) {
                let _ = file.rewind();
            }
            forward(file, &Report::Output(name.clone(), Stream::Followed), tell);
        }
        match event {
            Ok(NodeEvent::Exited { status, left_behind, .. }) => {
                break Report::Exited { name, code: status.code, signal: status.signal, left_behind };
            }
            Ok(NodeEvent::WardenLost { .. }) | Err(RecvTimeoutError::Disconnected) => {
                break Report::Broken(
                    "the process that supervises its node (the warden) was killed".to_owned(),
                );
            }
            Ok(_) | Err(RecvTimeoutError::Timeout) => {}
        }
    };
    let _ = drained.recv_timeout(DRAIN_LIMIT);
    tell(&last, &[]);
    Ok(())
}

/// Sends all that `source` has, each piece as `report`.
fn forward(source: &mut impl Read, report: &Report, tell: &Tell) {
    let mut buffer = [0; 32 << 10];
    while let Ok(count @ 1..) = source.read(&mut buffer) {
        tell(report, &buffer[..count]);
    }
}
