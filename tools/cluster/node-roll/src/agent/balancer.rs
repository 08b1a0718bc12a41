//! Requests to a balancer's haproxy and keepalived.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use balancer::haproxy::{ServerState, Socket};
use balancer::keepalived::Daemon;
use cli::Context;
use cluster_records::VrrpState;

use super::host::{nft, run_system_program, systemctl};
use super::{quiesce, to_reply};
use crate::failure::Result;
use crate::protocol::{AdminState, Balancer, BalancerRequest, Reply, Server, ServerName, Unit, Vrrp};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVED_TIMEOUT: Duration = Duration::from_secs(2);
const CONTEXT: &str = "asking haproxy";

pub(super) fn answer(socket: &str, vips: &[IpAddr], request: BalancerRequest) -> Reply {
    let haproxy = Socket::new(socket);
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    match request {
        BalancerRequest::State => {
            let vrrp = vrrp_state(vips);
            let backends = match haproxy.server_states(deadline) {
                // A balancer that is broken, or not set up yet, sends no requests anywhere.
                Err(balancer::haproxy::Error::Connect(_)) if matches!(vrrp, Vrrp::Stopped | Vrrp::Fault) => {
                    BTreeMap::new()
                }
                result => by_backend(result.context(format!("asking {socket}"))?),
            };
            to_reply(Ok(Balancer { backends, vrrp, keepalived: keepalived_unit() }))
        }
        BalancerRequest::SetStates(states) => to_reply(set_states(&haproxy, &states, deadline)),
        BalancerRequest::SetHealthChecks { server: ServerName { backend, server }, is_enabled } => {
            match haproxy.set_health_checks(&backend, &server, is_enabled, deadline) {
                // haproxy has no such check, or does not run and will start with it enabled.
                Err(balancer::haproxy::Error::Rejected(_) | balancer::haproxy::Error::Connect(_)) => {}
                result => result.context(CONTEXT)?,
            }
            to_reply(Ok(()))
        }
        BalancerRequest::Sessions(names) => {
            let mut count = 0;
            for state in haproxy.server_states(deadline).context(CONTEXT)? {
                if names.iter().any(|name| name.backend == state.backend && name.server == state.server) {
                    count += haproxy
                        .server(&state, deadline)
                        .context(CONTEXT)?
                        .map_or(0, |server| server.sessions);
                }
            }
            to_reply(Ok(count))
        }
        BalancerRequest::Quiesce => to_reply(Ok(quiesce::run(&haproxy, vips))),
        BalancerRequest::StopKeepalived { disable } => to_reply(stop_keepalived(&haproxy, vips, disable)),
        BalancerRequest::StartKeepalived { enable } => {
            let verb: &[&str] = if enable { &["enable", "--now"] } else { &["start"] };
            to_reply(systemctl(&[verb, &["keepalived"]].concat()))
        }
    }
}

fn by_backend(states: Vec<ServerState>) -> BTreeMap<String, BTreeMap<String, Server>> {
    let mut backends: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for state in states {
        let admin = match state.admin {
            balancer::haproxy::AdminState::Ready => AdminState::Ready,
            balancer::haproxy::AdminState::Drain => AdminState::Drain,
            balancer::haproxy::AdminState::Maint => AdminState::Maint,
        };
        backends.entry(state.backend).or_default().insert(state.server, Server { is_up: state.is_up, admin });
    }
    backends
}

fn set_states(haproxy: &Socket, states: &[(ServerName, AdminState)], deadline: Instant) -> Result {
    let backends = by_backend(haproxy.server_states(deadline).context(CONTEXT)?);
    for (ServerName { backend, server }, state) in states {
        let current = backends.get(backend).and_then(|servers| servers.get(server));
        if current.is_none_or(|current| current.admin == *state || current.admin == AdminState::Maint) {
            continue;
        }
        let state = match state {
            AdminState::Ready => balancer::haproxy::AdminState::Ready,
            AdminState::Drain => balancer::haproxy::AdminState::Drain,
            AdminState::Maint => balancer::haproxy::AdminState::Maint,
        };
        haproxy
            .set_server_state(backend, server, state, deadline)
            .context(format!("setting {backend}/{server} to {state}"))?;
    }

    Ok(())
}

fn vrrp_state(vips: &[IpAddr]) -> Vrrp {
    let daemons = Daemon::find_all().unwrap_or_default();
    let mut instances =
        daemons.iter().flat_map(|daemon| daemon.instances(KEEPALIVED_TIMEOUT).unwrap_or_default());

    match instances
        .find(|instance| instance.vips.iter().any(|vip| vips.contains(vip)))
        .map(|instance| instance.state)
    {
        None => Vrrp::Stopped,
        Some(Some(VrrpState::Master)) => Vrrp::Master,
        Some(Some(VrrpState::Backup)) => Vrrp::Backup,
        Some(_) => Vrrp::Fault,
    }
}

fn keepalived_unit() -> Unit {
    let output =
        run_system_program("systemctl", &["show", "--property=ActiveState,UnitFileState", "keepalived"]);
    let text = output.map_or_default(|output| String::from_utf8_lossy(&output.stdout).into_owned());
    let has_line = |expected: &str| text.lines().any(|line| line == expected);
    Unit { is_active: has_line("ActiveState=active"), is_enabled: has_line("UnitFileState=enabled") }
}

/// A keepalived that stops advertises priority 0, and the backup takes over at once (RFC 9568, section 6.4.3).
fn stop_keepalived(haproxy: &Socket, vips: &[IpAddr], disable: bool) -> Result<Vec<String>> {
    if disable {
        systemctl(&["disable", "keepalived"])?;
    }

    let local_addresses = balancer::arp_ndp::local_addresses().context("reading the host's addresses")?;
    if !local_addresses.iter().any(|local| vips.contains(&local.address)) {
        return systemctl(&["stop", "keepalived"]).map(|()| Vec::new());
    }

    let warnings = quiesce::run(haproxy, vips);
    let result = systemctl(&["stop", "keepalived"]);

    // The hold expires anyway, and was reported if it could not be made.
    let _ = nft(kubeadm::hold::RELEASE);
    result.map(|()| warnings)
}
