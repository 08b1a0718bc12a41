//! Lints a haproxy.cfg that balances Kubernetes API servers.

mod proxy;
mod rules;

use std::net::{IpAddr, SocketAddr};

use conf::haproxy::{Config, Line};
pub(super) use proxy::{Proxy, parse_duration_ms};

use super::{Report, SourceFile};

/// The options that select a type of health check. The last one in a section wins.
const CHECK_OPTIONS: [&str; 9] = [
    "httpchk",
    "ssl-hello-chk",
    "tcp-check",
    "ldap-check",
    "mysql-check",
    "pgsql-check",
    "redis-check",
    "smtpchk",
    "external-check",
];

const HOUR_MS: f64 = 3_600_000.0;

/// The time for which kube-controller-manager and kube-scheduler keep a lease that they cannot renew
/// (`--leader-elect-lease-duration`).
const LEADER_LEASE_MS: f64 = 15_000.0;

/// Reports a missing final newline, without which haproxy does not start.
pub(super) fn lint_final_newline(file: &SourceFile, report: &mut Report) {
    if !file.text.ends_with('\n') {
        let last_line_number = u32::try_from(file.text.lines().count()).unwrap_or(u32::MAX);
        report.add_finding(&rules::MISSING_FINAL_NEWLINE, Some(last_line_number), "");
    }
}

/// Returns the proxies whose servers are API servers.
pub(super) fn api_backends<'a>(proxies: &'a [Proxy<'a>]) -> Vec<&'a Proxy<'a>> {
    let has_servers = |proxy: &&Proxy| proxy.servers().next().is_some();
    let backends: Vec<_> =
        proxies.iter().filter(has_servers).filter(|proxy| proxy.is_api_backend(proxies)).collect();
    if !backends.is_empty() {
        return backends;
    }
    // No proxy is recognizable as an API backend, so assume that any TCP proxy with servers may be one.
    proxies.iter().filter(has_servers).filter(|proxy| proxy.is_tcp()).collect()
}

