//! Tells whether a run of `monitor` was connected to Zabbix from its start.
//!
//! A host that is cut off finds that etcd has no quorum and that no server is up. If the network returns during such a run,
//! its values arrive. So a run counts only if Zabbix could be reached both before and after its checks. While Zabbix
//! is away, the other hosts show whether this one is cut off.

use std::net::{TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use platform::{Host, Platform, Role};
use values::Address;

use super::probes::RATES_DIR;

/// It allows for one lost packet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Longer than zbx-send waits for new items. A delivery that takes this long has waited for the network.
const MAX_DELIVERY_TIME: Duration = Duration::from_secs(20);

/// The number of other hosts that show whether this one is cut off.
const MAX_PEERS: usize = 8;

/// The connection to Zabbix at the start of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Connection {
    /// The last run has delivered its values.
    Unbroken,
    /// The last run has not, but Zabbix accepts connections.
    Open,
    /// The last run has not, and Zabbix still accepts none.
    Lost,
}

/// Whether a server accepts a connection.
pub(super) fn is_open(server: impl ToSocketAddrs) -> bool {
    let mut addresses = server.to_socket_addrs().into_iter().flatten();
    addresses.any(|address| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_ok())
}

/// Whether at least half of the other hosts accept a connection to their SSH port, which every role has open.
pub(super) fn reaches_peers(platform: &Platform, host: &Host) -> bool {
    let peers = platform.hosts.iter().filter(|peer| peer.name != host.name && !peer.has_role(Role::Monitor));
    let servers = peers.filter_map(|peer| Some((peer.addresses().next()?, peer.ssh.port))).take(MAX_PEERS);

    thread::scope(|scope| {
        let attempts: Vec<_> = servers.map(|server| scope.spawn(move || is_open(server))).collect();
        let peer_count = attempts.len();
        let results = attempts.into_iter().map(|attempt| attempt.join().unwrap_or(false));
        2 * results.filter(|is_reached| *is_reached).count() >= peer_count
    })
}

fn is_zabbix_open(server: &str) -> bool {
    server.parse().is_ok_and(|Address { host, port }| is_open((host, port)))
}

fn failure_marker() -> PathBuf {
    Path::new(RATES_DIR).join("undelivered")
}

fn set_marker(marker: &Path, is_set: bool) {
    let result = if is_set {
        files::replace(marker, b"", &files::Attributes::mode(0o644))
    } else {
        files::remove(marker)
    };
    result.unwrap_or_else(|error| cli::warn(error.to_string()));
}

impl Connection {
    pub(super) fn before_checks(server: &str) -> Self {
        if !failure_marker().exists() {
            Self::Unbroken
        } else if is_zabbix_open(server) {
            Self::Open
        } else {
            Self::Lost
        }
    }

    /// Notes for the next run how long the delivery has taken; `None` if it has failed. Returns whether this run counts.
    pub(super) fn after_delivery(self, time: Option<Duration>) -> bool {
        // A Zabbix that is always slow must not keep all runs from counting.
        let late_marker = Path::new(RATES_DIR).join("late");
        let is_late = time.is_some_and(|time| time > MAX_DELIVERY_TIME);
        let is_unusually_late = is_late && !late_marker.exists();

        set_marker(&late_marker, is_late);
        set_marker(&failure_marker(), time.is_none());
        time.is_some() && self != Self::Lost && !is_unusually_late
    }

    /// Whether Zabbix accepts connections now, and did not at the start of the run.
    pub(super) fn has_returned(self, server: &str) -> bool {
        self == Self::Lost && is_zabbix_open(server)
    }
}
