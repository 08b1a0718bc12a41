//! Edits the forwarding in `CoreDNS`'s configuration, and leaves the rest as it is written.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use platform::Dns;
use serde::{Deserialize, Serialize};

const STOCK_FORWARD: &str = "    forward . /etc/resolv.conf {\n       max_concurrent 1000\n    }\n";

/// The parts of the Corefile that follow the document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Managed {
    has_forwarders: bool,
    zones: BTreeSet<String>,
}

impl Managed {
    pub(crate) fn new(dns: &Dns) -> Self {
        Self { has_forwarders: !dns.forwarders.is_empty(), zones: dns.zones.keys().cloned().collect() }
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        Self {
            has_forwarders: self.has_forwarders || other.has_forwarders,
            zones: &self.zones | &other.zones,
        }
    }
}

/// Returns the Corefile with the document's servers, and without those of an earlier document.
pub(crate) fn edit(corefile: &str, earlier: &Managed, dns: &Dns) -> Result<String, &'static str> {
    let managed = earlier.union(&Managed::new(dns));
    let mut has_default_server = false;
    let mut text = String::new();

    for block in split(corefile) {
        let zone = zone_of(&block);
        if zone == Some("") && managed.has_forwarders {
            has_default_server = true;
            text += &replace_forward(&block, &dns.forwarders);
        } else if !zone.is_some_and(|zone| managed.zones.contains(zone)) {
            text += &block;
        }
    }

    if managed.has_forwarders && !has_default_server {
        return Err("it has no server block `.:53`");
    }

    for (zone, servers) in &dns.zones {
        text += &format!("{zone}:53 {{\n    errors\n    cache 30\n{}}}\n", forward(servers));
    }
    Ok(text)
}

/// The servers are tried in their order, as in resolv.conf. That line also keeps an upgrade of kubeadm from taking the
/// file for its own, and from replacing it.
fn forward(servers: &[SocketAddr]) -> String {
    let servers: Vec<_> = servers.iter().map(SocketAddr::to_string).collect();
    format!(
        "    forward . {} {{\n       policy sequential\n       max_concurrent 1000\n    }}\n",
        servers.join(" ")
    )
}

fn replace_forward(block: &str, servers: &[SocketAddr]) -> String {
    let lines: Vec<_> = block.split_inclusive('\n').collect();
    let [first, body @ .., last] = &lines[..] else { return block.to_owned() };
    let mut replacement = Some(if servers.is_empty() { STOCK_FORWARD.to_owned() } else { forward(servers) });

    let mut text = (*first).to_owned();
    for directive in split(&body.concat()) {
        if words(&directive).starts_with(&["forward", "."]) {
            text.extend(replacement.take());
        } else {
            text += &directive;
        }
    }

    text.extend(replacement);
    text + last
}

/// Splits a text into its lines, of which one that opens braces includes all up to their end.
fn split(text: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    let mut depth = 0_usize;
    for line in text.lines() {
        match entries.last_mut() {
            Some(entry) if depth > 0 => *entry += &format!("{line}\n"),
            _ => entries.push(format!("{line}\n")),
        }

        let line_words = words(line);
        depth += line_words.iter().filter(|word| **word == "{").count();
        depth = depth.saturating_sub(line_words.iter().filter(|word| **word == "}").count());
    }

    entries
}

/// Returns the words of the first line, without its comment.
fn words(text: &str) -> Vec<&str> {
    let line = text.lines().next().unwrap_or_default();
    line.split_whitespace().take_while(|word| !word.starts_with('#')).collect()
}

/// Returns the one zone that a server block serves on port 53; an empty name for the root.
fn zone_of(block: &str) -> Option<&str> {
    let [key, "{"] = words(block)[..] else { return None };
    Some(key.trim_suffix(":53").trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STOCK: &str = ".:53 {\n    errors\n    kubernetes cluster.local {\n       ttl 30\n    }\n    \
        forward . /etc/resolv.conf {\n       max_concurrent 1000\n    }\n    loop\n}\n\
        # By hand {\nlegacy.lan:53 {\n    forward . 10.0.0.9\n}\n";

    fn dns(forwarders: &[&str], zones: &[&str]) -> Dns {
        let servers: Vec<SocketAddr> = forwarders.iter().map(|server| server.parse().unwrap()).collect();
        let zones = zones.iter().map(|zone| ((*zone).to_owned(), vec!["10.0.0.1:53".parse().unwrap()]));
        Dns { forwarders: servers, zones: zones.collect() }
    }

    #[test]
    fn replaces_only_the_forward_of_the_default_server() {
        let edited = edit(STOCK, &Managed::default(), &dns(&["10.0.0.2:53", "[fd00::2]:5353"], &[])).unwrap();

        let expected =
            STOCK.replace("/etc/resolv.conf {", "10.0.0.2:53 [fd00::2]:5353 {\n       policy sequential");
        assert_eq!(edited, expected);
    }

    #[test]
    fn each_history_ends_as_if_only_its_last_document_had_been_applied() {
        let documents = [
            dns(&[], &[]),
            dns(&["10.0.0.2:53"], &[]),
            dns(&[], &["a.lan", "b.lan"]),
            dns(&["10.0.0.3:53"], &["b.lan"]),
        ];
        for first in &documents {
            let between = edit(STOCK, &Managed::default(), first).unwrap();
            for second in &documents {
                assert_eq!(
                    edit(&between, &Managed::new(first), second),
                    edit(STOCK, &Managed::default(), second)
                );
            }
        }

        assert_eq!(edit(STOCK, &Managed::default(), &documents[0]).unwrap(), STOCK);
    }

    #[test]
    fn forwarders_need_a_default_server() {
        assert!(edit("cluster.local:53 {\n}\n", &Managed::default(), &dns(&["10.0.0.2:53"], &[])).is_err());
    }
}
