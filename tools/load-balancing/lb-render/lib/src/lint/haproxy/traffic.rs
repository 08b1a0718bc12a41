//! Lints whether clients get through a haproxy that has started: its routes, modes and protocols.

use std::collections::HashMap;

use conf::haproxy::Line;

use super::health_check::HealthCheck;
use super::proxies::Proxies;
use super::proxy::{Proxy, split_endpoint};
use super::rules;
use crate::lint::Report;

const PROXY_PROTOCOL_KEYWORDS: [&str; 5] =
    ["send-proxy", "send-proxy-v2", "send-proxy-v2-ssl", "send-proxy-v2-ssl-cn", "check-send-proxy"];

/// Lints the frontends of all services for missing and shared ports.
pub(super) fn lint_ports(proxies: &Proxies, report: &mut Report) {
    let mut owners = HashMap::new();
    for proxy in proxies.iter().filter(|proxy| proxy.section.kind() != "backend") {
        let header = &proxy.section.header;
        if proxy.binds().next().is_none() && proxies.frontends_of(proxy).next().is_none() {
            report.add_finding(
                &rules::UNROUTED,
                Some(header.number),
                format!("no bind in {}", header.statement()),
            );
        }

        let is_plain_tcp = |line: &&Line| {
            !line.has_word("interface") && !line.has_word("namespace") && !line.word(1).contains('@')
        };

        for line in proxy.binds().filter(is_plain_tcp) {
            for (host, port) in line.word(1).split(',').filter_map(split_endpoint) {
                let host = if matches!(host, "" | "*") { "0.0.0.0" } else { host };
                let owner = *owners.entry((host, port)).or_insert(header);
                if owner.number != header.number {
                    let current_setting = format!("port {port}, as in {}", owner.statement());
                    report.add_finding(&rules::BIND_TWICE, Some(line.number), current_setting);
                }
            }
        }
    }
}

/// Lints the servers of any service for missing checks and repeated addresses.
pub(super) fn lint_servers(proxy: &Proxy, report: &mut Report) {
    let is_monitored =
        |server| ["check", "track", "agent-check"].iter().any(|word| proxy.server_has(server, word));

    // Without a second server, a failed check leaves no server to fail over to.
    if proxy.servers().nth(1).is_some() {
        for server in proxy.enabled_servers().filter(|server| !is_monitored(server)) {
            report.add_finding(&rules::CHECK_MISSING, Some(server.number), server.statement());
        }
    }

    let mut first_names = HashMap::new();
    for server in proxy.enabled_servers().filter(|server| server.keyword() == "server") {
        let first_name = *first_names.entry(server.word(2)).or_insert(server.word(1));
        let is_its_backup = proxy.server_has(server, "backup")
            && server.word(1).strip_suffix(":returning") == Some(first_name);
        if first_name != server.word(1) && !is_its_backup {
            let current_setting = format!("{}, as {first_name}", server.word(2));
            report.add_finding(&rules::SERVER_TWICE, Some(server.number), current_setting);
        }
    }
}

/// Reports that no frontend leads to any of the API backends. A file without frontends is only a part of a
/// configuration.
pub(super) fn lint_api_route(backends: &[&Proxy], proxies: &Proxies, report: &mut Report) {
    let has_dynamic_route =
        proxies.iter().flat_map(Proxy::routes).any(|line| line.word(1).contains(['%', '$']));
    let has_frontends = proxies.iter().any(|proxy| proxy.binds().next().is_some());
    let is_routed = backends.iter().any(|backend| proxies.frontends_of(backend).next().is_some());

    if has_frontends
        && !is_routed
        && !has_dynamic_route
        && let Some(backend) = backends.first()
    {
        let header = &backend.section.header;
        report.add_finding(
            &rules::UNROUTED,
            Some(header.number),
            format!("no frontend uses {}", header.statement()),
        );
    }
}

/// Lints the protocols between the clients and the API servers of one backend.
pub(super) fn lint_api_protocols(backend: &Proxy, proxies: &Proxies, report: &mut Report) {
    let server_with =
        |keyword: &str| backend.enabled_servers().find(|server| backend.server_has(server, keyword));
    let mut report_server = |rule, server: Option<&Line>| {
        if let Some(server) = server {
            report.add_finding(rule, Some(server.number), server.statement());
        }
    };

    let is_proxied_check = HealthCheck::new(backend).connect_has("send-proxy");
    let proxied_server = PROXY_PROTOCOL_KEYWORDS.into_iter().find_map(server_with);
    report_server(
        &rules::PROXY_PROTOCOL,
        proxied_server.or(server_with("check").filter(|_| is_proxied_check)),
    );
    if backend.enabled_servers().all(|server| backend.server_value(server, "weight") == Some("0")) {
        report_server(&rules::NO_SERVER, backend.servers().next());
    }

    let terminates_tls = |frontend: &Proxy| frontend.binds().any(|bind| bind.has_word("ssl"));
    let frontends: Vec<_> = proxies.frontends_of(backend).collect();
    if frontends.iter().any(|frontend| terminates_tls(frontend)) {
        let plain_server = backend.enabled_servers().find(|server| !backend.server_has(server, "ssl"));
        report_server(&rules::TLS_MISSING, plain_server);
    } else if backend.is_tcp() && !frontends.is_empty() {
        report_server(&rules::TLS_TWICE, server_with("ssl"));
    }

    for frontend in frontends {
        if let Some(bind) = frontend.binds().find(|bind| bind.has_word("accept-proxy")) {
            report.add_finding(&rules::ACCEPT_PROXY, Some(bind.number), bind.statement());
        }

        let header = &frontend.section.header;
        if terminates_tls(frontend) {
            let current_setting = format!("ssl in {}", header.statement());
            report.add_finding(&rules::MODE_TERMINATES, Some(header.number), current_setting);
        } else if let Some(proxy) = [frontend, backend].into_iter().find(|proxy| proxy.is_http()) {
            let current_setting = format!("mode http for {}", proxy.section.header.statement());
            report.add_finding(
                &rules::MODE_HTTP,
                proxy.last_line(&["mode"]).map(|line| line.number),
                current_setting,
            );
        }
    }
}
