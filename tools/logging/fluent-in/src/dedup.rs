//! Detects duplicate chunks, which a sender repeats when it misses an acknowledgement.

use std::collections::{HashSet, VecDeque};

use data_encoding::HEXLOWER;
use log_formats::fluent::Events;
use serde::{Serialize, Serializer};
use sha2::{Digest, Sha512};

/// Number of chunks that are remembered. A sender retries within minutes.
const MAX_RECENT_CHUNKS: usize = 8192;

/// A hash that identifies a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Fingerprint([u8; 8]);

impl Fingerprint {
    /// Hashes both the chunk ID and the content, because some senders use the same ID for all chunks.
    pub(crate) fn new(chunk_id: &str, events: &Events) -> Self {
        let content_crc = crc32fast::hash(&events.encoded_events);
        let hash = Sha512::new()
            .chain_update(chunk_id)
            .chain_update([0])
            .chain_update(content_crc.to_be_bytes())
            .chain_update(events.encoded_events.len().to_be_bytes())
            .finalize();
        Self(std::array::from_fn(|i| hash[i]))
    }
}

/// The fingerprints of the most recently received chunks.
#[derive(Debug, Default)]
pub(crate) struct RecentChunks {
    insertion_order: VecDeque<Fingerprint>,
    fingerprints: HashSet<Fingerprint>,
}

impl RecentChunks {
    /// Remembers a chunk. Returns false if it is a duplicate.
    pub(crate) fn insert(&mut self, fingerprint: Fingerprint) -> bool {
        let is_new = self.fingerprints.insert(fingerprint);
        if is_new {
            self.insertion_order.push_back(fingerprint);
            if self.insertion_order.len() > MAX_RECENT_CHUNKS
                && let Some(oldest) = self.insertion_order.pop_front()
            {
                self.fingerprints.remove(&oldest);
            }
        }
        is_new
    }

    /// Encodes all fingerprints as one hex string, oldest first.
    fn to_hex(&self) -> String {
        let mut hex = String::with_capacity(self.insertion_order.len() * 16);
        for fingerprint in &self.insertion_order {
            HEXLOWER.encode_append(&fingerprint.0, &mut hex);
        }
        hex
    }

    /// Decodes the output of [`Self::to_hex`] from an earlier run. Returns `None` if the text is malformed.
    pub(crate) fn from_hex(text: &str) -> Option<Self> {
        let bytes = HEXLOWER.decode(text.as_bytes()).ok()?;
        let mut recent_chunks = Self::default();
        for fingerprint in bytes.chunks(8) {
            recent_chunks.insert(Fingerprint(fingerprint.try_into().ok()?));
        }
        Some(recent_chunks)
    }
}

/// Serializes to the form in the state file: 16 hex digits for each chunk.
impl Serialize for RecentChunks {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_hex())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(chunk_id: &str, content: &[u8]) -> Fingerprint {
        let message = [b"\x92\xa1t\xc4", &[u8::try_from(content.len()).unwrap()][..], content].concat();
        let Ok(log_formats::fluent::Message::Events(events)) =
            log_formats::fluent::Message::parse(&message, 100)
        else {
            panic!()
        };
        Fingerprint::new(chunk_id, &events)
    }

    #[test]
    fn detects_a_duplicate_chunk_after_a_restart() {
        let mut recent_chunks = RecentChunks::default();
        assert!(recent_chunks.insert(fingerprint("a", b"x")));
        let mut restored_chunks = RecentChunks::from_hex(&recent_chunks.to_hex()).unwrap();
        assert!(!restored_chunks.insert(fingerprint("a", b"x")));
        assert!(RecentChunks::from_hex("zz").is_none() && RecentChunks::from_hex("00").is_none());
    }

    #[test]
    fn same_chunk_id_with_different_content_is_not_a_duplicate() {
        let mut recent_chunks = RecentChunks::default();
        assert!(
            recent_chunks.insert(fingerprint("a", b"x"))
                && recent_chunks.insert(fingerprint("a", b"y"))
                && recent_chunks.insert(fingerprint("b", b"x"))
        );
    }

    #[test]
    fn evicts_the_oldest_chunks() {
        let mut recent_chunks = RecentChunks::default();
        for number in 0..=MAX_RECENT_CHUNKS as u64 {
            assert!(recent_chunks.insert(Fingerprint(number.to_be_bytes())));
        }

        assert_eq!(
            (recent_chunks.insertion_order.len(), recent_chunks.fingerprints.len()),
            (MAX_RECENT_CHUNKS, MAX_RECENT_CHUNKS)
        );
        assert!(
            recent_chunks.insert(Fingerprint([0; 8]))
                && !recent_chunks.insert(Fingerprint((MAX_RECENT_CHUNKS as u64).to_be_bytes()))
        );
    }
}
