//! Tells rows apart after only one of them is still at hand.

use std::fmt;
use std::str::FromStr;

use message::change::json_text;
use sha2::{Digest, Sha256};

/// Hashes of a row that do not depend on the order of its fields. The text form is stored: `NAMES.VALUES`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowDigest {
    names: u32,
    values: u32,
}

impl RowDigest {
    pub(crate) fn new(json: &str) -> Self {
        let mut digest = Self::default();
        let _ = ndjson::for_each_field(json.as_bytes(), |name, value| {
            let name = name.decode();
            digest.names ^= hash(&name);
            digest.values ^= hash(&format!("{name}:{}", json_text(value)));
        });
        digest
    }

    /// Whether the rows surely differ. Those with other fields cannot be compared.
    pub(crate) fn differs_from(self, other: Self) -> bool {
        self.names == other.names && self.values != other.values
    }
}

fn hash(text: &str) -> u32 {
    let hash = Sha256::digest(text);
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}

impl fmt::Display for RowDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{:x}", self.names, self.values)
    }
}

impl FromStr for RowDigest {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (names, values) = text.split_once('.').ok_or(())?;
        let parse = |digits| u32::from_str_radix(digits, 16).map_err(drop);
        Ok(Self { names: parse(names)?, values: parse(values)? })
    }
}
