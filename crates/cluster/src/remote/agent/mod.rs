//! The agent: this program on a host, where it does what a [`Session`](super::Session) asks on its standard input.

mod files;
mod firewall;
mod home;
mod queues;
mod running;
mod sockets;
mod talk;
mod tool;

use std::io::{self, BufReader, Write as _};
use std::net::SocketAddrV4;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tracer::Loss;

use self::firewall::Firewall;
use self::running::Running;
use self::talk::Talk;
use super::knock::{self, Door};
use super::protocol::{Call, GREETING, Host, LEASE, Order, PROGRAM, PULSE, Report, frame, read_frame};
use crate::ports::{self, PortBlock};
use crate::{NodeState, Signal};

struct Agent {
    host: Host,
    output: Arc<Mutex<std::fs::File>>,
    running: Running,
    /// Why an entry could not be stored.
    unstored: Mutex<Option<String>>,
    /// Keeps other runs from the node's ports, also while it is down.
    reserved: Mutex<Vec<PortBlock>>,
    doors: Mutex<Vec<Door>>,
    talk: Mutex<Talk>,
    firewall: Mutex<Option<Firewall>>,
}

/// Serves the harness until it disconnects or the lease ends, then kills all processes. The caller must exit on return.
/// `is_home`: it only holds the namespaces of another agent's node.
///
/// # Errors
/// It was not started by the harness.
pub fn serve(is_home: bool) -> io::Result<()> {
    let folder = std::env::current_dir()?;
    if std::env::current_exe()? != folder.join(PROGRAM) || !is_home && folder.read_dir()?.count() != 1 {
        let what = "`harness agent` is started by `harness run --hosts`; there is nothing to do by hand";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    if is_home {
        return home::hold(folder);
    }
    let mut output = std::fs::File::from(io::stdout().as_fd().try_clone_to_owned()?);
    writeln!(output, "\n{GREETING}")?;
    let output = Arc::new(Mutex::new(output));
    let reports = Arc::clone(&output);
    let agent = Arc::new(Agent {
        running: Running::new(folder.clone(), Arc::new(move |report, bytes| tell(&reports, report, bytes))),
        host: describe(folder),
        output,
        unstored: Mutex::default(),
        reserved: Mutex::default(),
        doors: Mutex::default(),
        talk: Mutex::default(),
        firewall: Mutex::default(),
    });
    let (heard, words) = mpsc::channel();
    let [obeying, pulsing, renewing] = [(); 3].map(|()| Arc::clone(&agent));
    std::thread::spawn(move || obeying.obey(&heard));
    std::thread::spawn(move || {
        loop {
            tell(&pulsing.output, &Report::Pulse(pulsing.running.cpu_waits()), &[]);
            std::thread::sleep(PULSE);
        }
    });
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(PULSE);
            let renewed = renewing.firewall.lock().as_mut().map(Firewall::renew);
            if let Some(Err(why)) = renewed {
                return tell(&renewing.output, &Report::Broken(why), &[]);
            }
        }
    });
    // This thread never writes, as that blocks once the cable is cut.
    while words.recv_timeout(LEASE).is_ok() {}
    agent.running.end();
    // No thread may make rules again after the script has removed them.
    std::mem::forget(agent.firewall.lock());
    Ok(())
}

/// If the harness has gone, the input ends too.
fn tell(output: &Mutex<std::fs::File>, report: &Report, bytes: &[u8]) {
    let _ = frame(report, bytes).and_then(|frame| output.lock().write_all(&frame));
}

fn describe(folder: PathBuf) -> Host {
    // The client's address and port, then the server's (ssh(1)).
    let connection = std::env::var("SSH_CONNECTION").unwrap_or_default();
    let entered_at = connection.split(' ').nth(2).and_then(|address| address.parse().ok());
    let devices = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let addresses = devices.filter_map(|device| Some(device.address?.as_sockaddr_in()?.ip())).collect();
    Host { folder, entered_at, addresses }
}

fn json(answer: impl Serialize) -> Result<serde_json::Value, String> {
    serde_json::to_value(answer).map_err(|error| error.to_string())
}

/// As much of `loss` as fits a frame, with the time since each file was last synced.
fn for_the_wire(mut loss: Loss) -> (Loss, Vec<Option<Duration>>) {
    const MOST_PATHS: usize = 200;
    let mut room = 2 << 20;
    loss.files.sort_by_key(|file| std::cmp::Reverse(file.bytes));
    loss.files.truncate(MOST_PATHS);
    loss.names.truncate(MOST_PATHS);
    for file in &mut loss.files {
        file.content.drain(..file.content.len().saturating_sub(room));
        room -= file.content.len();
    }
    let ages = loss.files.iter().map(|file| Some(file.last_synced?.elapsed())).collect();
    (loss, ages)
}

