//! The engine's configuration: windows, watermark delay, allowed lateness and aggregates.

use std::fmt::{self, Display};

use pipeline::Zone;
use values::time::MICROS_PER_DAY;

use crate::Aggregate;
use crate::codec::Writer;

/// The configuration of an [`Engine`](crate::Engine).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The kind and size of the windows.
    pub windows: Windows,
    /// The distance of the watermark behind the latest event time.
    pub watermark_delay_us: i64,
    /// The allowed lateness: the time after its end during which a window still accepts events.
    pub lateness_us: i64,
    /// The points at which rows are emitted.
    pub emit: Emit,
    /// The aggregates, in output order.
    pub aggregates: Vec<Aggregate>,
}

/// The kind and size of windows, aligned to the Unix epoch. A window includes its start and excludes its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Windows {
    /// Consecutive windows that do not overlap.
    Tumbling {
        /// The length of a window.
        size_us: i64,
    },
    /// Overlapping windows that start at a fixed interval.
    Hopping {
        /// The length of a window.
        size_us: i64,
        /// The distance between the starts of consecutive windows.
        hop_us: i64,
    },
    /// Windows of one or more calendar days, from local midnight to local midnight.
    Days {
        /// The number of days in a window.
        count: u8,
        /// A day on which a window starts, counted from 1970-01-01 (a Thursday).
        anchor_day: u8,
        /// The time zone whose midnights bound the windows.
        zone: Zone,
    },
    /// A window for each key, which stays open while the key's events follow each other closely.
    Session {
        /// The inactivity gap: an event at least this long after the previous one starts a new session.
        gap_us: i64,
    },
}

impl Windows {
    /// Returns an upper bound on a window's length, or the gap for sessions.
    pub fn max_length_us(self) -> i64 {
        match self {
            Self::Tumbling { size_us } | Self::Hopping { size_us, .. } => size_us,
            // Clocks are never set back by more than a day.
            Self::Days { count, .. } => (i64::from(count) + 1) * MICROS_PER_DAY,
            Self::Session { gap_us } => gap_us,
        }
    }
}

impl From<&pipeline::Shape> for Windows {
    fn from(shape: &pipeline::Shape) -> Self {
        match shape {
            pipeline::Shape::Tumbling(size) => Self::Tumbling { size_us: size.as_micros() },
            pipeline::Shape::Hop { size, every } => {
                Self::Hopping { size_us: size.as_micros(), hop_us: every.as_micros() }
            }
            pipeline::Shape::Session(gap) => Self::Session { gap_us: gap.as_micros() },
            pipeline::Shape::Day { timezone } => Self::Days { count: 1, anchor_day: 0, zone: *timezone },
            pipeline::Shape::Week { timezone, begins } => {
                Self::Days { count: 7, anchor_day: begins.days_from_epoch(), zone: *timezone }
            }
        }
    }
}

/// The points at which a window's rows are emitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Emit {
    /// Once, when the window closes and its results can no longer change.
    #[default]
    Final,
    /// At the window's end, and again for each event that arrives within the allowed lateness.
    Updates,
    /// The updates, and a final row when the window closes.
    Both,
}

/// The reason why a [`Plan`] is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The window length or hop is not positive.
    #[error("a window must be longer than 0")]
    EmptyWindow,
    /// The hop is longer than the window, so events would fall between windows.
    #[error("windows that start further apart than their length miss events")]
    GapsBetweenWindows,
    /// Each event would be counted in too many windows.
    #[error("an event would fall into more than 1000 windows")]
    TooManyWindows,
    /// The watermark delay or the allowed lateness is negative.
    #[error("watermark and lateness cannot be negative")]
    NegativeDuration,
    /// A duration exceeds a hundred years.
    #[error("longer than a hundred years")]
    DurationTooLong,
    /// Sessions cannot emit updates, because merging two sessions would require retracting rows.
    #[error("sessions can only be sent once, when they are final")]
    SessionUpdates,
}

impl Plan {
    /// Validates the plan.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), PlanError> {
        const CENTURY_US: i64 = 36_525 * 86_400_000_000;
        const MAX_WINDOWS_PER_EVENT: i64 = 1000;

