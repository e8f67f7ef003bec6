//! Locking the state of the lab.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ignores poisoning: every change under these locks is a single step.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
