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

use libc::c_long;
use tracer::seccomp::{AARCH64, ARM, Filter, I386, If, X32, X86_64};

/// The numbers of system calls in an ABI.
struct Calls {
    abi: u32,
    /// add_key(2), request_key(2), keyctl(2), io_setup(2) and io_uring_setup(2).
    refused: [c_long; 5],
    /// socket(2) and socketpair(2), whose first argument is a family.
    sockets: [c_long; 2],
    /// socketcall(2), which has its arguments in memory, where a filter cannot see them.
    joint: Option<c_long>,
}

const OF_ARM: [Calls; 2] = [
    Calls { abi: AARCH64, refused: [217, 218, 219, 0, 425], sockets: [198, 199], joint: None },
    Calls { abi: ARM, refused: [309, 310, 311, 243, 425], sockets: [281, 288], joint: None },
];
const OF_X86: [Calls; 2] = [
    Calls { abi: X86_64, refused: [248, 249, 250, 206, 425], sockets: [41, 53], joint: None },
    Calls { abi: I386, refused: [286, 287, 288, 245, 425], sockets: [359, 360], joint: Some(102) },
];

/// The families of sockets that programs have on every machine.
const FAMILIES: [libc::c_int; 4] = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK];
/// What socketcall(2) names socket(2) and socketpair(2) (linux/net.h).
const JOINT_SOCKETS: [i32; 2] = [1, 8];

/// Gives this process a session keyring of its own, and forbids it and its descendants these calls.
pub(super) fn forbid() -> io::Result<()> {
    const JOIN_SESSION_KEYRING: libc::c_long = 1;
    // File systems use its tickets too. Fails where nobody has keys, as in most containers.
    // SAFETY: without a name, keyctl(2) takes only integers here.
    unsafe { libc::syscall(libc::SYS_keyctl, JOIN_SESSION_KEYRING, 0) };

    filter(if cfg!(target_arch = "aarch64") { &OF_ARM } else { &OF_X86 }).install_with(0).map(drop)
}

fn filter(abis: &[Calls]) -> Filter {
    let mut filter = Filter::of_all_abis();
    let [missing, no_family] =
        [libc::ENOSYS, libc::EAFNOSUPPORT].map(|errno| libc::SECCOMP_RET_ERRNO | errno as u32);
    let [unix, inet, inet6, netlink] = FAMILIES.map(|family| If::IsNot(0, family));
    for (calls, variant) in abis.iter().flat_map(|calls| [(calls, 0), (calls, X32)]) {
        let abi = If::Abi(calls.abi);
        for number in calls.refused {
            filter.rule((number | variant, &[abi]), missing);
        }
        for number in calls.sockets {
            filter.rule((number | variant, &[abi, unix, inet, inet6, netlink]), no_family);
        }
        for (number, call) in calls.joint.iter().flat_map(|number| JOINT_SOCKETS.map(|call| (*number, call)))
        {
            filter.rule((number | variant, &[abi, If::Is(0, call)]), missing);
        }
    }
    filter
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_no_namespace_separates_cannot_be_had() {
        let tried = std::thread::spawn(|| {
            const GET_KEYRING_ID: libc::c_long = 0;
            const SESSION: libc::c_long = -3;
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

    /// What the filter of `abis` returns for a call without arguments, as the kernel would run it.
    fn decision(abis: &[Calls], abi: u32, number: c_long) -> u32 {
        let (filter, mut at, mut value) = (filter(abis), 0, 0);
        while let Some(&libc::sock_filter { code, jt, jf, k }) = filter.instructions().get(at) {
            at += 1;
            match u32::from(code) {
                libc::BPF_RET => return k,
                code if code == libc::BPF_JMP | libc::BPF_JEQ => {
                    at += usize::from(if value == k { jt } else { jf })
                }
                // `struct seccomp_data` begins with these two.
                libc::BPF_ABS => value = *[number as u32, abi].get(k as usize / 4).unwrap_or(&0),
                code => panic!("unexpected instruction {code:#x}"),
            }
        }
        libc::SECCOMP_RET_ALLOW
    }

    #[test]
    fn the_calls_are_refused_on_every_architecture() {
        let refusal = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
        for abis in [&OF_X86, &OF_ARM] {
            for calls in abis {
                assert!(calls.refused.iter().all(|number| decision(abis, calls.abi, *number) == refusal));
            }
        }
        // Number 0 is io_setup(2) on aarch64, and read(2) on x86-64.
        assert_eq!(
            [decision(&OF_ARM, AARCH64, 0), decision(&OF_X86, X86_64, 0)],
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
