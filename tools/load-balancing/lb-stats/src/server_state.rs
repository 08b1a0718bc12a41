//! `drain`, `maint` and `ready`: sets a server's administrative state.

use std::str::FromStr;
use std::time::{Duration, Instant};

use balancer::haproxy::{AdminState, LbServer, ServerStatus};
use cli::{Answer, Context, Error};
use process::StopSignal;
use records::{Action, Change, Rule, Severity};

use crate::{Haproxy, SetStateArgs};

/// Interval between polls of the server's session count.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const SERVER_STATE_RULE: Rule = Rule::new(
    "lb-stats",
    "server-state",
    Severity::High,
    "haproxy accepted the command, but shows another status",
)
.fix("check the server's DNS name, and the server that it tracks");

/// A server, as `BACKEND/SERVER`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerName {
    backend: String,
    server: String,
}

impl FromStr for ServerName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_valid_name = |name: &str| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c))
        };
        match text.split_once('/') {
            Some((backend, server)) if is_valid_name(backend) && is_valid_name(server) => {
                Ok(Self { backend: backend.to_owned(), server: server.to_owned() })
            }
            _ => Err(format!("`{text}` is not BACKEND/SERVER, such as apiservers/cp1")),
        }
    }
}

/// Sets the server's state, then waits for its sessions to end if `--wait-sessions` is given.
pub(crate) fn set_state(
    haproxy: &Haproxy,
    state: AdminState,
    args: &SetStateArgs,
    out: &mut cli::Out,
) -> cli::Result {
    let ServerName { backend, server } = &args.name;
    // Fail first if there is only `--stats-file`, through which no state can be set.
    haproxy.stats_socket()?;
    let server_before = fetch_server(haproxy, &args.name)?;

    // Send the command even if the status already matches: it may be due to DNS or a tracked server, and
    // could revert.
    haproxy
        .stats_socket()?
        .set_server_state(backend, server, state, haproxy.deadline)
        .context(format!("setting {backend}/{server} to {state}"))?;

    let status_after = fetch_server(haproxy, &args.name)?.status;
    let target = format!("{backend}/{server}");
    if !has_reached(status_after, state) {
        return out.emit_findings([SERVER_STATE_RULE
            .pass_if(&target, false)
            .with_current(status_after.as_str())
            .with_expected(state)]);
    }

    if is_change(server_before.status, state) {
        out.emit(&Change {
            target,
            path: None,
            action: Action::Update,
            before_sha256: None,
            after_sha256: None,
            diff: Some(format!("-{}\n+{state}\n", server_before.status.as_str())),
        })?;
        out.flush()?;
    }

    match args.wait_sessions {
        Some(max_sessions) => wait_for_sessions(haproxy, &args.name, max_sessions),
        None => Ok(Answer::Yes),
    }
}

fn wait_for_sessions(haproxy: &Haproxy, name: &ServerName, max_sessions: u64) -> cli::Result {
    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    loop {
        let sessions = fetch_server(haproxy, name)?.sessions;
        if sessions <= max_sessions {
            return Ok(Answer::Yes);
        }

        // The next poll needs time for the pause and for its request.
        let remaining_time = haproxy.deadline.saturating_duration_since(Instant::now());
        if remaining_time <= POLL_INTERVAL * 2 || stop.sleep(POLL_INTERVAL) {
            cli::warn(format!("{}/{} still has {sessions} sessions", name.backend, name.server));
            return Ok(Answer::No);
        }
    }
}

fn fetch_server(haproxy: &Haproxy, name: &ServerName) -> cli::Result<LbServer> {
    let servers = haproxy.servers(Some(&name.backend))?;
    let server_names = servers.iter().map(|server| server.server.clone()).collect::<Vec<_>>().join(", ");
    servers.into_iter().find(|server| server.server == name.server).ok_or_else(|| {
        let context = format!("asking {}", haproxy.name());
        Error::invalid(context, format!("backend {} has no server {}", name.backend, name.server))
            .hint(format!("it has {server_names}"))
    })
}

/// Returns whether `status` is consistent with the state that was set. A draining server whose checks fail
/// shows as down.
fn has_reached(status: ServerStatus, state: AdminState) -> bool {
    match state {
        AdminState::Drain => {
            matches!(status, ServerStatus::Drain | ServerStatus::Down | ServerStatus::Stopping)
        }
        AdminState::Maint => status == ServerStatus::Maint,
        AdminState::Ready => !matches!(status, ServerStatus::Drain | ServerStatus::Maint),
    }
}

/// Whether setting the state changes a server with this status, as far as haproxy shows it.
fn is_change(status: ServerStatus, state: AdminState) -> bool {
    match state {
        AdminState::Drain => status != ServerStatus::Drain,
        AdminState::Maint | AdminState::Ready => !has_reached(status, state),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn down_counts_as_drained_or_ready_but_maintenance_does_not() {
        for state in [AdminState::Drain, AdminState::Ready] {
            assert!(has_reached(ServerStatus::Down, state) && !has_reached(ServerStatus::Maint, state));
        }
        assert!(!has_reached(ServerStatus::Drain, AdminState::Ready));
    }

    #[test]
    fn only_a_visible_difference_is_reported_as_a_change() {
        assert!(
            !is_change(ServerStatus::Maint, AdminState::Maint)
                && !is_change(ServerStatus::Down, AdminState::Ready)
        );
        assert!(
            is_change(ServerStatus::Up, AdminState::Drain)
                && is_change(ServerStatus::Drain, AdminState::Ready)
        );
    }

    #[test]
    fn parses_backend_and_server_name() {
        assert!("apiservers/cp1".parse::<ServerName>().is_ok());
        for text in ["", "apiservers", "/cp1", "apiservers/", "a/b/c", "a/b;shutdown", "a/b\nc"] {
            assert!(text.parse::<ServerName>().is_err(), "{text}");
        }
    }
}
