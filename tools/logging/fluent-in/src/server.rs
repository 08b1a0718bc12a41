//! Accepts connections and serves each on its own thread. Also responds to UDP heartbeats.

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

use crate::connection::{Connection, ConnectionError, EventBatch, SharedState};
use crate::semaphore::{Permit, Semaphore};
use crate::socket::{Socket, Transport};

/// Stack size of a connection thread: small, but enough for a record that is nested a hundred levels deep.
const STACK_BYTES: usize = 512 << 10;

/// The listening sockets, and the state that their connections share.
pub(crate) struct Server {
    tcp: TcpListener,
    /// Receives the heartbeats of older senders.
    udp: Option<UdpSocket>,
    shared: Arc<SharedState>,
    connection_slots: Arc<Semaphore>,
    stop: Arc<StopSignal>,
    /// Number of connections that were refused, or closed because of an error.
    pub(crate) refused_connections: Arc<AtomicU64>,
}

impl Server {
    pub(crate) fn bind(
        address: SocketAddr,
        shared: SharedState,
        max_connections: u32,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let context = format!("listening on {address}");
        let tcp = TcpListener::bind(address).context(&context)?;
        tcp.set_nonblocking(true).context(&context)?;

        let udp = tcp.local_addr().and_then(UdpSocket::bind).and_then(|udp| {
            udp.set_nonblocking(true)?;
            Ok(udp)
        });
        if let Err(error) = &udp {
            cli::warn(format!(
                "{context} for heartbeats over UDP: {}",
                cli::normalize_message(&error.to_string())
            ));
        }

        Ok(Self {
            tcp,
            udp: udp.ok(),
            shared: Arc::new(shared),
            connection_slots: Semaphore::new(usize::try_from(max_connections).unwrap_or(usize::MAX)),
            stop: Arc::clone(stop),
            refused_connections: Arc::default(),
        })
    }

    /// Accepts connections until a shutdown signal arrives.
    pub(crate) fn run(&self, batches: &SyncSender<EventBatch>) {
        // Without a UDP socket, the TCP socket is polled twice, which does no harm.
        let udp = self.udp.as_ref().map_or(self.tcp.as_fd(), AsFd::as_fd);
        while !self.stop.is_requested() {
            let fds = [self.stop.as_fd(), self.tcp.as_fd(), udp];
            let _ = poll(&mut fds.map(|socket| PollFd::new(socket, PollFlags::POLLIN)), PollTimeout::NONE);
            self.respond_to_heartbeats();

            match self.tcp.accept() {
                Ok((stream, peer)) => self.spawn_connection(stream, peer, batches),
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::ConnectionAborted) => {}
                Err(error) => {
                    // Out of file descriptors: wait for a connection to close.
                    cli::warn(format!("listening: {}", cli::normalize_message(&error.to_string())));
                    self.stop.sleep(Duration::from_secs(1));
                }
            }
        }
    }

    fn respond_to_heartbeats(&self) {
        let Some(udp) = &self.udp else { return };
        while let Ok((_, peer)) = udp.recv_from(&mut [0; 16]) {
            // Errors are ignored, because the sender repeats an unanswered heartbeat.
            let _ = udp.send_to(&[0], peer);
        }
    }

    fn spawn_connection(&self, stream: TcpStream, peer: SocketAddr, batches: &SyncSender<EventBatch>) {
        let Some(permit) = self.connection_slots.acquire(1, Duration::ZERO) else {
            self.refused_connections.fetch_add(1, Ordering::Relaxed);
            cli::warn_with_hint(format!("{peer}: too many connections"), "allow more with --connections");
            return;
        };

        let shared = Arc::clone(&self.shared);
        let stop = Arc::clone(&self.stop);
        let refused = Arc::clone(&self.refused_connections);
        let batches = batches.clone();
        let serve = move || {
            if let Err(ConnectionError { reason, hint }) =
                serve(&shared, stream, peer, &stop, &batches, permit)
                && !stop.is_requested()
            {
                refused.fetch_add(1, Ordering::Relaxed);
                match hint {
                    Some(hint) => cli::warn_with_hint(format!("{peer}: {reason}"), hint),
                    None => cli::warn(format!("{peer}: {reason}")),
                }
            }
        };
        if let Err(error) = thread::Builder::new().stack_size(STACK_BYTES).spawn(serve) {
            cli::warn(format!("{peer}: {}", cli::normalize_message(&error.to_string())));
        }
    }
}

fn serve(
    shared: &SharedState,
    stream: TcpStream,
    peer: SocketAddr,
    stop: &Arc<StopSignal>,
    batches: &SyncSender<EventBatch>,
    _permit: Permit,
) -> Result<(), ConnectionError> {
    let open_transport = |stream| -> io::Result<Transport> {
        Transport::new(Socket::new(stream, stop)?, shared.auth.tls.as_ref())
    };
    let transport = open_transport(stream).map_err(|error| cli::normalize_message(&error.to_string()))?;
    let mut connection = Connection::new(shared, transport, batches);
    let serve_result = connection.serve();
    if let Some(warning) = connection.take_warning() {
        cli::warn(format!("{peer}: {warning}"));
    }
    if connection.has_received_data() { serve_result } else { Ok(()) }
}
