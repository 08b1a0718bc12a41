//! A haproxy.cfg proxy section, combined with the defaults that apply to it.

use conf::haproxy::{Config, Line, Section};

use super::keywords::takes_value;
use super::proxies::Proxies;

/// A frontend, backend or listen section and its defaults.
pub(in crate::lint) struct Proxy<'a> {
    pub(in crate::lint) section: &'a Section,
    /// The `defaults` sections that it inherits from, the most distant first.
    defaults: Vec<&'a Section>,
    /// The `default-server` lines, each of which applies to the servers below it.
    default_servers: Vec<&'a Line>,
}

impl<'a> Proxy<'a> {
    /// Returns the proxies of a configuration. A section uses the defaults that it names with `from`, or else
    /// the last `defaults` section before it.
    pub(super) fn all_in_config(config: &'a Config) -> Vec<Self> {
        let mut last_defaults = None;
        let mut proxies = Vec::new();
        for section in &config.sections {
            match section.kind() {
                "defaults" => last_defaults = Some(section),
                "frontend" | "backend" | "listen" => {
                    let mut defaults = Vec::new();
                    let mut next = parent_defaults(config, section).or(last_defaults);
                    while let Some(parent) = next {
                        defaults.insert(0, parent);
                        next = parent_defaults(config, parent);
                    }
                    let lines = defaults.iter().copied().chain([section]).flat_map(|section| &section.lines);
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
        self.defaults.iter().copied().chain([self.section]).flat_map(|section| &section.lines)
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

    pub(super) fn is_http(&self) -> bool {
        self.last_line(&["mode"]).is_some_and(|line| line.word(1) == "http")
    }

    pub(super) fn is_disabled(&self) -> bool {
        let switch = self.lines().filter(|line| matches!(line.keyword(), "disabled" | "enabled")).last();
        switch.is_some_and(|line| line.keyword() == "disabled")
    }

    pub(super) fn is_backend_named(&self, name: &str) -> bool {
        self.section.kind() != "frontend" && self.section.name() == name
    }

    /// Returns the `bind` lines, which haproxy ignores in a backend.
    pub(in crate::lint) fn binds(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        let is_frontend = self.section.kind() != "backend";
        self.section.lines.iter().filter(move |line| is_frontend && line.keyword() == "bind")
    }

    /// Returns the lines that select a backend.
    pub(super) fn routes(&self) -> impl Iterator<Item = &'a Line> {
        let use_backends = self.lines().filter(|line| line.keyword() == "use_backend");
        let is_frontend = self.section.kind() != "backend";
        use_backends.chain(self.last_line(&["default_backend"])).filter(move |_| is_frontend)
    }

    /// Returns whether only clients on the same host can connect, as with a proxy on every node.
    pub(super) fn is_node_local(&self, proxies: &Proxies) -> bool {
        let binds = proxies.frontends_of(self).flat_map(Proxy::binds);
        let mut endpoints = binds.flat_map(|line| line.word(1).split(',')).peekable();
        let is_loopback =
            |(host, _): (&str, &str)| host.starts_with("127.") || matches!(host, "localhost" | "::1");
        endpoints.peek().is_some()
            && endpoints.all(|endpoint| split_endpoint(endpoint).is_some_and(is_loopback))
    }

    pub(in crate::lint) fn servers(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        self.section.lines.iter().filter(|line| matches!(line.keyword(), "server" | "server-template"))
    }

    pub(in crate::lint) fn enabled_servers(&self) -> impl Iterator<Item = &'a Line> {
        self.servers().filter(|server| !self.server_has(server, "disabled"))
    }

    /// Returns the keywords and values for a server: those of the `default-server` lines above it, then its own.
    fn server_keywords(&self, server: &'a Line) -> impl Iterator<Item = (&'a str, &'a str)> {
        let defaults = self.default_servers.iter().copied().filter(move |line| line.number < server.number);
        defaults.chain([server]).flat_map(keyword_pairs)
    }

    /// Returns whether a keyword is set for a server, and not reset by a later one.
    pub(in crate::lint) fn server_has(&self, server: &'a Line, keyword: &str) -> bool {
        let resets = |word: &str| {
            word.strip_prefix("no-") == Some(keyword) || (keyword, word) == ("disabled", "enabled")
        };
        self.server_keywords(server)
            .fold(false, |is_set, (word, _)| word == keyword || is_set && !resets(word))
    }

    pub(in crate::lint) fn server_value(&self, server: &'a Line, keyword: &str) -> Option<&'a str> {
        self.server_keywords(server).filter(|(word, _)| *word == keyword).last().map(|(_, value)| value)
    }
}

/// Returns the earlier `defaults` section that a section names with `from`.
fn parent_defaults<'a>(config: &'a Config, section: &Section) -> Option<&'a Section> {
    let name = section.header.value_after("from")?;
    let earlier = config.sections("defaults").take_while(|other| other.header.number < section.header.number);
    earlier.filter(|other| other.name() == name).last()
}

/// Returns the keywords of a `server`, `server-template` or `default-server` line, each with its value or an empty
/// string.
pub(super) fn keyword_pairs(line: &Line) -> impl Iterator<Item = (&str, &str)> {
    let first_keyword = match line.keyword() {
        "server" => 3,
        "server-template" => 4,
        _ => 1,
    };
    let mut words = line.words().skip(first_keyword);
    std::iter::from_fn(move || {
        let keyword = words.next()?;
        Some((keyword, if takes_value(keyword) { words.next().unwrap_or_default() } else { "" }))
    })
}

/// Splits an IP endpoint into its host and its port, either of which may be empty. Returns `None` for other kinds
/// of socket.
pub(super) fn split_endpoint(endpoint: &str) -> Option<(&str, &str)> {
    let endpoint = endpoint.trim_start_matches("ipv4@").trim_start_matches("ipv6@");
    let (host, port) =
        endpoint.rsplit_once(':').filter(|_| !endpoint.ends_with(']')).unwrap_or((endpoint, ""));
    (!endpoint.starts_with('/') && !endpoint.contains('@')).then_some((host.trim_matches(['[', ']']), port))
}

/// Parses a haproxy duration into milliseconds. A number without a unit is in milliseconds, and haproxy only warns
/// about letters after the unit, as in `5sec`.
pub(in crate::lint) fn parse_duration_ms(text: &str) -> Option<f64> {
    let (digits, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let units = [("us", 0.001), ("ms", 1.0), ("s", 1e3), ("m", 6e4), ("h", 3.6e6), ("d", 8.64e7)];
    let unit_ms = units.iter().find(|(name, _)| unit.starts_with(name)).map(|(_, ms)| *ms);
    Some(digits.parse::<f64>().ok()? * unit_ms.or(unit.is_empty().then_some(1.0))?)
}
