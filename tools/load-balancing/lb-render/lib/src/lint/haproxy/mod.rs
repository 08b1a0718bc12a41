//! Lints a haproxy.cfg that balances Kubernetes API servers.

mod api;
mod health_check;
mod keywords;
mod proxies;
mod proxy;
mod rules;
mod syntax;
mod traffic;

use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};

pub(super) use api::api_backends;
use conf::haproxy::{Config, Line};
use health_check::{HealthCheck, Rejection};
pub(super) use proxies::Proxies;
pub(super) use proxy::{Proxy, parse_duration_ms};

use super::{Report, SourceFile};

const HOUR_MS: f64 = 3_600_000.0;

/// The time after which kube-controller-manager and kube-scheduler lose a lease that they cannot renew
/// (`--leader-elect-lease-duration`).
const LEASE_DURATION_MS: f64 = 15_000.0;

/// Reports a missing final newline, without which haproxy does not start.
pub(super) fn lint_final_newline(file: &SourceFile, report: &mut Report) {
    if !file.text.ends_with('\n') {
        let last_line_number = u32::try_from(file.text.lines().count()).unwrap_or(u32::MAX);
        report.add_finding(&rules::MISSING_FINAL_NEWLINE, Some(last_line_number), "");
    }
}

pub(super) fn lint(config: &Config, local_addresses: &[IpAddr], report: &mut Report) {
    let proxies = Proxies::from_config(config);
    syntax::lint(config, &proxies, report);

    let proxies = proxies.without_disabled();
    traffic::lint_ports(&proxies, report);

    // The API's protocols are required only of backends that are known to be API servers.
    let recognized_backends = api::recognized_backends(&proxies);
    traffic::lint_api_route(&recognized_backends, &proxies, report);
    for proxy in &recognized_backends {
        traffic::lint_api_protocols(proxy, &proxies, report);
        lint_check_response(proxy, report);
    }

    let backends = api_backends(&proxies);
    for proxy in &backends {
        let may_be_api = !recognized_backends.is_empty() || !api::serves_other_service(proxy);
        lint_health_check(proxy, may_be_api, report);
        lint_servers(proxy, report);
        lint_detection_time(proxy, !proxy.is_node_local(&proxies), report);
        lint_connections(proxy, report);
    }

    let api_frontends = backends.iter().flat_map(|backend| proxies.frontends_of(backend));
    let api_frontends: HashSet<_> = api_frontends.map(|frontend| frontend.section.header.number).collect();
    let local_servers = local_servers(&backends, local_addresses);
    for proxy in proxies.iter() {
        traffic::lint_servers(proxy, report);
        if api_frontends.contains(&proxy.section.header.number) {
            lint_frontend(proxy, report);
        } else if proxy.binds().next().is_some() && proxy.is_tcp() && proxy.timeout("client").is_none() {
            lint_timeout(proxy, "client", report);
        }
        if proxy.is_tcp() {
            for line in proxy.binds() {
                lint_bind(line, &local_servers, local_addresses, report);
            }
        }
    }

    for proxy in proxies.iter() {
        let is_local = |bind: &Line| {
            ["127.", "localhost:", "[::1]:", "/", "unix@"]
                .iter()
                .any(|prefix| bind.word(1).starts_with(prefix))
        };

        let weak_login = proxy
            .lines()
            .find(|line| line.keyword() == "stats" && line.word(1) == "auth" && is_weak_login(line.word(2)));
        if !proxy.section.find(&["bind"]).all(is_local)
            && let Some(line) = weak_login
        {
            report.add_finding(&rules::STATS_PASSWORD, Some(line.number), line.statement());
        }
    }

    lint_global(config, report);
}

/// Returns whether a `user:password` login is among the first that an attacker would try.
fn is_weak_login(login: &str) -> bool {
    login.split_once(':').is_some_and(|(user, password)| {
        user == password
            || ["admin", "password", "haproxy", "stats", "changeme", "secret", "123456"].contains(&password)
    })
}

/// Lints a frontend that accepts API clients.
fn lint_frontend(proxy: &Proxy, report: &mut Report) {
    lint_timeout(proxy, "client", report);
    if proxy.option("clitcpka").is_none() {
        report.add_finding(&rules::KEEPALIVE, Some(proxy.section.header.number), "no option clitcpka");
    }
}

