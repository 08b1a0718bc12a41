//! Predicts how haproxy handles the loss of an API server.

use std::net::{IpAddr, SocketAddr};

use cluster_records::PartialOutage;
use conf::haproxy::{Config, Line};

use crate::lint::haproxy::{Proxies, Proxy, api_backends, parse_duration_ms};
use crate::timing::round_ms;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerFailure {
    /// The process has exited, so connections are refused.
    Killed,
    /// The host is down, so connections time out.
    Silent,
}

/// The effect of a server failure on clients.
#[derive(Debug, PartialEq)]
pub(super) struct ClientImpact {
    /// The longest total outage in milliseconds, or `None` if it is endless.
    pub(super) max_outage_ms: Option<f64>,
    pub(super) partial: Option<PartialOutage>,
    pub(super) formula: String,
    pub(super) explanation: String,
}

/// Returns the ports on which haproxy listens; `None` if a variable or a missing frontend leaves them open.
pub(super) fn listen_ports(config: &Config) -> Option<Vec<u16>> {
    let proxies = Proxies::from_config(config);
    let binds = proxies.iter().flat_map(Proxy::binds);
    let endpoints = binds.flat_map(|line| line.word(1).split(','));
    let mut ports = Vec::new();
    for port in endpoints.filter_map(|endpoint| endpoint.rsplit(':').next()) {
        let (first, last) = port.split_once('-').unwrap_or((port, port));
        match (first.parse::<u16>(), last.parse()) {
            (Ok(first), Ok(last)) => ports.extend(first..=last),
            _ if port.contains('/') => {}
            _ => return None,
        }
    }

    if ports.is_empty() { None } else { Some(ports) }
}

/// Returns the address and port of each `bind` in front of a backend.
fn frontend_endpoints<'a>(backend: &Proxy<'a>, proxies: &Proxies<'a>) -> Vec<(&'a str, &'a str)> {
    let binds = proxies.frontends_of(backend).flat_map(Proxy::binds);
    binds.flat_map(|line| line.word(1).split(',')).filter_map(|endpoint| endpoint.rsplit_once(':')).collect()
}

/// Returns the ports of the API servers, and those at which haproxy forwards to them.
pub(super) fn api_ports(config: &Config) -> Vec<u16> {
    let proxies = Proxies::from_config(config);
    let mut endpoints = Vec::new();
    for backend in api_backends(&proxies) {
        endpoints.extend(frontend_endpoints(backend, &proxies));
        endpoints.extend(backend.servers().filter_map(|server| server.word(2).rsplit_once(':')));
    }
    endpoints.into_iter().filter_map(|(_, port)| port.parse().ok()).collect()
}

/// Returns whether haproxy has API servers, and forwards a port of one of these addresses to other servers.
pub(super) fn serves_applications(config: &Config, addresses: &[IpAddr]) -> bool {
    let proxies = Proxies::from_config(config);
    let api = api_backends(&proxies);
    let is_api = |proxy: &Proxy| api.iter().any(|backend| std::ptr::eq(backend.section, proxy.section));
    let others = proxies.iter().filter(|proxy| proxy.servers().next().is_some() && !is_api(proxy));
    let is_served = |(host, _): (&str, &str)| {
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        address.is_none_or(|address| address.is_unspecified() || addresses.contains(&address))
    };
    !api.is_empty() && others.flat_map(|backend| frontend_endpoints(backend, &proxies)).any(is_served)
}

pub(super) fn api_server_addresses(config: &Config) -> Vec<IpAddr> {
    let proxies = Proxies::from_config(config);
    let servers = api_backends(&proxies).into_iter().flat_map(|proxy| proxy.servers().collect::<Vec<_>>());
    servers
        .filter_map(|server| server.word(2).parse::<SocketAddr>().ok())
        .map(|endpoint| endpoint.ip())
        .collect()
}

/// Predicts the effect of losing one API server. Returns `None` if the configuration has none.
pub(super) fn predict_server_loss(config: &Config, failure: ServerFailure) -> Option<ClientImpact> {
    let proxies = Proxies::from_config(config);
    let proxy = api_backends(&proxies).into_iter().next()?;
    let (backups, active_servers): (Vec<_>, Vec<_>) =
        proxy.enabled_servers().partition(|server| proxy.server_has(server, "backup"));
    let mark_down = MarkDownTime::new(proxy, active_servers.first()?, failure);
    let duration_text = mark_down.describe_duration();
    if active_servers.len() == 1 {
        let (max_outage_ms, explanation) = match (&mark_down.range_ms, backups.is_empty()) {
            (_, true) => (None, "no other server".into()),
            (None, false) => (None, "it has no health check, so the backup servers are never used".into()),
            (Some((_, max_outage_ms)), false) => {
                (Some(*max_outage_ms), format!("backup servers are used {duration_text}"))
            }
        };
        return Some(ClientImpact { max_outage_ms, partial: None, formula: mark_down.formula, explanation });
    }

    let retry = Redispatch::new(proxy, failure);
    let partial_outage = if retry.wait_ms == Some(0.0) {
        None
    } else {
        Some(PartialOutage {
            one_in: if retry.spreads_evenly {
                Some(u32::try_from(active_servers.len()).unwrap_or(u32::MAX))
            } else {
                None
            },
            wait_ms: retry.wait_ms.map(round_ms),
            until_min_ms: mark_down.range_ms.map_or(0, |(min, _)| round_ms(min)),
            until_max_ms: mark_down.range_ms.map(|(_, max_outage_ms)| round_ms(max_outage_ms)),
        })
    };

    let symptom = match failure {
        ServerFailure::Killed => "is refused",
        ServerFailure::Silent => "gets no answer",
    };
    let (formula, explanation) = match retry.wait_ms {
        Some(0.0) => ("0".into(), format!("a connection that {symptom} goes to another server at once")),
        Some(wait) => (
            mark_down.formula,
            format!(
                "a connection that {symptom} goes to another server after {} s, {duration_text}",
                wait / 1000.0
            ),
        ),
        None => (
            mark_down.formula,
            format!("a connection that {symptom} fails, {duration_text}: {}", retry.failure_reason),
        ),
    };
    Some(ClientImpact { max_outage_ms: Some(0.0), partial: partial_outage, formula, explanation })
}

