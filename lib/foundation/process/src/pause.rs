//! How long to wait before another try.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::time::Duration;

/// The pause after try `number`, counted from 1: between half and all of `first` doubled
/// `number - 1` times, never more than `most`. What is left to chance keeps many who were
/// sent away from coming back together.
pub fn pause(first: Duration, most: Duration, number: u32) -> Duration {
    let full = first.saturating_mul(2_u32.saturating_pow(number.saturating_sub(1))).min(most);
    // The keys of a RandomState are random.
    let random = RandomState::new().hash_one(number) % 1_000;
    full.mul_f64(0.5 + f64::from(u16::try_from(random).unwrap_or(0)) / 2_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_their_bound_and_are_never_under_half() {
        let (first, most) = (Duration::from_millis(100), Duration::from_secs(1));
        for (number, full) in [(1, 100), (2, 200), (3, 400), (4, 800), (5, 1000), (40, 1000)] {
            let full = Duration::from_millis(full);
            for _ in 0..50 {
                let pause = pause(first, most, number);
                assert!(pause >= full / 2 && pause <= full, "{number}: {pause:?}");
            }
        }
    }
}