/// Knocks at all addresses at once.
fn knock_at<T: Send + Default>(all: &[SocketAddrV4], knock: impl Fn(SocketAddrV4) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let knocks: Vec<_> = all.iter().map(|address| scope.spawn(|| knock(*address))).collect();
        knocks.into_iter().map(|knock| knock.join().unwrap_or_default()).collect()
    })
}

impl Agent {
    fn obey(self: &Arc<Self>, heard: &Sender<()>) {
        let mut input = BufReader::new(io::stdin());
        while let Ok((order, bytes)) = read_frame(&mut input) {
            if heard.send(()).is_err() {
                return;
            }
            match order {
                Order::Pulse => {}
                Order::Put(path, entry) => {
                    if let Err(error) = files::put(&self.host.folder.join(&path), &entry, &bytes) {
                        self.unstored.lock().get_or_insert(format!("{}: {error}", path.display()));
                    }
                }
                Order::Input(name) => self.running.input(&name, bytes),
                Order::Start(start) => self.running.start(start),
                Order::Call(number, call) => {
                    let agent = Arc::clone(self);
                    std::thread::spawn(move || {
                        tell(&agent.output, &Report::Answer(number, agent.answer(call)), &[])
                    });
                }
            }
        }
    }

    fn answer(&self, call: Call) -> Result<serde_json::Value, String> {
        let with_firewall = |work: &dyn Fn(&mut Firewall) -> Result<serde_json::Value, String>| {
            work(self.firewall.lock().as_mut().ok_or("it has no rules")?)
        };
        let listeners = |name: &str| {
            sockets::listeners(&self.running.cluster(name).map(|it| it.pids(name)).unwrap_or_default())
        };
        match call {
            Call::Describe => json(&self.host),
            Call::Stored => self.unstored.lock().take().map_or(json(()), Err),
            Call::Renew => json(self.running.renew()?),
            Call::Separate(others) => {
                json(others.iter().any(|it| it.exists()).then(|| self.running.separate()).flatten())
            }
            Call::Trace(name, traced, model, shared) => {
                json(self.running.trace(name, traced, model, shared)?)
            }
            Call::Change(change) => self.running.tracer().map(|tracer| tracer.change(change)).and_then(json),
            Call::CountCalls => json(self.running.tracer()?.counts()),
            Call::LosePower(torn) => json(for_the_wire(self.running.tracer()?.lose_power(torn)?)),
            Call::Open { ports, token } => {
                let (mut reserved, mut doors) = (self.reserved.lock(), self.doors.lock());
                doors.clear();
                reserved.clear();
                for port in ports {
                    reserved.push(ports::allocate(1, Some(port)).map_err(|error| error.to_string())?);
                    doors.push(
                        Door::open(port, token.clone()).map_err(|error| format!("port {port}: {error}"))?,
                    );
                }
                json(())
            }
            Call::Close => {
                self.doors.lock().clear();
                json(())
            }
            Call::Knock { at, token } => json(knock_at(&at, |address| knock::by_tcp(address, &token))),
            Call::KnockByUdp { at, token } => json(knock_at(&at, |address| knock::by_udp(address, &token))),
            Call::Signal { name, signal } => {
                let signal = Signal::try_from(signal).map_err(|error| error.to_string())?;
                json(
                    self.running
                        .cluster(&name)?
                        .signal(&name, signal)
                        .map_err(|error| error.to_string())?
                        .pid,
                )
            }
            Call::IsStopped(name) => {
                json(self.running.cluster(&name)?.state(&name) == Some(NodeState::Stopped))
            }
            Call::IsIdle(name, within) => json(self.running.cluster(&name)?.is_idle(&name, within)),
            Call::Listeners(name) => json(listeners(&name)),
            Call::Talk(name, rules) => json(self.talk.lock().count(&rules, &listeners(&name))),
            Call::Guard { rules, delays } => {
                let mut firewall = self.firewall.lock();
                *firewall = Some(Firewall::create(&self.host, rules, delays)?);
                json(())
            }
            Call::Impair(rules) => with_firewall(&|firewall| {
                firewall.replace(rules.clone())?;
                json(sockets::stalled(firewall.rules()))
            }),
            Call::Count => with_firewall(&|firewall| json(firewall.count()?)),
            Call::Stalled => {
                let rules = self.firewall.lock().as_ref().map(|firewall| firewall.rules().clone());
                json(sockets::stalled(&rules.unwrap_or_default()))
            }
        }
    }
}
