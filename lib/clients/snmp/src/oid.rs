//! Object identifiers (OIDs): parsing, formatting and BER encoding.

use std::fmt;
use std::str::FromStr;

use crate::ber::{self, Reader};
use crate::{Error, Result};

/// The maximum number of sub-identifiers (arcs) in an OID (RFC 3416).
const MAX_ARCS: usize = 128;

/// An object identifier, such as `1.3.6.1.2.1.1.3.0`. Names a variable or a subtree.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Oid(Vec<u32>);

impl Oid {
    /// Returns the sub-identifiers.
    pub fn arcs(&self) -> &[u32] {
        &self.0
    }

    /// Returns the arcs that follow `prefix`, or `None` if this OID is not in that subtree. With a table
    /// column as the prefix, the result is the row index.
    pub fn strip_prefix(&self, prefix: &Self) -> Option<&[u32]> {
        self.0.strip_prefix(prefix.0.as_slice())
    }

    /// Returns this OID with more arcs appended.
    #[must_use]
    pub fn join(&self, suffix: &[u32]) -> Self {
        Self([self.arcs(), suffix].concat())
    }

    pub(crate) fn decode(value: &Reader) -> Result<Self> {
        let mut arcs = Vec::with_capacity(16);
        let mut arc = 0_u64;
        let bytes = value.bytes();
        for byte in bytes {
            arc = arc << 7 | u64::from(byte & 0x7f);
            if byte & 0x80 != 0 {
                if arc > u64::from(u32::MAX) {
                    return Err(Error("an object identifier has a number that is too large"));
                }
                continue;
            }
            if arcs.is_empty() {
                // BER packs the first two arcs into one number.
                let first_arc = (arc / 40).min(2);
                arcs.push(u32::try_from(first_arc).unwrap_or_default());
                arc -= first_arc * 40;
            }

            let arc_u32 = u32::try_from(arc);
            arcs.push(arc_u32.map_err(|_| Error("an object identifier has a number that is too large"))?);
            arc = 0;
        }

        if bytes.is_empty() {
            // Treat empty content as 0.0, the usual encoding of a null OID.
            return Ok(Self(vec![0, 0]));
        }
        if bytes.last().is_some_and(|last| last & 0x80 != 0) || arcs.len() > MAX_ARCS {
            return Err(Error("an object identifier is cut off or too long"));
        }
        Ok(Self(arcs))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.0.len() + 8);
        let (packed_first_arcs, remaining_arcs) = match self.0.as_slice() {
            [first, second, remaining_arcs @ ..] => {
                (u64::from(*first) * 40 + u64::from(*second), remaining_arcs)
            }
            [first] => (u64::from(*first) * 40, &[][..]),
            [] => (0, &[][..]),
        };

        // Each number is written in groups of 7 bits, highest first. All but the last have the continuation bit.
        for arc in [packed_first_arcs].into_iter().chain(remaining_arcs.iter().map(|arc| u64::from(*arc))) {
            let groups = (1..5).take_while(|group| arc >> (7 * group) != 0).count();
            for group in (0..=groups).rev() {
                let continuation_bit = if group > 0 { 0x80 } else { 0 };
                bytes.push(u8::try_from(arc >> (7 * group) & 0x7f).unwrap_or_default() | continuation_bit);
            }
        }
        ber::encode(ber::OID, &[&bytes])
    }
}

impl fmt::Display for Oid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, arc) in self.0.iter().enumerate() {
            write!(f, "{}{arc}", if i > 0 { "." } else { "" })?;
        }
        Ok(())
    }
}

/// Parses dotted decimal notation, with an optional leading dot.
impl FromStr for Oid {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let arcs = text.trim_prefix('.').split('.').map(|arc| {
            let is_digits = arc.bytes().all(|byte| byte.is_ascii_digit());
            if is_digits { arc.parse().ok() } else { None }
        });
        let arcs = arcs.collect::<Option<Vec<u32>>>();
        // The first arc is 0, 1 or 2. After 0 or 1, the second is below 40, so that BER can pack the two.
        let is_valid = |n: &Vec<u32>| {
            n.len() <= MAX_ARCS && n[0] <= 2 && (n[0] == 2 || n.get(1).is_none_or(|&n| n < 40))
        };
        arcs.filter(is_valid).map(Self).ok_or_else(|| {
            let excerpt: String = text.chars().take(64).collect();
            format!("`{excerpt}` is not an object identifier: use its numbers, such as 1.3.6.1.2.1.1")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn rejects_symbolic_names_and_out_of_range_arcs() {
        for invalid_oid in ["", ".", "1..3", "sysUpTime", "1.3.6.4294967296", "3.1", "1.40", "1.+3", " 1.3"] {
            assert!(invalid_oid.parse::<Oid>().is_err(), "{invalid_oid}");
        }
        assert_eq!(".1.3.6".parse::<Oid>().unwrap().to_string(), "1.3.6");
    }

    #[test]
    fn strip_prefix_compares_whole_arcs() {
        let oid = |text: &str| text.parse::<Oid>().unwrap();
        assert_eq!(oid("1.3.6.10").strip_prefix(&oid("1.3.6")), Some(&[10][..]));
        assert_eq!(oid("1.3.61").strip_prefix(&oid("1.3.6")), None);
    }

    proptest! {
        #[test]
        fn oids_round_trip(top in 0_u32..3, second in 0_u32..40, rest in prop::collection::vec(any::<u32>(), 0..100)) {
            let oid = Oid([vec![top, second], rest].concat());
            let bytes = oid.encode();
            prop_assert_eq!(Oid::decode(&Reader::new(&bytes).read_tagged(ber::OID).unwrap()), Ok(oid.clone()));
            prop_assert_eq!(oid.to_string().parse::<Oid>(), Ok(oid));
        }
    }
}
