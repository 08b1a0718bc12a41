//! The contract every command keeps, in code, once.
//!
//! A command is a struct of arguments and a function that answers:
//!
//! ```no_run
//! use std::process::ExitCode;
//!
//! /// Tell whether a number is even
//! #[derive(clap::Parser)]
//! struct Args {
//!     /// The number
//!     number: u64,
//! }
//!
//! fn main() -> ExitCode {
//!     cli::main(&cli::Tool::bare("even"), run)
//! }
//!
//! fn run(args: &Args, _out: &mut cli::Out) -> cli::Result {
//!     Ok(cli::Answer::from(args.number % 2 == 0))
//! }
//! ```
//!
//! [`main`] adds the options all commands share, parses, calls the function
//! and turns what comes back into messages and a status: 0 yes, 1 no,
//! 2 invalid, 3 unavailable. [`Out`] writes records; a reader that leaves is
//! no failure. [`Context`] says what was being done when a step failed.

mod answer;
mod args;
mod aside;
mod backoff;
mod batch;
mod behind;
mod empty;
mod entry;
mod error;
mod eyes;
mod header;
mod host;
mod input;
mod kept;
mod man;
mod message;
mod metrics;
mod moment;
mod out;
mod progress;
mod rejects;
mod secret;
mod state;
mod steps;
mod table;
mod watch;

pub use answer::Answer;
pub use args::{Duration, Format, HostPort, Timestamp, server_url, url};
pub use aside::Aside;
pub use backoff::Backoff;
pub use batch::{BATCH, Batch};
pub use behind::Behind;
pub use entry::{Tool, main};
pub use error::{Context, Error, Result, plain};
pub use host::host_name;
pub use humantime::format_rfc3339_millis as rfc3339;
pub use input::{Input, Records};
pub use kept::Kept;
pub use message::{note, tell, warn, warn_hint, warn_of, warn_of_missing};
pub use metrics::{Metrics, Series};
pub use moment::Moment;
pub use out::Out;
pub use progress::Progress;
pub use rejects::Rejects;
pub use secret::secret;
pub use state::State;
pub use steps::Steps;
pub use watch::{Look, Watch};

/// The identity of the calling command: name, version, header and schemas,
/// taken from its crate when it is compiled.
#[macro_export]
macro_rules! tool {
    () => {
        $crate::Tool {
            name: env!("CARGO_PKG_NAME"),
            about: env!("CARGO_PKG_DESCRIPTION"),
            version: env!("CARGO_PKG_VERSION"),
            source: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/main.rs")),
            reads: include_str!(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/../../../schemas/",
                env!("CARGO_PKG_NAME"),
                ".in.json"
            )),
            writes: include_str!(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/../../../schemas/",
                env!("CARGO_PKG_NAME"),
                ".out.json"
            )),
        }
    };
}
