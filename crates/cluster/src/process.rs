//! The process table: parents, groups and states of processes.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use procfs_core::{FromRead as _, process::Stat};

pub(crate) type Pid = libc::pid_t;

/// Environment variable with the run's mark: identifies processes that left their group, session and parent.
pub(crate) const RUN_VARIABLE: &str = "HARNESS_RUN";
/// Environment variable with the node's id.
pub const NODE_VARIABLE: &str = "HARNESS_NODE";

/// One row of the process table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: Pid,
    /// Parent's process id.
    pub parent: Pid,
    pub group: Pid,
    /// Session id; 0 if unknown.
    pub session: Pid,
    /// `R` running, `S` or `D` sleeping, `T` or `t` stopped, `Z` or `X` dead (proc_pid_stat(5)).
    pub state: char,
}

impl Process {
    /// Whether it is more than a zombie.
    pub fn is_alive(&self) -> bool {
        !matches!(self.state, 'Z' | 'X')
    }

    /// Whether it is stopped by a signal or dead, so that it certainly executes no code.
    pub fn is_still(&self) -> bool {
        matches!(self.state, 'T' | 't' | 'Z' | 'X')
    }
}

/// The process table, read when it is first needed. That takes milliseconds on a busy machine, so questions about several nodes
/// may share one.
#[derive(Debug, Default)]
pub struct ProcessTable(std::cell::OnceCell<Vec<Process>>);

impl ProcessTable {
    pub(crate) fn rows(&self) -> &[Process] {
        self.0.get_or_init(table)
    }
}

/// Lists all processes. Not an atomic snapshot: processes can start and end while it is read, so callers that
/// kill processes must repeat until none is left.
pub(crate) fn table() -> Vec<Process> {
    let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
    let pids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<Pid>().ok());
    pids.filter_map(lookup).collect()
}

pub(crate) fn lookup(pid: Pid) -> Option<Process> {
    read_stat(format!("/proc/{pid}/stat"))
}

/// Whether a process executes no user code: it is dead, stopped by a tracer, or a stop signal has reached it.
///
/// One thread in state `T` is sufficient. The thread that handles SIGSTOP first tells all others to stop (signal(7);
/// do_signal_stop in the kernel), and they stop before their next user-mode instruction. On a busy machine they may not
/// get a CPU to do so until after the stop has ended, and are shown as `R` until then.
pub(crate) fn is_still(process: &Process) -> bool {
    threads_are_still(&threads(process.pid))
}

/// Whether a thread of a process is running, runnable or waiting for a disk.
pub(crate) fn is_busy(process: &Process) -> bool {
    threads(process.pid).iter().any(|thread| matches!(thread.state, 'R' | 'D'))
}

fn threads(pid: Pid) -> Vec<Process> {
    let Ok(tasks) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return Vec::new() };
    tasks.flatten().filter_map(|task| read_stat(task.path().join("stat"))).collect()
}

fn threads_are_still(threads: &[Process]) -> bool {
    threads.iter().any(|thread| thread.state == 'T') || threads.iter().all(Process::is_still)
}

fn read_stat(path: impl AsRef<std::path::Path>) -> Option<Process> {
    let Stat { pid, ppid: parent, pgrp: group, session, state, .. } = Stat::from_file(path).ok()?;
    Some(Process { pid, parent, group, session, state })
}

/// Whether the process was started with `RUN_VARIABLE=run` and, if given, `NODE_VARIABLE=node`.
fn is_marked(pid: Pid, run: &str, node: Option<&str>) -> bool {
    let Some(environment) = environment(pid) else { return false };
    let has = |name: &str, value: &str| {
        environment.split(|byte| *byte == 0).any(|entry| {
            entry.strip_prefix(name.as_bytes()).and_then(|rest| rest.strip_prefix(b"="))
                == Some(value.as_bytes())
        })
    };
    has(RUN_VARIABLE, run) && node.is_none_or(|node| has(NODE_VARIABLE, node))
}

/// The initial environment of a process; `None` if it cannot be read.
///
/// During execve(2) the file can be truncated or empty, so it is read again until it has its full length.
fn environment(pid: Pid) -> Option<Vec<u8>> {
    const LONGEST_EXEC: Duration = Duration::from_secs(1);
    let began = std::time::Instant::now();
    loop {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).ok()?;
        if environment_bytes(pid).is_none_or(|bytes| bytes == environment.len() as u64)
            || began.elapsed() > LONGEST_EXEC
        {
            return Some(environment);
        }
        std::thread::sleep(Duration::from_micros(50));
    }
}

/// Length of a process's environment; `None` for a dead process. During execve(2) its addresses are invalid until `endcode` is set
/// (proc_pid_stat(5)), and `u64::MAX` is returned.
fn environment_bytes(pid: Pid) -> Option<u64> {
    let stat = Stat::from_file(format!("/proc/{pid}/stat")).ok().filter(|it| !"ZXx".contains(it.state))?;
    Some(if stat.endcode == 0 { u64::MAX } else { stat.env_end?.saturating_sub(stat.env_start?) })
}

/// Direct children of a process. Cheap if the kernel lists them (CONFIG_PROC_CHILDREN): one read per thread.
pub(crate) fn children(pid: Pid) -> Vec<Pid> {
    if let Some(listed) = listed_children(pid) {
        return listed;
    }
    table().into_iter().filter(|process| process.parent == pid).map(|process| process.pid).collect()
}

/// Like [`children`], but `None` if that is expensive.
pub(crate) fn listed_children(pid: Pid) -> Option<Vec<Pid>> {
    let mut found = Vec::new();
    for task in std::fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten() {
        let listed = std::fs::read_to_string(task.path().join("children")).ok()?;
        found.extend(listed.split_ascii_whitespace().filter_map(|word| word.parse::<Pid>().ok()));
    }
    Some(found)
}

