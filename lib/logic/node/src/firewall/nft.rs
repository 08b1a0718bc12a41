//! nftables: a file of ours, included last by the administrator's.

use std::process::Command;
use std::time::Duration;

use cidr::{Cidr, Family};
use conf::nftables::Script;
use file_transaction::DesiredEntry;
use process::RunOptions;

use super::ports::{Proto, Rule};
use crate::{Error, Machine, Result};
use file_transaction::InspectionReport;

/// What nftables.service loads: Debian's, RHEL's.
const MAIN: [&str; 2] = ["/etc/nftables.conf", "/etc/sysconfig/nftables.conf"];
const FILE: &str = "/etc/bareplane/node.nft";
const INCLUDE: &str = "# By node-prep.\ninclude \"/etc/bareplane/node.nft\"\n";
/// Our chains, named after the hooks.
const CHAIN: &str = "bareplane_";
/// The comment on each jump; what follows tells one set of rules from another.
const MARK: &str = "bareplane ";
const TIMEOUT: Duration = Duration::from_secs(10);

/// What nftables.service loads.
pub(crate) struct Ruleset {
    main: String,
    text: String,
    script: Script,
}

impl Ruleset {
    pub(super) fn read(machine: &Machine) -> Result<Option<Self>> {
        for main in MAIN {
            let Some(text) = machine.text(main)? else { continue };
            let mut texts = vec![text.clone()];
            for pattern in Script::parse([text.as_str()]).includes.iter().filter(|path| *path != FILE) {
                for path in matching(machine, pattern) {
                    texts.extend(machine.text(&path)?);
                }
            }
            // A `flush ruleset` stands first in the main file: includes come behind.
            let script = Script::parse(texts.iter().map(String::as_str));
            return Ok(Some(Self { main: main.to_owned(), text, script }));
        }
        Ok(None)
    }

    /// Whether it can stop anything we need.
    pub(super) fn stops(&self) -> bool {
        self.jumps().next().is_some()
    }

    pub(super) fn includes_ours(&self) -> bool {
        self.script.includes.iter().any(|path| path == FILE)
    }

    /// The chains that have to let us in: family, table, chain, hook.
    fn jumps(&self) -> impl Iterator<Item = (&str, &str, &str, &str)> {
        ["input", "forward"].into_iter().flat_map(|hook| {
            let chains = self.script.blocking_chains(hook).filter(|chain| FAMILIES.contains(&&*chain.family));
            chains.map(move |chain| (&*chain.family, &*chain.table, &*chain.name, hook))
        })
    }
}

const FAMILIES: [&str; 3] = ["inet", "ip", "ip6"];

/// The files of an include, whose last part may have a `*`.
fn matching(machine: &Machine, pattern: &str) -> Vec<String> {
    let (directory, name) = pattern.rsplit_once('/').unwrap_or(("/etc", pattern));
    match name.split_once('*') {
        None => vec![format!("{directory}/{name}")],
        Some((start, end)) => {
            let names = machine.list(directory).into_iter();
            let names = names.filter(|name| {
                name.len() >= start.len() + end.len() && name.starts_with(start) && name.ends_with(end)
            });
            names.map(|name| format!("{directory}/{name}")).collect()
        }
    }
}

pub(super) fn look(
    machine: &Machine,
    ruleset: &Ruleset,
    rules: &[Rule],
    pods: &[Cidr],
    report: &mut InspectionReport,
) -> Result<()> {
    let (text, version) = rendered(ruleset, rules, pods);
    let included = ruleset.includes_ours();
    let written = included && machine.text(FILE)?.as_deref() == Some(&text);
    let (mut live, mut settings) = (true, Vec::new());
    for table in tables(ruleset).iter().filter(|_| machine.is_running()) {
        // One that is not loaded is no firewall now; the next boot loads all.
        let Some(jumps) = jumps(table)? else { continue };
        let count = ruleset.jumps().filter(|(family, name, ..)| format!("{family} {name}") == *table).count();
        let state = state(&version, count);
        live &= state_of(&jumps).as_ref() == Some(&state);
        settings.push(DesiredEntry::setting(format!("nft {table}"), Some(&state)));
    }
    if !written && machine.is_running() {
        let whole = if included { ruleset.text.clone() } else { with_include(&ruleset.text) };
        let whole = whole.replace("include \"/etc/bareplane/node.nft\"", &text);
        if let Some(why) = refused(&whole)? {
            report.fail("firewall", format!("nft would not load it: {why}")).file(&ruleset.main);
            return Ok(());
        }
    }
    super::opened(report, written && live, "nftables", FILE, rules);
    // First what is included, then the line: a boot in between loads the old rules.
    report.desired.push(DesiredEntry::file(FILE, text, 0o644));
    if !included {
        report.desired.push(machine.edited(&ruleset.main, with_include(&ruleset.text)));
    }
    report.desired.extend(settings);
    Ok(())
}

