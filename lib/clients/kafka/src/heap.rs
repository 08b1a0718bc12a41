//! Returns the memory of a past backlog to the system.
//!
//! glibc shrinks a heap only from its end. After an outage, one long-lived allocation behind the backlog's messages would
//! keep a service at its peak size until it restarts.

#![expect(unsafe_code, reason = "the standard library does not bind malloc_trim")]

use std::ffi::c_int;
use std::sync::Once;
use std::thread;
use std::time::Duration;

const TRIM_INTERVAL: Duration = Duration::from_secs(30);

// SAFETY: This is the signature in malloc_trim(3). The function is thread-safe, and accepts any value.
unsafe extern "C" {
    safe fn malloc_trim(pad: usize) -> c_int;
}

/// Starts the thread that releases free pages, once per process.
pub(crate) fn trim_periodically() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        // The clients also work without the thread.
        _ = thread::Builder::new().name("heap-trim".to_owned()).spawn(|| {
            loop {
                thread::sleep(TRIM_INTERVAL);
                malloc_trim(0);
            }
        });
    });
}
