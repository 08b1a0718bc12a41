//! What is to be computed.

use std::fmt::{self, Display};

use pipeline::Zone;
use values::time::MICROS_PER_DAY;

use crate::Aggregate;
use crate::bytes::Writer;

/// What windows, how long to wait, and what of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// How time is cut.
    pub windows: Windows,
    /// How far the watermark stays behind the latest event.
    pub bound_us: i64,
    /// How long after its end a window still takes events.
    pub lateness_us: i64,
    /// When rows come out.
    pub emit: Emit,
    /// What is computed, in this order.
    pub aggregates: Vec<Aggregate>,
}

/// How time is cut, from 1970 on. A window holds its start, not its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Windows {
    /// One after the other.
    Tumbling {
        /// Their length.
        size_us: i64,
    },
    /// One begins every so often, so that they overlap.
    Hopping {
        /// Their length.
        size_us: i64,
        /// From one's start to the next one's.
        every_us: i64,
    },
    /// Days, one or several together, from midnight to midnight where people are.
    Days {
        /// How many.
        count: u8,
        /// A day on which a window begins, since 1970-01-01, a Thursday.
        first: u8,
        /// Where.
        zone: Zone,
    },
    /// One a key, for as long as its events follow each other closely.
    Session {
        /// An event that comes so long after the last one begins a new session.
        gap_us: i64,
    },
}

impl Windows {
    /// How long they are at most; of sessions, their gap.
    pub fn reach_us(self) -> i64 {
        match self {
            Self::Tumbling { size_us } | Self::Hopping { size_us, .. } => size_us,
            // The clocks are never put back by more than a day.
            Self::Days { count, .. } => (i64::from(count) + 1) * MICROS_PER_DAY,
            Self::Session { gap_us } => gap_us,
        }
    }
}

/// What a step of the pipeline document asks for.
impl From<&pipeline::Shape> for Windows {
    fn from(asked: &pipeline::Shape) -> Self {
        match asked {
            pipeline::Shape::Tumbling(size) => Self::Tumbling { size_us: size.as_micros() },
            pipeline::Shape::Hop { size, every } => {
                Self::Hopping { size_us: size.as_micros(), every_us: every.as_micros() }
            }
            pipeline::Shape::Session(gap) => Self::Session { gap_us: gap.as_micros() },
            pipeline::Shape::Day { timezone } => Self::Days { count: 1, first: 0, zone: *timezone },
            pipeline::Shape::Week { timezone, begins } => {
                Self::Days { count: 7, first: begins.days_from_epoch(), zone: *timezone }
            }
        }
    }
}

/// When rows come out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Emit {
    /// Once, when nothing can change them any more.
    #[default]
    Final,
    /// At the window's end, and again with each event that comes after it.
    Updates,
    /// Both.
    Both,
}

/// Why a plan makes no sense.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPlan {
    /// A length of nothing.
    #[error("a window must be longer than 0")]
    Empty,
    /// Events would fall between windows.
    #[error("windows that start further apart than their length miss events")]
    Gaps,
    /// Each event would be counted in too many windows.
    #[error("an event would fall into more than 1000 windows")]
    TooMany,
    /// A time below zero.
    #[error("watermark and lateness cannot be negative")]
    Negative,
    /// Too long for the calendar.
    #[error("longer than a hundred years")]
    TooLong,
    /// Sessions that grow together would have to be taken back.
    #[error("sessions can only be sent once, when they are final")]
    SessionUpdates,
}

impl Plan {
    /// Whether it makes sense.
    ///
    /// # Errors
    /// Fails if it does not.
    pub fn check(&self) -> Result<(), NoPlan> {
        const CENTURY_US: i64 = 36_525 * 86_400_000_000;
        let (size, every) = match self.windows {
            Windows::Hopping { size_us, every_us } => (size_us, every_us),
            windows => (windows.reach_us(), windows.reach_us()),
        };
        let session = matches!(self.windows, Windows::Session { .. });
        match () {
            () if size <= 0 || every <= 0 => Err(NoPlan::Empty),
            () if self.bound_us < 0 || self.lateness_us < 0 => Err(NoPlan::Negative),
            () if [size, self.bound_us, self.lateness_us].iter().any(|length| *length > CENTURY_US) => {
                Err(NoPlan::TooLong)
            }
            () if every > size => Err(NoPlan::Gaps),
            () if size / every > 1000 => Err(NoPlan::TooMany),
            () if session && self.emit != Emit::Final => Err(NoPlan::SessionUpdates),
            () => Ok(()),
        }
    }

    pub(crate) fn save(&self, to: &mut Writer) {
        to.bytes(self.to_string().as_bytes());
    }
}

/// The words saved states keep. Only a plan of the very same words takes a state up, so they stay what
/// they were in 0.1.0, whatever our types are called.
impl Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let windows = match self.windows {
            Windows::Tumbling { size_us } => format!("Tumbling {{ size_us: {size_us} }}"),
            Windows::Hopping { size_us, every_us } => {
                format!("Hopping {{ size_us: {size_us}, every_us: {every_us} }}")
            }
            Windows::Session { gap_us } => format!("Session {{ gap_us: {gap_us} }}"),
            Windows::Days { count, first, zone } => {
                format!("Days {{ count: {count}, first: {first}, zone: {zone} }}")
            }
        };
        let emit = match self.emit {
            Emit::Final => "Final",
            Emit::Updates => "Updates",
            Emit::Both => "Both",
        };
        let aggregates: Vec<_> = self.aggregates.iter().map(|aggregate| aggregate.word()).collect();
        let Self { bound_us, lateness_us, .. } = self;
        write!(
            f,
            "Plan {{ windows: {windows}, bound_us: {bound_us}, lateness_us: {lateness_us}, emit: {emit}, aggregates: [{}] }}",
            aggregates.join(", ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // What stream-agg 0.1.0 wrote into its checkpoints.
    #[test]
    fn words_are_those_that_saved_states_have() {
        let plan = Plan {
            windows: Windows::Tumbling { size_us: 60_000_000 },
            bound_us: 60_000_000,
            lateness_us: 0,
            emit: Emit::Final,
            aggregates: vec![Aggregate::Count, Aggregate::Sum, Aggregate::Quantile(990), Aggregate::First],
        };
        assert_eq!(
            plan.to_string(),
            "Plan { windows: Tumbling { size_us: 60000000 }, bound_us: 60000000, lateness_us: 0, emit: Final, aggregates: [Count, Sum, Quantile(990), First] }"
        );
        let hopping = Plan {
            windows: Windows::Hopping { size_us: 600_000_000, every_us: 300_000_000 },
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
            hopping.to_string(),
            "Plan { windows: Hopping { size_us: 600000000, every_us: 300000000 }, bound_us: 60000000, lateness_us: 300000000, emit: Both, aggregates: [Min, Max, Average, Last, Distinct] }"
        );
        let windows = Windows::Session { gap_us: 900_000_000 };
        let session = Plan { windows, emit: Emit::Updates, aggregates: Vec::new(), ..plan };
        assert!(session.to_string().starts_with("Plan { windows: Session { gap_us: 900000000 }, "));
        assert!(session.to_string().ends_with(", emit: Updates, aggregates: [] }"));
    }
}
