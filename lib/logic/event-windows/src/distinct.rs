//! Counts distinct values exactly, by the set of their 128-bit digests.

mod sketch;

use std::collections::HashSet;

use foldhash::fast::RandomState;
use sha2::{Digest as _, Sha256};

use self::sketch::Sketch;
use crate::codec::{DecodeError, Reader, Writer};

/// The stored form starts with one of these tags, or with the number of its 64-bit hashes.
const SKETCH_TAG: u64 = u64::MAX;
const DIGESTS_TAG: u64 = u64::MAX - 1;

/// The memory of a value: its slot in a half-full hash table.
const VALUE_BYTES: usize = 2 * size_of::<Digest>();

/// Identifies a value by two independent hashes. Windows that release 0.3 opened have only the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Digest {
    hash: u64,
    check: u64,
}

impl Digest {
    fn new(value: &[u8]) -> Self {
        let check = Sha256::digest(value).first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
        Self { hash: hash(value), check }
    }
}

/// A set of values. A merge has the form of its less precise side.
#[derive(Clone, Debug)]
pub(crate) enum DistinctCounter {
    /// The form of every new set.
    Digests(HashSet<Digest, RandomState>),
    /// A small set that release 0.3 stored.
    Hashes(HashSet<u64, RandomState>),
    /// A large set that release 0.3 stored. Its count stays an estimate.
    Sketch(Sketch),
}

impl Default for DistinctCounter {
    fn default() -> Self {
        Self::Digests(HashSet::default())
    }
}

impl DistinctCounter {
    /// Adds a value, and returns the bytes by which [`Self::memory_bytes`] has grown.
    pub(crate) fn add(&mut self, value: &[u8]) -> usize {
        let bytes_before = self.memory_bytes();
        self.insert(Digest::new(value));
        self.memory_bytes() - bytes_before
    }

    fn insert(&mut self, digest: Digest) {
        match self {
            Self::Digests(digests) => _ = digests.insert(digest),
            Self::Hashes(hashes) => _ = hashes.insert(digest.hash),
            Self::Sketch(sketch) => sketch.insert(digest.hash),
        }
    }

    /// Adds the values of another set, in time proportional to the smaller set if both hold digests.
    pub(crate) fn merge(&mut self, other: Self) {
        match (&mut *self, other) {
            (Self::Digests(digests), Self::Digests(mut others)) => {
                if others.len() > digests.len() {
                    std::mem::swap(digests, &mut others);
                }
                digests.extend(others);
            }
            (_, Self::Digests(digests)) => digests.into_iter().for_each(|digest| self.insert(digest)),
            (Self::Hashes(hashes), Self::Hashes(others)) => hashes.extend(others),
            (Self::Sketch(sketch), Self::Hashes(hashes)) => {
                for hash in hashes {
                    sketch.insert(hash);
                }
            }
            (Self::Sketch(sketch), Self::Sketch(other)) => sketch.merge(&other),
            (_, less_precise) => {
                let more_precise = std::mem::replace(self, less_precise);
                self.merge(more_precise);
            }
        }
    }

    /// Keeps at most `max_values`, and returns the others in sets of at most that size.
    pub(crate) fn split_off(&mut self, max_values: usize) -> Vec<Self> {
        let Self::Digests(digests) = self else { return Vec::new() };
        let all_digests: Vec<_> = digests.drain().collect();
        let mut chunks = all_digests.chunks(max_values.max(1));

        digests.extend(chunks.next().unwrap_or_default());
        chunks.map(|chunk| Self::Digests(chunk.iter().copied().collect())).collect()
    }

    pub(crate) fn count(&self) -> u64 {
        match self {
            Self::Digests(digests) => digests.len() as u64,
            Self::Hashes(hashes) => hashes.len() as u64,
            Self::Sketch(sketch) => sketch.estimate(),
        }
    }

