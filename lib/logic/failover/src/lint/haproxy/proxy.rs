//! A haproxy.cfg proxy section, combined with the defaults that apply to it.

use conf::haproxy::{Config, Line, Section};

/// A frontend, backend or listen section and its defaults.
pub(in crate::lint) struct Proxy<'a> {
    pub(in crate::lint) section: &'a Section,
    defaults: Option<&'a Section>,
    /// The `default-server` lines, which apply to all servers of the proxy.
    default_servers: Vec<&'a Line>,
}

impl<'a> Proxy<'a> {
    /// Returns the proxies of a configuration. A section uses the defaults that it names with `from`, or else
    /// the last `defaults` section before it.
    pub(in crate::lint) fn all_in_config(config: &'a Config) -> Vec<Self> {
        let mut last_defaults = None;
        let mut proxies = Vec::new();
        for section in &config.sections {
            match section.kind() {
                "defaults" => last_defaults = Some(section),
                "frontend" | "backend" | "listen" => {
                    let named_defaults = section.header.value_after("from");
                    let named_defaults = named_defaults
                        .and_then(|name| config.sections("defaults").find(|d| d.name() == name));
                    let defaults = named_defaults.or(last_defaults);
                    let lines = defaults.into_iter().chain([section]).flat_map(|section| &section.lines);
                    let default_servers = lines.filter(|line| line.keyword() == "default-server").collect();
                    proxies.push(Self { section, defaults, default_servers });
                }
                _ => {}
            }
        }
        proxies
    }

    /// Returns the lines of the defaults, followed by the section's own.
    pub(in crate::lint) fn lines(&self) -> impl Iterator<Item = &'a Line> {
        self.defaults.into_iter().chain([self.section]).flat_map(|section| &section.lines)
    }

    /// Returns the last line that starts with `keywords`, which is the one that takes effect.
    pub(in crate::lint) fn last_line(&self, keywords: &[&str]) -> Option<&'a Line> {
        self.lines().filter(|line| line.starts_with(keywords)).last()
    }

    /// Returns the line that enables an option, unless a later `no option` disables it.
    pub(in crate::lint) fn option(&self, name: &str) -> Option<&'a Line> {
        let enables = |line: &Line| line.starts_with(&["option", name]);
        let line =
            self.lines().filter(|line| enables(line) || line.starts_with(&["no", "option", name])).last();
        line.filter(|line| enables(line))
    }

    /// Returns a timeout's line and its value in milliseconds. A timeout of 0 counts as unset.
    pub(in crate::lint) fn timeout(&self, name: &str) -> Option<(&'a Line, f64)> {
        let line = self.last_line(&["timeout", name])?;
        let timeout_ms = parse_duration_ms(line.word(2)).filter(|ms| *ms > 0.0)?;
        Some((line, timeout_ms))
    }

    pub(in crate::lint) fn is_tcp(&self) -> bool {
        self.last_line(&["mode"]).is_none_or(|line| line.word(1) == "tcp")
    }

    /// Returns whether the servers are API servers, going by their port, the health check's path or the
    /// frontend's port.
    pub(in crate::lint) fn is_api_backend(&self, proxies: &[Self]) -> bool {
        const API_PORT_SUFFIX: &str = ":6443";
        let has_health_path = |line: &Line| {
            line.words()
                .any(|word| ["/readyz", "/livez", "/healthz"].iter().any(|path| word.starts_with(path)))
        };
        let binds_api_port =
            |line: &Line| line.word(1).split(',').any(|endpoint| endpoint.ends_with(API_PORT_SUFFIX));
        let routes_here = |frontend: &&Self| {
            frontend.section.lines.iter().any(|line| {
                matches!(line.keyword(), "default_backend" | "use_backend")
                    && line.word(1) == self.section.name()
            })
        };
        self.servers().any(|server| server.word(2).ends_with(API_PORT_SUFFIX))
            || self
                .lines()
                .any(|line| matches!(line.keyword(), "option" | "http-check") && has_health_path(line))
            || self.section.find(&["bind"]).any(binds_api_port)
            || proxies
                .iter()
                .filter(routes_here)
                .any(|frontend| frontend.section.find(&["bind"]).any(binds_api_port))
    }

    /// Returns whether the proxy is reachable only over loopback, as when every node runs its own.
    pub(in crate::lint) fn is_node_local(&self, proxies: &[Self]) -> bool {
        let routes_here = |frontend: &&Self| frontend.routes_to(&[self.section.name()]);
        let mut endpoints = proxies.iter().filter(routes_here).flat_map(|frontend| {
            frontend.section.find(&["bind"]).flat_map(|line| line.word(1).split(',')).collect::<Vec<_>>()
        });
        let first_endpoint = endpoints.next();
        let is_loopback = |endpoint: &str| {
            ["127.", "localhost:", "[::1]:", "::1:"].iter().any(|prefix| endpoint.starts_with(prefix))
        };
        first_endpoint.is_some_and(is_loopback) && endpoints.all(is_loopback)
    }

    /// Returns whether the proxy routes to one of the named backends, or is one of them and has servers.
    pub(in crate::lint) fn routes_to(&self, names: &[&str]) -> bool {
        let selects_backend = |line: &Line| {
            matches!(line.keyword(), "default_backend" | "use_backend") && names.contains(&line.word(1))
        };
        names.contains(&self.section.name()) && self.servers().next().is_some()
            || self.lines().any(selects_backend)
    }

    pub(in crate::lint) fn servers(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        self.section.lines.iter().filter(|line| matches!(line.keyword(), "server" | "server-template"))
    }

    /// Returns whether a keyword is set for a server, on its own line or by `default-server`.
    pub(in crate::lint) fn server_has(&self, server: &Line, keyword: &str) -> bool {
        let negation = format!("no-{keyword}");
        !server.has_word(&negation)
            && (server.has_word(keyword) || self.default_servers.iter().any(|line| line.has_word(keyword)))
    }

    /// Returns a keyword's value from a server's line, or else from the last `default-server` that sets it.
    pub(in crate::lint) fn server_value(&self, server: &'a Line, keyword: &str) -> Option<&'a str> {
        server
            .value_after(keyword)
            .or_else(|| self.default_servers.iter().rev().find_map(|line| line.value_after(keyword)))
    }
}

/// Parses a haproxy duration into milliseconds. A number without a unit is in milliseconds.
pub(in crate::lint) fn parse_duration_ms(text: &str) -> Option<f64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit_ms = match &text[digits.len()..] {
        "us" => 0.001,
        "" | "ms" => 1.0,
        "s" => 1000.0,
        "m" => 60_000.0,
        "h" => 3_600_000.0,
        "d" => 86_400_000.0,
        _ => return None,
    };
    Some(f64::from(digits.parse::<u32>().ok()?) * unit_ms)
}
