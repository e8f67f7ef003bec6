//! Locking the state of links.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ignores poisoning: every change here is a single step, so the data is consistent after a panic.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
