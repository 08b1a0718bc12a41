//! Finds the common mistakes for which haproxy refuses a configuration. `haproxy -c` finds all of them, but only
//! on a machine with the configuration's accounts, certificates and host names.

use std::collections::HashSet;
use std::net::Ipv4Addr;

use conf::haproxy::{Config, Line, Section};

use super::health_check::HealthCheck;
use super::keywords::{self, is_listed};
use super::proxies::Proxies;
use super::proxy::{Proxy, keyword_pairs, parse_duration_ms, split_endpoint};
use super::rules;
use crate::lint::Report;

const MAX_TIMEOUT_MS: f64 = 2_147_483_647.0;

pub(super) fn lint(config: &Config, proxies: &Proxies, report: &mut Report) {
    let mut mistakes: Vec<(&Line, String)> = Vec::new();
    let has_keyword = |keyword: &str| all_lines(config).any(|line| line.keyword() == keyword);

    // Conditional blocks hide statements from haproxy, and the modules of its commercial edition add keywords.
    if has_keyword(".if") || has_keyword("module-load") {
        return;
    }
    for line in statements(&config.preamble) {
        mistakes.push((line, format!("`{}` is outside a section", line.keyword())));
    }

    for section in &config.sections {
        for line in statements(&section.lines) {
            let mistake = match section.kind() {
                "global" => global_mistake(line),
                "defaults" | "frontend" | "backend" | "listen" => proxy_mistake(section, line),
                _ => None,
            };
            mistakes.extend(mistake.map(|mistake| (line, mistake)));
        }
    }

    let last_global =
        |words: &[&str]| config.sections("global").filter_map(|global| global.last(words)).last();
    let verifies_by_default = last_global(&["ssl-server-verify"]).is_none_or(|line| line.word(1) != "none");
    for proxy in proxies.iter() {
        let header = &proxy.section.header;
        mistakes.extend(header_mistake(proxy, proxies).map(|mistake| (header, mistake)));
        if !proxy.is_disabled() {
            mistakes.extend(reference_mistakes(proxy, proxies));
            mistakes.extend(server_mistake(proxy, verifies_by_default));
        }
    }

    for (line, mistake) in mistakes {
        report.add_finding(&rules::REFUSED, Some(line.number), mistake);
    }
}

fn all_lines(config: &Config) -> impl Iterator<Item = &Line> {
    config.preamble.iter().chain(config.sections.iter().flat_map(|section| &section.lines))
}

/// Returns the lines that can be judged: those without a preprocessor directive or an environment variable.
fn statements(lines: &[Line]) -> impl Iterator<Item = &Line> {
    lines
        .iter()
        .filter(|line| !line.keyword().is_empty() && !line.keyword().starts_with('.') && !line.has_variable())
}

fn unknown(what: &str, word: &str, place: &str) -> String {
    match keywords::removed_in(word) {
        Some(release) => format!("the {what} `{word}` was removed in haproxy {release}"),
        None => format!("unknown {what} `{word}` in {place}"),
    }
}

/// Returns the words of a line without a leading `no` or `default`.
fn plain_words(line: &Line) -> [&str; 2] {
    let start = usize::from(matches!(line.keyword(), "no" | "default"));
    [line.word(start), line.word(start + 1)]
}

fn global_mistake(line: &Line) -> Option<String> {
    let [keyword, _] = plain_words(line);
    let is_known = keyword.contains('.')
        || keywords::GLOBAL_PREFIXES.iter().any(|prefix| keyword.starts_with(prefix))
        || is_listed(keywords::GLOBAL, keyword);
    if is_known { None } else { Some(unknown("keyword", keyword, "global")) }
}

