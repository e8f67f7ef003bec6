//! Allocates free consecutive ports for nodes, without conflicts between concurrent runs.
//!
//! Blocks lie below the ephemeral range, so that no outgoing connection takes a port while its node is down.
//! Each port of a block is claimed for the duration of the run ([`super::claim`]).

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};

use super::claim::Claim;
use super::error::PortError;
use network::socket_table::{LISTEN, held_by, table};

/// Lowest port chosen automatically.
const LOWEST: u16 = 10_000;
/// Start of the ephemeral range if unknown: Linux's default.
const EPHEMERAL: u16 = 32_768;

/// How long a child can take from fork(2) to execve(2) on a busy machine.
const FORKED: Duration = Duration::from_secs(1);

/// The nodes' ports, and others at fixed offsets from them, reserved for this process until dropped.
#[derive(Debug)]
pub struct PortBlock {
    ports: Vec<u16>,
    _claims: Vec<Claim>,
}

impl PortBlock {
    fn successive(first: u16, count: u16, claims: Vec<Claim>) -> Self {
        Self { ports: (0..count).map(|place| first + place).collect(), _claims: claims }
    }

    /// Those of nodes with separate networks, where no conflict is possible.
    pub fn unshared(ports: Vec<u16>) -> Self {
        Self { ports, _claims: Vec::new() }
    }

    pub fn first(&self) -> u16 {
        self.ports.first().copied().unwrap_or_default()
    }

    /// The nodes' ports, in order.
    pub fn ports(&self) -> impl Iterator<Item = u16> + use<> {
        self.ports.clone().into_iter()
    }
}

/// Default first port of nodes with separate networks.
pub const UNSHARED: u16 = 8000;

/// Reserves `count` consecutive ports, starting at `fixed`, or anywhere if that is `None` or 0.
///
/// A port is free if nothing is bound to it on any local address, including links of other runs. A closed
/// connection that still occupies it (TIME_WAIT) matters only when the harness chooses the port.
pub fn allocate(count: u16, fixed: Option<u16>) -> Result<PortBlock, PortError> {
    allocate_with(count, fixed, &[])
}

/// Like [`allocate`], and also reserves `count` ports at each of `offsets` above the first one.
pub fn allocate_with(count: u16, fixed: Option<u16>, offsets: &[u16]) -> Result<PortBlock, PortError> {
    let furthest = offsets.iter().copied().max().unwrap_or(0);
    if let Some(first) = fixed.filter(|first| *first != 0) {
        if u32::from(first) + u32::from(furthest) + u32::from(count) > 65_536 {
            let first = first.saturating_add(furthest);
            return Err(PortError::OutOfRange { first, count });
        }
        return Ok(PortBlock::successive(first, count, reserve(first, count, offsets, true)?));
    }
    let end = ephemeral_start().max(LOWEST + 1);
    let none = PortError::NoneFree { count, from: LOWEST, to: end - 1 };
    let step = count.max(1);
    let blocks = (end - LOWEST).saturating_sub(furthest) / step;
    if blocks == 0 {
        return Err(none);
    }
    // Concurrent runs start their search at different blocks.
    let start = std::process::id() % u32::from(blocks);
    for attempt in 0..u32::from(blocks) {
        let block = ((start + attempt) % u32::from(blocks)) as u16;
        let first = LOWEST + block * step;
        if let Ok(claims) = reserve(first, count, offsets, false) {
            return Ok(PortBlock::successive(first, count, claims));
        }
    }
    Err(none)
}

fn reserve(first: u16, count: u16, offsets: &[u16], fixed: bool) -> Result<Vec<Claim>, PortError> {
    let mut claims = Vec::new();
    let starts = [0].iter().chain(offsets).map(|offset| first + offset);
    for port in starts.flat_map(|start| (0..count).map(move |place| start + place)) {
        let claim = claim(port, fixed).map_err(|error| {
            let owner = if fixed { Claim::owner(port) } else { None };
            PortError::Taken { port, holder: describe_conflict(&error, owner) }
        });
        claims.push(claim?);
        if !is_free(port, fixed) {
            let holder = if fixed { holder(port) } else { None };
            let holder = holder.unwrap_or_else(|| "another process".into());
            return Err(PortError::Taken { port, holder });
        }
    }
    Ok(claims)
}