fn with_include(text: &str) -> String {
    let end = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    format!("{text}{end}{INCLUDE}")
}

/// Our file, and what tells its rules from others.
fn rendered(ruleset: &Ruleset, rules: &[Rule], pods: &[Cidr]) -> (String, String) {
    let mut body = String::new();
    let mut done: Vec<(&str, &str, &str)> = Vec::new();
    for (family, table, _, hook) in ruleset.jumps() {
        if !done.contains(&(family, table, hook)) {
            done.push((family, table, hook));
            let lines: String = match hook {
                "input" => rules.iter().flat_map(|rule| accepts(rule, family)).collect(),
                _ => pods.iter().filter_map(|cidr| forwards(cidr, family)).collect(),
            };
            body += &format!("table {family} {table} {{\n\tchain {CHAIN}{hook} {{\n{lines}\t}}\n}}\n");
        }
    }
    let version = files::sha256_hex(body.as_bytes())[..12].to_owned();
    for (family, table, chain, hook) in ruleset.jumps() {
        body +=
            &format!("insert rule {family} {table} {chain} jump {CHAIN}{hook} comment \"{MARK}{version}\"\n");
    }
    let head = "# By node-prep: what Kubernetes needs to come in. Loaded behind the administrator's rules.\n";
    (format!("{head}{body}"), version)
}

fn state(version: &str, jumps: usize) -> String {
    format!("{version} in {jumps} chains")
}

/// The nft rules of one rule, for each family of addresses the table sees.
fn accepts(rule: &Rule, family: &str) -> Vec<String> {
    let what = match (rule.proto, rule.range("-")) {
        (Proto::Tcp | Proto::Udp, Some(range)) => format!("{} dport {range}", rule.proto.name()),
        (Proto::Other(number, _), _) => format!("meta l4proto {number}"),
        (proto, None) => format!("meta l4proto {}", proto.name()),
    };
    let line = |from: &str| format!("\t\t{from}{what} accept comment \"{}\"\n", rule.name);
    if rule.from.is_empty() {
        return vec![line("")];
    }
    let sides = [("ip", Family::V4), ("ip6", Family::V6)].into_iter();
    let sides = sides.filter(|(name, _)| family == "inet" || family == *name);
    sides
        .filter_map(|(name, side)| {
            let list = rule.sources(side)?.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            Some(line(&format!("{name} saddr {{ {list} }} ")))
        })
        .collect()
}

fn forwards(cidr: &Cidr, family: &str) -> Option<String> {
    let side = if cidr.family() == Family::V4 { "ip" } else { "ip6" };
    (family == "inet" || family == side).then(|| {
        format!("\t\t{side} saddr {cidr} accept comment \"pods\"\n\t\t{side} daddr {cidr} accept comment \"pods\"\n")
    })
}

/// The tables we add to, `FAMILY NAME` each.
fn tables(ruleset: &Ruleset) -> Vec<String> {
    let mut tables: Vec<String> =
        ruleset.jumps().map(|(family, table, ..)| format!("{family} {table}")).collect();
    tables.dedup();
    tables.sort();
    tables.dedup();
    tables
}

fn nft(arguments: &[&str], input: &str) -> Result<process::RunOutput> {
    let limits =
        RunOptions { input: input.into(), max_output_bytes: 8 << 20, ..RunOptions::with_timeout(TIMEOUT) };
    process::run(Command::new("nft").args(arguments), &limits).map_err(|error| Error::Mute(error.to_string()))
}

/// Why nft would not load a script; `None` if it would.
fn refused(script: &str) -> Result<Option<String>> {
    let done = nft(&["-c", "-f", "-"], script)?;
    let why = String::from_utf8_lossy(&done.stderr);
    Ok((!done.exit.success()).then(|| why.lines().next().unwrap_or("no reason given").to_owned()))
}

/// What is loaded of our rules in a table; `None` if nothing is.
fn state_of(jumps: &[Jump]) -> Option<String> {
    let version = &jumps.first()?.version;
    let whole = jumps.iter().all(|jump| jump.version == *version);
    Some(if whole { state(version, jumps.len()) } else { "a mixture".to_owned() })
}

/// One of our jumps as the kernel has it.
struct Jump {
    chain: String,
    handle: String,
    version: String,
}

/// Our jumps in a table; `None` if it is not loaded.
fn jumps(table: &str) -> Result<Option<Vec<Jump>>> {
    let words: Vec<&str> = ["-a", "list", "table"].into_iter().chain(table.split(' ')).collect();
    let done = nft(&words, "")?;
    Ok(done.exit.success().then(|| read_jumps(&String::from_utf8_lossy(&done.stdout))))
}

