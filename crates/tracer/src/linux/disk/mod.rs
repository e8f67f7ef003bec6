//! The disk: power loss, and syncs that fail or are slow, and a disk that is full.
//!
//! The [`Drive`] applies them to a running node. For `harness crash`, the [`Recorder`] takes its place.
//!
//! # The model
//! The node writes to real files, and the tracer only remembers how to go back. A kernel may write anything back at any time, so
//! to forget undo data is always legal. A missed write therefore costs only detection, and just a missed *sync* would be
//! unsound. In doubt, everything counts as synced.
//!
//! These are the rules of the default. [`FileSystem`](crate::FileSystem) has those in which the other model differs.
//!
//! - **Data** is durable when its file was synced, by any process and through any descriptor: fsync, fdatasync, sync or syncfs.
//!   msync with `MS_SYNC`, and a write with `O_SYNC`, `O_DSYNC`, their `RWF_` forms or `O_DIRECT`, sync only the pages that they
//!   touch. What was appended before these is a hole then. close and sync_file_range promise nothing.
//! - **Shrinking** a file, and zeroing or moving whole blocks of it, syncs nothing else. It is durable at once if all names are.
//!   Otherwise it takes its place in their order, and if it is undone, the file is as it was last synced before it. Where that
//!   cannot be done (moved blocks, more than 32 MiB in all, a file with synced writes of Linux AIO), the earlier names are durable.
//! - **Names** change in one order, as in the journal of ext4, and a sync of any file or folder makes all changes durable. So a
//!   missing sync of a folder is found only if no other sync follows. A change that cannot be undone (removing a socket or a
//!   pipe, replacing a file by another link to it), and two changes at the same moment, make all names durable.
//! - **A power loss** undoes all that is not durable. A **torn** one keeps or undoes each overwritten sector by the seed, keeps a
//!   first part of what was appended, and a first part of the changes of names. Data does not wait for earlier names.
//!   An empty file after write and rename without a sync is possible, as POSIX allows; ext4 by default makes it unlikely.
//! - A request of **Linux AIO** counts like its ordinary call, made at io_submit. That is also where it waits and fails,
//!   whereas Linux would report an error in the request's event.
//! - What is not synced stays so when the node is killed and started again, as in the page cache.
//! - What the node created directly in /dev/shm is gone after a power loss.
//!
//! The rules for data are from fsync(2), msync(2), open(2), pwritev2(2), close(2), sync_file_range(2) and Linux's `mm/msync.c`.
//! Those for names and shrinking are from ext4(5), truncate(2), fallocate(2), and tables 1 and 3 of Pillai et al., "All File
//! Systems Are Not Created Equal", OSDI 2014. That data does not wait for earlier names is harsher than they found ext4 to be.
//!
//! Faults touch regular files and folders on the usual file systems, including overlays and tmpfs. They leave out the folders that
//! are named as untouched, POSIX and System V shared memory, memfds, devices, pipes, /proc and the like, and synchronous mounts.
//! The real fsync is skipped where the kernel would accept it.
//!
//! # Limits
//! - Data and names count as synced after 30 s. So do the oldest beyond 64 MiB of overwritten data, 256 files or 256 changes of
//!   names; fewer if the harness may open fewer than 16,384 files.
//! - Stores to a shared mapping cannot be seen, so a file is copied when it is mapped for writing, and again as it is synced: all
//!   its holes and its first 32 MiB of data. Stores to other data may survive. So may what an ioctl has cloned, and the data of a
//!   file that the harness may not both read and write.
//! - Permissions, owners, times and extended attributes are never undone. A removed file that comes back is a copy with the same
//!   content, permissions, owner, time and extended attributes.
//! - A file with the attribute `S` of chattr(1) loses no data. The attributes of folders and the mount option `dirsync` are not
//!   looked at, so a program that relies on them for its names loses those.
//! - Whatever changes the node's files without being traced must be followed by a checkpoint.
//! - sync(2) cannot report an error, and so takes effect. A failed sync drops no pages of a file that is open more than once.
//!   Dropped pages are gone at once, whereas Linux may show them until it evicts them.
//! - A full disk lets the node fill holes and store to mappings, and statfs shows the real free space. It knows only of the space
//!   that the node itself has reserved.
//! - The tracer does not end System V objects, change the boot id, or keep the node's connections from being closed.

mod call_names;
mod calls;
mod comparison;
mod contents;
mod cut;
mod dirty;
mod drive;
mod edits;
mod gate;
mod holes;
mod journal;
mod mappings;
mod memory;
mod mirror;
mod naming;
mod points;
mod ranges;
mod recorder;
mod restore;
mod sharing;
mod space;
mod trim;
mod undo;
mod view;

pub(super) use drive::Drive;
pub(super) use edits::Edits;
pub(super) use recorder::Recorder;
pub(super) use view::can_resolve_paths;