/// The time that health checks need to mark a failed server down.
struct MarkDownTime {
    range_ms: Option<(f64, f64)>,
    formula: String,
}

impl MarkDownTime {
    fn new(proxy: &Proxy, server: &Line, failure: ServerFailure) -> Self {
        if !proxy.server_has(server, "check") {
            return Self { range_ms: None, formula: "no check".into() };
        }

        let duration = |name: &str| proxy.server_value(server, name).and_then(parse_duration_ms);
        let inter = duration("inter").unwrap_or(2000.0);
        let fastinter = duration("fastinter").unwrap_or(inter);
        let fall =
            proxy.server_value(server, "fall").and_then(|fall| fall.parse().ok()).unwrap_or(3.0_f64).max(1.0);

        // A check's connect timeout is min(timeout connect, inter) if `timeout check` is set, and `inter`
        // otherwise (haproxy 2.6 configuration manual, timeout check). The next check starts one interval
        // after the previous one ends.
        let connect_timeout_ms = match (proxy.timeout("check"), proxy.timeout("connect")) {
            (Some(_), Some((_, connect_timeout_ms))) => connect_timeout_ms.min(inter),
            _ => inter,
        };
        let per_check_ms = if failure == ServerFailure::Silent { connect_timeout_ms } else { 0.0 };

        // With `observe`, an error on a client's connection may bring the next check forward.
        let observes = proxy.server_value(server, "observe").is_some();
        let checks_early =
            observes && proxy.server_value(server, "on-error").is_none_or(|action| action == "fastinter");
        let min_ms = fall * per_check_ms + (fall - 1.0) * fastinter;
        let first_check_ms = if checks_early { inter.min(fastinter + per_check_ms) } else { inter };
        let connect_term = if per_check_ms > 0.0 {
            format!(" + fall {fall} x connect {per_check_ms}")
        } else {
            String::new()
        };

        Self {
            range_ms: Some((min_ms, min_ms + first_check_ms)),
            formula: format!(
                "(0 ... {first_check_ms}) + (fall {fall} - 1) x inter {fastinter}{connect_term}"
            ),
        }
    }

    fn describe_duration(&self) -> String {
        match self.range_ms {
            Some((min, max)) => {
                format!("until its checks have taken it out, {:.1} to {:.1} s", min / 1000.0, max / 1000.0)
            }
            None => "for as long as it is down: it has no health check".into(),
        }
    }
}

/// The handling of a connection to a failed server that is still in rotation.
struct Redispatch {
    /// The delay before the connection goes to another server, or `None` if it never does.
    wait_ms: Option<f64>,
    failure_reason: &'static str,
    /// Whether the balancing algorithm spreads connections evenly (`roundrobin`, `static-rr` or `random`).
    spreads_evenly: bool,
}

impl Redispatch {
    /// Evaluates `retries` and `option redispatch`. According to the haproxy 2.6 configuration manual, the
    /// last retry goes to another server. According to the source, the first retry does so immediately,
    /// unless a hash-based `balance` binds the client to one server.
    fn new(proxy: &Proxy, failure: ServerFailure) -> Self {
        let balance = proxy.last_line(&["balance"]).map_or("roundrobin", |line| line.word(1));
        let spreads_evenly =
            ["roundrobin", "static-rr", "random"].iter().any(|name| balance.starts_with(name));
        let is_hash_based = !spreads_evenly && !["leastconn", "first"].contains(&balance);
        let retries =
            proxy.last_line(&["retries"]).and_then(|line| line.word(1).parse().ok()).unwrap_or(3_i32);
        let connect_timeout_ms = proxy.timeout("connect").map(|(_, connect_timeout_ms)| connect_timeout_ms);
        let no_redispatch = |failure_reason| Self { wait_ms: None, failure_reason, spreads_evenly };
        let Some(option) = proxy.option("redispatch") else {
            return no_redispatch("no `option redispatch`");
        };

        let interval = option.word(2).parse().unwrap_or(-1_i32);
        // The number of the first retry that goes to another server, counted from 1.
        if retries < 1 {
            return no_redispatch("no retries");
        }

        let redispatch_retry = if is_hash_based {
            match interval {
                0 => return no_redispatch("`option redispatch 0` keeps it on the same server"),
                1.. => interval,
                _ => (retries + 1 + interval).max(1),
            }
        } else {
            1
        };

        if redispatch_retry > retries {
            return no_redispatch("its retries end before one goes to another server");
        }

        let redispatch_wait_ms = match (failure, connect_timeout_ms) {
            // A retry on the same server waits min(timeout connect, 1 s).
            (ServerFailure::Killed, connect_timeout_ms) => {
                f64::from(redispatch_retry - 1) * connect_timeout_ms.unwrap_or(1000.0).min(1000.0)
            }
            (ServerFailure::Silent, Some(connect_timeout_ms)) => {
                f64::from(redispatch_retry) * connect_timeout_ms
            }
            (ServerFailure::Silent, None) => return no_redispatch("no `timeout connect`"),
        };
        Self { wait_ms: Some(redispatch_wait_ms), failure_reason: "", spreads_evenly }
    }
}