fn proxy_mistake(section: &Section, line: &Line) -> Option<String> {
    let [keyword, value] = plain_words(line);
    let kind = section.kind();
    let unless_listed = |list: &str, what: &str, word: &str| {
        if is_listed(list, word) { None } else { Some(unknown(what, word, kind)) }
    };

    match (kind, keyword) {
        ("defaults", "bind" | "server") | ("frontend", "server") => {
            Some(format!("`{keyword}` is not allowed in {kind}"))
        }
        (_, "stats") if matches!(value, "socket" | "timeout") => {
            Some(format!("`stats {value}` belongs in global"))
        }
        (_, "option") => unless_listed(keywords::OPTIONS, "option", value),
        (_, "mode") => unless_listed("haterm http log spop tcp", "mode", value),
        (_, "balance") if !value.is_empty() => {
            unless_listed(keywords::BALANCE_ALGORITHMS, "algorithm", value.split('(').next()?)
        }
        (_, "timeout") if !line.word(3).is_empty() => Some(format!("`{}` follows the time", line.word(3))),
        (_, "timeout") => {
            unless_listed(keywords::TIMEOUTS, "timeout", value).or_else(|| duration_mistake(line.word(2)))
        }
        (_, "bind") => bind_mistake(section, line),
        (_, "server") => address_mistake(line).or_else(|| server_keyword_mistake(line)),
        (_, "default-server" | "server-template") => server_keyword_mistake(line),
        _ => unless_listed(keywords::PROXY, "keyword", keyword),
    }
}

fn duration_mistake(text: &str) -> Option<String> {
    if parse_duration_ms(text).is_none_or(|ms| ms > MAX_TIMEOUT_MS) {
        Some(format!("`{text}` is not a whole number with a unit, of up to 24 days"))
    } else {
        None
    }
}

fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok_and(|port| port > 0)
}

/// Returns whether a host may be an address or a name. Placeholders such as `<ADDRESS>` are neither.
fn is_host(host: &str) -> bool {
    let is_dotted_quad = host.split('.').count() == 4 && host.chars().all(|c| c.is_ascii_digit() || c == '.');
    if is_dotted_quad {
        return host.parse::<Ipv4Addr>().is_ok() || host.split('.').any(|part| part.starts_with('0'));
    }
    host == "*" || host.chars().all(|c| c.is_ascii_alphanumeric() || "._-:%".contains(c))
}

fn bind_mistake(section: &Section, line: &Line) -> Option<String> {
    let has_certificate = ["crt", "crt-list", "default-crt"].iter().any(|word| line.has_word(word))
        || section.last(&["ssl-f-use"]).is_some();
    if line.has_word("ssl") && !has_certificate {
        return Some("`ssl` needs a certificate".into());
    }
    let is_invalid = |endpoint: &&str| {
        split_endpoint(endpoint).is_some_and(|(host, ports)| !is_host(host) || !ports.split('-').all(is_port))
    };
    line.word(1).split(',').find(is_invalid).map(|endpoint| format!("`{endpoint}` is not ADDRESS:PORT"))
}

fn address_mistake(server: &Line) -> Option<String> {
    let name = server.word(1);
    let endpoint = server.word(2);
    if endpoint.is_empty() || endpoint == "check" {
        return Some("a server needs a name and an address".into());
    }
    if !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c)) {
        return Some(format!("`{name}` is not a valid name"));
    }

    let (host, port) = split_endpoint(endpoint)?;
    let has_valid_port = port.is_empty() || is_port(port.trim_start_matches(['+', '-']));
    if !is_host(host) || !has_valid_port { Some(format!("`{endpoint}` is not ADDRESS:PORT")) } else { None }
}

fn server_keyword_mistake(line: &Line) -> Option<String> {
    keyword_pairs(line).find_map(|(keyword, value)| match keyword {
        "inter" | "fastinter" | "downinter" | "slowstart" => duration_mistake(value),
        "fall" | "rise" if !value.starts_with(|c| ('1'..='9').contains(&c)) => {
            Some(format!("`{keyword}` needs a number above 0"))
        }
        _ if keywords::takes_value(keyword) || is_listed(keywords::SERVER_FLAGS, keyword) => None,
        _ => Some(unknown("keyword", keyword, line.keyword())),
    })
}

