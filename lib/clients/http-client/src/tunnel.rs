//! Finds out why a proxy refuses a tunnel.
//!
//! reqwest drops the status of a failed `CONNECT`. It tells a forbidden server, which a retry cannot reach, from
//! one that is down.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use connection::{Address, ProxyUrl};

/// The time limit for the repeated request. A proxy applies its rules at once.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Repeats the `CONNECT` request (RFC 9110 §9.3.6), and returns its status if it is refused again.
pub(crate) fn refusal_status(proxy: &ProxyUrl, server: &Address, deadline: Instant) -> Option<u16> {
    if proxy.scheme() != "http" {
        return None;
    }

    let deadline = deadline.min(Instant::now() + TIMEOUT);
    let time_left = || deadline.saturating_duration_since(Instant::now());
    let addresses = connection::resolve(proxy.address(), deadline).ok()?;
    let mut socket =
        addresses.iter().find_map(|address| TcpStream::connect_timeout(address, time_left()).ok())?;
    let login = proxy.authorization().map_or_default(|value| format!("Proxy-Authorization: {value}\r\n"));
    socket
        .write_all(format!("CONNECT {server} HTTP/1.1\r\nHost: {server}\r\n{login}\r\n").as_bytes())
        .ok()?;

    socket.set_read_timeout(Some(time_left())).ok()?;
    let mut start = [0; "HTTP/1.1 200".len()];
    socket.read_exact(&mut start).ok()?;
    let (_, status) = std::str::from_utf8(&start).ok()?.strip_prefix("HTTP/")?.split_once(' ')?;
    status.parse().ok().filter(|status| *status >= 300)
}