        let (size, hop) = match self.windows {
            Windows::Hopping { size_us, hop_us } => (size_us, hop_us),
            windows => (windows.max_length_us(), windows.max_length_us()),
        };
        let is_session = matches!(self.windows, Windows::Session { .. });

        let durations = [size, self.watermark_delay_us, self.lateness_us];

        if size <= 0 || hop <= 0 {
            Err(PlanError::EmptyWindow)
        } else if self.watermark_delay_us < 0 || self.lateness_us < 0 {
            Err(PlanError::NegativeDuration)
        } else if durations.iter().any(|length| *length > CENTURY_US) {
            Err(PlanError::DurationTooLong)
        } else if hop > size {
            Err(PlanError::GapsBetweenWindows)
        } else if size / hop > MAX_WINDOWS_PER_EVENT {
            Err(PlanError::TooManyWindows)
        } else if is_session && self.emit != Emit::Final {
            Err(PlanError::SessionUpdates)
        } else {
            Ok(())
        }
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        writer.write_bytes(self.to_string().as_bytes());
    }
}

/// The plan's fingerprint in checkpoints. A checkpoint is restored only if its text is identical, so the text
/// is a stored format: it stays as in 0.1.0, even where types and fields have other names.
impl Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let windows = match self.windows {
            Windows::Tumbling { size_us } => format!("Tumbling {{ size_us: {size_us} }}"),
            Windows::Hopping { size_us, hop_us } => {
                format!("Hopping {{ size_us: {size_us}, every_us: {hop_us} }}")
            }
            Windows::Session { gap_us } => format!("Session {{ gap_us: {gap_us} }}"),
            Windows::Days { count, anchor_day, zone } => {
                format!("Days {{ count: {count}, first: {anchor_day}, zone: {zone} }}")
            }
        };

        let emit = match self.emit {
            Emit::Final => "Final",
            Emit::Updates => "Updates",
            Emit::Both => "Both",
        };

        let aggregates: Vec<_> = self.aggregates.iter().map(|aggregate| aggregate.stored_name()).collect();
        let Self { watermark_delay_us, lateness_us, .. } = self;
        write!(
            f,
            "Plan {{ windows: {windows}, bound_us: {watermark_delay_us}, lateness_us: {lateness_us}, emit: {emit}, aggregates: [{}] }}",
            aggregates.join(", ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The expected texts are from checkpoints written by stream-agg 0.1.0.
    #[test]
    fn fingerprint_matches_stored_checkpoints() {
        let plan = Plan {
            windows: Windows::Tumbling { size_us: 60_000_000 },
            watermark_delay_us: 60_000_000,
            lateness_us: 0,
            emit: Emit::Final,
            aggregates: vec![Aggregate::Count, Aggregate::Sum, Aggregate::Quantile(990), Aggregate::First],
        };
        assert_eq!(
            plan.to_string(),
            "Plan { windows: Tumbling { size_us: 60000000 }, bound_us: 60000000, lateness_us: 0, emit: Final, aggregates: [Count, Sum, Quantile(990), First] }"
        );

        let hopping_plan = Plan {
            windows: Windows::Hopping { size_us: 600_000_000, hop_us: 300_000_000 },
            lateness_us: 300_000_000,
            emit: Emit::Both,
            aggregates: vec![
                Aggregate::Min,
                Aggregate::Max,
                Aggregate::Average,
                Aggregate::Last,
                Aggregate::Distinct,
            ],
            ..plan.clone()
        };

        assert_eq!(
            hopping_plan.to_string(),
            "Plan { windows: Hopping { size_us: 600000000, every_us: 300000000 }, bound_us: 60000000, lateness_us: 300000000, emit: Both, aggregates: [Min, Max, Average, Last, Distinct] }"
        );

        let windows = Windows::Session { gap_us: 900_000_000 };
        let session_plan = Plan { windows, emit: Emit::Updates, aggregates: Vec::new(), ..plan };
        assert!(session_plan.to_string().starts_with("Plan { windows: Session { gap_us: 900000000 }, "));
        assert!(session_plan.to_string().ends_with(", emit: Updates, aggregates: [] }"));
    }
}
