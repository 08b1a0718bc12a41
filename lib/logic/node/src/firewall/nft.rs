//! Opens ports in nftables with a managed file, which the administrator's ruleset includes last.

use std::process::Command;
use std::time::Duration;

use conf::nftables::Script;
use file_transaction::DesiredEntry;
use process::RunOptions;
use values::cidr::{Cidr, Family};

use super::ports::{Protocol, Rule};
use crate::{Error, Machine, Result};
use file_transaction::InspectionReport;

/// The file that nftables.service loads on Debian and on RHEL.
const MAIN_CONFIG_PATHS: [&str; 2] = ["/etc/nftables.conf", "/etc/sysconfig/nftables.conf"];
const MANAGED_FILE: &str = "/etc/bareplane/node.nft";
const INCLUDE_LINES: &str = "# By node-prep.\ninclude \"/etc/bareplane/node.nft\"\n";
/// Prefix of the managed chains. The hook's name follows it.
const CHAIN_PREFIX: &str = "bareplane_";
/// Prefix of the comment on each jump rule. A hash of the managed rules follows it, as their version.
const JUMP_COMMENT_PREFIX: &str = "bareplane ";
const NFT_TIMEOUT: Duration = Duration::from_secs(10);

/// The ruleset that nftables.service loads.
pub(crate) struct Ruleset {
    main_path: String,
    main_text: String,
    script: Script,
}

impl Ruleset {
    pub(super) fn read(machine: &Machine) -> Result<Option<Self>> {
        for main_path in MAIN_CONFIG_PATHS {
            let Some(main_text) = machine.read_text(main_path)? else { continue };
            let mut file_texts = vec![main_text.clone()];
            for pattern in
                Script::parse([main_text.as_str()]).includes.iter().filter(|path| *path != MANAGED_FILE)
            {
                for path in expand_include(machine, pattern) {
                    file_texts.extend(machine.read_text(&path)?);
                }
            }
            // Parse the main file first, because its `flush ruleset` precedes the includes.
            let script = Script::parse(file_texts.iter().map(String::as_str));
            return Ok(Some(Self { main_path: main_path.to_owned(), main_text, script }));
        }

        Ok(None)
    }

    /// Returns whether an input or forward chain can drop packets.
    pub(super) fn can_drop_packets(&self) -> bool {
        self.blocking_chains().next().is_some()
    }

    pub(super) fn includes_managed_file(&self) -> bool {
        self.script.includes.iter().any(|path| path == MANAGED_FILE)
    }

    /// Returns the chains that need a jump to the managed rules, as (family, table, chain, hook).
    fn blocking_chains(&self) -> impl Iterator<Item = (&str, &str, &str, &str)> {
        ["input", "forward"].into_iter().flat_map(|hook| {
            let chains =
                self.script.blocking_chains(hook).filter(|chain| IP_FAMILIES.contains(&&*chain.family));
            chains.map(move |chain| (&*chain.family, &*chain.table, &*chain.name, hook))
        })
    }
}

const IP_FAMILIES: [&str; 3] = ["inet", "ip", "ip6"];

/// Expands the path of an include, whose last component may contain a `*`.
fn expand_include(machine: &Machine, pattern: &str) -> Vec<String> {
    let (directory, name) = pattern.rsplit_once('/').unwrap_or(("/etc", pattern));
    match name.split_once('*') {
        None => vec![format!("{directory}/{name}")],
        Some((start, end)) => {
            let names = machine.list_directory(directory).into_iter();
            let names = names.filter(|name| {
                name.len() >= start.len() + end.len() && name.starts_with(start) && name.ends_with(end)
            });
            names.map(|name| format!("{directory}/{name}")).collect()
        }
    }
}

