//! The `--at` option, which overrides the current time.

use std::time::SystemTime;

use crate::Timestamp;

/// The `--at TIME` option of commands whose result depends on the clock, for tests and for evaluating past
/// times.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct ClockArgs {
    /// Use TIME as the current time [default: now]
    #[arg(long, value_name = "TIME")]
    at: Option<Timestamp>,
}

impl ClockArgs {
    /// Returns the time given with `--at`, or the current time.
    pub fn time(&self) -> SystemTime {
        self.at.map_or_else(SystemTime::now, Into::into)
    }
}
