//! Denies a node the per-machine and per-user resources that no namespace separates.
//!
//! - **Keys** (keyrings(7)): a process inherits the session keyring of the login that started the harness, with its tickets and
//!   tokens, and can leave messages there. All processes of a user share a quota.
//! - **Native asynchronous I/O** (io_setup(2)): its contexts are counted machine-wide. One node could exhaust them, and
//!   others can read the count.
//! - **Sockets of other families** than those of networks and of this machine's processes: the ports of vsock(7) are one table for
//!   all networks, and lead to the host of a virtual machine.
//! - **io_uring(7)**: it makes such sockets without a system call that could be refused. Docker and Podman forbid it, too.

use std::io;

/// Offsets in `struct seccomp_data` (linux/seccomp.h). On these architectures the lower half of an argument is first.
pub(super) const NUMBER: u32 = 0;
pub(super) const ARCHITECTURE: u32 = 4;
const FIRST_ARGUMENT: u32 = 16;

/// The numbers of system calls on an architecture.
pub(super) struct Calls {
    /// linux/audit.h
    pub(super) architecture: u32,
    /// add_key(2), request_key(2), keyctl(2), io_setup(2) and io_uring_setup(2).
    refused: &'static [u32],
    /// socket(2) and socketpair(2), whose first argument is a family.
    sockets: [u32; 2],
    /// socketcall(2), which has its arguments in memory, where a filter cannot see them.
    joint: Option<u32>,
}

/// The second is the 32-bit ABI, which the kernel also runs.
const X86_64: [Calls; 2] = [
    Calls { architecture: 0xc000_003e, refused: &[248, 249, 250, 206, 425], sockets: [41, 53], joint: None },
    Calls {
        architecture: 0x4000_0003,
        refused: &[286, 287, 288, 245, 425],
        sockets: [359, 360],
        joint: Some(102),
    },
];
const AARCH64: [Calls; 2] = [
    Calls { architecture: 0xc000_00b7, refused: &[217, 218, 219, 0, 425], sockets: [198, 199], joint: None },
    Calls {
        architecture: 0x4000_0028,
        refused: &[309, 310, 311, 243, 425],
        sockets: [281, 288],
        joint: None,
    },
];
pub(super) const CALLS: &[Calls] = if cfg!(target_arch = "x86_64") {
    &X86_64
} else if cfg!(target_arch = "aarch64") {
    &AARCH64
} else {
    &[]
};

/// Marks a call of the x32 variant of x86-64; unused elsewhere.
const VARIANT: u32 = 0x4000_0000;

/// The families of sockets that programs have on every machine.
const FAMILIES: [libc::c_int; 4] = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK];
/// What socketcall(2) names socket(2) and socketpair(2) (linux/net.h).
const JOINT_SOCKETS: [u32; 2] = [1, 8];

/// Gives this process a session keyring of its own, and forbids it and its descendants these calls. Requires
/// `no_new_privs`.
pub(super) fn forbid() -> io::Result<()> {
    const JOIN_SESSION_KEYRING: libc::c_long = 1;
    // File systems use its tickets too. Fails where nobody has keys, as in most containers.
    // SAFETY: without a name, keyctl(2) takes only integers here.
    unsafe { libc::syscall(libc::SYS_keyctl, JOIN_SESSION_KEYRING, 0) };

    install(CALLS.iter().flat_map(filter).collect())
}

/// Installs a filter that allows every call for which `program` returns nothing else.
pub(super) fn install(mut program: Vec<libc::sock_filter>) -> io::Result<()> {
    program.push(step(RETURN, libc::SECCOMP_RET_ALLOW, 0, 0));
    let program = libc::sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
    // SAFETY: `program` points to instructions that live until the call returns.
    match unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const program) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

pub(super) const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
pub(super) const EQUALS: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
pub(super) const RETURN: u32 = libc::BPF_RET | libc::BPF_K;

pub(super) fn step(code: u32, k: u32, jt: u8, jf: u8) -> libc::sock_filter {
    libc::sock_filter { code: code as u16, jt, jf, k }
}

