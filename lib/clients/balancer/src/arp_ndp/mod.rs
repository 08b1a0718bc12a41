//! Finds the hosts that hold an IP address, using local interfaces, ARP and NDP.
//!
//! [`find_local`] looks an address up on this host's interfaces. [`holders`] probes a link several times, as
//! [`ProbeOptions`] specifies: with ARP (RFC 826, probes as in RFC 5227) for IPv4 and with neighbour
//! solicitations (RFC 4861) for IPv6. It returns the distinct [`Mac`] addresses that reply; more than one
//! means a duplicate address. The kernel does not reply to its own probes, so this host is added if one of
//! its interfaces has the address.
//!
//! ```
//! let here = balancer::arp_ndp::find_local("127.0.0.1".parse().unwrap()).unwrap().unwrap();
//! assert_eq!((here.interface.as_str(), here.prefix), ("lo", 8));
//! ```

pub mod frame;
mod interface;
mod mac;
mod probe;

pub use interface::{LocalAddress, find_local, interface_for, local_addresses, local_macs, remove_address};
pub use mac::Mac;
pub use probe::{ProbeOptions, holders, probe_all};

use std::io;

use fault::{Fault, FaultKind};

/// An error from probing a link, or from reading or changing local addresses.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The interface does not exist on this host.
    #[error("{0}: no such interface")]
    NoInterface(String),
    /// The interface has no Ethernet address, so it cannot send probes.
    #[error("{0}: not an Ethernet interface")]
    NotEthernet(String),
    /// The interface is down.
    #[error("{0}: the interface is down")]
    Down(String),
    /// Packet sockets need `CAP_NET_RAW`.
    #[error("no raw socket: permission denied")]
    NotPermitted,
    /// A system call failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// `ip` could not be run.
    #[error(transparent)]
    Process(#[from] process::Error),
    /// `ip` exited with an error.
    #[error("ip address: {0}")]
    IpFailed(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::NoInterface(_) | Self::NotEthernet(_) => FaultKind::Invalid,
            Self::Down(_) | Self::NotPermitted | Self::Io(_) | Self::IpFailed(_) => FaultKind::Unavailable,
            Self::Process(error) => error.kind(),
        }
    }
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;
