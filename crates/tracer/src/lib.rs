//! Power loss, bad disks and wrong clocks for any program, without root.
//!
//! Each node has one [`Tracer`]: a thread of this process that lives for the whole run, across all lives of the node. A
//! process of the node calls [`enter`] just before exec. From then on a seccomp filter stops it, and all that it starts, at the
//! system calls that matter, and the tracer looks at them with ptrace(2). `linux/disk/mod.rs` has the model of the disk, and
//! `linux/clock/mod.rs` that of the clocks, each with its limits. [`record`] builds the states of any crash point from one run.
//!
//! # Limits of tracing
//! - It needs Linux 5.6, and permission to trace descendants. [`probe`] says what is missing.
//! - A thread has one tracer, so gdb and strace cannot attach to a node, and LeakSanitizer fails.
//! - A paused thread has the state `t` instead of `T`, and so has one that waits for the tracer or for a stalled sync.
//! - A signal that the program ignores can still end an epoll_wait(2) with EINTR.
//! - io_uring could sync or wait unseen, so `io_uring_setup` fails with ENOSYS, as on a kernel without it. With a traced disk,
//!   so do all calls of 32-bit programs.
//! - A process cannot hide its memory from the tracer: `prctl(PR_SET_DUMPABLE, 0)` succeeds and has no effect.
//! - Without privileges, setuid programs gain none (`no_new_privs`).
//! - No other thread may wait for a traced child of this process, or for any child, since it would take the tracer's events.
//!   The tracer reaps such a child itself.

mod arch;
mod attributes;
pub mod descriptors;
mod outcome;
pub mod record;
pub mod seccomp;
mod settings;

mod linux;

pub use arch::{old_calls, page_size};
pub use linux::{Tracer, enter, probe, ptrace};
pub use outcome::{Counts, Loss, LostFile, LostName};
pub use settings::{Disk, Edit, EditListener, FileSystem, Point, Skew, Traced, Untouched};
