//! Empties a balancer before its virtual address moves, since the next holder resets the connections it does not
//! know.
//!
//! New connections are held back, short ones end by themselves, and each kept one is closed after a response.
//! haproxy does not see the requests inside TLS, so this goes by the direction of the last data.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use balancer::haproxy::{Session, Socket};
use cli::Context;
use rustix::process::{getpriority_process, setpriority_process};

use super::connections::{self, Connection};
use super::host::nft;
use crate::failure::Result;

/// The time for which a new connection is left alone: a pause in its TLS handshake looks like an idle moment.
const HANDSHAKE_TIME: Duration = Duration::from_millis(1200);
/// The time after which all connections are closed. It leaves a second of the hold for the address to move.
const MAX_WAIT: Duration = Duration::from_millis(1800);
/// The pause after which a response counts as complete.
const RESPONSE_PAUSE: Duration = Duration::from_millis(8);
/// The pause that settles it if the last data of both directions fell into the same clock tick.
const LONG_PAUSE: Duration = Duration::from_millis(500);
/// The pauses during which a client that polls may be about to send its next request.
const POLLING_PAUSES: Range<Duration> = Duration::from_millis(40)..Duration::from_secs(2);
/// The nice value that keeps the time between a reading and the closing short on a busy host.
const HIGH_PRIORITY: i32 = -15;
/// The time for which a reading of the connections is acted on.
const MAX_READING_AGE: Duration = Duration::from_millis(20);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const HAPROXY_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns a warning for each part that could not be done.
pub(super) fn run(haproxy: &Socket, vips: &[IpAddr]) -> Vec<String> {
    let old_priority = getpriority_process(None).unwrap_or_default();
    // A container may not allow it.
    let _ = setpriority_process(None, HIGH_PRIORITY);
    let results = [
        ("new connections are not held back", nft(&kubeadm::hold::connections_to(vips))),
        ("connections are not ended", close_all(haproxy, vips)),
    ];
    let _ = setpriority_process(None, old_priority);
    let failures = results.into_iter().filter_map(|(effect, result)| Some((effect, result.err()?)));
    failures.map(|(effect, failure)| format!("{effect}, so requests may fail: {}", failure.message)).collect()
}

fn close_all(haproxy: &Socket, vips: &[IpAddr]) -> Result {
    let started_at = Instant::now();
    let close_until = |limit: Duration,
                       is_closable: &dyn Fn(&Session, &Connection) -> bool|
     -> Result<bool> {
        let mut sessions = sessions_by_client(haproxy)?;
        loop {
            let mut connections = connections::established_on(vips).unavailable("listing connections")?;
            let read_at = Instant::now();
            if connections.is_empty() || started_at.elapsed() >= limit {
                return Ok(connections.is_empty());
            }

            // The busiest connections have the shortest idle moments.
            connections.sort_by_key(|connection| connection.since_sent);
            for connection in connections.iter().take_while(|_| read_at.elapsed() < MAX_READING_AGE) {
                if sessions.get(&connection.peer).is_some_and(|session| is_closable(session, connection)) {
                    close(haproxy, sessions.remove(&connection.peer));
                }
            }
            thread::sleep(POLL_INTERVAL);
        }
    };

    let is_empty = close_until(HANDSHAKE_TIME, &|session, connection| {
        session.is_long_lived && is_best_moment(connection)
    })? || close_until(MAX_WAIT, &|_, connection| is_idle(connection))?;
    if !is_empty {
        // A client that only listens would not notice that the address has moved.
        let mut sessions = sessions_by_client(haproxy)?;
        for connection in connections::established_on(vips).unavailable("listing connections")? {
            close(haproxy, sessions.remove(&connection.peer));
        }
    }

    Ok(())
}

fn sessions_by_client(haproxy: &Socket) -> Result<HashMap<SocketAddr, Session>> {
    let sessions = haproxy.sessions(Instant::now() + HAPROXY_TIMEOUT).context("asking haproxy")?;
    Ok(sessions.into_iter().map(|session| (session.client, session)).collect())
}

fn close(haproxy: &Socket, session: Option<Session>) {
    if let Some(session) = session {
        // It may have ended by itself.
        let _ = haproxy.shut_down_session(&session.id, Instant::now() + HAPROXY_TIMEOUT);
    }
}

/// Whether the client has got a response, and has sent nothing since.
fn is_idle(connection: &Connection) -> bool {
    let Connection { since_sent, since_received, has_queued_data, .. } = *connection;
    let pause = if since_sent == since_received { LONG_PAUSE } else { RESPONSE_PAUSE };
    !has_queued_data && since_sent <= since_received && since_sent >= pause
}

/// Whether the connection is idle, and the next request is as far away as it gets.
fn is_best_moment(connection: &Connection) -> bool {
    is_idle(connection) && !POLLING_PAUSES.contains(&connection.since_sent)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection(sent_ms: u64, received_ms: u64) -> Connection {
        Connection {
            peer: "10.0.0.9:4000".parse().unwrap(),
            since_sent: Duration::from_millis(sent_ms),
            since_received: Duration::from_millis(received_ms),
            has_queued_data: false,
        }
    }

    #[test]
    fn a_connection_is_idle_only_after_a_complete_response() {
        assert!(is_idle(&connection(20, 30)));
        assert!(!is_idle(&connection(900, 700)), "the request is slow");
        assert!(!is_idle(&connection(1, 30)), "more of the response may follow");
        assert!(!is_idle(&Connection { has_queued_data: true, ..connection(20, 30) }), "the client is slow");
        assert!(!is_idle(&connection(20, 20)) && is_idle(&connection(600, 600)));
    }

    #[test]
    fn a_polling_client_is_closed_right_after_a_response() {
        assert!(is_best_moment(&connection(10, 25)) && is_best_moment(&connection(30_000, 30_010)));
        assert!(!is_best_moment(&connection(185, 199)));
    }
}
