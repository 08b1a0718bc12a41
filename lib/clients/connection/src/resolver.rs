//! Name resolution with a deadline.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use crate::Address;

/// Resolves an address. A name is looked up on a separate thread, because the system resolver has no deadline.
///
/// # Errors
/// Fails if the name is unknown, or with [`ErrorKind::TimedOut`] at the deadline.
pub fn resolve(address: &Address, deadline: Instant) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = address.host.parse() {
        return Ok(vec![SocketAddr::new(ip, address.port)]);
    }

    let (sender, receiver) = mpsc::channel();
    let address = address.clone();
    thread::Builder::new().spawn(move || {
        let _ = sender.send(address.to_socket_addrs().map(Vec::from_iter));
    })?;

    let time_left = deadline.saturating_duration_since(Instant::now());
    receiver.recv_timeout(time_left).unwrap_or_else(|_| {
        Err(io::Error::new(ErrorKind::TimedOut, "the name service did not answer in time"))
    })
}
