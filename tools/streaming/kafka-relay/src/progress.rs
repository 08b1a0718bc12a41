//! A run's message counts, its error type and its rate limiter.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::MetricFamily;
use fault::{Fault, FaultKind};
use kafka::{OffsetRange, TopicPartition};

use crate::job::Rate;

/// The reason why a run ended early.
#[derive(Debug)]
pub(crate) enum RelayError {
    Failed(cli::Error),
    /// Another run with the same transactional ID has taken over. Holds the context of the error message.
    Fenced(String),
    /// A signal (`None`), the deadline or a stall stopped the run. Messages that were already read are
    /// committed first.
    Stopped(Option<String>),
}

pub(crate) type Result<T> = std::result::Result<T, RelayError>;

impl From<cli::Error> for RelayError {
    fn from(error: cli::Error) -> Self {
        Self::Failed(error)
    }
}

/// Returns a function that converts a Kafka error, adding `context`, the error code and a hint.
pub(crate) fn map_kafka_error(context: impl Into<String>) -> impl FnOnce(kafka::Error) -> RelayError {
    move |error| {
        let context = context.into();
        let reason = format!("{}: {error}", error.code());
        let hint = match &error {
            kafka::Error::Fenced => return RelayError::Fenced(context),
            kafka::Error::TooLarge(_) => Some(
                "the brokers' message.max.bytes or the topic's max.message.bytes is smaller: give it as --max-bytes".to_owned(),
            ),
            kafka::Error::OffsetOutOfRange(_) => Some(
                "messages were deleted before they were read; set the group's offset, use another --group, or remove the --state".to_owned(),
            ),
            _ => error.hint(),
        };

        let cli_error = match error.kind() {
            FaultKind::Invalid => cli::Error::invalid(context, reason),
            FaultKind::Unavailable => cli::Error::unavailable(context, reason),
        };
        RelayError::Failed(match hint {
            Some(hint) => cli_error.hint(hint),
            None => cli_error,
        })
    }
}

/// The message counts of a run: every message that was read or added is either written or rejected.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(crate) read_count: u64,
    /// The number of messages beyond one for each change record: halves of updates, and copies of truncates.
    pub(crate) added_count: u64,
    pub(crate) written_count: u64,
    pub(crate) rejected_count: u64,
    pub(crate) consumed_ranges: BTreeMap<TopicPartition, OffsetRange>,
    pub(crate) produced_ranges: BTreeMap<TopicPartition, OffsetRange>,
}

impl Progress {
    /// Logs the totals, as a warning if any message was rejected.
    pub(crate) fn log_summary(&self) {
        let Self { read_count, added_count, written_count, rejected_count, .. } = self;
        let added = if *added_count > 0 { format!(" + {added_count} added") } else { String::new() };
        let summary = format!("{read_count} in{added} = {written_count} out + {rejected_count} rejected");
        if *rejected_count > 0 {
            cli::warn(summary);
        } else {
            cli::verbose(summary);
        }

        for (direction, ranges) in [("from", &self.consumed_ranges), ("to", &self.produced_ranges)] {
            for (partition, range) in ranges {
                let OffsetRange { first, last, count } = range;
                cli::verbose(format!("{direction} {partition}: {count} messages, offsets {first} to {last}"));
            }
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> Vec<MetricFamily<'static>> {
        let counter_metric =
            |name, help, value: u64| MetricFamily { name, help, values: vec![(Vec::new(), value as f64)] };
        let last_offset_metric = |name, help, ranges: &BTreeMap<TopicPartition, OffsetRange>| {
            let labels = |partition: &TopicPartition| {
                vec![("topic", partition.topic.clone()), ("partition", partition.partition.to_string())]
            };
            let values = ranges.iter().map(|(partition, range)| (labels(partition), range.last as f64));
            MetricFamily { name, help, values: values.collect() }
        };

        vec![
            counter_metric("kafka_relay_in_total", "messages read", self.read_count),
            counter_metric("kafka_relay_out_total", "messages written", self.written_count),
            counter_metric("kafka_relay_rejected_total", "messages rejected", self.rejected_count),
            last_offset_metric(
                "kafka_relay_from_offset",
                "the last offset read of a partition",
                &self.consumed_ranges,
            ),
            last_offset_metric(
                "kafka_relay_to_offset",
                "the last offset written of a partition",
                &self.produced_ranges,
            ),
        ]
    }
}

/// Limits the throughput to `--rate`.
pub(crate) struct RateLimiter {
    rate: Option<Rate>,
    started_at: Instant,
    used_allowance: u64,
}

impl RateLimiter {
    pub(crate) fn new(rate: Option<Rate>) -> Self {
        Self { rate, started_at: Instant::now(), used_allowance: 0 }
    }

    /// Records a message of this size. Returns whether the next message must wait.
    #[inline]
    pub(crate) fn record(&mut self, bytes: usize) -> bool {
        let Some(rate) = self.rate else { return false };
        self.used_allowance += if rate.counts_bytes { bytes as u64 } else { 1 };
        self.delay().is_some()
    }

    /// Returns the time to wait before the next message. It is capped at 100 ms, so that signals and commits
    /// are not delayed.
    #[inline]
    pub(crate) fn delay(&mut self) -> Option<Duration> {
        let ahead = self.time_ahead(self.rate?, self.started_at.elapsed());
        ahead.map(|ahead| ahead.min(Duration::from_millis(100)))
    }

    fn time_ahead(&mut self, rate: Rate, elapsed: Duration) -> Option<Duration> {
        // Use u128: above 18 GB, the product in nanoseconds overflows u64.
        let nanos =
            u128::from(self.used_allowance % rate.per_second) * 1_000_000_000 / u128::from(rate.per_second);
        let target_elapsed = Duration::from_secs(self.used_allowance / rate.per_second)
            + Duration::from_nanos(u64::try_from(nanos).unwrap_or_default());
        let time_ahead = target_elapsed.saturating_sub(elapsed);

        // Reset after an idle period, so that unused allowance does not cause a burst.
        if elapsed > target_elapsed + Duration::from_secs(1) {
            self.started_at = Instant::now();
            self.used_allowance = 0;
        }
        if time_ahead > Duration::from_millis(5) { Some(time_ahead) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_only_when_ahead_of_the_rate() {
        let rate = Rate { per_second: 100, counts_bytes: false };
        let mut limiter = RateLimiter { rate: Some(rate), started_at: Instant::now(), used_allowance: 50 };
        assert_eq!(limiter.time_ahead(rate, Duration::from_millis(400)), Some(Duration::from_millis(100)));
        assert_eq!(limiter.time_ahead(rate, Duration::from_millis(600)), None);
        assert_eq!(limiter.used_allowance, 50);
        assert_eq!(limiter.time_ahead(rate, Duration::from_secs(3)), None);
        assert_eq!(limiter.used_allowance, 0);

        let rate = Rate { per_second: 100 << 30, counts_bytes: true };
        let mut limiter =
            RateLimiter { rate: Some(rate), started_at: Instant::now(), used_allowance: 50 << 30 };
        assert_eq!(limiter.time_ahead(rate, Duration::ZERO), Some(Duration::from_millis(500)));
    }

    #[test]
    fn maps_fencing_separately_and_other_errors_with_their_code() {
        assert!(matches!(map_kafka_error("writing")(kafka::Error::Fenced), RelayError::Fenced(_)));
        let RelayError::Failed(error) = map_kafka_error("writing topic P")(kafka::Error::Timeout) else {
            panic!()
        };
        assert_eq!(
            (error.status(), error.to_string().as_str()),
            (3, "writing topic P: network: no answer in time")
        );
    }
}
