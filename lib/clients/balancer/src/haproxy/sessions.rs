//! Parses the output of `show sess`, which has one session per line.
//!
//! ```text
//! 0x55d0c8a4e0a0: proto=tcpv4 src=10.77.0.254:40112 fe=apiserver be=apiservers srv=cp1 ts=00 age=1m3s …
//! ```

use std::net::{IpAddr, SocketAddr};

/// The session of a TCP client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// The identifier that `shutdown session` takes.
    pub id: String,
    /// The client's address.
    pub client: SocketAddr,
    /// Whether the session has existed for two seconds or more.
    pub is_long_lived: bool,
}

/// Parses the response to `show sess`. Sessions on Unix sockets are left out.
pub fn parse(response: &str) -> Vec<Session> {
    response.lines().filter_map(parse_row).collect()
}

fn parse_row(line: &str) -> Option<Session> {
    let (id, fields) = line.split_once(": ")?;
    let field = |name: &str| fields.split(' ').find_map(|field| field.strip_prefix(name));
    // IPv6 addresses have no brackets.
    let (address, port) = field("src=")?.rsplit_once(':')?;
    let client = SocketAddr::new(address.parse::<IpAddr>().ok()?.to_canonical(), port.parse().ok()?);
    Some(Session { id: id.to_owned(), client, is_long_lived: !matches!(field("age=")?, "0s" | "1s") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_clients_of_both_families_and_skips_the_runtime_socket() {
        let sessions = parse(
            "0x1a: proto=tcpv4 src=10.0.0.9:4000 fe=f be=b srv=s ts=00 epoch=0 age=1m3s calls=4\n\
             0x2b: proto=tcpv6 src=fd00::9:4001 fe=f be=b srv=s ts=00 epoch=0 age=0s calls=2\n\
             0x3c: proto=unix_stream src=unix:1 fe=GLOBAL be=<NONE> srv=<none> ts=00 age=0s\n\n",
        );
        let rows: Vec<_> =
            sessions.iter().map(|row| format!("{} {} {}", row.id, row.client, row.is_long_lived)).collect();
        assert_eq!(rows, ["0x1a 10.0.0.9:4000 true", "0x2b [fd00::9]:4001 false"]);
    }
}
