//! Probes a link for the holders of IP addresses, using packet sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU32;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{LinkAddr, MsgFlags, bind, recvfrom, send};
use rustix::net::{AddressFamily, Protocol, SocketFlags, SocketType, socket_with};

use crate::arp_ndp::{Error, Mac, Result, frame, interface};

/// The number of probes to send and the time to wait for replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeOptions {
    /// The number of probes per address. Repeating them keeps a lost frame from hiding a holder.
    pub rounds: u32,
    /// The time between two probes, and the wait after the last one.
    pub interval: Duration,
    /// Probing stops early once one address has this many holders.
    pub max_holders: usize,
}

/// Sends three probes 100 ms apart and collects all replies.
impl Default for ProbeOptions {
    fn default() -> Self {
        Self { rounds: 3, interval: Duration::from_millis(100), max_holders: usize::MAX }
    }
}

/// Returns the distinct, sorted MAC addresses that hold `address` on the link of `interface`, including this
/// host. Blocks for all rounds unless [`ProbeOptions::max_holders`] is reached.
///
/// # Errors
/// Fails if the interface does not exist, is not Ethernet or is down, or if packet sockets are not permitted.
pub fn holders(interface: &str, address: IpAddr, options: &ProbeOptions) -> Result<Vec<Mac>> {
    Ok(probe_all(interface, &[address], options)?.remove(&address).unwrap_or_default())
}

/// Like [`holders`], but probes several addresses at once. An address without a holder maps to an empty list.
///
/// # Errors
/// Fails in the same cases as [`holders`].
pub fn probe_all(
    interface: &str,
    addresses: &[IpAddr],
    options: &ProbeOptions,
) -> Result<BTreeMap<IpAddr, Vec<Mac>>> {
    let (link, mac) = interface::link_address(interface)?;
    let targets = BTreeSet::from_iter(addresses);
    let mut holders: BTreeMap<_, BTreeSet<Mac>> =
        addresses.iter().map(|address| (*address, BTreeSet::new())).collect();
    let local_addresses = interface::local_addresses()?;
    for local in &local_addresses {
        if let Some(macs) = holders.get_mut(&local.address) {
            macs.insert(mac);
        }
    }

    let source = choose_source_address(&local_addresses, interface, &targets);
    let probes: Vec<(u16, Vec<u8>)> = targets
        .iter()
        .map(|address| match address {
            IpAddr::V4(target) => (frame::ETHERTYPE_ARP, frame::arp_probe(mac, *target)),
            IpAddr::V6(target) => (frame::ETHERTYPE_IPV6, frame::ndp_solicit(mac, source, *target)),
        })
        .collect();

    let ethertypes: BTreeSet<u16> = probes.iter().map(|(ethertype, _)| *ethertype).collect();
    let to_error = |errno| errno_to_error(interface, errno);
    let sockets = ethertypes
        .into_iter()
        .map(|ethertype| {
            open_packet_socket(ethertype, &link).map(|socket| (ethertype, socket)).map_err(to_error)
        })
        .collect::<Result<Vec<_>>>()?;

    let mut on_frame = |frame: &[u8]| {
        if let Some((address, mac)) = frame::parse_claim(frame)
            && let Some(macs) = holders.get_mut(&address)
        {
            macs.insert(mac);
            return macs.len() >= options.max_holders;
        }
        false
    };

    for _ in 0..options.rounds {
        for (ethertype, probe) in &probes {
            let socket = sockets.iter().find(|(socket_type, _)| socket_type == ethertype);
            let send_result = socket.map(|(_, socket)| send(socket.as_raw_fd(), probe, MsgFlags::empty()));
            send_result.transpose().map_err(to_error)?;
        }
        if receive_frames(&sockets, link.ifindex(), Instant::now() + options.interval, &mut on_frame)
            .map_err(to_error)?
        {
            break;
        }
    }

    Ok(holders.into_iter().map(|(address, macs)| (address, macs.into_iter().collect())).collect())
}

/// Chooses the IPv6 source address for solicitations: the interface's link-local address, otherwise any of
/// its addresses that is not a target, otherwise the unspecified address.
fn choose_source_address(
    locals: &[interface::LocalAddress],
    interface: &str,
    targets: &BTreeSet<&IpAddr>,
) -> Ipv6Addr {
    let candidates =
        locals.iter().filter(|local| local.interface == interface && !targets.contains(&local.address));
    let ipv6_addresses = candidates.filter_map(|local| match local.address {
        IpAddr::V6(address) => Some(address),
        IpAddr::V4(_) => None,
    });
    ipv6_addresses.max_by_key(Ipv6Addr::is_unicast_link_local).unwrap_or(Ipv6Addr::UNSPECIFIED)
}

/// Opens a packet socket that receives one Ethernet type on one interface.
fn open_packet_socket(ethertype: u16, link: &LinkAddr) -> nix::Result<OwnedFd> {
    // packet(7): the protocol is given in network byte order.
    let protocol = NonZeroU32::new(ethertype.to_be().into()).map(Protocol::from_raw);
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::PACKET, SocketType::RAW, flags, protocol)
        .map_err(|errno| Errno::from_raw(errno.raw_os_error()))?;
    // getifaddrs leaves the address's protocol 0, and bind(2) then keeps the socket's.
    bind(socket.as_raw_fd(), link)?;
    Ok(socket)
}

/// Passes each frame of the interface to `on_frame`. Returns true as soon as `on_frame` does, and false at
/// the deadline.
fn receive_frames(
    sockets: &[(u16, OwnedFd)],
    interface_index: usize,
    deadline: Instant,
    on_frame: &mut impl FnMut(&[u8]) -> bool,
) -> nix::Result<bool> {
    let mut buffer = [0; 1522];
    loop {
        let time_left = deadline.saturating_duration_since(Instant::now());
        if time_left.is_zero() {
            return Ok(false);
        }

        let mut poll_fds: Vec<PollFd> =
            sockets.iter().map(|(_, socket)| PollFd::new(socket.as_fd(), PollFlags::POLLIN)).collect();
        let time_left = PollTimeout::try_from(time_left.as_millis() + 1).unwrap_or(PollTimeout::MAX);
        match poll(&mut poll_fds, time_left) {
            Err(Errno::EINTR) => continue,
            polled => polled?,
        };

        for (_, socket) in sockets {
            // Bound the frames read between deadline checks, so that a flood cannot delay the return.
            for _ in 0..64 {
                match recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut buffer) {
                    // Frames of other interfaces may have been queued between socket(2) and bind(2).
                    Ok((size, from)) if from.is_none_or(|from| from.ifindex() == interface_index) => {
                        if on_frame(&buffer[..size.min(buffer.len())]) {
                            return Ok(true);
                        }
                    }
                    Ok(_) | Err(Errno::EINTR) => {}
                    Err(Errno::EAGAIN) => break,
                    Err(errno) => return Err(errno),
                }
            }
        }
    }
}

fn errno_to_error(interface: &str, errno: Errno) -> Error {
    match errno {
        Errno::EPERM | Errno::EACCES => Error::NotPermitted,
        Errno::ENETDOWN => Error::Down(interface.to_owned()),
        Errno::ENODEV | Errno::ENXIO => Error::NoInterface(interface.to_owned()),
        other => io::Error::from(other).into(),
    }
}
