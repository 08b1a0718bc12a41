//! Judges a haproxy.cfg that stands in front of API servers.

mod rules;
mod view;

use std::net::{IpAddr, SocketAddr};

use conf::haproxy::{Config, Line};
pub(super) use view::{Proxy, duration_ms};

use super::{File, Report};

/// Check options, of which the last wins.
const CHECKS: [&str; 9] = [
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

/// How long kube-controller-manager and kube-scheduler keep a lease they cannot renew
/// (`--leader-elect-lease-duration`).
const LEASE_MS: f64 = 15_000.0;

/// haproxy does not start with a file whose last line has no end.
pub(super) fn last_line(file: &File, report: &mut Report) {
    if !file.text.ends_with('\n') {
        let last = u32::try_from(file.text.lines().count()).unwrap_or(u32::MAX);
        report.say(&rules::LAST_LINE, Some(last), "");
    }
}

/// The proxies whose servers are API servers.
pub(super) fn served<'a>(proxies: &'a [Proxy<'a>]) -> Vec<&'a Proxy<'a>> {
    let has_servers = |proxy: &&Proxy| proxy.servers().next().is_some();
    let served: Vec<_> = proxies.iter().filter(has_servers).filter(|proxy| proxy.is_api(proxies)).collect();
    if !served.is_empty() {
        return served;
    }
    // Nothing looks like API servers: whatever passes connections on may be some.
    proxies.iter().filter(has_servers).filter(|proxy| proxy.is_tcp()).collect()
}

pub(super) fn judge(config: &Config, own: &[IpAddr], report: &mut Report) {
    let proxies = Proxy::all(config);
    let served = served(&proxies);
    for proxy in &served {
        check(proxy, report);
        servers(proxy, report);
        detection(proxy, proxy.is_for_itself(&proxies), report);
        connections(proxy, report);
    }
    let api: Vec<_> = served.iter().map(|proxy| proxy.section.name()).collect();
    for proxy in proxies.iter().filter(|proxy| proxy.section.last(&["bind"]).is_some()) {
        if proxy.leads_to(&api) {
            front(proxy, report);
        } else if proxy.is_tcp() && proxy.timeout("client").is_none() {
            timeout(proxy, "client", report);
        }
        for line in proxy.section.find(&["bind"]).filter(|_| proxy.is_tcp()) {
            bind(line, &served, own, report);
        }
    }
    // Others on the same balancer have questions and times of their own.
    for proxy in proxies.iter().filter(|proxy| proxy.is_tcp() && !api.contains(&proxy.section.name())) {
        if let Some(server) = proxy.servers().find(|server| !proxy.has(server, "check")) {
            report.say(&rules::CHECK_MISSING, Some(server.number), server.statement());
        }
    }
    for proxy in &proxies {
        let is_local = |bind: &Line| {
            ["127.", "localhost:", "[::1]:", "/", "unix@"].iter().any(|own| bind.word(1).starts_with(own))
        };
        let guessed = proxy
            .lines()
            .find(|line| line.keyword() == "stats" && line.word(1) == "auth" && is_guessed(line.word(2)));
        if let Some(line) = guessed.filter(|_| !proxy.section.find(&["bind"]).all(is_local)) {
            report.say(&rules::STATS_PASSWORD, Some(line.number), line.statement());
        }
    }
    global(config, report);
}

/// Whether a login `user:password` is one of those that are tried first.
fn is_guessed(login: &str) -> bool {
    login.split_once(':').is_some_and(|(user, password)| {
        user == password
            || ["admin", "password", "haproxy", "stats", "changeme", "secret", "123456"].contains(&password)
    })
}

/// Where clients of the API come in.
fn front(proxy: &Proxy, report: &mut Report) {
    timeout(proxy, "client", report);
    if proxy.option("clitcpka").is_none() {
        report.say(&rules::KEEPALIVE, Some(proxy.section.header.number), "no option clitcpka");
    }
    if proxy.is_tcp() {
        return;
    }
    let ends_tls = proxy.section.find(&["bind"]).all(|bind| bind.has_word("ssl"));
    let rule = if ends_tls { &rules::MODE_TERMINATES } else { &rules::MODE_HTTP };
    let line = proxy.last(&["mode"]).map_or(proxy.section.header.number, |line| line.number);
    report.say(rule, Some(line), format!("mode http for {}", proxy.section.header.statement()));
}

/// Which question is asked.
fn check(proxy: &Proxy, report: &mut Report) {
    let chosen =
        proxy.lines().filter(|line| line.keyword() == "option" && CHECKS.contains(&line.word(1))).last();
    let asked = proxy.option("httpchk");
    match (asked, chosen) {
        (Some(asked), Some(chosen)) if chosen.word(1) != "httpchk" => {
            let current = format!("{} (overrides line {})", chosen.statement(), asked.number);
            report.say(&rules::CHECK_OVERRIDDEN, Some(chosen.number), current);
        }
        (None, Some(chosen)) => report.say(&rules::CHECK_SHALLOW, Some(chosen.number), chosen.statement()),
        (None, None) => report.say(&rules::CHECK_SHALLOW, Some(proxy.section.header.number), "TCP connect"),
        _ => {}
    }
    let Some(asked) = asked else { return };
    let sent = proxy.last(&["http-check", "send"]);
    let path = sent
        .and_then(|line| Some((line, line.value("uri")?)))
        .or_else(|| asked.words().skip(2).find(|word| word.starts_with('/')).map(|path| (asked, path)));
    let (line, path) = path.unwrap_or((asked, "/"));
    if !path.starts_with("/readyz") {
        report.say(&rules::CHECK_PATH, Some(line.number), path);
    }
    // `ssl-hello-chk`, if it has won, speaks TLS by itself.
    let spoken = chosen.is_some_and(|chosen| chosen.word(1) == "httpchk");
    for server in proxy.servers().filter(|_| spoken) {
        if !proxy.has(server, "check-ssl") && !proxy.has(server, "ssl") {
            return report.say(&rules::CHECK_PLAIN, Some(server.number), server.statement());
        }
    }
}

/// What stands on the lines of the servers.
fn servers(proxy: &Proxy, report: &mut Report) {
    for server in proxy.servers() {
        if !proxy.has(server, "check") {
            report.say(&rules::CHECK_MISSING, Some(server.number), server.statement());
        }
        // ssl-server-verify in `global` is "required" unless it says otherwise.
        if proxy.value(server, "verify") == Some("none") {
            report.say(&rules::CHECK_UNVERIFIED, Some(server.number), "verify none");
        }
    }
    if let Some(server) =
        proxy.servers().find(|server| proxy.value(server, "on-marked-down") != Some("shutdown-sessions"))
    {
        report.say(&rules::SESSIONS_KEPT, Some(server.number), "");
    }
}

/// How long a server that falls silent, or accepts connections and says nothing, stays in rotation.
fn detection(proxy: &Proxy, for_itself: bool, report: &mut Report) {
    let Some(server) = proxy.servers().find(|server| proxy.has(server, "check")) else { return };
    let time = |name: &str| proxy.value(server, name).and_then(duration_ms);
    let inter = time("inter").unwrap_or(2000.0);
    let fast = time("fastinter").unwrap_or(inter);
    let fall = proxy.value(server, "fall").and_then(|fall| fall.parse().ok()).unwrap_or(3.0_f64);
    let connect = proxy.timeout("connect").map_or(inter, |(_, connect)| connect.min(inter));
    // Who only connects awaits no answer.
    let asks = proxy.lines().any(|line| line.keyword() == "option" && CHECKS.contains(&line.word(1)))
        || proxy.has(server, "check-ssl");
    let answer = proxy.timeout("check");
    let shakes_hands = proxy.has(server, "check-ssl") || proxy.has(server, "ssl");
    if let Some((line, _)) = answer.filter(|_| shakes_hands && connect < inter.min(500.0)) {
        report.say(&rules::CHECK_HASTY, Some(line.number), format!("{connect} ms"));
    }
    let one = answer.map_or(inter, |(_, check)| if asks { connect + check } else { connect });
    let pauses = inter + (fall - 1.0).max(0.0) * fast;
    let all = pauses + fall * one;
    if all > 5000.0 {
        let line = answer.filter(|_| asks).map_or(server.number, |(line, _)| line.number);
        // A proxy that serves its own machine alone takes nobody else with it.
        let lost = pauses + fall * one.min(connect) > LEASE_MS && !for_itself;
        let rule = if lost { &rules::CHECK_SLOW } else { &rules::CHECK_SLOWISH };
        report.say(rule, Some(line), format!("up to {:.1} s", all / 1000.0));
    }
}

/// What happens to connections.
fn connections(proxy: &Proxy, report: &mut Report) {
    let head = Some(proxy.section.header.number);
    timeout(proxy, "server", report);
    match proxy.timeout("connect") {
        None => report.say(&rules::TIMEOUT_MISSING, head, "no timeout connect"),
        Some((line, ms)) if ms > 1000.0 => {
            report.say(&rules::CONNECT_SLOW, Some(line.number), line.statement());
        }
        Some(_) => {}
    }
    if proxy.option("redispatch").is_none() && proxy.servers().count() > 1 {
        report.say(&rules::REDISPATCH, head, "no option redispatch");
    }
    if proxy.option("srvtcpka").is_none() {
        report.say(&rules::KEEPALIVE, head, "no option srvtcpka");
    }
    match proxy.last(&["balance"]) {
        Some(line) if line.word(1) == "leastconn" => {}
        Some(line) => report.say(&rules::BALANCE, Some(line.number), line.statement()),
        None => report.say(&rules::BALANCE, head, "roundrobin"),
    }
}

fn timeout(proxy: &Proxy, side: &str, report: &mut Report) {
    match proxy.timeout(side) {
        None => {
            report.say(
                &rules::TIMEOUT_MISSING,
                Some(proxy.section.header.number),
                format!("no timeout {side}"),
            );
        }
        // Once data flows both ways, `timeout tunnel` counts instead.
        Some((line, ms))
            if ms < HOUR_MS && proxy.timeout("tunnel").is_none_or(|(_, tunnel)| tunnel < HOUR_MS) =>
        {
            report.say(&rules::TIMEOUT_SHORT, Some(line.number), line.statement());
        }
        Some(_) => {}
    }
}

/// Where it listens.
fn bind(line: &Line, served: &[&Proxy], own: &[IpAddr], report: &mut Report) {
    for place in line.word(1).split(',') {
        let Some((host, port)) = place.rsplit_once(':') else { continue };
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        if address.is_some_and(|address| {
            !address.is_unspecified() && !address.is_loopback() && !own.contains(&address)
        }) && !line.has_word("transparent")
        {
            report.say(&rules::BIND_ADDRESS, Some(line.number), line.statement());
        }
        let here = |server: &SocketAddr| server.ip().is_loopback() || own.contains(&server.ip());
        let clash = |server: &SocketAddr| {
            server.port().to_string() == port
                && address.is_none_or(|a| a.is_unspecified() || a == server.ip())
        };
        let servers = served.iter().flat_map(|proxy| proxy.servers());
        let addresses = servers.filter_map(|server| server.word(2).parse::<SocketAddr>().ok());
        if let Some(server) = addresses.into_iter().find(|server| here(server) && clash(server)) {
            report.say(
                &rules::PORT_CLASH,
                Some(line.number),
                format!("{} and server {server}", line.statement()),
            );
        }
    }
}

fn global(config: &Config, report: &mut Report) {
    let global = config.sections("global").last();
    let line = global.map(|section| section.header.number);
    match global.and_then(|section| section.last(&["stats", "socket"])) {
        None => report.say(&rules::SOCKET, line, "no stats socket"),
        Some(socket) if !socket.has_word("expose-fd") => {
            report.say(&rules::SOCKET, Some(socket.number), socket.statement());
        }
        Some(_) => {}
    }
    if global.is_none_or(|section| section.last(&["hard-stop-after"]).is_none()) {
        report.say(&rules::HARD_STOP, line, "no hard-stop-after");
    }
}