/// Reports a check that a healthy API server fails.
fn lint_check_response(proxy: &Proxy, report: &mut Report) {
    let check = HealthCheck::new(proxy);
    match proxy.enabled_servers().find_map(|server| Some((server, check.rejection(server)?))) {
        Some((server, Rejection::Plaintext)) => {
            report.add_finding(&rules::CHECK_PLAIN, Some(server.number), server.statement());
        }
        Some((_, Rejection::Status(response))) => {
            report.add_finding(&rules::CHECK_REJECTED, check.option.map(|line| line.number), response);
        }
        None => {}
    }
}

fn lint_health_check(proxy: &Proxy, may_be_api: bool, report: &mut Report) {
    let check = HealthCheck::new(proxy);
    let httpchk = proxy.option("httpchk");
    if let Some(httpchk) = httpchk {
        let (line, path) = check.request_field("uri").unwrap_or((httpchk, "/"));
        if !path.starts_with("/readyz") {
            report.add_finding(&rules::CHECK_PATH, Some(line.number), path);
        }
    }

    // Servers that track others have no check of their own to judge.
    let has_own_check = proxy.enabled_servers().any(|server| proxy.server_has(server, "check"));
    let shallow =
        rules::CHECK_SHALLOW.failing_if(may_be_api && has_own_check && !check.may_request_readiness());

    match (httpchk, check.option) {
        _ if check.is_http() => {}
        (Some(httpchk), Some(option)) => {
            let current_setting = format!("{} (overrides line {})", option.statement(), httpchk.number);
            report.add_finding(&rules::CHECK_OVERRIDDEN, Some(option.number), current_setting);
        }
        (None, Some(option)) => {
            report.add_finding(&shallow, Some(option.number), option.statement());
        }
        (_, None) => {
            report.add_finding(&shallow, Some(proxy.section.header.number), "TCP connect");
        }
    }
}

fn lint_servers(proxy: &Proxy, report: &mut Report) {
    for server in proxy.servers().filter(|server| proxy.server_value(server, "verify") == Some("none")) {
        report.add_finding(&rules::CHECK_UNVERIFIED, Some(server.number), "verify none");
    }
    if let Some(server) = proxy
        .servers()
        .find(|server| proxy.server_value(server, "on-marked-down") != Some("shutdown-sessions"))
    {
        report.add_finding(&rules::SESSIONS_KEPT_ON_DOWN_SERVER, Some(server.number), "");
    }
}

/// Lints how long an unreachable or hung server stays in rotation, for the server with the rarest checks.
fn lint_detection_time<'a>(proxy: &Proxy<'a>, is_shared: bool, report: &mut Report) {
    let timers = |server: &'a Line| {
        let duration = |name: &str| proxy.server_value(server, name).and_then(parse_duration_ms);
        let inter = duration("inter").unwrap_or(2000.0);
        let fall = proxy.server_value(server, "fall").and_then(|fall| fall.parse().ok()).unwrap_or(3.0_f64);
        let pauses_ms = inter + (fall - 1.0).max(0.0) * duration("fastinter").unwrap_or(inter);
        (server, inter, fall, pauses_ms)
    };

    let checked_servers = proxy.enabled_servers().filter(|server| proxy.server_has(server, "check"));
    let slowest = checked_servers.map(timers).min_by(|(.., left), (.., right)| right.total_cmp(left));
    let Some((server, inter, fall, pauses_ms)) = slowest else { return };
    let connect_timeout_ms =
        proxy.timeout("connect").map_or(inter, |(_, connect_timeout_ms)| connect_timeout_ms.min(inter));

    // A plain TCP check only connects and waits for no response.
    let health_check = HealthCheck::new(proxy);
    let uses_tls = health_check.uses_tls(server);
    let awaits_response = health_check.option.is_some() || uses_tls;
    let check_timeout = proxy.timeout("check");
    if uses_tls
        && connect_timeout_ms < inter.min(500.0)
        && let Some((line, _)) = check_timeout
    {
        report.add_finding(
            &rules::CHECK_HANDSHAKE_TIMEOUT_SHORT,
            Some(line.number),
            format!("{connect_timeout_ms} ms"),
        );
    }

    let per_check_ms = check_timeout.map_or(inter, |(_, check)| {
        if awaits_response { connect_timeout_ms + check } else { connect_timeout_ms }
    });
    let total_ms = pauses_ms + fall * per_check_ms;

    if total_ms > 5000.0 {
        let line = check_timeout.filter(|_| awaits_response).map_or(server.number, |(line, _)| line.number);
        let unreachable_ms = pauses_ms + fall * per_check_ms.min(connect_timeout_ms);
        let rule = rules::CHECK_SLOW.failing_if(is_shared && unreachable_ms > LEASE_DURATION_MS);
        report.add_finding(&rule, Some(line), format!("up to {:.1} s", total_ms / 1000.0));
    }
}

