//! Monitors long-lived connections, such as a watch, a log stream or a shell would use.
//!
//! Each connection sends a request periodically. It counts as closed when the server resets or closes it. It
//! counts as hung if a response is still outstanding at the end; that is the case that leaves a real client
//! waiting for 15 minutes.

use std::io::ErrorKind;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::probe::target::round_trip;
use crate::probe::{Failure, Stream, Target};

/// The time that an outstanding response may still take when monitoring ends.
const GRACE_PERIOD: Duration = Duration::from_millis(300);

/// The final state of a monitored connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionOutcome {
    /// The server still responds.
    Alive,
    /// The server reset or closed the connection, which the client noticed at this time.
    Closed(Instant),
    /// The last request was still unanswered when monitoring ended.
    Hung,
}

/// A set of long-lived connections, each monitored by its own thread.
#[derive(Debug)]
pub struct PersistentConnections {
    stop: Arc<AtomicBool>,
    connections: Vec<(TcpStream, JoinHandle<ConnectionOutcome>)>,
}

impl PersistentConnections {
    /// Opens `count` connections, each of which sends a request every `period`.
    ///
    /// # Errors
    /// Fails if a connection cannot be opened within `connect_timeout`.
    pub fn open(
        target: &Target,
        count: u32,
        period: Duration,
        connect_timeout: Duration,
    ) -> Result<Self, Failure> {
        let mut monitor = Self { stop: Arc::default(), connections: Vec::new() };
        let request = String::from_utf8_lossy(target.request()).replace("Connection: close\r\n", "");
        for _ in 0..count {
            if let Err(failure) = monitor.add(target, &request, period, connect_timeout) {
                monitor.finish();
                return Err(failure);
            }
        }
        Ok(monitor)
    }

    /// Closes the connections and returns the outcome of each.
    pub fn finish(self) -> Vec<ConnectionOutcome> {
        self.stop.store(true, Ordering::SeqCst);
        // Give requests in flight time to complete.
        let deadline = Instant::now() + GRACE_PERIOD;
        while self.connections.iter().any(|(_, worker)| !worker.is_finished()) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(5));
        }
        for (socket, _) in &self.connections {
            // Unblocks a pending read. The error from an already closed socket is harmless.
            let _ = socket.shutdown(Shutdown::Both);
        }

        self.connections
            .into_iter()
            .map(|(_, worker)| worker.join().unwrap_or(ConnectionOutcome::Hung))
            .collect()
    }

    fn add(
        &mut self,
        target: &Target,
        request: &str,
        period: Duration,
        connect_timeout: Duration,
    ) -> Result<(), Failure> {
        let mut stream = target.connect(Instant::now() + connect_timeout)?;
        stream.set_deadline(None);
        let socket = stream.socket().try_clone()?;
        let request = request.to_owned();
        let stop = Arc::clone(&self.stop);
        let worker = thread::Builder::new()
            .spawn(move || monitor_connection(&mut stream, request.as_bytes(), period, &stop))?;
        self.connections.push((socket, worker));
        Ok(())
    }
}

fn monitor_connection(
    stream: &mut Stream,
    request: &[u8],
    period: Duration,
    stop: &AtomicBool,
) -> ConnectionOutcome {
    loop {
        let round_trip_result = round_trip(stream, request);
        if stop.load(Ordering::SeqCst) {
            return if round_trip_result.is_ok() {
                ConnectionOutcome::Alive
            } else {
                ConnectionOutcome::Hung
            };
        }

        if round_trip_result.is_err() {
            return ConnectionOutcome::Closed(Instant::now());
        }
        match wait_idle(stream.socket(), period) {
            _ if stop.load(Ordering::SeqCst) => return ConnectionOutcome::Alive,
            true => {}
            false => return ConnectionOutcome::Closed(Instant::now()),
        }
    }
}

/// Waits for one period. Returns false as soon as the server closes the connection, as a client blocked on a
/// watch would notice.
fn wait_idle(socket: &TcpStream, period: Duration) -> bool {
    let _ = socket.set_read_timeout(Some(period));
    match socket.peek(&mut [0]) {
        Ok(0) => false,
        // TLS-level data such as a session ticket; it is consumed with the next response.
        Ok(_) => {
            thread::sleep(period);
            true
        }
        Err(error) => matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::Trust;
    use std::io::{Read, Write};
    use std::net::TcpListener;

    /// Starts a server that responds to `responses` requests per connection, then closes the connection or
    /// leaves it open.
    fn server(responses: usize, should_close: bool) -> Target {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        thread::spawn(move || {
            let mut open_streams = Vec::new();
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                for _ in 0..responses {
                    let _ = stream.read(&mut [0; 4096]);
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
                }
                if !should_close {
                    open_streams.push(stream);
                }
            }
        });
        Target::new(&url, &Trust::Insecure, None, Instant::now()).unwrap()
    }

    fn outcomes(responses: usize, should_close: bool) -> Vec<ConnectionOutcome> {
        let target = server(responses, should_close);
        let connect_timeout = Duration::from_secs(1);
        let connections =
            PersistentConnections::open(&target, 1, Duration::from_millis(20), connect_timeout).unwrap();
        thread::sleep(Duration::from_millis(300));
        connections.finish()
    }

    #[test]
    fn a_connection_that_keeps_responding_is_alive() {
        assert_eq!(outcomes(1000, false), [ConnectionOutcome::Alive]);
    }

    #[test]
    fn detects_a_closed_connection_immediately() {
        assert!(matches!(outcomes(2, true)[..], [ConnectionOutcome::Closed(_)]));
    }

    #[test]
    fn a_connection_with_an_unanswered_request_is_hung() {
        assert_eq!(outcomes(2, false), [ConnectionOutcome::Hung]);
    }
}