pub(super) fn check(
    machine: &Machine,
    ruleset: &Ruleset,
    rules: &[Rule],
    pod_cidrs: &[Cidr],
    report: &mut InspectionReport,
) -> Result<()> {
    let (managed_text, version) = render_managed_file(ruleset, rules, pod_cidrs);
    let is_included = ruleset.includes_managed_file();
    let is_written = is_included && machine.read_text(MANAGED_FILE)?.as_deref() == Some(&managed_text);
    let mut is_loaded = true;
    let mut settings = Vec::new();
    if machine.is_running() {
        for table in &managed_tables(ruleset) {
            // A table that is not loaded filters nothing, and the next boot loads it with the managed rules.
            let Some(jumps) = loaded_jumps(table)? else { continue };
            let count = ruleset
                .blocking_chains()
                .filter(|(family, name, ..)| format!("{family} {name}") == *table)
                .count();
            let state = format_state(&version, count);
            is_loaded &= loaded_state(&jumps).as_ref() == Some(&state);
            settings.push(DesiredEntry::setting(format!("nft {table}"), Some(&state)));
        }
    }

    if !is_written && machine.is_running() {
        let full_script =
            if is_included { ruleset.main_text.clone() } else { with_include(&ruleset.main_text) };
        let full_script = full_script.replace("include \"/etc/bareplane/node.nft\"", &managed_text);
        if let Some(reason) = validation_error(&full_script)? {
            report.fail("firewall", format!("nft would not load it: {reason}")).file(&ruleset.main_path);
            return Ok(());
        }
    }

    super::report_open_ports(report, is_written && is_loaded, "nftables", MANAGED_FILE, rules);
    // Write the managed file before the include line, so that a boot in between still loads the old rules.
    report.desired_entries.push(DesiredEntry::file(MANAGED_FILE, managed_text, 0o644));
    if !is_included {
        report
            .desired_entries
            .push(machine.with_content(&ruleset.main_path, with_include(&ruleset.main_text)));
    }

    report.desired_entries.extend(settings);
    Ok(())
}

fn with_include(text: &str) -> String {
    let end = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    format!("{text}{end}{INCLUDE_LINES}")
}

/// Returns the text of the managed file, and the version of its rules.
fn render_managed_file(ruleset: &Ruleset, rules: &[Rule], pod_cidrs: &[Cidr]) -> (String, String) {
    let mut body = String::new();
    let mut declared_chains: Vec<(&str, &str, &str)> = Vec::new();
    for (family, table, _, hook) in ruleset.blocking_chains() {
        if !declared_chains.contains(&(family, table, hook)) {
            declared_chains.push((family, table, hook));
            let lines: String = match hook {
                "input" => rules.iter().flat_map(|rule| accept_rules(rule, family)).collect(),
                _ => pod_cidrs.iter().filter_map(|cidr| forward_rules(cidr, family)).collect(),
            };
            body += &format!("table {family} {table} {{\n\tchain {CHAIN_PREFIX}{hook} {{\n{lines}\t}}\n}}\n");
        }
    }

    let version = files::sha256_hex(body.as_bytes())[..12].to_owned();
    for (family, table, chain, hook) in ruleset.blocking_chains() {
        body += &format!(
            "insert rule {family} {table} {chain} jump {CHAIN_PREFIX}{hook} comment \"{JUMP_COMMENT_PREFIX}{version}\"\n"
        );
    }

    let head = "# By node-prep: what Kubernetes needs to come in. Loaded behind the administrator's rules.\n";
    (format!("{head}{body}"), version)
}

fn format_state(version: &str, jumps: usize) -> String {
    format!("{version} in {jumps} chains")
}

/// Renders the accept rules for one rule, one for each address family that the table handles.
pub(super) fn accept_rules(rule: &Rule, family: &str) -> Vec<String> {
    let matcher = match (rule.protocol, rule.port_range("-")) {
        (Protocol::Tcp | Protocol::Udp, Some(range)) => format!("{} dport {range}", rule.protocol.name()),
        (Protocol::Other(number, _), _) => format!("meta l4proto {number}"),
        (proto, None) => format!("meta l4proto {}", proto.name()),
    };
    let line = |from: &str| format!("\t\t{from}{matcher} accept comment \"{}\"\n", rule.name);
    if rule.source_cidrs.is_empty() {
        return vec![line("")];
    }

    let ip_versions = [("ip", Family::V4), ("ip6", Family::V6)].into_iter();
    let ip_versions = ip_versions.filter(|(name, _)| family == "inet" || family == *name);
    ip_versions
        .filter_map(|(name, ip_version)| {
            let source_list =
                rule.sources(ip_version)?.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            Some(line(&format!("{name} saddr {{ {source_list} }} ")))
        })
        .collect()
}

