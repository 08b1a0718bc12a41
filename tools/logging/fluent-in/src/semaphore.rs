//! A counting semaphore that limits connections, buffer memory and decompressions.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A fixed number of units that threads acquire and release.
#[derive(Debug)]
pub(crate) struct Semaphore {
    available_units: Mutex<usize>,
    release_signal: Condvar,
}

/// Units acquired from a [`Semaphore`]. Dropping the permit releases them.
#[derive(Debug)]
pub(crate) struct Permit {
    semaphore: Arc<Semaphore>,
    units: usize,
}

impl Semaphore {
    pub(crate) fn new(size: usize) -> Arc<Self> {
        Arc::new(Self { available_units: Mutex::new(size), release_signal: Condvar::new() })
    }

    fn lock(&self) -> MutexGuard<'_, usize> {
        self.available_units.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Acquires `size` units, waiting until they are available. Returns `None` after `timeout`.
    pub(crate) fn acquire(self: &Arc<Self>, units: usize, timeout: Duration) -> Option<Permit> {
        let wait_result =
            self.release_signal.wait_timeout_while(self.lock(), timeout, |available| *available < units);
        let (mut available, _) = wait_result.unwrap_or_else(PoisonError::into_inner);
        *available = available.checked_sub(units)?;
        Some(Permit { semaphore: Arc::clone(self), units })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *self.semaphore.lock() += self.units;
        self.semaphore.release_signal.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acquire_waits_until_a_permit_is_released() {
        let semaphore = Semaphore::new(3);
        let first_permit = semaphore.acquire(2, Duration::ZERO).unwrap();
        assert!(semaphore.acquire(2, Duration::from_millis(1)).is_none());
        let shared = Arc::clone(&semaphore);
        let waiter = std::thread::spawn(move || shared.acquire(2, Duration::from_mins(1)).is_some());
        drop(first_permit);
        assert!(waiter.join().unwrap());
        assert!(semaphore.acquire(3, Duration::ZERO).is_some());
    }
}
