//! Taking a server out of service, and putting it back.

use std::str::FromStr;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error};
use haproxy::{LbServer, ServerStatus, State};
use process::StopSignal;
use records::{Action, Change, Rule, Severity};

use crate::{Haproxy, Switch};

/// Between two looks at the sessions that are left.
const LOOK: Duration = Duration::from_millis(100);

const STATE: Rule = Rule::new(
    "lb-stats",
    "server-state",
    Severity::High,
    "haproxy accepted the command, but shows another status",
)
.fix("check the server's DNS name, and the server that it tracks");

/// A server, as `BACKEND/SERVER`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    backend: String,
    server: String,
}

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let plain = |name: &str| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c))
        };
        match text.split_once('/') {
            Some((backend, server)) if plain(backend) && plain(server) => {
                Ok(Self { backend: backend.to_owned(), server: server.to_owned() })
            }
            _ => Err(format!("`{text}` is not BACKEND/SERVER, such as apiservers/cp1")),
        }
    }
}

/// Brings a server into a state; waits for its sessions if asked to.
pub(crate) fn to(haproxy: &Haproxy, state: State, switch: &Switch, out: &mut cli::Out) -> cli::Result {
    let Name { backend, server } = &switch.name;
    haproxy.stats()?;
    let before = look(haproxy, &switch.name)?;
    // The status does not tell why a server is in it: its DNS name or a tracked server may bring it back.
    haproxy
        .stats()?
        .set_server_state(backend, server, state, haproxy.deadline)
        .context(format!("setting {backend}/{server} to {state}"))?;
    let after = look(haproxy, &switch.name)?.status;
    let target = format!("{backend}/{server}");
    if !has_reached(after, state) {
        return out.emit_findings([STATE
            .pass_if(&target, false)
            .with_current(after.as_str())
            .with_expected(state)]);
    }
    if is_change(before.status, state) {
        out.emit(&Change {
            target,
            path: None,
            action: Action::Update,
            before_sha256: None,
            after_sha256: None,
            diff: Some(format!("-{}\n+{state}\n", before.status.as_str())),
        })?;
        out.flush()?;
    }
    match switch.wait_sessions {
        Some(few) => wait(haproxy, &switch.name, few),
        None => Ok(Answer::Yes),
    }
}

fn wait(haproxy: &Haproxy, name: &Name, few: u64) -> cli::Result {
    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    loop {
        let sessions = look(haproxy, name)?.sessions;
        if sessions <= few {
            return Ok(Answer::Yes);
        }
        if haproxy.deadline.saturating_duration_since(Instant::now()) <= LOOK * 2 || stop.sleep(LOOK) {
            cli::warn(format!("{}/{} still has {sessions} sessions", name.backend, name.server));
            return Ok(Answer::No);
        }
    }
}

fn look(haproxy: &Haproxy, name: &Name) -> cli::Result<LbServer> {
    let servers = haproxy.servers(Some(&name.backend))?;
    let all = servers.iter().map(|server| server.server.clone()).collect::<Vec<_>>().join(", ");
    servers.into_iter().find(|server| server.server == name.server).ok_or_else(|| {
        let doing = format!("asking {}", haproxy.name());
        Error::invalid(doing, format!("backend {} has no server {}", name.backend, name.server))
            .hint(format!("it has {all}"))
    })
}

/// Whether a status fits the state that was set. Failed checks hide a drain.
fn has_reached(status: ServerStatus, state: State) -> bool {
    match state {
        State::Drain => matches!(status, ServerStatus::Drain | ServerStatus::Down | ServerStatus::Stopping),
        State::Maint => status == ServerStatus::Maint,
        State::Ready => !matches!(status, ServerStatus::Drain | ServerStatus::Maint),
    }
}

/// Whether setting the state changes a server with this status, as far as haproxy shows it.
fn is_change(status: ServerStatus, state: State) -> bool {
    match state {
        State::Drain => status != ServerStatus::Drain,
        State::Maint | State::Ready => !has_reached(status, state),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_is_down_may_be_drained_or_ready_and_one_in_maintenance_is_neither() {
        for state in [State::Drain, State::Ready] {
            assert!(has_reached(ServerStatus::Down, state) && !has_reached(ServerStatus::Maint, state));
        }
        assert!(!has_reached(ServerStatus::Drain, State::Ready));
    }

    #[test]
    fn only_a_visible_difference_is_reported_as_a_change() {
        assert!(
            !is_change(ServerStatus::Maint, State::Maint) && !is_change(ServerStatus::Down, State::Ready)
        );
        assert!(is_change(ServerStatus::Up, State::Drain) && is_change(ServerStatus::Drain, State::Ready));
    }

    #[test]
    fn a_name_has_two_parts() {
        assert!("apiservers/cp1".parse::<Name>().is_ok());
        for text in ["", "apiservers", "/cp1", "apiservers/", "a/b/c", "a/b;shutdown", "a/b\nc"] {
            assert!(text.parse::<Name>().is_err(), "{text}");
        }
    }
}
