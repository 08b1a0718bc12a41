//! The network type [`Cidr`], its parse errors, and IP address families.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use fault::{Fault, FaultKind};
use ipnet::IpNet;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An error from parsing a network in CIDR notation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input is an address without a prefix length.
    #[error("{text} lacks a prefix length, such as {text}/{}", if text.contains(':') { 64 } else { 24 })]
    MissingPrefix {
        /// The rejected input.
        text: String,
    },
    /// The input is not an address followed by a valid prefix length.
    #[error("{text:?} is not a network in CIDR notation, such as 10.0.0.0/24 or fd00::/64")]
    Syntax {
        /// The first 64 characters of the rejected input.
        text: String,
    },
    /// The address has bits set after the prefix.
    #[error("{text} has host bits set: the network is {network}")]
    HostBits {
        /// The rejected input.
        text: String,
        /// The network that contains the address.
        network: Cidr,
    },
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// An IP address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Family {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

impl Family {
    /// Returns the family of an address.
    pub fn from_address(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// Returns the length of an address in bits.
    pub fn bits(self) -> u8 {
        match self {
            Self::V4 => 32,
            Self::V6 => 128,
        }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        })
    }
}

/// Returns the distinct families of the addresses, IPv4 first.
pub fn families(addresses: impl IntoIterator<Item = IpAddr>) -> Vec<Family> {
    let mut families: Vec<_> = addresses.into_iter().map(Family::from_address).collect();
    families.sort_unstable();
    families.dedup();
    families
}

/// A network: an address whose host bits are all zero, and a prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Cidr(IpNet);

impl Cidr {
    /// Returns the network of length `prefix` that contains `address`, or `None` if `prefix` is too long for
    /// the address family.
    pub fn enclosing(address: IpAddr, prefix: u8) -> Option<Self> {
        IpNet::new(address, prefix).ok().map(|net| Self(net.trunc()))
    }

    /// Returns the first address (the network address).
    pub fn address(&self) -> IpAddr {
        self.0.network()
    }

    /// Returns the last address, which in IPv4 is the broadcast address.
    pub fn last_address(&self) -> IpAddr {
        self.0.broadcast()
    }

    /// Returns the prefix length in bits.
    pub fn prefix(&self) -> u8 {
        self.0.prefix_len()
    }

    /// Returns the address family.
    pub fn family(&self) -> Family {
        Family::from_address(self.address())
    }

    /// Returns the number of address bits after the prefix.
    pub fn host_bits(&self) -> u8 {
        self.family().bits() - self.prefix()
    }

    /// Returns the number of addresses, including the first and the last. Saturates at `u128::MAX` for
    /// `::/0`.
    pub fn address_count(&self) -> u128 {
        1_u128.checked_shl(self.host_bits().into()).unwrap_or(u128::MAX)
    }

    /// Returns the number of subnets of length `prefix`, or 0 if `prefix` is shorter than this network's or
    /// too long for the family.
    pub fn subnet_count(&self, prefix: u8) -> u128 {
        match prefix.checked_sub(self.prefix()) {
            Some(bits) if prefix <= self.family().bits() => {
                1_u128.checked_shl(bits.into()).unwrap_or(u128::MAX)
            }
            _ => 0,
        }
    }

    /// Whether the network contains `address`.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// Whether the network contains all of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    /// Whether the two networks share an address. Networks are either nested or disjoint, so one then covers
    /// the other.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.covers(other) || other.covers(self)
    }

    /// Whether the network is entirely inside a private range (RFC 1918 or RFC 4193).
    pub fn is_private(&self) -> bool {
        ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"]
            .iter()
            .filter_map(|range| range.parse::<Self>().ok())
            .any(|range| range.covers(self))
    }
}

impl FromStr for Cidr {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let net = text.parse::<IpNet>().map_err(|_| match text.parse::<IpAddr>() {
            Ok(_) => Error::MissingPrefix { text: text.to_owned() },
            Err(_) => Error::Syntax { text: text.chars().take(64).collect() },
        })?;
        let network = Self(net.trunc());
        if network.0 == net { Ok(network) } else { Err(Error::HostBits { text: text.to_owned(), network }) }
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Cidr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Cidr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn cidr(text: &str) -> Cidr {
        text.parse().unwrap()
    }

    #[test]
    fn rejects_host_bits_and_names_the_network() {
        let error = "10.0.0.1/24".parse::<Cidr>().unwrap_err();
        assert_eq!(error, Error::HostBits { text: "10.0.0.1/24".into(), network: cidr("10.0.0.0/24") });
        assert!("fd00::1/64".parse::<Cidr>().is_err());
        assert_eq!(cidr("10.0.0.1/32").address_count(), 1);
    }

    #[test]
    fn rejects_a_missing_prefix_and_invalid_syntax() {
        assert_eq!(
            "10.0.0.0".parse::<Cidr>().unwrap_err().to_string(),
            "10.0.0.0 lacks a prefix length, such as 10.0.0.0/24"
        );
        for text in ["", "/", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0/24", "a/24", "fd00::/129", " 10.0.0.0/8"]
        {
            assert!(matches!(text.parse::<Cidr>(), Err(Error::Syntax { .. })), "{text}");
        }
    }

    #[test]
    fn networks_of_different_families_never_overlap() {
        assert!(!cidr("0.0.0.0/0").overlaps(&cidr("::/0")));
    }

    #[test]
    fn counts_addresses_and_subnets_at_the_boundaries() {
        assert_eq!(cidr("0.0.0.0/0").address_count(), 1 << 32);
        assert_eq!(cidr("::/0").address_count(), u128::MAX);
        assert_eq!(cidr("10.244.0.0/16").subnet_count(26), 1024);
        assert_eq!(cidr("10.244.0.0/24").subnet_count(16), 0);
        assert_eq!(cidr("10.244.0.0/24").subnet_count(33), 0);
        assert_eq!(cidr("::/0").subnet_count(128), u128::MAX);
    }

    #[test]
    fn is_private_only_inside_a_private_range() {
        assert!(cidr("172.31.0.0/16").is_private());
        assert!(cidr("fd00:1::/48").is_private());
        assert!(!cidr("172.0.0.0/8").is_private());
        assert!(!cidr("172.168.0.0/12".replace("168", "160").as_str()).is_private());
    }

    proptest! {
        #[test]
        fn overlap_agrees_with_comparing_first_and_last_addresses(a: u32, a_prefix in 0_u8..=32, b: u32, b_prefix in 0_u8..=32) {
            let a = Cidr::enclosing(IpAddr::V4(a.into()), a_prefix).unwrap();
            let b = Cidr::enclosing(IpAddr::V4(b.into()), b_prefix).unwrap();
            let ranges_intersect = a.address() <= b.last_address() && b.address() <= a.last_address();
            prop_assert_eq!(a.overlaps(&b), ranges_intersect);
            prop_assert_eq!(a.to_string().parse::<Cidr>().unwrap(), a);
        }

        #[test]
        fn parsing_never_panics(text in ".{0,60}") {
            let _ = text.parse::<Cidr>();
        }
    }
}