/// Claims a port. `patient`: retries if this process released the port only recently, as a child that was
/// forked meanwhile and has not called exec yet may still hold the claim.
fn claim(port: u16, patient: bool) -> io::Result<Claim> {
    let deadline = Instant::now() + FORKED;
    loop {
        let claim = Claim::new(port);
        let taken = claim.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
        let by_us = || Claim::owner(port).is_none_or(|owner| owner == std::process::id());
        if !(patient && taken && by_us()) || Instant::now() >= deadline {
            return claim;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Describes what prevented this run from claiming the port.
fn describe_conflict(error: &io::Error, owner: Option<u32>) -> String {
    match (error.kind(), owner) {
        (io::ErrorKind::AddrInUse, Some(pid)) => format!("another run of the harness (pid {pid})"),
        (io::ErrorKind::AddrInUse, None) => "another run of the harness".into(),
        _ => format!("nobody, but cannot be reserved ({error})"),
    }
}

/// Whether a node could bind the port, on loopback and on all addresses. `patient`: with SO_REUSEADDR, which
/// ignores closed connections in TIME_WAIT.
fn is_free(port: u16, patient: bool) -> bool {
    let bind = |host: Ipv4Addr, kind: Type| -> io::Result<()> {
        let socket = Socket::new(Domain::IPV4, kind, None)?;
        socket.set_reuse_address(patient && kind == Type::STREAM)?;
        socket.bind(&SocketAddr::from((host, port)).into())?;
        // With SO_REUSEADDR two sockets can bind the port, but only one can listen.
        if kind == Type::STREAM { socket.listen(1) } else { Ok(()) }
    };
    let everywhere = [Ipv4Addr::LOCALHOST, Ipv4Addr::UNSPECIFIED];
    let stream = everywhere.into_iter().all(|host| bind(host, Type::STREAM).is_ok());
    stream && (patient || everywhere.into_iter().all(|host| bind(host, Type::DGRAM).is_ok()))
}

fn ephemeral_start() -> u16 {
    let range = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    range.split_ascii_whitespace().next().and_then(|low| low.parse().ok()).unwrap_or(EPHEMERAL)
}

/// The process that listens on a TCP port, such as `python3 (pid 4711)`, if known.
pub fn holder(port: u16) -> Option<String> {
    let socket = table("tcp").ok()?.into_iter().find(|it| it.state == LISTEN && it.local.port() == port)?;
    let holds = |pid: &i32| held_by(pid.cast_unsigned()).contains(&socket.inode);
    let pid = super::process::table().into_iter().map(|process| process.pid).find(holds);
    Some(match pid {
        Some(pid) => {
            let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            format!("{} (pid {pid})", name.trim())
        }
        None => "a process of another user".into(),
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::process::Command;

    use super::*;

    /// Tests of one process start their search at the same block and would take ports that another has just released.
    static TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());

    /// The argument that [`again`] was called with, in the process that it starts.
    const ARGUMENT: &str = "HARNESS_TEST_ARGUMENT";

    /// The command that runs only the calling test in a second process.
    fn again(argument: u16) -> Command {
        let test = std::thread::current().name().unwrap().to_owned();
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([&test, "--exact", "--include-ignored"]).env(ARGUMENT, argument.to_string());
        command
    }

    fn assert_passes(command: &mut Command) {
        let output = command.output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && said.contains(" 1 passed"), "{said}");
    }

    /// In a second process: one that another test starts would keep the closed sockets open from fork to exec.
    #[test]
    fn blocks_do_not_overlap_and_are_released_on_drop() {
        let _turn = TURN.lock();
        match std::env::var(ARGUMENT) {
            Ok(_) => take_and_release_blocks(),
            Err(_) => assert_passes(&mut again(0)),
        }
    }

    fn take_and_release_blocks() {
        let first = allocate(3, None).unwrap();
        let second = allocate(3, Some(0)).unwrap();
        let ports: Vec<u16> = first.ports().collect();
        assert_eq!(ports, [first.first(), first.first() + 1, first.first() + 2]);
        assert!(second.ports().all(|port| !ports.contains(&port)));
        assert!(ports.iter().all(|port| *port < ephemeral_start()));
        let error = allocate(1, Some(ports[1])).unwrap_err().to_string();
        assert!(
            error.contains(&format!("another run of the harness (pid {})", std::process::id())),
            "{error}"
        );
        drop(first);
        drop(allocate(3, Some(ports[0])).unwrap());

        for host in ["127.0.0.1", "0.0.0.0", "127.9.9.9"] {
            let taken = ports[1];
            let listener = TcpListener::bind((host, taken)).unwrap();
            let error = allocate(2, Some(ports[0])).unwrap_err().to_string();
            assert!(error.starts_with(&format!("port {taken} is taken by ")), "{error}");
            assert!(error.ends_with("--set cluster.port=0"), "{error}");
            let name = std::fs::read_to_string("/proc/self/comm").unwrap();
            let holder = format!("{} (pid {})", name.trim(), std::process::id());
            assert!(error.contains(&holder), "{error}");
            drop(listener);
        }
    }

    #[test]
    #[ignore = "slow tier: needs a child that ends within a second"]
    fn a_fixed_port_is_available_although_a_forked_child_still_holds_its_claim() {
        use std::io::{Read as _, Write as _};
        use std::os::unix::process::CommandExt as _;

        let _turn = TURN.lock();
        let held = allocate(1, None).unwrap();
        let first = held.first();
        let (mut forked, mut here) = std::io::pipe().unwrap();
        let mut command = Command::new("true");
        let slowly = move || {
            here.write_all(b"x")?;
            // SAFETY: only sleeps; time itself is tested.
            unsafe { libc::usleep(200_000) };
            Ok(())
        };
        // SAFETY: only system calls are made between fork and exec.
        unsafe { command.pre_exec(slowly) };
        let child = std::thread::spawn(move || command.status());
        forked.read_exact(&mut [0]).unwrap();
        drop(held);
        assert_eq!(allocate(1, Some(first)).unwrap().first(), first);
        assert!(child.join().unwrap().unwrap().success());
    }

    #[test]
    #[ignore = "slow tier: needs network namespaces"]
    fn a_port_claimed_in_one_network_namespace_is_free_in_another() {
        use std::os::unix::process::CommandExt as _;

        if let Ok(port) = std::env::var(ARGUMENT) {
            allocate(1, Some(port.parse().unwrap())).unwrap();
        } else {
            let _turn = TURN.lock();
            let held = allocate(1, None).unwrap();
            let mut command = again(held.first());
            // SAFETY: only system calls are made between fork and exec.
            unsafe { command.pre_exec(network::machine::leave) };
            assert_passes(&mut command);
        }
    }

    #[test]
    fn ports_at_offsets_are_reserved_too() {
        let _turn = TURN.lock();
        let block = allocate_with(2, None, &[1_000, 200]).unwrap();
        let first = block.first();
        assert_eq!(block.ports().collect::<Vec<_>>(), [first, first + 1]);
        for kept in [first + 1, first + 200, first + 201, first + 1_000, first + 1_001] {
            // Not by `allocate`, which waits a second for each port that this process holds.
            assert!(
                matches!(reserve(kept, 1, &[], false), Err(PortError::Taken { port, .. }) if port == kept)
            );
        }
        let error = allocate_with(2, Some(65_000), &[535]).unwrap_err();
        assert_eq!(error, PortError::OutOfRange { first: 65_535, count: 2 });
        assert!(matches!(allocate_with(2, None, &[50_000]), Err(PortError::NoneFree { .. })));
    }

    #[test]
    fn a_block_beyond_port_65535_is_refused() {
        let error = allocate(3, Some(65_534)).unwrap_err();
        assert_eq!(error, PortError::OutOfRange { first: 65_534, count: 3 });
    }
}
