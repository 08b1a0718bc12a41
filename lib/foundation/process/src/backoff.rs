//! Exponential backoff with jitter.

use std::time::Duration;

/// Returns the delay after the try number `attempt`, counted from 1. The nominal delay is `initial` doubled
/// `attempt - 1` times and capped at `max`. The result is a random 50 to 100 % of that, so that clients that
/// failed together do not retry together.
pub fn backoff_delay(initial: Duration, max: Duration, attempt: u32) -> Duration {
    let nominal_delay = initial.saturating_mul(2_u32.saturating_pow(attempt.saturating_sub(1))).min(max);
    let jitter_permille = getrandom::u32().unwrap_or_default() % 1_000;
    nominal_delay.mul_f64(0.5 + f64::from(jitter_permille) / 2_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_cap_with_at_most_half_jitter() {
        let initial = Duration::from_millis(100);
        let max = Duration::from_secs(1);
        for (attempt, nominal) in [(1, 100), (2, 200), (3, 400), (4, 800), (5, 1000), (40, 1000)] {
            let nominal = Duration::from_millis(nominal);
            for _ in 0..50 {
                let delay = backoff_delay(initial, max, attempt);
                assert!(delay >= nominal / 2 && delay <= nominal, "{attempt}: {delay:?}");
            }
        }
    }
}