    /// Estimates the memory that grows with the number of values.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Digests(digests) => digests.len() * VALUE_BYTES,
            Self::Hashes(hashes) => hashes.len() * VALUE_BYTES,
            Self::Sketch(_) => 0,
        }
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        match self {
            Self::Digests(digests) => {
                writer.write_u64(DIGESTS_TAG);
                writer.write_length(digests.len());
                for digest in digests {
                    writer.write_u64(digest.hash);
                    writer.write_u64(digest.check);
                }
            }
            Self::Hashes(hashes) => {
                writer.write_length(hashes.len());
                for hash in hashes {
                    writer.write_u64(*hash);
                }
            }
            Self::Sketch(sketch) => {
                writer.write_u64(SKETCH_TAG);
                sketch.save(writer);
            }
        }
    }

    pub(crate) fn restore(reader: &mut Reader) -> Result<Self, DecodeError> {
        match reader.read_u64()? {
            SKETCH_TAG => Sketch::restore(reader).map(Self::Sketch),
            DIGESTS_TAG => {
                let mut digests = HashSet::default();
                for _ in 0..reader.read_u64()? {
                    digests.insert(Digest { hash: reader.read_u64()?, check: reader.read_u64()? });
                }
                Ok(Self::Digests(digests))
            }
            0 => Ok(Self::default()),
            count => (0..count).map(|_| reader.read_u64()).collect::<Result<_, _>>().map(Self::Hashes),
        }
    }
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
    use std::ops::Range;

    use super::*;

    fn add_users(mut counter: DistinctCounter, users: Range<u32>) -> DistinctCounter {
        for number in users {
            counter.add(format!("user{number}").as_bytes());
        }
        counter
    }

    fn users(users: Range<u32>) -> DistinctCounter {
        add_users(DistinctCounter::default(), users)
    }

    fn reopen(counter: &DistinctCounter) -> DistinctCounter {
        let mut writer = Writer::default();
        counter.save(&mut writer);
        DistinctCounter::restore(&mut Reader(&writer.0)).unwrap()
    }

    /// Returns the counts of both orders of a merge.
    fn merged_counts(left: &DistinctCounter, right: &DistinctCounter) -> [u64; 2] {
        [(left, right), (right, left)].map(|(target, other)| {
            let mut merged = reopen(target);
            merged.merge(reopen(other));
            reopen(&merged).count()
        })
    }

    #[test]
    fn counts_sets_and_their_unions_exactly() {
        assert_eq!(users(0..300).count(), 300);
        assert_eq!(merged_counts(&users(0..5000), &users(2000..10_000)), [10_000; 2]);
        assert_eq!(merged_counts(&users(0..1000), &users(10..20)), [1000; 2]);
    }

    #[test]
    fn chunks_of_a_set_merge_into_it() {
        let mut counter = users(0..1000);
        let chunks = counter.split_off(300);
        assert_eq!(counter.count(), 300);
        assert_eq!(chunks.iter().map(DistinctCounter::count).collect::<Vec<_>>(), [300, 300, 100]);

        for chunk in chunks {
            counter.merge(chunk);
        }
        assert_eq!(add_users(counter, 0..1000).count(), 1000);
    }

    #[test]
    fn stored_hashes_continue_exactly() {
        let stored = add_users(DistinctCounter::Hashes(HashSet::default()), 0..200);
        assert_eq!(merged_counts(&stored, &users(100..10_000)), [10_000; 2]);
    }

    #[test]
    fn a_stored_sketch_continues_as_an_estimate() {
        let mut empty_registers = Writer::default();
        empty_registers.write_u64(SKETCH_TAG);
        empty_registers.write_bytes(&[0; 4096]);

        let stored = add_users(DistinctCounter::restore(&mut Reader(&empty_registers.0)).unwrap(), 0..5000);

        let hashes = add_users(DistinctCounter::Hashes(HashSet::default()), 2000..10_000);
        for other in [users(2000..10_000), hashes] {
            for count in merged_counts(&stored, &other) {
                assert!(count.abs_diff(10_000) <= 500, "{count}");
            }
        }
    }
}
