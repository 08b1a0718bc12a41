//! A section of haproxy.cfg together with the defaults that hold for it.

use conf::haproxy::{Config, Line, Section};

/// A frontend, backend or listen section and its defaults.
pub(in crate::lint) struct Proxy<'a> {
    pub(in crate::lint) section: &'a Section,
    defaults: Option<&'a Section>,
    /// What holds for all its servers.
    default_servers: Vec<&'a Line>,
}

impl<'a> Proxy<'a> {
    /// The proxies of a file. A section's defaults are those it names with
    /// `from`, or the last before it.
    pub(in crate::lint) fn all(config: &'a Config) -> Vec<Self> {
        let mut before = None;
        let mut proxies = Vec::new();
        for section in &config.sections {
            match section.kind() {
                "defaults" => before = Some(section),
                "frontend" | "backend" | "listen" => {
                    let named = section.header.value("from");
                    let named = named.and_then(|name| config.sections("defaults").find(|d| d.name() == name));
                    let defaults = named.or(before);
                    let lines = defaults.into_iter().chain([section]).flat_map(|section| &section.lines);
                    let default_servers = lines.filter(|line| line.keyword() == "default-server").collect();
                    proxies.push(Self { section, defaults, default_servers });
                }
                _ => {}
            }
        }
        proxies
    }

    /// Its lines, after those of its defaults.
    pub(in crate::lint) fn lines(&self) -> impl Iterator<Item = &'a Line> {
        self.defaults.into_iter().chain([self.section]).flat_map(|section| &section.lines)
    }

    /// The line that counts among those that begin with these words.
    pub(in crate::lint) fn last(&self, words: &[&str]) -> Option<&'a Line> {
        self.lines().filter(|line| line.starts_with(words)).last()
    }

    /// An option that is set and not taken back.
    pub(in crate::lint) fn option(&self, name: &str) -> Option<&'a Line> {
        let set = |line: &Line| line.starts_with(&["option", name]);
        let line = self.lines().filter(|line| set(line) || line.starts_with(&["no", "option", name])).last();
        line.filter(|line| set(line))
    }

    /// A timeout and its length in milliseconds; 0 is none.
    pub(in crate::lint) fn timeout(&self, name: &str) -> Option<(&'a Line, f64)> {
        let line = self.last(&["timeout", name])?;
        let length = duration_ms(line.word(2)).filter(|ms| *ms > 0.0)?;
        Some((line, length))
    }

    pub(in crate::lint) fn is_tcp(&self) -> bool {
        self.last(&["mode"]).is_none_or(|line| line.word(1) == "tcp")
    }

    /// Whether its servers are API servers: by their port, by what they are asked, or by the port
    /// clients come to.
    pub(in crate::lint) fn is_api(&self, all: &[Self]) -> bool {
        const PORT: &str = ":6443";
        let asks = |line: &Line| {
            line.words()
                .any(|word| ["/readyz", "/livez", "/healthz"].iter().any(|path| word.starts_with(path)))
        };
        let is_6443 = |line: &Line| line.word(1).split(',').any(|place| place.ends_with(PORT));
        let leads = |front: &&Self| {
            front.section.lines.iter().any(|line| {
                matches!(line.keyword(), "default_backend" | "use_backend")
                    && line.word(1) == self.section.name()
            })
        };
        self.servers().any(|server| server.word(2).ends_with(PORT))
            || self.lines().any(|line| matches!(line.keyword(), "option" | "http-check") && asks(line))
            || self.section.find(&["bind"]).any(is_6443)
            || all.iter().filter(leads).any(|front| front.section.find(&["bind"]).any(is_6443))
    }

    /// Whether only its own machine can reach it, as with a proxy on every node.
    pub(in crate::lint) fn is_for_itself(&self, all: &[Self]) -> bool {
        let leads = |front: &&Self| front.leads_to(&[self.section.name()]);
        let mut places = all.iter().filter(leads).flat_map(|front| {
            front.section.find(&["bind"]).flat_map(|line| line.word(1).split(',')).collect::<Vec<_>>()
        });
        let first = places.next();
        let is_loopback =
            |place: &str| ["127.", "localhost:", "[::1]:", "::1:"].iter().any(|home| place.starts_with(home));
        first.is_some_and(is_loopback) && places.all(is_loopback)
    }

    /// The backends it sends clients to; itself if it has servers.
    pub(in crate::lint) fn leads_to(&self, names: &[&str]) -> bool {
        let there = |line: &Line| {
            matches!(line.keyword(), "default_backend" | "use_backend") && names.contains(&line.word(1))
        };
        names.contains(&self.section.name()) && self.servers().next().is_some() || self.lines().any(there)
    }

    pub(in crate::lint) fn servers(&self) -> impl Iterator<Item = &'a Line> + use<'a> {
        self.section.lines.iter().filter(|line| matches!(line.keyword(), "server" | "server-template"))
    }

    /// Whether a server has a keyword, by itself or by `default-server`.
    pub(in crate::lint) fn has(&self, server: &Line, keyword: &str) -> bool {
        let no = format!("no-{keyword}");
        !server.has_word(&no)
            && (server.has_word(keyword) || self.default_servers.iter().any(|line| line.has_word(keyword)))
    }

    /// A keyword's value on a server's line, or on a `default-server` before.
    pub(in crate::lint) fn value(&self, server: &'a Line, keyword: &str) -> Option<&'a str> {
        server
            .value(keyword)
            .or_else(|| self.default_servers.iter().rev().find_map(|line| line.value(keyword)))
    }
}

/// A time as haproxy writes it, in milliseconds: bare numbers are milliseconds.
pub(in crate::lint) fn duration_ms(text: &str) -> Option<f64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "us" => 0.001,
        "" | "ms" => 1.0,
        "s" => 1000.0,
        "m" => 60_000.0,
        "h" => 3_600_000.0,
        "d" => 86_400_000.0,
        _ => return None,
    };
    Some(f64::from(digits.parse::<u32>().ok()?) * unit)
}
