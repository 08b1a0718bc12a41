//! Pure functions that compute outage statistics from the clients' samples.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster_records::{PredictedMs, Spread};
use connection::probe::Sample;

/// Outage statistics of one run. Times are relative to the start of the first request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct OutageStats {
    /// Longest gap between good responses that ended after the fault, or never ended.
    pub(crate) outage: Duration,
    /// Longest gap between good responses that ended before the fault.
    pub(crate) baseline: Duration,
    /// Start of the first request that failed after the fault.
    pub(crate) first_failure_at: Option<Duration>,
    /// Arrival of the first good response after the last failure.
    pub(crate) recovered_at: Option<Duration>,
    pub(crate) failed_requests: u64,
    pub(crate) failed_before_fault: u64,
    pub(crate) error_counts: BTreeMap<String, u64>,
    pub(crate) max_client_delay: Duration,
}

/// Computes the statistics for a fault injected at `fault_at`. `samples` must be ordered by start time.
pub(crate) fn analyze(samples: &[Sample], fault_at: Duration) -> OutageStats {
    let (outage, baseline) = longest_gaps(samples, fault_at);
    let failures = || samples.iter().filter(|sample| sample.error.is_some());
    let mut errors = BTreeMap::new();
    for code in failures().filter_map(|sample| sample.error) {
        *errors.entry(code.to_owned()).or_default() += 1;
    }

    let last_failure_at =
        failures().filter(|sample| sample.finished_at >= fault_at).map(|sample| sample.started_at).max();
    let recovered_at = last_failure_at.and_then(|last| {
        let later_successes =
            samples.iter().filter(|sample| sample.error.is_none() && sample.started_at > last);
        later_successes.map(|sample| sample.finished_at).min()
    });
    OutageStats {
        outage,
        baseline,
        first_failure_at: failures()
            .find(|sample| sample.finished_at >= fault_at)
            .map(|sample| sample.started_at),
        recovered_at,
        failed_requests: failures().count() as u64,
        failed_before_fault: failures().filter(|sample| sample.finished_at < fault_at).count() as u64,
        error_counts: errors,
        max_client_delay: samples.iter().map(|sample| sample.start_delay).max().unwrap_or_default(),
    }
}

/// Returns the longest gap between good responses that ends at or after the fault, and the longest that ends
/// before it. An outage that has not ended lasts until the start of the last request.
fn longest_gaps(samples: &[Sample], fault_at: Duration) -> (Duration, Duration) {
    let mut response_times: Vec<_> =
        samples.iter().filter(|sample| sample.error.is_none()).map(|sample| sample.finished_at).collect();
    response_times.sort_unstable();

    let end = samples.iter().map(|sample| sample.started_at).max().unwrap_or_default();
    if response_times.last().is_none_or(|last| *last < end) {
        response_times.push(end);
    }

    let mut outage = Duration::ZERO;
    let mut baseline = Duration::ZERO;
    let mut previous_response_at = Duration::ZERO;
    for responded_at in response_times {
        let longest_gap = if responded_at >= fault_at { &mut outage } else { &mut baseline };
        *longest_gap = (*longest_gap).max(responded_at.saturating_sub(previous_response_at));
        previous_response_at = responded_at;
    }
    (outage, baseline)
}

/// Returns the minimum, median and maximum of `values`, or `None` if there are none.
pub(crate) fn summarize_spread(values: impl IntoIterator<Item = f64>) -> Option<Spread> {
    let mut values: Vec<_> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    let min = *values.first()?;
    let max = *values.last()?;
    let middle_index = values.len() / 2;
    let median = if values.len() % 2 == 1 {
        values[middle_index]
    } else {
        round_to_tenth(f64::midpoint(values[middle_index - 1], values[middle_index]))
    };
    Some(Spread { min, median, max })
}

/// Returns whether the outage is in the predicted range, widened by `tolerance` on both sides.
pub(crate) fn matches_prediction(outage_ms: f64, predicted: PredictedMs, tolerance: Duration) -> bool {
    let slack = duration_ms(tolerance);
    outage_ms >= f64::from(predicted.min) - slack
        && predicted.max.is_none_or(|max| outage_ms <= f64::from(max) + slack)
}

/// Converts to milliseconds with one decimal; further digits would be noise.
pub(crate) fn duration_ms(time: Duration) -> f64 {
    round_to_tenth(time.as_secs_f64() * 1000.0)
}

/// Returns the milliseconds from `start` to `time`, or 0 if `time` is earlier.
pub(crate) fn ms_since(time: Duration, start: Duration) -> f64 {
    duration_ms(time.saturating_sub(start))
}

