//! UDP sockets that receive traps and send replies.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, IoSlice, IoSliceMut};
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;

use cli::{Context, Result};
use nix::errno::Errno;
use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};
use process::{ReloadSignal, StopSignal};

/// Requested socket receive buffer, which absorbs a short trap storm while the outputs are written.
const RECV_BUFFER_BYTES: usize = 8 << 20;

/// Number of datagrams per socket that are read before the outputs are flushed.
const MAX_BATCH_PER_SOCKET: usize = 512;

#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    pub(crate) sender: SocketAddr,
    pub(crate) bytes: Vec<u8>,
    socket_index: usize,
    /// Address for replies: `sender` as the socket reported it, which may be IPv4-mapped.
    reply_to: SocketAddr,
    reply_from: Option<LocalAddress>,
}

/// The address that a datagram was sent to. Senders and firewalls expect the reply from it, but on a socket that
/// listens on all addresses the kernel would choose the interface's first one.
#[derive(Clone, Copy, Debug)]
enum LocalAddress {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

#[cfg(test)]
impl Datagram {
    pub(crate) fn for_test(bytes: Vec<u8>) -> Self {
        let from = SocketAddr::from(([10, 0, 0, 5], 4242));
        Self { sender: from, bytes, socket_index: 0, reply_to: from, reply_from: None }
    }
}

#[derive(Debug)]
pub(crate) struct Listeners {
    sockets: Vec<UdpSocket>,
    buffer: Vec<u8>,
    /// Number of datagrams that the kernel dropped, by socket index.
    drops_by_socket: BTreeMap<usize, u32>,
    reported_drops: u64,
}

impl Listeners {
    pub(crate) fn open(addresses: &[SocketAddr]) -> Result<Self> {
        let open_socket = |address: &SocketAddr| {
            let context = format!("listening on {address}");
            let socket =
                UdpSocket::bind(address).context(&context).map_err(|error| match address.port() {
                    1..1024 => error.hint(
                        "ports below 1024 need root or CAP_NET_BIND_SERVICE; or another program uses it",
                    ),
                    _ => error,
                })?;

            // Only root may exceed the system's buffer limit. Otherwise accept the size that the kernel
            // grants.
            if setsockopt(&socket, sockopt::RcvBufForce, &RECV_BUFFER_BYTES).is_err() {
                let _ = setsockopt(&socket, sockopt::RcvBuf, &RECV_BUFFER_BYTES);
            }

            // Have the kernel attach to each datagram the number of drops so far, and the address it was sent to.
            setsockopt(&socket, sockopt::RxqOvfl, &1).map_err(io::Error::from).context(&context)?;
            let option_result = match address {
                SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true),
                SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true),
            };
            option_result.map_err(io::Error::from).context(&context)?;
            cli::verbose(format!("listening on {}", socket.local_addr().context(&context)?));
            Ok(socket)
        };
        let sockets = addresses.iter().map(open_socket).collect::<Result<_>>()?;
        Ok(Self { sockets, buffer: vec![0; 1 << 16], drops_by_socket: BTreeMap::new(), reported_drops: 0 })
    }

    /// Waits for datagrams, a signal or `timeout`, and returns the datagrams that have arrived.
    pub(crate) fn receive_batch(
        &mut self,
        stop: &StopSignal,
        reload: &ReloadSignal,
        timeout: Duration,
    ) -> io::Result<Vec<Datagram>> {
        let signals = [stop.as_fd(), reload.as_fd()];
        let fds = signals.into_iter().chain(self.sockets.iter().map(AsFd::as_fd));
        let mut poll_fds: Vec<_> = fds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        let timeout = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX);
        match poll(&mut poll_fds, timeout) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }

        let mut datagrams = Vec::new();
        for index in 0..self.sockets.len() {
            while datagrams.len() < MAX_BATCH_PER_SOCKET * (index + 1) {
                match self.receive_one(index) {
                    Ok(datagram) => datagrams.push(datagram),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    // `ConnectionRefused` means that the recipient of an earlier reply has closed its port.
                    Err(error)
                        if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionRefused) => {}
                    Err(error) => return Err(error),
                }
            }
        }

        Ok(datagrams)
    }

    fn receive_one(&mut self, index: usize) -> io::Result<Datagram> {
        let mut control = nix::cmsg_space!(u32, in6_pktinfo);
        let mut buffers = [IoSliceMut::new(&mut self.buffer)];
        let socket = self.sockets[index].as_raw_fd();
        let message =
            recvmsg::<SockaddrStorage>(socket, &mut buffers, Some(&mut control), MsgFlags::MSG_DONTWAIT)?;
        let mut reply_from = None;
        for control in message.cmsgs()? {
            match control {
                ControlMessageOwned::RxqOvfl(dropped) => drop(self.drops_by_socket.insert(index, dropped)),
                // Without an interface, the routing table decides on the way back.
                ControlMessageOwned::Ipv4PacketInfo(info) => {
                    reply_from = Some(LocalAddress::V4(in_pktinfo { ipi_ifindex: 0, ..info }));
                }
                ControlMessageOwned::Ipv6PacketInfo(info) => {
                    reply_from = Some(LocalAddress::V6(in6_pktinfo { ipi6_ifindex: 0, ..info }));
                }
                _ => {}
            }
        }

        let from = message.address.and_then(|address| {
            let v4 = address.as_sockaddr_in().map(|v4| SocketAddr::V4(SocketAddrV4::from(*v4)));
            v4.or_else(|| address.as_sockaddr_in6().map(|v6| SocketAddr::V6(SocketAddrV6::from(*v6))))
        });
        let length = message.bytes;
        let reply_to = from.ok_or(ErrorKind::InvalidData)?;
        let from = SocketAddr::new(reply_to.ip().to_canonical(), reply_to.port());

        Ok(Datagram {
            sender: from,
            bytes: self.buffer[..length].to_vec(),
            socket_index: index,
            reply_to,
            reply_from,
        })
    }

    /// Sends a reply. Errors are ignored, because the sender retransmits if it gets none.
    pub(crate) fn reply(&self, request: &Datagram, bytes: &[u8]) {
        let socket = &self.sockets[request.socket_index];
        let source = request.reply_from.as_ref().map(|address| match address {
            LocalAddress::V4(info) => ControlMessage::Ipv4PacketInfo(info),
            LocalAddress::V6(info) => ControlMessage::Ipv6PacketInfo(info),
        });
        let to = SockaddrStorage::from(request.reply_to);

        // Sending from the request's destination fails if that is a multicast group, or has moved to another host.
        // The kernel then chooses the source address.
        if sendmsg(
            socket.as_raw_fd(),
            &[IoSlice::new(bytes)],
            source.as_slice(),
            MsgFlags::empty(),
            Some(&to),
        )
        .is_err()
        {
            let _ = socket.send_to(bytes, request.reply_to);
        }
    }

    /// Returns the number of datagrams that the kernel has dropped since startup, and warns about new drops.
    pub(crate) fn report_drops(&mut self) -> u64 {
        let total_drops = self.drops_by_socket.values().map(|drops| u64::from(*drops)).sum();
        if total_drops > self.reported_drops {
            let new_drops = total_drops - self.reported_drops;
            cli::warn(format!("{new_drops} messages are lost: they came faster than the output was read"));
            self.reported_drops = total_drops;
        }
        total_drops
    }
}