/// The steps for one architecture; those of the next one follow.
fn filter(calls: &Calls) -> Vec<libc::sock_filter> {
    let allow = || step(RETURN, libc::SECCOMP_RET_ALLOW, 0, 0);
    let refuse = |errno: libc::c_int| step(RETURN, libc::SECCOMP_RET_ERRNO | errno as u32, 0, 0);
    let mut steps =
        vec![step(LOAD, NUMBER, 0, 0), step(libc::BPF_ALU | libc::BPF_AND | libc::BPF_K, !VARIANT, 0, 0)];
    // Jump offsets count the skipped steps.
    for number in calls.refused {
        steps.extend([step(EQUALS, *number, 0, 1), refuse(libc::ENOSYS)]);
    }
    for number in calls.sockets {
        steps.extend([
            step(EQUALS, number, 0, 2 + 2 * FAMILIES.len() as u8),
            step(LOAD, FIRST_ARGUMENT, 0, 0),
        ]);
        steps.extend(FAMILIES.iter().flat_map(|family| [step(EQUALS, *family as u32, 0, 1), allow()]));
        steps.push(refuse(libc::EAFNOSUPPORT));
    }
    if let Some(number) = calls.joint {
        steps.extend([
            step(EQUALS, number, 0, 1 + 2 * JOINT_SOCKETS.len() as u8),
            step(LOAD, FIRST_ARGUMENT, 0, 0),
        ]);
        steps.extend(JOINT_SOCKETS.iter().flat_map(|call| [step(EQUALS, *call, 0, 1), refuse(libc::ENOSYS)]));
    }
    steps.push(allow());
    let others = steps.len() as u8;
    [vec![step(LOAD, ARCHITECTURE, 0, 0), step(EQUALS, calls.architecture, 0, others)], steps].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_no_namespace_separates_cannot_be_had() {
        let tried = std::thread::spawn(|| {
            const GET_KEYRING_ID: libc::c_long = 0;
            const SESSION: libc::c_long = -3;
            nix::sys::prctl::set_no_new_privs().unwrap();
            forbid().unwrap();
            let errno = |done: libc::c_long| (done, io::Error::last_os_error().raw_os_error());
            // SAFETY: keyctl(2) takes only integers here.
            let keys = errno(unsafe { libc::syscall(libc::SYS_keyctl, GET_KEYRING_ID, SESSION, 0) });
            let mut context = [0_u64; 16];
            // SAFETY: `context` outlives the call.
            let made = errno(unsafe { libc::syscall(libc::SYS_io_setup, 1, context.as_mut_ptr()) });
            // SAFETY: `context` outlives the call, and is as long as `struct io_uring_params`.
            let ring = errno(unsafe { libc::syscall(libc::SYS_io_uring_setup, 1, context.as_mut_ptr()) });
            [keys, made, ring]
        });
        assert_eq!(tried.join().unwrap(), [(-1, Some(libc::ENOSYS)); 3]);
    }

    /// What the filter returns for a call, as the kernel would run it on the architecture of `calls`.
    fn decision(calls: &Calls, number: u32) -> u32 {
        let (steps, mut at, mut value) = (filter(calls), 0, 0);
        loop {
            let libc::sock_filter { code, jt, jf, k } = steps[at];
            at += 1;
            match (u32::from(code), k) {
                (RETURN, _) => return k,
                (EQUALS, _) => at += usize::from(if value == k { jt } else { jf }),
                (LOAD, ARCHITECTURE) => value = calls.architecture,
                (LOAD, NUMBER) => value = number,
                _ => value &= k,
            }
        }
    }

    #[test]
    fn the_calls_are_refused_on_every_architecture() {
        let refusal = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
        for calls in X86_64.iter().chain(&AARCH64) {
            assert!(calls.refused.iter().all(|number| decision(calls, *number) == refusal));
        }
        // Number 0 is io_setup(2) on aarch64, and read(2) on x86-64.
        assert_eq!(
            [&AARCH64[0], &X86_64[0]].map(|calls| decision(calls, 0)),
            [refusal, libc::SECCOMP_RET_ALLOW]
        );
    }

    #[test]
    fn only_the_usual_sockets_can_be_had() {
        let open = || {
            let can = |family: &libc::c_int| {
                let kind = if *family == libc::AF_NETLINK { libc::SOCK_RAW } else { libc::SOCK_STREAM };
                // SAFETY: socket(2) takes three integers, and the descriptor is closed once.
                unsafe { libc::close(libc::socket(*family, kind, 0)) == 0 }
            };
            (1..64).filter(can).collect::<Vec<libc::c_int>>()
        };
        let (before, after) = std::thread::spawn(move || {
            nix::sys::prctl::set_no_new_privs().unwrap();
            let before = open();
            forbid().unwrap();
            let mut pair = [0; 2];
            // SAFETY: both descriptors are written.
            assert_eq!(
                unsafe { libc::socketpair(libc::AF_UNIX, libc::SOCK_STREAM, 0, pair.as_mut_ptr()) },
                0
            );
            (before, open())
        })
        .join()
        .unwrap();
        let usual: Vec<_> = before.into_iter().filter(|family| FAMILIES.contains(family)).collect();
        assert_eq!(after, usual);
    }
}