fn round_to_tenth(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds one sample every 10 ms up to `end`. Requests that start within `downtime` fail after 300 ms.
    fn client_samples(end: u64, downtime: std::ops::Range<u64>) -> Vec<Sample> {
        let sample_at = |start_ms| {
            let has_failed = downtime.contains(&start_ms);
            sample(start_ms, start_ms + if has_failed { 300 } else { 2 }, has_failed.then_some("timeout"))
        };
        (0..=end).step_by(10).map(sample_at).collect()
    }

    fn sample(start_ms: u64, end_ms: u64, error: Option<&'static str>) -> Sample {
        let ms = Duration::from_millis;
        Sample {
            started_at: ms(start_ms),
            start_delay: Duration::ZERO,
            finished_at: ms(end_ms),
            status: None,
            error,
        }
    }

    fn analyze_at(samples: &[Sample], fault_ms: u64) -> OutageStats {
        analyze(samples, Duration::from_millis(fault_ms))
    }

    #[test]
    fn outage_equals_the_request_interval_without_failures() {
        let stats = analyze_at(&client_samples(1000, 0..0), 500);
        assert_eq!((stats.outage, stats.baseline), (Duration::from_millis(10), Duration::from_millis(10)));
        assert_eq!((stats.first_failure_at, stats.recovered_at, stats.failed_requests), (None, None, 0));
    }

    #[test]
    fn outage_spans_the_gap_between_good_responses() {
        let stats = analyze_at(&client_samples(1000, 500..700), 495);
        assert_eq!(stats.outage, Duration::from_millis(210));
        assert_eq!(stats.first_failure_at, Some(Duration::from_millis(500)));
        assert_eq!(stats.recovered_at, Some(Duration::from_millis(702)));
        assert_eq!((stats.failed_requests, stats.failed_before_fault), (20, 0));
        assert_eq!(stats.error_counts["timeout"], 20);
    }

    #[test]
    fn unfinished_outage_lasts_until_the_last_request() {
        let stats = analyze_at(&client_samples(1000, 500..2000), 495);
        assert_eq!(stats.outage, Duration::from_millis(1000 - 492));
        assert_eq!(stats.recovered_at, None);
    }

    #[test]
    fn outage_covers_the_whole_run_without_good_responses() {
        let stats = analyze_at(&client_samples(1000, 0..2000), 500);
        assert_eq!(stats.outage, Duration::from_secs(1));
        assert_eq!(analyze_at(&[], 500).outage, Duration::ZERO);
    }

    #[test]
    fn single_slow_response_is_not_an_outage() {
        let mut samples = client_samples(1000, 0..0);
        samples[50] = sample(500, 790, None);
        assert_eq!(analyze_at(&samples, 495).outage, Duration::from_millis(20));
    }

    #[test]
    fn slow_good_response_splits_an_outage() {
        // The good response splits the outage into two gaps, and the longer one counts.
        let mut samples = client_samples(1000, 300..700);
        samples[30] = sample(300, 590, None);
        assert_eq!(analyze_at(&samples, 295).outage, Duration::from_millis(590 - 292));
    }

    #[test]
    fn gap_before_the_fault_counts_as_baseline() {
        let stats = analyze_at(&client_samples(2000, 100..200), 1000);
        assert_eq!((stats.outage, stats.baseline), (Duration::from_millis(10), Duration::from_millis(110)));
        assert_eq!(
            (stats.failed_requests, stats.failed_before_fault, stats.first_failure_at),
            (10, 10, None)
        );
    }

    #[test]
    fn recovery_counts_from_the_last_of_scattered_failures() {
        let mut samples = client_samples(1000, 0..0);
        for n in [50, 53, 56] {
            samples[n].error = Some("status");
        }
        let stats = analyze_at(&samples, 495);
        assert_eq!(stats.recovered_at, Some(Duration::from_millis(572)));
        assert_eq!(stats.outage, Duration::from_millis(20));
    }

    #[test]
    fn the_median_of_an_even_number_is_the_mean_of_the_middle_two() {
        assert_eq!(summarize_spread([4.0, 1.0, 3.0, 2.0]), Some(Spread { min: 1.0, median: 2.5, max: 4.0 }));
        assert_eq!(summarize_spread([3.0, 1.0, 2.0]), Some(Spread { min: 1.0, median: 2.0, max: 3.0 }));
        assert_eq!(summarize_spread([]), None);
    }

    #[test]
    fn prediction_without_a_maximum_is_only_a_lower_bound() {
        let unbounded = PredictedMs { min: 100, max: None };
        let slack = Duration::from_millis(80);
        assert!(matches_prediction(1e9, unbounded, slack));
        assert!(!matches_prediction(19.0, unbounded, slack));
        assert!(!matches_prediction(281.0, PredictedMs { min: 100, max: Some(200) }, slack));
    }
}
