//! Network addresses: a host and a port, as in the authority of a URL (RFC 3986 §3.2).

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::str::FromStr;

/// A host and a port: `10.0.0.11:6443`, `[2001:db8::1]:6443`, `cp1.lan:6443`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// A hostname or an IP address, without brackets.
    pub host: String,
    /// The TCP or UDP port number, never 0.
    pub port: u16,
}

/// Text that is not an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressError(String);

impl AddressError {
    fn new(text: &str) -> Self {
        // A password may precede an `@`.
        Self(text.rsplit_once('@').map_or_else(|| text.to_owned(), |(_, rest)| format!("…@{rest}")))
    }
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` is not HOST:PORT, such as 10.0.0.11:6443 or [2001:db8::1]:6443", self.0)
    }
}

impl std::error::Error for AddressError {}

impl Address {
    /// Splits `HOST` or `HOST:PORT`. An IPv6 address must be in brackets, and is returned without them.
    ///
    /// # Errors
    /// Fails if the host is empty or has characters that delimit a URL's parts, or the port is not in 1 to
    /// 65535.
    pub fn split(text: &str) -> Result<(&str, Option<u16>), AddressError> {
        split(text).ok_or_else(|| AddressError::new(text))
    }

    /// Parses an address whose port is optional. Without a port, an IPv6 address needs no brackets.
    ///
    /// # Errors
    /// As [`Address::split`].
    pub fn with_default_port(text: &str, default_port: u16) -> Result<Self, AddressError> {
        let (host, port) = if is_ipv6(text) { (text, None) } else { Self::split(text)? };
        Ok(Self { host: host.to_owned(), port: port.unwrap_or(default_port) })
    }

    /// Whether `HOST` or `HOST:PORT` is localhost or a loopback address, so that no network carries its traffic.
    pub fn is_local(text: &str) -> bool {
        let Some((host, _)) = split(text) else { return false };
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }
}

fn split(text: &str) -> Option<(&str, Option<u16>)> {
    let (host, rest) = if let Some(bracketed) = text.strip_prefix('[') {
        bracketed.split_once(']').filter(|(host, _)| is_ipv6(host))?
    } else {
        let (host, rest) = text.split_at(text.find(':').unwrap_or(text.len()));
        let is_delimiter = |c: char| c.is_whitespace() || c.is_control() || "/\\?#@[]".contains(c);
        if host.is_empty() || host.contains(is_delimiter) {
            return None;
        }
        (host, rest)
    };

    if rest.is_empty() {
        return Some((host, None));
    }

    let digits = rest.strip_prefix(':').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    Some((host, Some(digits.parse().ok().filter(|port| *port > 0)?)))
}

/// Whether `text` is an IPv6 address, with or without a zone: `fe80::1%eth0`.
fn is_ipv6(text: &str) -> bool {
    let (address, zone) = text.split_once('%').map_or((text, None), |(address, zone)| (address, Some(zone)));
    let is_zone_char = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    address.parse::<Ipv6Addr>().is_ok()
        && zone.is_none_or(|zone| !zone.is_empty() && zone.chars().all(is_zone_char))
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let (host, port) = Self::split(text)?;
        Ok(Self { host: host.to_owned(), port: port.ok_or_else(|| AddressError::new(text))? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl ToSocketAddrs for Address {
    type Iter = std::vec::IntoIter<SocketAddr>;

    fn to_socket_addrs(&self) -> std::io::Result<Self::Iter> {
        (self.host.as_str(), self.port).to_socket_addrs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_what_it_parsed() {
        for text in ["10.0.0.11:6443", "[2001:db8::1]:6443", "[fe80::1%eth0]:623", "cp_1.lan.:65535"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn the_default_port_applies_only_without_a_port() {
        for (text, expected) in [
            ("zabbix.lan", "zabbix.lan:7"),
            ("10.0.0.1:161", "10.0.0.1:161"),
            ("2001:db8::1:161", "[2001:db8::1:161]:7"),
            ("fe80::1%2", "[fe80::1%2]:7"),
            ("[::1]", "[::1]:7"),
            ("[::1]:9", "[::1]:9"),
        ] {
            assert_eq!(Address::with_default_port(text, 7).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn rejects_invalid_addresses() {
        let hosts = ["", ":1", "[::1:6443", "[::1]6443", "[a]:1", "[::1%]:1", "a b:1", "a/b:1", "http://a:1"];
        for text in hosts.into_iter().chain(["a:", "a:0", "a:65536", "a:+1", "a:b:1"]) {
            assert!(Address::with_default_port(text, 7).is_err(), "{text}");
        }
        for text in ["a", "[::1]", "::1:6443"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_error_omits_the_password() {
        let message = "me:hunter2@db.lan:5432".parse::<Address>().unwrap_err().to_string();
        assert!(message.contains("db.lan") && !message.contains("hunter2"), "{message}");
    }

    #[test]
    fn only_loopback_hosts_are_local() {
        for local in ["localhost", "localhost:5000", "127.0.0.1:5000", "127.9.9.9", "[::1]:5000", "[::1]"] {
            assert!(Address::is_local(local), "{local}");
        }
        for remote in
            ["registry.lan", "localhost.lan:5000", "10.0.0.1:5000", "[2001:db8::1]:5000", "127.0.0.1.lan"]
        {
            assert!(!Address::is_local(remote), "{remote}");
        }
    }
}
