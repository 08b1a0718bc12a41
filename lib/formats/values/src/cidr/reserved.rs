//! Special-purpose address ranges, such as loopback, link-local and multicast.

use crate::cidr::Cidr;

/// A special-purpose address range that a cluster network should not overlap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservedRange {
    /// The network of the range.
    pub cidr: Cidr,
    /// The purpose of the range, such as `loopback`.
    pub purpose: &'static str,
    /// Whether a cluster still works if its network overlaps the range.
    pub is_overlap_tolerable: bool,
    /// The RFC or documentation that reserves the range.
    pub reference: &'static str,
}

const RESERVED_RANGES: [(&str, &str, bool, &str); 10] = [
    ("0.0.0.0/8", "this host", false, "RFC 6890"),
    ("127.0.0.0/8", "loopback", false, "RFC 6890"),
    ("169.254.0.0/16", "link-local", false, "RFC 3927"),
    ("224.0.0.0/3", "multicast and reserved", false, "RFC 6890"),
    // Docker assigns this range to the docker0 bridge.
    ("172.17.0.0/16", "docker0", true, "dockerd: default bridge network"),
    ("192.0.2.0/24", "documentation", true, "RFC 5737"),
    ("::/127", "unspecified and loopback", false, "RFC 4291"),
    ("fe80::/10", "link-local", false, "RFC 4291"),
    ("ff00::/8", "multicast", false, "RFC 4291"),
    ("2001:db8::/32", "documentation", true, "RFC 3849"),
];

/// Returns all reserved ranges.
pub fn reserved_ranges() -> impl Iterator<Item = ReservedRange> {
    RESERVED_RANGES.into_iter().filter_map(|(range, purpose, is_overlap_tolerable, reference)| {
        Some(ReservedRange { cidr: range.parse().ok()?, purpose, is_overlap_tolerable, reference })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reserved_range_parses() {
        assert_eq!(reserved_ranges().count(), RESERVED_RANGES.len());
    }
}
