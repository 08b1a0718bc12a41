//! Lists established TCP connections with the times of their last data, through `sock_diag(7)`. Starting `ss`
//! would take longer than the idle moments that the caller looks for.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::libc::{AF_INET, AF_INET6, IPPROTO_TCP, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE};
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_INFO: u16 = 2;
const TCP_ESTABLISHED: u32 = 1;
/// The sizes of `nlmsghdr`, of that with `inet_diag_req_v2`, and of `inet_diag_msg`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: u8 = 72;
const MESSAGE_BYTES: usize = 72;
/// Offsets in `inet_diag_msg`.
const PEER_PORT: usize = 6;
const LOCAL_ADDRESS: usize = 8;
const PEER_ADDRESS: usize = 24;
const RECEIVE_QUEUE: usize = 56;
/// Offsets in `tcp_info`.
const LAST_DATA_SENT: usize = 44;
const LAST_DATA_RECEIVED: usize = 52;
const NOT_SENT_BYTES: usize = 144;

#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    pub(super) peer: SocketAddr,
    pub(super) since_sent: Duration,
    pub(super) since_received: Duration,
    /// Whether data waits to be read or sent.
    pub(super) has_queued_data: bool,
}

/// Returns the connections whose local address is one of these.
pub(super) fn established_on(addresses: &[IpAddr]) -> io::Result<Vec<Connection>> {
    let mut connections = Vec::new();
    for (family, is_ipv4) in [(AF_INET, true), (AF_INET6, false)] {
        if addresses.iter().any(|address| address.is_ipv4() == is_ipv4) {
            dump(family, |message| {
                let found = parse(message, is_ipv4).filter(|(local, _)| addresses.contains(local));
                connections.extend(found.map(|(_, connection)| connection));
            })?;
        }
    }
    Ok(connections)
}

fn dump(family: i32, mut on_message: impl FnMut(&[u8])) -> io::Result<()> {
    let netlink = socket(
        AddressFamily::Netlink,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkSockDiag,
    )?;

    let byte = |value: i32| u8::try_from(value).unwrap_or_default();
    // `nlmsghdr`: the length, the type and the flags.
    let mut request = u32::from(REQUEST_BYTES).to_ne_bytes().to_vec();
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(u16::try_from(NLM_F_REQUEST | NLM_F_DUMP).unwrap_or_default().to_ne_bytes());
    request.resize(HEADER_BYTES, 0);
    // `inet_diag_req_v2`: the family, the protocol, the mask of wanted attributes, padding, and the mask of states.
    request.extend([byte(family), byte(IPPROTO_TCP), 1 << (INET_DIAG_INFO - 1), 0]);
    request.extend((1_u32 << TCP_ESTABLISHED).to_ne_bytes());
    request.resize(REQUEST_BYTES.into(), 0);

    send(netlink.as_raw_fd(), &request, MsgFlags::empty())?;
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = recv(netlink.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
        // A datagram has several messages. Each starts with its length in four bytes, and its type in two.
        let mut rest = &buffer[..length];
        while let Some(length) = field(rest, 0).map(u32::from_ne_bytes).and_then(|n| usize::try_from(n).ok())
        {
            match (field(rest, 4).map(u16::from_ne_bytes), rest.get(HEADER_BYTES..length)) {
                (Some(SOCK_DIAG_BY_FAMILY), Some(message)) => on_message(message),
                (Some(kind), _) if i32::from(kind) == NLMSG_DONE => return Ok(()),
                _ => return Err(io::Error::other("the kernel has no tcp_diag")),
            }
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

/// Returns the local address and the connection of an `inet_diag_msg` with its attributes.
fn parse(message: &[u8], is_ipv4: bool) -> Option<(IpAddr, Connection)> {
    let address = |offset| {
        if is_ipv4 {
            field::<4>(message, offset).map(IpAddr::from)
        } else {
            field::<16>(message, offset).map(IpAddr::from)
        }
    };

    // Each attribute starts with its length and its type, two bytes each. This skips to the one with `tcp_info`.
    let mut attributes = message.get(MESSAGE_BYTES..)?;
    while u16::from_ne_bytes(field(attributes, 2)?) != INET_DIAG_INFO {
        let length = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        attributes = attributes.get(length.max(4).next_multiple_of(4)..)?;
    }

    let info = |offset: usize| field(attributes, 4 + offset).map(u32::from_ne_bytes);
    let connection = Connection {
        peer: SocketAddr::new(address(PEER_ADDRESS)?, u16::from_be_bytes(field(message, PEER_PORT)?)),
        since_sent: Duration::from_millis(info(LAST_DATA_SENT)?.into()),
        since_received: Duration::from_millis(info(LAST_DATA_RECEIVED)?.into()),
        has_queued_data: u32::from_ne_bytes(field(message, RECEIVE_QUEUE)?) > 0 || info(NOT_SENT_BYTES)? > 0,
    };
    Some((address(LOCAL_ADDRESS)?, connection))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn shows_unread_data_and_the_direction_of_the_last() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, peer) = listener.accept().unwrap();
        let server_side = || {
            established_on(&[peer.ip()])
                .unwrap()
                .into_iter()
                .find(|connection| connection.peer == peer)
                .unwrap()
        };

        client.write_all(b"?").unwrap();
        server.peek(&mut [0]).unwrap();
        assert!(server_side().has_queued_data);
        server.read_exact(&mut [0]).unwrap();

        // The kernel's clock ticks at least every 10 ms.
        std::thread::sleep(Duration::from_millis(30));
        server.write_all(b"!").unwrap();
        client.read_exact(&mut [0]).unwrap();
        let connection = server_side();
        assert!(!connection.has_queued_data && connection.since_sent < connection.since_received);
    }
}
