//! Chunks that came: who saw no acknowledgement sends the same again.

use std::collections::{HashSet, VecDeque};

use data_encoding::HEXLOWER;
use fluent::Events;
use serde::{Serialize, Serializer};
use sha2::{Digest, Sha512};

/// So many are known. Who sends again does so within minutes.
const MOST: usize = 8192;

/// What tells a chunk from any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Print([u8; 8]);

impl Print {
    /// By its name and by what is in it: some senders call all their chunks the same.
    pub(crate) fn of(chunk: &str, events: &Events) -> Self {
        let content = crc32fast::hash(&events.content);
        let hash = Sha512::new()
            .chain_update(chunk)
            .chain_update([0])
            .chain_update(content.to_be_bytes())
            .chain_update(events.content.len().to_be_bytes())
            .finalize();
        Self(std::array::from_fn(|at| hash[at]))
    }
}

/// The last chunks that came.
#[derive(Debug, Default)]
pub(crate) struct Known {
    order: VecDeque<Print>,
    prints: HashSet<Print>,
}

impl Known {
    /// Remembers a chunk; false if it was known.
    pub(crate) fn add(&mut self, print: Print) -> bool {
        let is_new = self.prints.insert(print);
        if is_new {
            self.order.push_back(print);
            if self.order.len() > MOST
                && let Some(oldest) = self.order.pop_front()
            {
                self.prints.remove(&oldest);
            }
        }
        is_new
    }

    /// All of them.
    fn text(&self) -> String {
        let mut text = String::with_capacity(self.order.len() * 16);
        self.order.iter().for_each(|print| HEXLOWER.encode_append(&print.0, &mut text));
        text
    }

    /// Those an earlier run knew; none if it is no text of ours.
    pub(crate) fn of_text(text: &str) -> Option<Self> {
        let bytes = HEXLOWER.decode(text.as_bytes()).ok()?;
        let mut known = Self::default();
        for print in bytes.chunks(8) {
            known.add(Print(print.try_into().ok()?));
        }
        Some(known)
    }
}

/// For the next run: 16 digits each.
impl Serialize for Known {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn print(chunk: &str, content: &[u8]) -> Print {
        let message = [b"\x92\xa1t\xc4", &[u8::try_from(content.len()).unwrap()][..], content].concat();
        let Ok(fluent::Message::Events(events)) = fluent::Message::parse(&message, 100) else { panic!() };
        Print::of(chunk, &events)
    }

    #[test]
    fn a_chunk_is_known_again_by_the_next_run_too() {
        let mut known = Known::default();
        assert!(known.add(print("a", b"x")));
        let mut next = Known::of_text(&known.text()).unwrap();
        assert!(!next.add(print("a", b"x")));
        assert!(Known::of_text("zz").is_none() && Known::of_text("00").is_none());
    }

    #[test]
    fn another_chunk_of_the_same_name_is_another() {
        let mut known = Known::default();
        assert!(known.add(print("a", b"x")) && known.add(print("a", b"y")) && known.add(print("b", b"x")));
    }

    #[test]
    fn the_oldest_are_forgotten() {
        let mut known = Known::default();
        for number in 0..=MOST as u64 {
            assert!(known.add(Print(number.to_be_bytes())));
        }
        assert_eq!((known.order.len(), known.prints.len()), (MOST, MOST));
        assert!(known.add(Print([0; 8])) && !known.add(Print((MOST as u64).to_be_bytes())));
    }
}
