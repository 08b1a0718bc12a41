//! The settings that sshd applies to one connection (`sshd_config(5)`).

use std::collections::BTreeSet;
use std::net::IpAddr;

use conf::sshd::{self, Directive, matches_pattern};
use hardening::Files;

use super::host::{Account, Host};
use super::{Confidence, keys};

/// A reserved address that represents all clients that no pattern matches specifically.
const ANY_CLIENT: &str = "240.99.99.99";
/// A version after all releases of OpenSSH, which selects the newest defaults.
const NEWEST_VERSION: (u32, u32) = (99, 0);
const MATCH_CRITERIA: [&str; 9] =
    ["all", "user", "group", "host", "address", "localaddress", "localport", "rdomain", "version"];

/// One simulated SSH connection of a user, from a client address to a port.
pub(super) struct Session<'a> {
    config: &'a [Directive],
    user: &'a str,
    groups: Vec<&'a str>,
    pub(super) client: String,
    port: String,
}

/// Returns a connection to each port from each kind of client that the configuration distinguishes.
pub(super) fn sessions<'a>(host: &'a Host, account: &'a Account) -> Vec<Session<'a>> {
    let groups = account.groups.iter().map(|(name, _)| name.as_str()).collect();
    let default_session = Session::new(&host.sshd_config, &account.user.name, groups);
    let mut patterns = keys::source_patterns(host, account, &default_session);
    patterns.extend(super::pam::source_patterns(host));

    for line in &host.sshd_config {
        let conditions = parse_match_criteria(line.match_criteria.as_deref().unwrap_or_default()).into_iter();
        patterns
            .extend(conditions.filter(|(name, _)| name == "address" || name == "host").map(|(_, list)| list));
        if line.keyword == "allowusers" {
            patterns
                .extend(line.value.split(' ').filter_map(|entry| Some(entry.rsplit_once('@')?.1.to_owned())));
        }
    }

    let examples = patterns
        .iter()
        .flat_map(|list| list.split(','))
        .filter_map(|pattern| example_client(pattern, default_session.is_enabled("usedns")));
    let clients: BTreeSet<_> = examples.chain([ANY_CLIENT.to_owned()]).collect();
    let ports = default_session.lines("port").into_iter().map(|line| line.value.clone());
    let ports: BTreeSet<_> = ports.chain([default_session.port.clone()]).collect();
    let session = |client: &String, port: &String| Session {
        client: client.clone(),
        port: port.clone(),
        groups: default_session.groups.clone(),
        ..default_session
    };

    clients
        .iter()
        .flat_map(|client| ports.iter().map(move |port| (client, port)))
        .map(|(client, port)| session(client, port))
        .collect()
}

impl<'a> Session<'a> {
    pub(super) fn new(config: &'a [Directive], user: &'a str, groups: Vec<&'a str>) -> Self {
        let port = sshd::effective(config, "port").map_or("22", |line| &line.value).to_owned();
        Self { config, user, groups, client: ANY_CLIENT.to_owned(), port }
    }

    /// Returns the lines of a keyword in matching `Match` blocks, or else those outside of any block.
    fn lines(&self, keyword: &str) -> Vec<&'a Directive> {
        let keyword_lines = self.config.iter().filter(|line| line.keyword == keyword);
        let match_block_lines: Vec<_> = keyword_lines
            .clone()
            .filter(|line| {
                line.match_criteria.as_ref().is_some_and(|conditions| self.satisfies_match(conditions))
            })
            .collect();
        if match_block_lines.is_empty() {
            keyword_lines.filter(|line| line.match_criteria.is_none()).collect()
        } else {
            match_block_lines
        }
    }

    /// Returns the effective value of an sshd keyword for this connection; empty if it is unset and has no
    /// known default.
    pub(super) fn value(&self, keyword: &str) -> &'a str {
        let line = self.lines(keyword).first().map(|line| line.value.as_str());
        line.or_else(|| sshd::default_value(keyword, NEWEST_VERSION)).unwrap_or_default()
    }

    /// Returns a path or command, unless it is unset or `none`.
    pub(super) fn optional_value(&self, keyword: &str) -> Option<&'a str> {
        Some(self.value(keyword)).filter(|value| !value.is_empty() && !value.eq_ignore_ascii_case("none"))
    }

    pub(super) fn is_enabled(&self, keyword: &str) -> bool {
        self.value(keyword).eq_ignore_ascii_case("yes")
    }

    /// Returns the alternatives of `AuthenticationMethods`, each a comma-separated list.
    pub(super) fn required_methods(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        match self.value("authenticationmethods") {
            "" | "any" => "publickey password keyboard-interactive gssapi-with-mic hostbased".split(' '),
            lists => lists.split(' '),
        }
    }

    pub(super) fn offers(&self, method: &str) -> bool {
        self.is_enabled(match method {
            "publickey" => "pubkeyauthentication",
            "password" => "passwordauthentication",
            "keyboard-interactive" => "kbdinteractiveauthentication",
            "hostbased" => "hostbasedauthentication",
            "gssapi-with-mic" => "gssapiauthentication",
            _ => return true,
        })
    }

    /// Checks the lists of users and groups, and the settings that replace the shell.
    pub(super) fn check_admission(&self) -> Result<Confidence, &'static str> {
        // Whether a list has a matching entry; `None` if the keyword is not set.
        let is_listed = |keyword, is_match: &dyn Fn(&str) -> bool| {
            let lines = self.lines(keyword);
            if lines.is_empty() {
                None
            } else {
                Some(lines.iter().flat_map(|line| line.value.split(' ')).any(is_match))
            }
        };

        let is_user = |entry: &str| {
            let (user, clients) = entry.rsplit_once('@').unwrap_or((entry, "*"));
            matches_pattern(user, self.user) && self.client_matches(clients)
        };
        let is_group = |pattern: &str| self.groups.iter().any(|group| matches_pattern(pattern, group));
        if is_listed("denyusers", &is_user) == Some(true) || is_listed("denygroups", &is_group) == Some(true)
        {
            return Err("DenyUsers or DenyGroups names the account");
        }

        if is_listed("allowusers", &is_user) == Some(false)
            || is_listed("allowgroups", &is_group) == Some(false)
        {
            return Err("AllowUsers or AllowGroups does not name the account");
        }
        if self.is_enabled("refuseconnection")
            || self.value("maxsessions") == "0"
            || self.optional_value("chrootdirectory").is_some_and(|path| path != "/")
        {
            return Err("RefuseConnection, MaxSessions or ChrootDirectory allows no shell on the host");
        }

        match self.optional_value("forcecommand") {
            Some(command) if ["sftp", "nologin", "false"].iter().any(|name| command.contains(name)) => {
                Err("ForceCommand allows no shell")
            }
            Some(_) if self.lines("forcecommand").iter().any(|line| !line.is_global()) => {
                Ok(Confidence::Doubtful)
            }
            None if self.client == ANY_CLIENT => Ok(Confidence::Certain),
            // Only some clients, or a wrapper for all users, such as a second factor or a session recorder.
            _ => Ok(Confidence::Unverified),
        }
    }

    /// Whether the client matches a list of addresses, networks and patterns.
    pub(super) fn client_matches(&self, list: &str) -> bool {
        is_in_list(list, |pattern| matches_client(pattern, &self.client))
    }

    fn satisfies_match(&self, conditions: &str) -> bool {
        parse_match_criteria(conditions).iter().all(|(name, list)| match name.as_str() {
            "all" => true,
            "user" => is_in_list(list, |pattern| matches_pattern(pattern, self.user)),
            "group" => {
                is_in_list(list, |pattern| self.groups.iter().any(|group| matches_pattern(pattern, group)))
            }
            "address" | "host" => self.client_matches(list),
            "localport" => *list == self.port,
            _ => is_in_list(list, |pattern| pattern == "*"),
        })
    }
}