fn forward_rules(cidr: &Cidr, family: &str) -> Option<String> {
    let protocol = if cidr.family() == Family::V4 { "ip" } else { "ip6" };
    if family == "inet" || family == protocol {
        Some(format!(
            "\t\t{protocol} saddr {cidr} accept comment \"pods\"\n\t\t{protocol} daddr {cidr} accept comment \"pods\"\n"
        ))
    } else {
        None
    }
}

/// Returns the tables that get managed rules, each as `FAMILY NAME`.
fn managed_tables(ruleset: &Ruleset) -> Vec<String> {
    let mut tables: Vec<String> =
        ruleset.blocking_chains().map(|(family, table, ..)| format!("{family} {table}")).collect();
    tables.sort();
    tables.dedup();
    tables
}

fn run_nft(arguments: &[&str], input: &str) -> Result<process::RunOutput> {
    let limits = RunOptions {
        input: input.into(),
        max_output_bytes: 8 << 20,
        ..RunOptions::with_timeout(NFT_TIMEOUT)
    };
    process::run(Command::new("nft").args(arguments), &limits)
        .map_err(|error| Error::Command(error.to_string()))
}

/// Checks a script with `nft -c`, and returns the first error line; `None` if the script is valid.
fn validation_error(script: &str) -> Result<Option<String>> {
    let output = run_nft(&["-c", "-f", "-"], script)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    if output.exit.success() {
        return Ok(None);
    }
    Ok(Some(stderr.lines().next().unwrap_or("no reason given").to_owned()))
}

/// Describes the managed rules that are loaded in a table; `None` if there are none.
fn loaded_state(jumps: &[Jump]) -> Option<String> {
    let version = &jumps.first()?.version;
    let is_consistent = jumps.iter().all(|jump| jump.version == *version);
    Some(if is_consistent { format_state(version, jumps.len()) } else { "a mixture".to_owned() })
}

/// A loaded rule that jumps to a managed chain.
struct Jump {
    chain: String,
    handle: String,
    version: String,
}

/// Lists the jumps to managed chains in a table; `None` if the table is not loaded.
fn loaded_jumps(table: &str) -> Result<Option<Vec<Jump>>> {
    let args: Vec<&str> = ["-a", "list", "table"].into_iter().chain(table.split(' ')).collect();
    let output = run_nft(&args, "")?;
    if !output.exit.success() {
        return Ok(None);
    }
    Ok(Some(parse_jumps(&String::from_utf8_lossy(&output.stdout))))
}

/// Parses the jumps to managed chains from the output of `nft -a list table`.
fn parse_jumps(listing: &str) -> Vec<Jump> {
    let mut chain = String::new();
    let mut jumps = Vec::new();
    for line in listing.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("chain ") {
            name.split(' ').next().unwrap_or_default().clone_into(&mut chain);
        }
        let Some((_, after_comment_prefix)) = line.split_once(&format!("comment \"{JUMP_COMMENT_PREFIX}"))
        else {
            continue;
        };
        if let Some((version, handle)) = after_comment_prefix.split_once("\" # handle ") {
            let handle = handle.trim().to_owned();
            let version = version.to_owned();
            jumps.push(Jump { chain: chain.clone(), handle, version });
        }
    }

    jumps
}

/// Reads the setting `nft TABLE`.
pub(crate) fn read_setting(table: &str) -> Result<Option<String>> {
    Ok(loaded_jumps(table)?.and_then(|jumps| loaded_state(&jumps)))
}