/// A process and its descendants, parents first, without reading the whole table. `None`: they cannot be listed, or one has ended
/// meanwhile.
pub fn family(root: Pid) -> Option<Vec<Process>> {
    let mut found = vec![lookup(root)?];
    let mut next = 0;
    while let Some(parent) = found.get(next).map(|process| process.pid) {
        found.extend(listed_children(parent)?.into_iter().filter_map(lookup));
        next += 1;
    }
    Some(found)
}

/// All descendants of `roots`, including the roots.
pub(crate) fn descendants(table: &[Process], roots: impl IntoIterator<Item = Pid>) -> HashSet<Pid> {
    let mut by_parent: HashMap<Pid, Vec<Pid>> = HashMap::new();
    for process in table {
        by_parent.entry(process.parent).or_default().push(process.pid);
    }
    let mut found = HashSet::new();
    let mut open: Vec<Pid> = roots.into_iter().collect();
    while let Some(pid) = open.pop() {
        if found.insert(pid) {
            open.extend(by_parent.get(&pid).into_iter().flatten());
        }
    }
    found
}

/// All processes of a run, except the warden: descendants of the warden, members of its session, and
/// processes that carry the run's mark. Includes zombies.
pub(crate) fn of_run(table: &[Process], warden: Pid, run: &str) -> Vec<Process> {
    let kin = descendants(table, [warden]);
    let belongs = |process: &&Process| {
        kin.contains(&process.pid) || process.session == warden || is_marked(process.pid, run, None)
    };
    table.iter().filter(|process| process.pid != warden).filter(belongs).cloned().collect()
}

/// All processes of one node: its group, their descendants, and processes of the run that left both but carry
/// the node's mark. `leader` is the node's main process.
pub(crate) fn of_node(table: &[Process], warden: Pid, leader: Pid, run: &str, node: &str) -> Vec<Process> {
    let in_group = table.iter().filter(|process| process.group == leader || process.pid == leader);
    let mut found = descendants(table, in_group.map(|process| process.pid));
    let kin = descendants(table, [warden]);
    let marked = table.iter().filter(|process| {
        let candidate = kin.contains(&process.pid) && process.pid != warden && process.is_alive();
        candidate && !found.contains(&process.pid) && is_marked(process.pid, run, Some(node))
    });
    let marked: Vec<Pid> = marked.map(|process| process.pid).collect();
    found.extend(descendants(table, marked));
    table.iter().filter(|process| found.contains(&process.pid)).cloned().collect()
}

/// Exit code or signal of a child that has ended, without reaping it, so that its pid is not reused.
///
/// # Errors
/// ECHILD if it is not a child of this process.
pub(crate) fn peek_end(pid: Pid) -> std::io::Result<Option<(Option<i32>, Option<i32>)>> {
    // SAFETY: an all-zero siginfo_t is valid; waitid fills it in.
    let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
    let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: `info` outlives the call.
    if unsafe { libc::waitid(libc::P_PID, pid as libc::id_t, &mut info, flags) } < 0 {
        return Err(std::io::Error::last_os_error());
    }
    // SAFETY: waitid has set the fields for SIGCHLD, or left the pid zero.
    let (ended, status) = unsafe { (info.si_pid(), info.si_status()) };
    Ok(match (ended, info.si_code) {
        (0, _) => None,
        (_, libc::CLD_EXITED) => Some((Some(status), None)),
        _ => Some((None, Some(status))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_still_if_one_thread_is_stopped_or_all_are_dead() {
        let threads = |states: &str| -> Vec<Process> {
            states.chars().map(|state| Process { pid: 1, parent: 0, group: 1, session: 1, state }).collect()
        };
        for still in ["T", "TTT", "RTS", "TR", "Zt", "Z", ""] {
            assert!(threads_are_still(&threads(still)), "{still}");
        }
        for running in ["R", "S", "ZS", "tR", "DS"] {
            assert!(!threads_are_still(&threads(running)), "{running}");
        }
    }

    #[test]
    fn a_mark_is_found_during_exec() {
        let again = "exec /bin/sh -c \"$0\" \"$0\"";
        let mut child = std::process::Command::new("/bin/sh")
            .args(["-c", again, again])
            .env(RUN_VARIABLE, "exec")
            .env(NODE_VARIABLE, "A")
            .spawn()
            .unwrap();
        let pid = child.id() as Pid;
        let missed = (0..20_000).filter(|_| !is_marked(pid, "exec", Some("A"))).count();
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(missed, 0);
    }

    #[test]
    fn the_table_contains_this_process_as_a_child_of_its_parent() {
        let table = table();
        let own = std::process::id() as Pid;
        let row = table.iter().find(|process| process.pid == own).unwrap();
        assert!(row.is_alive() && !row.is_still());
        assert!(descendants(&table, [row.parent]).contains(&own));
        assert!(!descendants(&table, [own]).contains(&row.parent));
    }

    #[test]
    fn a_node_consists_of_its_group_and_its_descendants() {
        let process = |pid, parent, group| Process { pid, parent, group, session: 1, state: 'S' };
        // 10 is the leader; 11 is in its group; 12 is a child of 11 outside the group; 20 belongs to another node.
        let table = [process(1, 0, 1), process(10, 1, 10), process(11, 10, 10)];
        let table = [&table[..], &[process(12, 11, 12), process(20, 1, 20)]].concat();
        let pids = |found: Vec<Process>| found.iter().map(|process| process.pid).collect::<Vec<_>>();
        assert_eq!(pids(of_node(&table, 1, 10, "no such run", "A")), [10, 11, 12]);
        assert_eq!(pids(of_run(&table, 1, "no such run")), [10, 11, 12, 20]);
    }
}
