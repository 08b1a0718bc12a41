//! Distinct counting: exact for small sets, `HyperLogLog` for large ones.

use std::collections::BTreeSet;

use crate::codec::{DecodeError, Reader, Writer};

/// The most hashes stored exactly; beyond this, registers are cheaper.
const MAX_EXACT_HASHES: usize = 256;
const REGISTER_BITS: u32 = 12;
const REGISTER_COUNT: usize = 1 << REGISTER_BITS;

/// A set of values, stored as exact hashes or as 4096 `HyperLogLog` registers (1.6% standard error).
#[derive(Clone, Debug)]
pub(crate) enum DistinctCounter {
    Exact(BTreeSet<u64>),
    Sketch(Box<[u8]>),
}

impl Default for DistinctCounter {
    fn default() -> Self {
        Self::Exact(BTreeSet::new())
    }
}

impl DistinctCounter {
    pub(crate) fn add(&mut self, value: &[u8]) {
        self.add_hash(hash(value));
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        match other {
            Self::Exact(hashes) => hashes.iter().for_each(|hash| self.add_hash(*hash)),
            Self::Sketch(other_registers) => {
                let registers = self.ensure_registers();
                for (rank, other_rank) in registers.iter_mut().zip(other_registers) {
                    *rank = (*rank).max(*other_rank);
                }
            }
        }
    }

    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an estimate"
    )]
    pub(crate) fn count(&self) -> u64 {
        let registers = match self {
            Self::Exact(hashes) => return hashes.len() as u64,
            Self::Sketch(registers) => registers,
        };
        let register_count = REGISTER_COUNT as f64;
        let harmonic_sum: f64 = registers.iter().map(|rank| 0.5_f64.powi(i32::from(*rank))).sum();
        let raw_estimate =
            0.7213 / (1.0 + 1.079 / register_count) * register_count * register_count / harmonic_sum;
        let empty_registers: u32 = registers.iter().map(|rank| u32::from(*rank == 0)).sum();
        let estimate = if raw_estimate <= 2.5 * register_count && empty_registers > 0 {
            register_count * (register_count / f64::from(empty_registers)).ln()
        } else {
            raw_estimate
        };
        estimate.round() as u64
    }

    fn add_hash(&mut self, hash: u64) {
        match self {
            Self::Exact(hashes) => {
                hashes.insert(hash);
                if hashes.len() > MAX_EXACT_HASHES {
                    self.ensure_registers();
                }
            }
            Self::Sketch(registers) => update_register(registers, hash),
        }
    }

    /// Returns the registers, first converting an exact set to a sketch.
    fn ensure_registers(&mut self) -> &mut [u8] {
        if let Self::Exact(hashes) = self {
            let mut registers = vec![0; REGISTER_COUNT].into_boxed_slice();
            hashes.iter().for_each(|hash| update_register(&mut registers, *hash));
            *self = Self::Sketch(registers);
        }
        match self {
            Self::Sketch(registers) => registers,
            Self::Exact(_) => &mut [],
        }
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        match self {
            Self::Exact(hashes) => {
                writer.write_length(hashes.len());
                hashes.iter().for_each(|hash| writer.write_u64(*hash));
            }
            Self::Sketch(registers) => {
                writer.write_length(usize::MAX);
                writer.write_bytes(registers);
            }
        }
    }

    pub(crate) fn restore(reader: &mut Reader) -> Result<Self, DecodeError> {
        match reader.read_u64()? {
            u64::MAX => {
                let registers = reader.read_bytes()?;
                if registers.len() != REGISTER_COUNT || registers.iter().any(|rank| *rank > 64) {
                    return Err(DecodeError);
                }
                Ok(Self::Sketch(registers.into()))
            }
            count if count <= MAX_EXACT_HASHES as u64 => {
                (0..count).map(|_| reader.read_u64()).collect::<Result<_, _>>().map(Self::Exact)
            }
            _ => Err(DecodeError),
        }
    }
}

fn update_register(registers: &mut [u8], hash: u64) {
    let register = usize::try_from(hash >> (64 - REGISTER_BITS)).unwrap_or_default();
    // The sentinel bit bounds the run of leading zeros.
    let rank = (hash << REGISTER_BITS | 1 << (REGISTER_BITS - 1)).leading_zeros() + 1;
    registers[register] = registers[register].max(u8::try_from(rank).unwrap_or(u8::MAX));
}

/// Hashes with FNV-1a, then the `MurmurHash3` finalizer (both public domain). The hashes are stored in
/// checkpoints, so the function must be the same in every run.
fn hash(value: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in value {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ hash >> 33).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ hash >> 33).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ hash >> 33
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counter_with(range: std::ops::Range<u32>) -> DistinctCounter {
        let mut distinct = DistinctCounter::default();
        range.for_each(|number| distinct.add(format!("user{number}").as_bytes()));
        distinct
    }

    #[test]
    fn counts_small_sets_exactly_and_large_ones_within_five_percent() {
        assert_eq!(counter_with(0..200).count(), 200);
        for size in [1000_u32, 5000, 10_000, 100_000] {
            let count = counter_with(0..size).count();
            assert!(count.abs_diff(u64::from(size)) * 20 <= u64::from(size), "{count} for {size}");
        }
    }

    #[test]
    fn merging_counts_the_union() {
        for (left, right) in [(0..100, 50..150), (0..1000, 10..20), (10..20, 0..1000), (0..5000, 2000..9000)]
        {
            let mut merged_counter = counter_with(left.clone());
            merged_counter.merge(&counter_with(right.clone()));
            assert_eq!(
                merged_counter.count(),
                counter_with(left.start.min(right.start)..left.end.max(right.end)).count()
            );
        }
    }
}