pub(super) fn lint(config: &Config, local_addresses: &[IpAddr], report: &mut Report) {
    let proxies = Proxy::all_in_config(config);
    let backends = api_backends(&proxies);
    for proxy in &backends {
        lint_health_check(proxy, report);
        lint_servers(proxy, report);
        lint_detection_time(proxy, proxy.is_node_local(&proxies), report);
        lint_connections(proxy, report);
    }
    let backend_names: Vec<_> = backends.iter().map(|proxy| proxy.section.name()).collect();
    for proxy in proxies.iter().filter(|proxy| proxy.section.last(&["bind"]).is_some()) {
        if proxy.routes_to(&backend_names) {
            lint_frontend(proxy, report);
        } else if proxy.is_tcp() && proxy.timeout("client").is_none() {
            lint_timeout(proxy, "client", report);
        }
        for line in proxy.section.find(&["bind"]).filter(|_| proxy.is_tcp()) {
            lint_bind(line, &backends, local_addresses, report);
        }
    }
    // Other services on the same balancer need different checks and timeouts, so only report a missing check.
    for proxy in
        proxies.iter().filter(|proxy| proxy.is_tcp() && !backend_names.contains(&proxy.section.name()))
    {
        if let Some(server) = proxy.servers().find(|server| !proxy.server_has(server, "check")) {
            report.add_finding(&rules::CHECK_MISSING, Some(server.number), server.statement());
        }
    }
    for proxy in &proxies {
        let is_local = |bind: &Line| {
            ["127.", "localhost:", "[::1]:", "/", "unix@"]
                .iter()
                .any(|prefix| bind.word(1).starts_with(prefix))
        };
        let weak_login = proxy
            .lines()
            .find(|line| line.keyword() == "stats" && line.word(1) == "auth" && is_weak_login(line.word(2)));
        if let Some(line) = weak_login.filter(|_| !proxy.section.find(&["bind"]).all(is_local)) {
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
    if proxy.is_tcp() {
        return;
    }
    let terminates_tls = proxy.section.find(&["bind"]).all(|bind| bind.has_word("ssl"));
    let rule = if terminates_tls { &rules::MODE_TERMINATES } else { &rules::MODE_HTTP };
    let line = proxy.last_line(&["mode"]).map_or(proxy.section.header.number, |line| line.number);
    report.add_finding(rule, Some(line), format!("mode http for {}", proxy.section.header.statement()));
}

/// Lints the type and path of the health check.
fn lint_health_check(proxy: &Proxy, report: &mut Report) {
    let effective_check = proxy
        .lines()
        .filter(|line| line.keyword() == "option" && CHECK_OPTIONS.contains(&line.word(1)))
        .last();
    let httpchk = proxy.option("httpchk");
    match (httpchk, effective_check) {
        (Some(httpchk), Some(effective_check)) if effective_check.word(1) != "httpchk" => {
            let current_setting =
                format!("{} (overrides line {})", effective_check.statement(), httpchk.number);
            report.add_finding(&rules::CHECK_OVERRIDDEN, Some(effective_check.number), current_setting);
        }
        (None, Some(effective_check)) => {
            report.add_finding(
                &rules::CHECK_SHALLOW,
                Some(effective_check.number),
                effective_check.statement(),
            );
        }
        (None, None) => {
            report.add_finding(&rules::CHECK_SHALLOW, Some(proxy.section.header.number), "TCP connect");
        }
        _ => {}
    }
    let Some(httpchk) = httpchk else { return };
    let send_line = proxy.last_line(&["http-check", "send"]);
    let path = send_line
        .and_then(|line| Some((line, line.value_after("uri")?)))
        .or_else(|| httpchk.words().skip(2).find(|word| word.starts_with('/')).map(|path| (httpchk, path)));
    let (line, path) = path.unwrap_or((httpchk, "/"));
    if !path.starts_with("/readyz") {
        report.add_finding(&rules::CHECK_PATH, Some(line.number), path);
    }
    // If `ssl-hello-chk` overrides the HTTP check, it uses TLS without `check-ssl`.
    let uses_http_check = effective_check.is_some_and(|effective_check| effective_check.word(1) == "httpchk");
    for server in proxy.servers().filter(|_| uses_http_check) {
        if !proxy.server_has(server, "check-ssl") && !proxy.server_has(server, "ssl") {
            return report.add_finding(&rules::CHECK_PLAIN, Some(server.number), server.statement());
        }
    }
}

/// Lints the `server` lines.
fn lint_servers(proxy: &Proxy, report: &mut Report) {
    for server in proxy.servers() {
        if !proxy.server_has(server, "check") {
            report.add_finding(&rules::CHECK_MISSING, Some(server.number), server.statement());
        }
        // `ssl-server-verify` in `global` defaults to "required".
        if proxy.server_value(server, "verify") == Some("none") {
            report.add_finding(&rules::CHECK_UNVERIFIED, Some(server.number), "verify none");
        }
    }
    if let Some(server) = proxy
        .servers()
        .find(|server| proxy.server_value(server, "on-marked-down") != Some("shutdown-sessions"))
    {
        report.add_finding(&rules::SESSIONS_KEPT_ON_DOWN_SERVER, Some(server.number), "");
    }
}

/// Lints how long an unreachable or hung server stays in rotation.
fn lint_detection_time(proxy: &Proxy, is_node_local: bool, report: &mut Report) {
    let Some(server) = proxy.servers().find(|server| proxy.server_has(server, "check")) else { return };
    let duration = |name: &str| proxy.server_value(server, name).and_then(parse_duration_ms);
    let inter = duration("inter").unwrap_or(2000.0);
    let fastinter = duration("fastinter").unwrap_or(inter);
    let fall = proxy.server_value(server, "fall").and_then(|fall| fall.parse().ok()).unwrap_or(3.0_f64);
    let connect_timeout_ms =
        proxy.timeout("connect").map_or(inter, |(_, connect_timeout_ms)| connect_timeout_ms.min(inter));
    // A plain TCP check only connects and waits for no response.
    let awaits_response =
        proxy.lines().any(|line| line.keyword() == "option" && CHECK_OPTIONS.contains(&line.word(1)))
            || proxy.server_has(server, "check-ssl");
    let check_timeout = proxy.timeout("check");
    let uses_tls = proxy.server_has(server, "check-ssl") || proxy.server_has(server, "ssl");
    if let Some((line, _)) = check_timeout.filter(|_| uses_tls && connect_timeout_ms < inter.min(500.0)) {
        report.add_finding(
            &rules::CHECK_HANDSHAKE_TIMEOUT_SHORT,
            Some(line.number),
            format!("{connect_timeout_ms} ms"),
        );
    }
    let per_check_ms = check_timeout.map_or(inter, |(_, check)| {
        if awaits_response { connect_timeout_ms + check } else { connect_timeout_ms }
    });
    let pauses_ms = inter + (fall - 1.0).max(0.0) * fastinter;
    let total_ms = pauses_ms + fall * per_check_ms;
    if total_ms > 5000.0 {
        let line = check_timeout.filter(|_| awaits_response).map_or(server.number, |(line, _)| line.number);
        // A node-local proxy affects no other node.
        let loses_lease =
            pauses_ms + fall * per_check_ms.min(connect_timeout_ms) > LEADER_LEASE_MS && !is_node_local;
        let rule = if loses_lease { &rules::CHECK_SLOW } else { &rules::CHECK_SLOW_WARNING };
        report.add_finding(rule, Some(line), format!("up to {:.1} s", total_ms / 1000.0));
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

/// Lints a `bind` line for non-local addresses and for port clashes with local API servers.
fn lint_bind(line: &Line, backends: &[&Proxy], local_addresses: &[IpAddr], report: &mut Report) {
    for endpoint in line.word(1).split(',') {
        let Some((host, port)) = endpoint.rsplit_once(':') else { continue };
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        if address.is_some_and(|address| {
            !address.is_unspecified() && !address.is_loopback() && !local_addresses.contains(&address)
        }) && !line.has_word("transparent")
        {
            report.add_finding(&rules::BIND_ADDRESS, Some(line.number), line.statement());
        }
        let is_local =
            |server: &SocketAddr| server.ip().is_loopback() || local_addresses.contains(&server.ip());
        let clashes = |server: &SocketAddr| {
            server.port().to_string() == port
                && address.is_none_or(|a| a.is_unspecified() || a == server.ip())
        };
        let servers = backends.iter().flat_map(|proxy| proxy.servers());
        let addresses = servers.filter_map(|server| server.word(2).parse::<SocketAddr>().ok());
        if let Some(server) = addresses.into_iter().find(|server| is_local(server) && clashes(server)) {
            report.add_finding(
                &rules::PORT_CLASH,
                Some(line.number),
                format!("{} and server {server}", line.statement()),
            );
        }
    }
}

fn lint_global(config: &Config, report: &mut Report) {
    let global = config.sections("global").last();
    let line = global.map(|section| section.header.number);
    match global.and_then(|section| section.last(&["stats", "socket"])) {
        None => report.add_finding(&rules::STATS_SOCKET, line, "no stats socket"),
        Some(socket) if !socket.has_word("expose-fd") => {
            report.add_finding(&rules::STATS_SOCKET, Some(socket.number), socket.statement());
        }
        Some(_) => {}
    }
    if global.is_none_or(|section| section.last(&["hard-stop-after"]).is_none()) {
        report.add_finding(&rules::HARD_STOP, line, "no hard-stop-after");
    }
}
