//! Sockets that many send to.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;

use cli::{Context, Result};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt};
use process::{ReloadSignal, StopSignal};

/// What the system keeps for us while we write, bytes: a storm of traps is short.
const ROOM: usize = 8 << 20;

/// How many are taken before their records go out.
const MOST: usize = 512;

/// A message, and where it came from.
#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    pub(crate) from: SocketAddr,
    pub(crate) bytes: Vec<u8>,
    socket: usize,
    /// Where an answer goes: `from` as the socket knows it.
    back: SocketAddr,
}

#[cfg(test)]
impl Datagram {
    /// One that came from nowhere.
    pub(crate) fn of(bytes: Vec<u8>) -> Self {
        let from = SocketAddr::from(([10, 0, 0, 5], 4242));
        Self { from, bytes, socket: 0, back: from }
    }
}

#[derive(Debug)]
pub(crate) struct Listeners {
    sockets: Vec<UdpSocket>,
    room: Vec<u8>,
    /// What the system dropped, by socket.
    dropped: BTreeMap<usize, u32>,
    told: u64,
}

impl Listeners {
    pub(crate) fn open(addresses: &[SocketAddr]) -> Result<Self> {
        let open = |address: &SocketAddr| {
            let doing = format!("listening on {address}");
            let socket = UdpSocket::bind(address).context(&doing).map_err(|error| match address.port() {
                1..1024 => error
                    .hint("ports below 1024 need root or CAP_NET_BIND_SERVICE; or another program uses it"),
                _ => error,
            })?;
            // Only root gets more than the system's usual limit; what we get is fine.
            if setsockopt(&socket, sockopt::RcvBufForce, &ROOM).is_err() {
                let _ = setsockopt(&socket, sockopt::RcvBuf, &ROOM);
            }
            setsockopt(&socket, sockopt::RxqOvfl, &1).map_err(io::Error::from).context(&doing)?;
            cli::verbose(format!("listening on {}", socket.local_addr().context(&doing)?));
            Ok(socket)
        };
        let sockets = addresses.iter().map(open).collect::<Result<_>>()?;
        Ok(Self { sockets, room: vec![0; 1 << 16], dropped: BTreeMap::new(), told: 0 })
    }

    /// What has come; waits for it, a signal or the time.
    pub(crate) fn wait(
        &mut self,
        stop: &StopSignal,
        reload: &ReloadSignal,
        time: Duration,
    ) -> io::Result<Vec<Datagram>> {
        let signals = [stop.as_fd(), reload.as_fd()];
        let all = signals.into_iter().chain(self.sockets.iter().map(AsFd::as_fd));
        let mut wanted: Vec<_> = all.map(|one| PollFd::new(one, PollFlags::POLLIN)).collect();
        let time = PollTimeout::try_from(time).unwrap_or(PollTimeout::MAX);
        match poll(&mut wanted, time) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
        let mut found = Vec::new();
        for at in 0..self.sockets.len() {
            while found.len() < MOST * (at + 1) {
                match self.take(at) {
                    Ok(datagram) => found.push(datagram),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    // Somebody we answered has left.
                    Err(error)
                        if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionRefused) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(found)
    }

    fn take(&mut self, at: usize) -> io::Result<Datagram> {
        let mut control = nix::cmsg_space!(u32);
        let mut room = [IoSliceMut::new(&mut self.room)];
        let socket = self.sockets[at].as_raw_fd();
        let came = recvmsg::<SockaddrStorage>(socket, &mut room, Some(&mut control), MsgFlags::MSG_DONTWAIT)?;
        for control in came.cmsgs()? {
            if let ControlMessageOwned::RxqOvfl(dropped) = control {
                self.dropped.insert(at, dropped);
            }
        }
        let from = came.address.and_then(|address| {
            let v4 = address.as_sockaddr_in().map(|v4| SocketAddr::V4(SocketAddrV4::from(*v4)));
            v4.or_else(|| address.as_sockaddr_in6().map(|v6| SocketAddr::V6(SocketAddrV6::from(*v6))))
        });
        let (length, back) = (came.bytes, from.ok_or(ErrorKind::InvalidData)?);
        let from = SocketAddr::new(back.ip().to_canonical(), back.port());
        Ok(Datagram { from, bytes: self.room[..length].to_vec(), socket: at, back })
    }

    /// Answers. Who does not get it asks again.
    pub(crate) fn reply(&self, to: &Datagram, bytes: &[u8]) {
        let _ = self.sockets[to.socket].send_to(bytes, to.back);
    }

    /// How many messages the system has dropped since we listen; new ones are told.
    pub(crate) fn lost(&mut self) -> u64 {
        let lost = self.dropped.values().map(|lost| u64::from(*lost)).sum();
        if lost > self.told {
            let new = lost - self.told;
            cli::warn(format!("{new} messages are lost: they came faster than the output was read"));
            self.told = lost;
        }
        lost
    }
}