/// Our jumps in what `nft -a list table` prints.
fn read_jumps(listing: &str) -> Vec<Jump> {
    let mut chain = String::new();
    let mut found = Vec::new();
    for line in listing.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("chain ") {
            name.split(' ').next().unwrap_or_default().clone_into(&mut chain);
        }
        let Some((_, rest)) = line.split_once(&format!("comment \"{MARK}")) else { continue };
        if let Some((version, handle)) = rest.split_once("\" # handle ") {
            let (handle, version) = (handle.trim().to_owned(), version.to_owned());
            found.push(Jump { chain: chain.clone(), handle, version });
        }
    }
    found
}

/// Reads the setting `nft TABLE`.
pub(crate) fn read(table: &str) -> Result<Option<String>> {
    Ok(jumps(table)?.and_then(|jumps| state_of(&jumps)))
}

/// Loads what our file says of a table anew, or takes our rules out of it: in
/// one move either way.
pub(crate) fn write(machine: &Machine, table: &str, value: Option<&str>) -> Result<()> {
    // One that is not loaded stops nobody.
    let Some(jumps) = jumps(table)? else { return Ok(()) };
    let mut script = String::new();
    for Jump { chain, handle, .. } in jumps {
        script += &format!("delete rule {table} {chain} handle {handle}\n");
    }
    for hook in ["input", "forward"] {
        // Declared first, so that there is something to delete.
        let chain = format!("{table} {CHAIN}{hook}");
        script += &format!("add chain {chain}\nflush chain {chain}\ndelete chain {chain}\n");
    }
    if value.is_some() {
        script += &part(&machine.text(FILE)?.unwrap_or_default(), table);
    }
    let done = nft(&["-f", "-"], &script)?;
    if done.exit.success() {
        return Ok(());
    }
    let why = String::from_utf8_lossy(&done.stderr);
    Err(Error::Mute(format!("nft: {}", why.lines().next().unwrap_or("no reason given"))))
}

/// What our file says of one table.
fn part(text: &str, table: &str) -> String {
    let (block, insert) = (format!("table {table} {{"), format!("insert rule {table} "));
    let mut inside = false;
    let lines = text.lines().filter(|line| {
        inside |= *line == block;
        let told = inside || line.starts_with(&insert);
        inside &= *line != "}";
        told
    });
    lines.map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jumps_are_found_with_their_handles() {
        let listing = "table inet filter { # handle 1\n\tchain input { # handle 1\n\t\ttype filter hook input priority filter; policy drop;\n\t\tjump bareplane_input comment \"bareplane 0a1b\" # handle 7\n\t\tct state established accept # handle 2\n\t}\n}\n";
        let found = read_jumps(listing);
        assert_eq!(found.len(), 1);
        assert_eq!((&*found[0].chain, &*found[0].handle, &*found[0].version), ("input", "7", "0a1b"));
    }

    #[test]
    fn a_table_that_is_loaded_is_opened_without_one_that_is_not() {
        let chains = "\tchain input { type filter hook input priority 0; policy drop; }\n";
        let main = format!("table inet filter {{\n{chains}}}\ntable ip filter2 {{\n{chains}}}\n");
        let script = Script::parse([main.as_str()]);
        let ruleset = Ruleset { main: MAIN[0].to_owned(), text: main, script };
        let ssh = Rule { name: "ssh", proto: Proto::Tcp, ports: Some((22, 22)), from: Vec::new() };
        let (text, version) = rendered(&ruleset, &[ssh], &[]);
        assert_eq!(tables(&ruleset), ["inet filter", "ip filter2"]);
        assert_eq!(
            part(&text, "ip filter2"),
            format!(
                "table ip filter2 {{\n\tchain bareplane_input {{\n\t\ttcp dport 22 accept comment \"ssh\"\n\t}}\n}}\n\
                 insert rule ip filter2 input jump bareplane_input comment \"bareplane {version}\"\n"
            )
        );
    }

    #[test]
    fn each_family_of_a_table_gets_its_sources() {
        let from = vec!["10.0.0.0/8".parse().unwrap(), "fd00::/8".parse().unwrap()];
        let rule = Rule { name: "kubelet", proto: Proto::Tcp, ports: Some((10250, 10250)), from };
        assert_eq!(accepts(&rule, "inet").len(), 2);
        assert_eq!(
            accepts(&rule, "ip6"),
            ["\t\tip6 saddr { fd00::/8 } tcp dport 10250 accept comment \"kubelet\"\n"]
        );
        let vrrp = Rule { name: "VRRP", proto: Proto::Other(112, "vrrp"), ports: None, from: Vec::new() };
        assert_eq!(accepts(&vrrp, "ip"), ["\t\tmeta l4proto 112 accept comment \"VRRP\"\n"]);
    }
}
