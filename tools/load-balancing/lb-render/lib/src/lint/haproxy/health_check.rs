//! A backend's health check, and the response that it gets from an API server.

use conf::haproxy::Line;

use super::proxy::{Proxy, split_endpoint};

/// The options that select a type of health check. The last one wins.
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

/// The paths that anonymous clients may GET (the role `system:public-info-viewer`), and those that k3s adds.
const PUBLIC_PATHS: [&str; 6] = ["/healthz", "/livez", "/readyz", "/version", "/ping", "/cacerts"];

/// The health check that is in effect for a proxy's servers.
pub(super) struct HealthCheck<'p, 'a> {
    proxy: &'p Proxy<'a>,
    /// The line that selects the type, or `None` for a plain connection.
    pub(super) option: Option<&'a Line>,
    /// The `http-check` or `tcp-check` rules of that type.
    rules: Vec<&'a Line>,
}

/// The reason why a healthy API server fails a check.
pub(super) enum Rejection {
    /// The check does not use TLS.
    Plaintext,
    /// The API server refuses the request, or the check expects another status.
    Status(String),
}

impl<'p, 'a> HealthCheck<'p, 'a> {
    pub(super) fn new(proxy: &'p Proxy<'a>) -> Self {
        let option = proxy
            .lines()
            .filter(|line| line.keyword() == "option" && CHECK_OPTIONS.contains(&line.word(1)))
            .last();
        let rule_keyword = match option.map(|line| line.word(1)) {
            Some("httpchk") => Some("http-check"),
            Some("tcp-check") => Some("tcp-check"),
            _ => None,
        };

        let is_rule = |line: &&Line| {
            Some(line.keyword()) == rule_keyword && matches!(line.word(1), "connect" | "send" | "expect")
        };

        // A section with an option or a rule of its own inherits no rules.
        let own_lines = &proxy.section.lines;
        let rules = if own_lines.iter().any(|line| is_rule(&line) || Some(line) == option) {
            own_lines.iter().filter(is_rule).collect()
        } else {
            proxy.lines().filter(is_rule).collect()
        };
        Self { proxy, option, rules }
    }

    pub(super) fn is_http(&self) -> bool {
        self.option.is_some_and(|line| line.word(1) == "httpchk")
    }

    /// Returns whether a check of another type than HTTP may still request the API server's readiness.
    pub(super) fn may_request_readiness(&self) -> bool {
        self.option.is_some_and(|line| line.word(1) == "external-check")
            || self.rules.iter().any(|line| line.words().any(|word| word.contains("/readyz")))
    }

