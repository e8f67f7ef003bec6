//! Makes the simulated machine, starts the first program in it, and removes both.

use std::fs::{self, File};
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, CpuSet, sched_getaffinity, sched_setaffinity, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill, raise};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{ForkResult, Pid, fork};
use tracer::ptrace::Tid;

use super::state::Simulation;
use super::{calls, sockets, stops};
use crate::job::{Job, OUTPUT, Report, tell};

const OWN: Pid = Pid::from_raw(0);
const NOTHING: Option<&str> = None;

pub(crate) fn serve(job: &Job) -> io::Result<()> {
    // Ctrl-C is for the caller, and no program may find a terminal.
    nix::unistd::setsid()?;
    let _claim = take_a_core();
    let init = start(job).map_err(|error| tell(Err(refused(&error))));
    // The caller notices by the end of the output if the simulator has crashed.
    nix::unistd::dup2_stdout(File::create("/dev/null")?)?;
    wait_for_caller();
    if let Ok(init) = init {
        kill(init, Signal::SIGKILL)?;
        waitpid(init, None)?;
    }
    if job.is_scratch { fs::remove_dir_all(&job.folder) } else { Ok(()) }
}

fn wait_for_caller() {
    // An error ends the wait too.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
}

fn refused(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "simulated time needs user namespaces with their own /proc, and ptrace, which this machine refuses ({error})"
    ))
}

/// On one core, a switch between processes is cheap and packets arrive before their call returns. Simulations that run side by
/// side spread over the cores by holding names of sockets, which vanish with their process.
fn take_a_core() -> Option<UnixDatagram> {
    let allowed = sched_getaffinity(OWN).ok()?;
    let cores = (0..CpuSet::count()).filter(|core| allowed.is_set(*core) == Ok(true));
    (0..256).flat_map(|round| cores.clone().map(move |core| (round, core))).find_map(|(round, core)| {
        let name = SocketAddr::from_abstract_name(format!("harness-simulation-{core}-{round}")).ok()?;
        let (claim, mut one) = (UnixDatagram::bind_addr(&name).ok()?, CpuSet::new());
        one.set(core).and_then(|()| sched_setaffinity(OWN, &one)).ok().map(|()| claim)
    })
}

fn start(job: &Job) -> io::Result<Pid> {
    network::machine::leave()?;
    unshare(CloneFlags::CLONE_NEWPID)?;
    // SAFETY: the process has one thread.
    if let ForkResult::Parent { child } = unsafe { fork() }? {
        return Ok(child);
    }
    if tell(simulate(job)).is_ok() {
        wait_for_caller();
    }
    std::process::exit(0)
}

fn simulate(job: &Job) -> io::Result<Report> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    sockets::probe()?;
    let mut simulation = Simulation::new(job)?;
    trap_counter()?;
    let first = mount_all(job).and_then(|()| start_first(job)).map_err(|error| refused(&error))?;
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    stops::start_watchdog()?;
    let ending = simulation.run(first);
    let (steps, hash) = simulation.schedule.finish()?;
    let is_stamped = |path: &&String| {
        nix::sys::stat::stat(path.as_str())
            .is_ok_and(|it| simulation.stamps.contains(&[it.st_mtime as u64, it.st_mtime_nsec as u64]))
    };
    let written = simulation.inputs.iter().filter(is_stamped).cloned().collect();
    Ok(Report { ending, now: simulation.now, steps, hash, inputs: simulation.inputs, written })
}

/// Has each reading of the processor's counter stop its thread. The simulator has this too, and so must not read a clock: to switch
/// it for each stop is slow in a virtual machine.
fn trap_counter() -> io::Result<()> {
    // SAFETY: all arguments are numbers.
    match unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV, 0, 0, 0) } {
        0 => Ok(()),
        _ => Err(io::Error::other("simulated time on ARM needs Linux 6.12 or later")),
    }
}

fn mount_all(job: &Job) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC)?;
    mount(NOTHING, "/", NOTHING, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NOTHING)?;
    mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), NOTHING)?;
    // They tell of the real load. A machine may have none.
    let _ = mount(Some("none"), "/sys/fs/cgroup", Some("tmpfs"), MsFlags::MS_RDONLY, NOTHING);
    let around = job.place.parent().ok_or(io::ErrorKind::InvalidInput)?;
    // The folder may be in the one that is covered.
    std::env::set_current_dir(&job.folder)?;
    mount(Some("none"), around, Some("tmpfs"), MsFlags::empty(), Some("mode=755"))?;
    fs::create_dir(&job.place)?;
    mount(NOTHING, around, NOTHING, MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, NOTHING)?;
    Ok(mount(Some("."), &job.place, NOTHING, MsFlags::MS_BIND, NOTHING)?)
}

fn start_first(job: &Job) -> io::Result<Tid> {
    let (program, arguments) = job.argv.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let (mut command, output) = (Command::new(program), File::create(job.place.join(OUTPUT))?);
    command.args(arguments).env_clear().envs(&job.env).current_dir(&job.cwd);
    nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(job.umask));
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    // SAFETY: the process has one thread, and the closure runs in place.
    let ForkResult::Parent { child } = (unsafe { fork() })? else {
        eprintln!("error: {program}: {}", unsafe { command.pre_exec(enter) }.exec());
        std::process::exit(127)
    };
    waitpid(child, Some(WaitPidFlag::WUNTRACED))?;
    let first = Tid(child.as_raw());
    first.seize(libc::PTRACE_O_TRACEEXIT)?;
    waitpid(child, None)?;
    kill(child, Signal::SIGCONT)?;
    Ok(first)
}

/// Drops what a process inherits from the user's shell, and waits until it is traced.
fn enter() -> io::Result<()> {
    // SAFETY: all arguments are numbers.
    unsafe {
        // With the second, the kernel leaves it to the simulator to store what is left of a timeout.
        libc::personality((libc::ADDR_NO_RANDOMIZE | libc::STICKY_TIMEOUTS) as libc::c_ulong);
        libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_CLOEXEC);
        for signal in 1..=64 {
            libc::signal(signal, libc::SIG_DFL);
        }
    }
    setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
    raise(Signal::SIGSTOP)?;
    calls::install_filter()
}