/// Reloads the managed rules of a table from the managed file, or removes them if `value` is `None`. Both
/// happen in one atomic transaction.
pub(crate) fn write_setting(machine: &Machine, table: &str, value: Option<&str>) -> Result<()> {
    // A table that is not loaded blocks nothing.
    let Some(jumps) = loaded_jumps(table)? else { return Ok(()) };
    let mut script = String::new();
    for Jump { chain, handle, .. } in jumps {
        script += &format!("delete rule {table} {chain} handle {handle}\n");
    }
    for hook in ["input", "forward"] {
        // Add the chain first, so that deleting it cannot fail.
        let chain = format!("{table} {CHAIN_PREFIX}{hook}");
        script += &format!("add chain {chain}\nflush chain {chain}\ndelete chain {chain}\n");
    }

    if value.is_some() {
        script += &table_section(&machine.read_text(MANAGED_FILE)?.unwrap_or_default(), table);
    }

    let output = run_nft(&["-f", "-"], &script)?;
    if output.exit.success() {
        return Ok(());
    }

    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(Error::Command(format!("nft: {}", stderr.lines().next().unwrap_or("no reason given"))))
}

/// Extracts the lines for one table from the managed file.
fn table_section(text: &str, table: &str) -> String {
    let table_header = format!("table {table} {{");
    let insert_prefix = format!("insert rule {table} ");
    let mut is_in_block = false;
    let lines = text.lines().filter(|line| {
        is_in_block |= *line == table_header;
        let is_relevant = is_in_block || line.starts_with(&insert_prefix);
        is_in_block &= *line != "}";
        is_relevant
    });
    lines.map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_jumps_with_their_handles() {
        let listing = "table inet filter { # handle 1\n\tchain input { # handle 1\n\t\ttype filter hook input priority filter; policy drop;\n\t\tjump bareplane_input comment \"bareplane 0a1b\" # handle 7\n\t\tct state established accept # handle 2\n\t}\n}\n";
        let jumps = parse_jumps(listing);
        assert_eq!(jumps.len(), 1);
        assert_eq!((&*jumps[0].chain, &*jumps[0].handle, &*jumps[0].version), ("input", "7", "0a1b"));
    }

    #[test]
    fn extracts_the_rules_of_a_single_table() {
        let chains = "\tchain input { type filter hook input priority 0; policy drop; }\n";
        let main_config = format!("table inet filter {{\n{chains}}}\ntable ip filter2 {{\n{chains}}}\n");
        let script = Script::parse([main_config.as_str()]);
        let ruleset = Ruleset { main_path: MAIN_CONFIG_PATHS[0].to_owned(), main_text: main_config, script };
        let ssh =
            Rule { name: "ssh", protocol: Protocol::Tcp, ports: Some((22, 22)), source_cidrs: Vec::new() };
        let (managed_text, version) = render_managed_file(&ruleset, &[ssh], &[]);
        assert_eq!(managed_tables(&ruleset), ["inet filter", "ip filter2"]);

        assert_eq!(
            table_section(&managed_text, "ip filter2"),
            format!(
                "table ip filter2 {{\n\tchain bareplane_input {{\n\t\ttcp dport 22 accept comment \"ssh\"\n\t}}\n}}\n\
                 insert rule ip filter2 input jump bareplane_input comment \"bareplane {version}\"\n"
            )
        );
    }

    #[test]
    fn filters_sources_by_the_family_of_the_table() {
        let sources = vec!["10.0.0.0/8".parse().unwrap(), "fd00::/8".parse().unwrap()];
        let rule = Rule {
            name: "kubelet",
            protocol: Protocol::Tcp,
            ports: Some((10250, 10250)),
            source_cidrs: sources,
        };
        assert_eq!(accept_rules(&rule, "inet").len(), 2);

        assert_eq!(
            accept_rules(&rule, "ip6"),
            ["\t\tip6 saddr { fd00::/8 } tcp dport 10250 accept comment \"kubelet\"\n"]
        );

        let vrrp = Rule {
            name: "VRRP",
            protocol: Protocol::Other(112, "vrrp"),
            ports: None,
            source_cidrs: Vec::new(),
        };
        assert_eq!(accept_rules(&vrrp, "ip"), ["\t\tmeta l4proto 112 accept comment \"VRRP\"\n"]);
    }
}
