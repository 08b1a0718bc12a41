//! Child processes with timeouts, signal handling and interruptible I/O.
//!
//! [`run`] starts a program in its own process group, writes its input, captures a limited amount of its
//! output, and kills the whole group on a timeout. [`ProcessSet`] does the same for many programs at once, in
//! one thread. [`spawn_group`] only starts one. No termination signal to this process orphans these programs.
//!
//! [`StopSignal`] turns termination signals and deadlines into a flag that a loop can check, and
//! [`ReloadSignal`] does so for SIGHUP. [`InterruptibleReader`], [`InterruptibleWriter`] and
//! [`InterruptibleSocket`] stop blocking after a stop request. [`limit_shutdown`] ends a process that blocks
//! elsewhere.
//!
//! [`Retry`] repeats a failed operation, with delays from [`backoff_delay`]. [`Linger`] limits how long a
//! partial batch waits for more input.
//!
//! ```
//! use std::process::Command;
//! use std::time::Duration;
//! let output = process::run(Command::new("echo").arg("hi"), &process::RunOptions::with_timeout(Duration::from_secs(5))).unwrap();
//! assert_eq!(output.stdout, b"hi\n");
//! assert_eq!(output.exit, process::ProcessExit::Code(0));
//! ```

mod backoff;
mod batch_backoff;
mod capture;
mod group;
mod linger;
mod process_set;
mod reader;
mod reload;
mod retry;
mod run;
mod shutdown;
mod socket;
mod stop;
mod termination;
mod writer;

pub use backoff::backoff_delay;
pub use batch_backoff::Backoff;
pub use group::{spawn_detached, spawn_group};
pub use linger::Linger;
pub use process_set::{CapturedOutput, OutputSink, ProcessOutcome, ProcessSet, ProcessSpec};
pub use reader::InterruptibleReader;
pub use reload::ReloadSignal;
pub use retry::{Retry, RetryEnd};
pub use run::{Error, ProcessExit, RunOptions, RunOutput, run};
pub use shutdown::{ShutdownInhibitor, limit_shutdown};
pub use socket::InterruptibleSocket;
pub use stop::{StopSignal, requested_reason};
pub use writer::InterruptibleWriter;

/// Raises the limit of open files from its usual 1,024 to the hard limit, if possible.
pub fn raise_open_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let maximum = getrlimit(Resource::Nofile).maximum;
    _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}