/// Lints a backend's timeouts, redispatch, TCP keep-alive and balancing algorithm.
fn lint_connections(proxy: &Proxy, report: &mut Report) {
    let section_line = Some(proxy.section.header.number);
    lint_timeout(proxy, "server", report);
    match proxy.timeout("connect") {
        None => report.add_finding(&rules::TIMEOUT_MISSING, section_line, "no timeout connect"),
        Some((line, ms)) if ms > 1000.0 => {
            report.add_finding(&rules::CONNECT_SLOW, Some(line.number), line.statement());
        }
        Some(_) => {}
    }

    if proxy.option("redispatch").is_none() && proxy.servers().count() > 1 {
        report.add_finding(&rules::REDISPATCH, section_line, "no option redispatch");
    }
    if proxy.option("srvtcpka").is_none() {
        report.add_finding(&rules::KEEPALIVE, section_line, "no option srvtcpka");
    }
    match proxy.last_line(&["balance"]) {
        Some(line) if line.word(1) == "leastconn" => {}
        Some(line) => report.add_finding(&rules::BALANCE_ALGORITHM, Some(line.number), line.statement()),
        None => report.add_finding(&rules::BALANCE_ALGORITHM, section_line, "roundrobin"),
    }
}

fn lint_timeout(proxy: &Proxy, side: &str, report: &mut Report) {
    match proxy.timeout(side) {
        None => {
            report.add_finding(
                &rules::TIMEOUT_MISSING,
                Some(proxy.section.header.number),
                format!("no timeout {side}"),
            );
        }
        // Once data flows in both directions, `timeout tunnel` applies instead.
        Some((line, ms))
            if ms < HOUR_MS && proxy.timeout("tunnel").is_none_or(|(_, tunnel)| tunnel < HOUR_MS) =>
        {
            report.add_finding(&rules::TIMEOUT_SHORT, Some(line.number), line.statement());
        }
        Some(_) => {}
    }
}

/// Returns the addresses of the backends' servers that are on this machine.
fn local_servers(backends: &[&Proxy], local_addresses: &[IpAddr]) -> Vec<SocketAddr> {
    let servers = backends.iter().flat_map(|proxy| proxy.servers());
    let addresses = servers.filter_map(|server| server.word(2).parse::<SocketAddr>().ok());
    addresses.filter(|server| server.ip().is_loopback() || local_addresses.contains(&server.ip())).collect()
}

/// Lints a `bind` line for non-local addresses and for port clashes with local API servers.
fn lint_bind(line: &Line, local_servers: &[SocketAddr], local_addresses: &[IpAddr], report: &mut Report) {
    for endpoint in line.word(1).split(',') {
        let Some((host, port)) = endpoint.rsplit_once(':') else { continue };
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        if address.is_some_and(|address| {
            !address.is_unspecified() && !address.is_loopback() && !local_addresses.contains(&address)
        }) && !line.has_word("transparent")
        {
            report.add_finding(&rules::BIND_ADDRESS, Some(line.number), line.statement());
        }

        let clashes = |server: &&SocketAddr| {
            server.port().to_string() == port
                && address.is_none_or(|a| a.is_unspecified() || a == server.ip())
        };
        if let Some(server) = local_servers.iter().find(clashes) {
            report.add_finding(
                &rules::PORT_CLASH,
                Some(line.number),
                format!("{} and server {server}", line.statement()),
            );
        }
    }
}

fn lint_global(config: &Config, report: &mut Report) {
    let line = config.sections("global").last().map(|section| section.header.number);
    let has_setting = |words: &[&str]| config.sections("global").any(|section| section.last(words).is_some());
    // `expose-fd` is not needed: the master process hands the listeners over at a reload.
    if !has_setting(&["stats", "socket"]) {
        report.add_finding(&rules::STATS_SOCKET, line, "no stats socket");
    }
    if !has_setting(&["hard-stop-after"]) {
        report.add_finding(&rules::HARD_STOP, line, "no hard-stop-after");
    }
}
