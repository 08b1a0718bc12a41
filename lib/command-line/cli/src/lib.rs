//! The command-line framework that gives all commands the same exit statuses, output, messages and help.
//!
//! A command consists of an argument struct and a function that returns an [`Answer`]:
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
//! [`main`] adds the common options, parses the arguments, calls the function, and turns its result into
//! messages and an exit status: 0 yes, 1 no, 2 invalid, 3 unavailable. [`Input`] reads documents and records.
//! [`Out`] writes records, and does not treat a closed pipe as a failure. [`Context`] adds the failed
//! operation to an [`Error`].

mod answer;
mod args;
mod batch;
mod batch_state;
mod cache;
mod clock_args;
mod document_paths;
mod empty;
mod entry;
pub mod exposition;
mod header;
mod host;
mod input;
mod man;
mod message;
mod metrics;
mod operands;
mod out;
mod progress;
mod reject_args;
mod rejects;
mod schema;
mod short_help;
mod state;
mod steps;
mod suggestion;
mod table;
mod text_format;
mod text_records;
mod usage_error;
mod watch;
mod wrong_input;

pub use answer::Answer;
pub use args::{Duration, Format, Timestamp, parse_server_url, parse_url_option};
pub use batch::{
    ACCEPT_GAPS_VARIABLE, BATCH_ID_VARIABLE, BATCH_MEMORY_VARIABLE, BatchId, accepts_gaps, check_gap,
    is_unattended, skips_change,
};
pub use batch_state::BatchState;
pub use cache::cache_path;
pub use clock_args::ClockArgs;
pub use document_paths::default_platform;
#[doc(hidden)]
pub use embed_schemas::schemas;
pub use entry::{Tool, main, main_with};
pub use fault::log::{info, verbose, warn, warn_once, warn_with_hint};
pub use fault::{Context, Error, normalize_message};
pub use files::ResumableFile;
pub use files::secret::{
    read_required_secret, read_secret, read_secret_bytes, read_secret_text, read_shared_password,
};
pub use host::host_name;
pub use input::{Input, Records};
pub use message::{warn_finding, warn_missing_fields};
pub use metrics::{MetricFamily, MetricsArgs, skip_metrics};
pub use out::Out;
pub use process::Backoff;
pub use progress::Progress;
pub use reject_args::RejectArgs;
pub use rejects::RejectWriter;
pub use state::{StateArgs, quarantine_state};
pub use steps::StepReporter;
pub use suggestion::{alternatives, mistyped, option_hint};
pub use table::{align_columns, terminal_columns, wrap_text};
pub use values::Address as HostPort;
pub use values::time::format_millis as rfc3339;
pub use watch::{RunContext, WatchArgs};

/// The result of a command's `run` function, and of its fallible steps.
pub type Result<T = Answer> = fault::Result<T>;

/// Builds the [`Tool`](crate::Tool) of the calling command from its crate at compile time: name, version,
/// header and schemas.
#[macro_export]
macro_rules! tool {
    () => {
        $crate::Tool {
            name: env!("CARGO_PKG_NAME"),
            about: env!("CARGO_PKG_DESCRIPTION"),
            version: env!("CARGO_PKG_VERSION"),
            source: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/main.rs")),
            reads: $crate::schemas!(reads),
            writes: $crate::schemas!(writes),
            has_text_on_terminal: false,
        }
    };
}