fn header_mistake(proxy: &Proxy, proxies: &Proxies) -> Option<String> {
    let section = proxy.section;
    if section.name().is_empty() {
        return Some(format!("`{}` needs a name", section.kind()));
    }
    if !matches!(section.header.word(2), "" | "from") {
        return Some(format!(
            "`{}` follows the name; an address belongs in a bind line",
            section.header.word(2)
        ));
    }

    let clashes = |other: &&Section| {
        other.kind() == section.kind() || [other.kind(), section.kind()].contains(&"listen")
    };
    let namesakes = proxies.named(section.name()).map(|other| other.section);
    let other = namesakes.take_while(|other| !std::ptr::eq(*other, section)).find(clashes)?;
    Some(format!("there is already a `{}`", other.header.statement()))
}

/// Finds references to backends and ACLs that do not exist, and to backends of the wrong mode.
fn reference_mistakes<'a>(proxy: &Proxy<'a>, proxies: &Proxies) -> Vec<(&'a Line, String)> {
    let mut mistakes = Vec::new();
    for line in proxy.routes().filter(|line| !line.word(1).contains(['%', '$'])) {
        let name = line.word(1);
        match proxies.named(name).find(|other| other.is_backend_named(name)) {
            None => mistakes.push((line, format!("no backend is named `{name}`"))),
            Some(backend) if backend.is_tcp() && proxy.is_http() => {
                mistakes.push((line, format!("a frontend in mode http cannot use `{name}`, in mode tcp")));
            }
            Some(_) => {}
        }
    }

    let mut acls = HashSet::new();
    for line in proxy.lines() {
        if line.keyword() == "acl" {
            acls.insert(line.word(1));
        } else if let Some(name) = named_acls(line).find(|name| !acls.contains(name)) {
            mistakes.push((line, format!("no ACL named `{name}` is defined above")));
        }
    }
    mistakes
}

/// Returns the ACLs in a rule's condition, except for anonymous ones and those in upper case, which may be
/// predefined.
fn named_acls(line: &Line) -> impl Iterator<Item = &str> {
    let is_rule = is_listed("http-request http-response redirect tcp-request use_backend", line.keyword());
    let mut is_anonymous = false;
    let condition =
        line.words().skip_while(move |word| !is_rule || !matches!(*word, "if" | "unless")).skip(1);
    condition.map(|word| word.trim_start_matches('!')).filter(move |word| {
        let is_name = !is_anonymous && !matches!(*word, "or" | "||") && !word.contains('$');
        is_anonymous = *word == "{" || is_anonymous && *word != "}";
        is_name && word.contains(|c: char| c.is_ascii_lowercase())
    })
}

/// Returns the first mistake that depends on a server's line together with the rest of its proxy.
fn server_mistake<'a>(proxy: &Proxy<'a>, verifies_by_default: bool) -> Option<(&'a Line, String)> {
    let health_check = HealthCheck::new(proxy);
    if let Some(line) = health_check.misplaced_connect() {
        return Some((line, "`connect` must come before the other rules of a check".into()));
    }

    let mut names = HashSet::new();
    let servers = proxy.servers().filter(|server| server.keyword() == "server" && !server.has_variable());
    servers.into_iter().find_map(|server| {
        let has = |keyword: &str| proxy.server_has(server, keyword);
        let verifies =
            proxy.server_value(server, "verify").map_or(verifies_by_default, |mode| mode != "none");
        let uses_tls = has("ssl") || has("check-ssl") || health_check.connect_has("ssl");
        let has_no_port = split_endpoint(server.word(2)).is_some_and(|(_, port)| port.is_empty());
        let mistake = if !names.insert(server.word(1)) {
            format!("there is already a server named `{}`", server.word(1))
        } else if uses_tls && verifies && !has("ca-file") {
            "TLS needs `ca-file`, or `verify none`".into()
        } else if has_no_port && has("check") && !has("port") && !health_check.connect_has("port") {
            "a check needs a port".into()
        } else {
            return None;
        };
        Some((server, mistake))
    })
}
