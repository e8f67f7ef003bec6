//! The rules by which a completion is paired with its invocation, in a history of any origin: a process has one operation
//! open at a time, and completes the function and the key that it invoked.

use std::collections::hash_map::Entry;

use super::hash::FastMap;

/// An invocation. Functions and keys are numbers that are equal if their names are.
#[derive(Clone, Copy)]
pub(super) struct Invoked<T> {
    pub(super) f: usize,
    pub(super) key: usize,
    /// What the reader needs to complete the operation.
    pub(super) pending: T,
}

/// Why a completion cannot be paired.
pub(super) enum Unpaired<T> {
    NotInvoked,
    OtherFunction(T),
    OtherKey(T),
}

/// The open operation of each process.
pub(super) struct OpenOps<T>(FastMap<u64, Invoked<T>>);

impl<T> Default for OpenOps<T> {
    fn default() -> Self {
        OpenOps(FastMap::default())
    }
}

impl<T: Copy> OpenOps<T> {
    pub(super) fn has(&self, process: u64) -> bool {
        self.0.contains_key(&process)
    }

    /// Opens an operation. The error is the one that is still open.
    #[inline]
    pub(super) fn invoke(&mut self, process: u64, invoked: Invoked<T>) -> Result<(), T> {
        match self.0.entry(process) {
            Entry::Occupied(open) => Err(open.get().pending),
            Entry::Vacant(free) => {
                free.insert(invoked);
                Ok(())
            }
        }
    }

    /// Closes an operation. A completion need not repeat the function or the key.
    #[inline]
    pub(super) fn complete(
        &mut self,
        process: u64,
        f: Option<usize>,
        key: Option<usize>,
    ) -> Result<T, Unpaired<T>> {
        match self.0.remove(&process) {
            None => Err(Unpaired::NotInvoked),
            Some(open) if f.is_some_and(|f| f != open.f) => Err(Unpaired::OtherFunction(open.pending)),
            Some(open) if key.is_some_and(|key| key != open.key) => Err(Unpaired::OtherKey(open.pending)),
            Some(open) => Ok(open.pending),
        }
    }
}