    fn rule(&self, action: &str) -> Option<&'a Line> {
        self.rules.iter().copied().find(|line| line.word(1) == action)
    }

    pub(super) fn connect_has(&self, keyword: &str) -> bool {
        self.rules.iter().any(|line| line.word(1) == "connect" && line.has_word(keyword))
    }

    /// Returns the first `connect` rule if another rule precedes it.
    pub(super) fn misplaced_connect(&self) -> Option<&'a Line> {
        self.rule("connect").filter(|_| self.rules[0].word(1) != "connect")
    }

    /// Returns whether the check of a server uses TLS. A `connect` rule ignores the server's settings unless it
    /// says `default`, and a check with its own port or address ignores `ssl`.
    pub(super) fn uses_tls(&self, server: &'a Line) -> bool {
        let has = |keyword: &str| self.proxy.server_has(server, keyword);
        let inherits_ssl = has("ssl") && !has("port") && !has("addr") && !has("no-check-ssl");
        let follows_server = self.rule("connect").is_none_or(|connect| connect.has_word("default"));
        self.connect_has("ssl") || follows_server && (has("check-ssl") || inherits_ssl)
    }

    /// Returns whether the check goes to the port that serves the clients, and to no other.
    pub(super) fn targets_service(&self, server: &'a Line) -> bool {
        let service_port = split_endpoint(server.word(2)).map(|(_, port)| port);
        let mut connects = self.rules.iter().filter(|line| line.word(1) == "connect");
        let connect_port = connects.next().and_then(|line| line.value_after("port"));
        let check_port = connect_port.or_else(|| self.proxy.server_value(server, "port"));
        connects.next().is_none() && (check_port.is_none() || check_port == service_port)
    }

    /// Returns a part of the HTTP request and the line that sets it. `field` is `meth`, `uri` or `ver`.
    pub(super) fn request_field(&self, field: &str) -> Option<(&'a Line, &'a str)> {
        let from_rule = self.rule("send").and_then(|line| Some((line, line.value_after(field)?)));
        from_rule.or_else(|| {
            let option = self.proxy.option("httpchk")?;
            // The line is `option httpchk URI`, or `option httpchk METHOD URI [VERSION]`.
            let value = match (field, option.word(3).is_empty()) {
                ("uri", true) | ("meth", false) => option.word(2),
                ("uri", false) => option.word(3),
                ("ver", false) => option.word(4),
                _ => "",
            };
            if value.is_empty() { None } else { Some((option, value)) }
        })
    }

    /// Returns why a healthy API server fails this check, or `None` if it passes or may pass.
    pub(super) fn rejection(&self, server: &'a Line) -> Option<Rejection> {
        if !self.is_http() || !self.proxy.server_has(server, "check") || !self.targets_service(server) {
            return None;
        }
        if !self.uses_tls(server) {
            // An API server responds to plain HTTP with status 400.
            return if self.accepts(400) == Some(false) { Some(Rejection::Plaintext) } else { None };
        }

        let (status, cause) = self.api_response(server)?;
        // Without anonymous authentication, the status is 401 instead of 403.
        let may_pass = |status| self.accepts(status) != Some(false);
        let is_rejected = !(may_pass(status) || status == 403 && may_pass(401));
        if !is_rejected {
            return None;
        }
        Some(Rejection::Status(format!("{cause} gets {status}")))
    }

    /// Returns the status of an API server's response over TLS with a description of the request, if it is known.
    fn api_response(&self, server: &'a Line) -> Option<(u16, String)> {
        let field = |name: &str| self.request_field(name).map(|(_, value)| value);
        let request_lines = || self.option.into_iter().chain(self.rule("send"));
        let mentions =
            |text: &str| request_lines().flat_map(Line::words).any(|word| word.to_lowercase().contains(text));
        let method = field("meth").unwrap_or("OPTIONS");
        let uri = field("uri").unwrap_or("/");
        let has_host = mentions("host") || self.option.is_some_and(|option| !option.word(5).is_empty());
        if field("ver") == Some("HTTP/1.1") && !has_host {
            return Some((400, "HTTP/1.1 without a Host header".into()));
        }

        let has_credentials = mentions("authorization") || self.proxy.server_has(server, "crt");
        if has_credentials || mentions("uri-lf") || request_lines().any(Line::has_variable) {
            return None;
        }

        let path = uri.split('?').next().unwrap_or_default();
        let is_near_public_path = PUBLIC_PATHS.iter().any(|public| path.contains(public));
        match (method, PUBLIC_PATHS.contains(&path)) {
            ("GET", true) => Some((200, format!("GET {uri}"))),
            ("GET", false) if is_near_public_path => None,
            _ => Some((403, format!("{method} {uri}"))),
        }
    }

    /// Returns whether the check passes with this status, or `None` if its `expect` rule was not evaluated.
    fn accepts(&self, status: u16) -> Option<bool> {
        let Some(expect) = self.rule("expect") else { return Some(status < 400) };
        let is_match = if let Some(list) = expect.value_after("status") {
            list.split(',').any(|range| {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                first.parse().is_ok_and(|first: u16| first <= status)
                    && last.parse().is_ok_and(|last: u16| status <= last)
            })
        } else if expect.value_after("string") == Some("ok") {
            status == 200
        } else {
            // The regular expression is not run. The only case that is decided is an error status against a pattern for
            // successes, such as `^2`, which does not match.
            let pattern = expect.value_after("rstatus")?.trim_start_matches(['^', '(']);
            if status < 400 || !pattern.starts_with('2') || pattern.contains('4') {
                return None;
            }
            false
        };
        Some(is_match != expect.has_word("!"))
    }
}