/// Splits the arguments of `Match` into criteria and their lists. A quoted name may have spaces.
fn parse_match_criteria(conditions: &str) -> Vec<(String, String)> {
    let mut criteria: Vec<(String, String)> = Vec::new();
    for word in
        conditions.split([' ', '=']).map(|word| word.trim_end_matches(',')).filter(|word| !word.is_empty())
    {
        match criteria.last_mut() {
            Some((name, list)) if list.is_empty() && name != "all" => word.clone_into(list),
            Some((_, list)) if !MATCH_CRITERIA.contains(&word.to_lowercase().as_str()) => {
                *list += &format!(" {word}");
            }
            _ => criteria.push((word.to_lowercase(), String::new())),
        }
    }

    criteria
}

/// Whether a comma-separated list matches: one of its patterns must match, and no negated one.
fn is_in_list(list: &str, is_match: impl Fn(&str) -> bool) -> bool {
    list.split(',').any(&is_match)
        && !list.split(',').filter_map(|pattern| pattern.strip_prefix('!')).any(&is_match)
}

pub(super) fn matches_client(pattern: &str, client: &str) -> bool {
    let is_in_network = || {
        let (network, length) = pattern.split_once('/')?;
        let (difference, bits) = match (network.parse().ok()?, client.parse().ok()?) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (u128::from(a.to_bits() ^ b.to_bits()), 32_u32),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits(), 128),
            _ => return None,
        };
        Some(difference.checked_shr(bits.checked_sub(length.parse().ok()?)?).unwrap_or(0) == 0)
    };
    is_in_network().unwrap_or_else(|| matches_pattern(pattern, client))
}

/// Returns a remote client that matches a pattern. Host names only match with `UseDNS yes`.
fn example_client(pattern: &str, uses_dns: bool) -> Option<String> {
    let client = pattern.split('/').next()?.replace(['*', '?'], "1");
    let is_address = client.contains(':') || client.chars().all(|c| c.is_ascii_digit() || c == '.');
    let is_local = client.starts_with("127.") || ["::1", "localhost"].contains(&client.as_str());
    if !client.starts_with('!') && !is_local && (is_address || uses_dns) { Some(client) } else { None }
}

/// Removes the device from a method such as `keyboard-interactive:pam`.
pub(super) fn method_name(method: &str) -> &str {
    method.split(':').next().unwrap_or(method)
}

/// Whether some list of `AuthenticationMethods` has only enabled methods. Otherwise sshd does not start.
pub(super) fn has_enabled_methods(config: &[Directive]) -> bool {
    let session = Session::new(config, "", Vec::new());
    session
        .value("authenticationmethods")
        .split(' ')
        .any(|list| list.split(',').all(|method| session.offers(method_name(method))))
}

/// Whether sshd has a usable host key. It ignores a root-owned key that others can read, except for Red Hat's
/// group `ssh_keys`.
pub(super) fn has_host_key(host: &Host) -> bool {
    let host_key_lines = host.sshd_config.iter().filter(|line| line.keyword == "hostkey");
    let mut paths: Vec<_> = host_key_lines.map(|line| line.value.clone()).collect();
    if paths.is_empty() {
        paths = host.tree.glob("/etc/ssh/ssh_host_*_key");
    }
    paths.iter().filter_map(|path| host.tree.stat(path)).any(|stat| {
        let forbidden_bits = if host.group_name(stat.group) == Some("ssh_keys") { 0o037 } else { 0o077 };
        stat.user != 0 || stat.mode & forbidden_bits == 0
    })
}
