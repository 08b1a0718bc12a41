//! Who comes is listened to, each by a thread of its own.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::Duration;

use cli::Context;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;

use crate::connection::{Connection, Parcel, Shared, Trouble};
use crate::room::{Part, Room};
use crate::socket::{Line, Socket};

/// Conversations need little; a record may be nested a hundred levels deep.
const STACK_BYTES: usize = 512 << 10;

/// What listens.
pub(crate) struct Server {
    tcp: TcpListener,
    /// Older senders ask there whether we are alive.
    udp: Option<UdpSocket>,
    shared: Arc<Shared>,
    seats: Arc<Room>,
    stop: Arc<StopSignal>,
    /// Connections that were ended because of what came, or not begun.
    pub(crate) refused: Arc<AtomicU64>,
}

impl Server {
    pub(crate) fn open(
        address: SocketAddr,
        shared: Shared,
        connections: u32,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let doing = format!("listening on {address}");
        let tcp = TcpListener::bind(address).context(&doing)?;
        tcp.set_nonblocking(true).context(&doing)?;
        let udp = tcp.local_addr().and_then(UdpSocket::bind).and_then(|udp| {
            udp.set_nonblocking(true)?;
            Ok(udp)
        });
        if let Err(error) = &udp {
            cli::warn(format!(
                "{doing} for heartbeats over UDP: {}",
                cli::normalize_message(&error.to_string())
            ));
        }
        Ok(Self {
            tcp,
            udp: udp.ok(),
            shared: Arc::new(shared),
            seats: Room::new(usize::try_from(connections).unwrap_or(usize::MAX)),
            stop: Arc::clone(stop),
            refused: Arc::default(),
        })
    }

    /// Listens until the end is asked for.
    pub(crate) fn run(&self, parcels: &SyncSender<Parcel>) {
        let udp = self.udp.as_ref().map_or(self.tcp.as_fd(), AsFd::as_fd);
        while !self.stop.is_requested() {
            let wanted = [self.stop.as_fd(), self.tcp.as_fd(), udp];
            let _ = poll(&mut wanted.map(|socket| PollFd::new(socket, PollFlags::POLLIN)), PollTimeout::NONE);
            self.answer_heartbeats();
            match self.tcp.accept() {
                Ok((stream, from)) => self.begin(stream, from, parcels),
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::ConnectionAborted) => {}
                Err(error) => {
                    // No descriptor is left: somebody may leave.
                    cli::warn(format!("listening: {}", cli::normalize_message(&error.to_string())));
                    self.stop.sleep(Duration::from_secs(1));
                }
            }
        }
    }

    fn answer_heartbeats(&self) {
        let Some(udp) = &self.udp else { return };
        while let Ok((_, from)) = udp.recv_from(&mut [0; 16]) {
            // One that gets lost is asked for again.
            let _ = udp.send_to(&[0], from);
        }
    }

    fn begin(&self, stream: TcpStream, from: SocketAddr, parcels: &SyncSender<Parcel>) {
        let Some(seat) = self.seats.take(1, Duration::ZERO) else {
            self.refused.fetch_add(1, Ordering::Relaxed);
            cli::warn_with_hint(format!("{from}: too many connections"), "allow more with --connections");
            return;
        };
        let (shared, stop, refused) =
            (Arc::clone(&self.shared), Arc::clone(&self.stop), Arc::clone(&self.refused));
        let parcels = parcels.clone();
        let serve = move || {
            if let Err(Trouble { why, hint }) = serve(&shared, stream, from, &stop, &parcels, seat)
                && !stop.is_requested()
            {
                refused.fetch_add(1, Ordering::Relaxed);
                match hint {
                    Some(hint) => cli::warn_with_hint(format!("{from}: {why}"), hint),
                    None => cli::warn(format!("{from}: {why}")),
                }
            }
        };
        if let Err(error) = thread::Builder::new().stack_size(STACK_BYTES).spawn(serve) {
            cli::warn(format!("{from}: {}", cli::normalize_message(&error.to_string())));
        }
    }
}

fn serve(
    shared: &Shared,
    stream: TcpStream,
    from: SocketAddr,
    stop: &Arc<StopSignal>,
    parcels: &SyncSender<Parcel>,
    _seat: Part,
) -> Result<(), Trouble> {
    let line =
        |stream| -> io::Result<Line> { Line::new(Socket::new(stream, stop)?, shared.door.tls.as_ref()) };
    let line = line(stream).map_err(|error| cli::normalize_message(&error.to_string()))?;
    let mut connection = Connection::new(shared, line, parcels);
    let served = connection.serve();
    if let Some(odd) = connection.odd() {
        cli::warn(format!("{from}: {odd}"));
    }
    if connection.has_heard() { served } else { Ok(()) }
}
