//! A mergeable quantile sketch with a relative error of 1%.
//!
//! Bin widths grow geometrically, as in Masson, Rim and Lee, "`DDSketch`" (VLDB 2019).

use std::collections::BTreeMap;

use crate::Decimal;
use crate::codec::{DecodeError, Reader, Writer};

/// The ratio between consecutive bins. The relative error is `(BIN_GROWTH - 1) / (BIN_GROWTH + 1)`.
const BIN_GROWTH: f64 = 1.02;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QuantileSketch {
    /// The number of values in each bin, by sign and bin index. Zero has a bin of its own, between the
    /// negative and the positive ones.
    bins: BTreeMap<(i8, i16), u64>,
}

impl QuantileSketch {
    pub(crate) fn add(&mut self, value: Decimal) {
        let count = self.bins.entry(bin(value.to_f64())).or_default();
        *count = count.saturating_add(1);
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for (bin, count) in &other.bins {
            let total = self.bins.entry(*bin).or_default();
            *total = total.saturating_add(*count);
        }
    }

    /// Returns the smallest value that `per_mille` thousandths of all values do not exceed, like SQL's
    /// `percentile_disc`, or `None` if the sketch is empty.
    pub(crate) fn quantile(&self, per_mille: u16) -> Option<f64> {
        let total_count = self.bins.values().fold(0_u64, |sum, count| sum.saturating_add(*count));
        total_count.checked_sub(1)?;
        let rank = (u128::from(total_count) * u128::from(per_mille)).div_ceil(1000).max(1);
        let mut cumulative_count = 0_u128;
        let bin = self.bins.iter().find(|(_, count)| {
            cumulative_count += u128::from(**count);
            cumulative_count >= rank
        });
        bin.map(|(&(sign, index), _)| {
            let index = i32::from(sign) * i32::from(index);
            f64::from(sign) * 2.0 * BIN_GROWTH.powi(index) / (BIN_GROWTH + 1.0)
        })
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        writer.write_length(self.bins.len());
        for (&(sign, index), count) in &self.bins {
            writer.write_i64(i64::from(sign));
            writer.write_i64(i64::from(index));
            writer.write_u64(*count);
        }
    }

    pub(crate) fn restore(reader: &mut Reader) -> Result<Self, DecodeError> {
        let mut bins = BTreeMap::new();
        for _ in 0..reader.read_u64()? {
            let sign = i8::try_from(reader.read_i64()?).map_err(|_| DecodeError)?;
            let index = i16::try_from(reader.read_i64()?).map_err(|_| DecodeError)?;
            if !(-1..=1).contains(&sign) {
                return Err(DecodeError);
            }
            bins.insert((sign, index), reader.read_u64()?);
        }
        Ok(Self { bins })
    }
}

/// Returns a value's bin as sign and index. Bins sort in the order of their values.
#[expect(
    clippy::cast_possible_truncation,
    reason = "a decimal has at most 24 digits on either side: a few thousand bins"
)]
fn bin(value: f64) -> (i8, i16) {
    if value == 0.0 {
        return (0, 0);
    }
    let index = (value.abs().ln() / BIN_GROWTH.ln()).ceil() as i16;
    if value < 0.0 { (-1, -index) } else { (1, index) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn quantiles_are_within_a_percent_and_merge(
            mut cents in prop::collection::vec(-100_000_i32..1_000_000, 1..200), per_mille in 0_u16..=1000, cut in 0_usize..200,
        ) {
            let decimal = |cents: &i32| format!("{cents}e-2").parse::<Decimal>().unwrap();
            let sketch_from = |cents: &[i32]| {
                let mut sketch = QuantileSketch::default();
                cents.iter().for_each(|cents| sketch.add(decimal(cents)));
                sketch
            };
            let full_sketch = sketch_from(&cents);
            let (left, right) = cents.split_at(cut.min(cents.len()));
            let mut merged_sketch = sketch_from(left);
            merged_sketch.merge(&sketch_from(right));
            prop_assert_eq!(&merged_sketch, &full_sketch);
            cents.sort_unstable();
            let exact_quantile = f64::from(cents[(cents.len() * usize::from(per_mille)).div_ceil(1000).max(1) - 1]) / 100.0;
            let estimate = full_sketch.quantile(per_mille).unwrap();
            prop_assert!((estimate - exact_quantile).abs() <= exact_quantile.abs() * 0.01 + 1e-12, "{} for {}", estimate, exact_quantile);
        }
    }
}
