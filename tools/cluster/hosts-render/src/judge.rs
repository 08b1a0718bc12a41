//! What /etc/hosts says, held against the platform.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use cidr::Family;
use conf::hosts::{Entry, Hosts, ManagedBlock};
use file_transaction::{DesiredEntry, InspectionReport};
use node::Machine;
use platform::{Host, HostsLine, Platform, Role};
use records::{Finding, Status};

pub(crate) const TOOL: &str = "hosts-render";
pub(crate) const FILE: &str = "/etc/hosts";

/// What a machine without a table needs before ours.
const LOCALHOST: &str = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";

const MARKS: &str = "hosts-marks";

/// The lines of the block.
pub(crate) fn lines(platform: &Platform) -> Vec<String> {
    named(platform).map(|line| line.to_string()).collect()
}

fn named(platform: &Platform) -> impl Iterator<Item = HostsLine> {
    platform.hosts.iter().flat_map(|host| platform.hosts_lines(host)).chain(platform.api_hosts_lines())
}

/// The names without which no node joins: not those of the balancers.
fn nodes(platform: &Platform) -> impl Iterator<Item = HostsLine> {
    let nodes =
        platform.hosts.iter().filter(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker));
    nodes.flat_map(|host| platform.hosts_lines(host)).chain(platform.api_hosts_lines())
}

/// Judges the table of a machine.
pub(crate) fn look(machine: &Machine, platform: &Platform, host: &Host) -> node::Result<InspectionReport> {
    let bytes = machine.read_bytes(FILE)?.unwrap_or_default();
    let mut report = InspectionReport::new(TOOL, &host.name);
    cloud_init(machine, &mut report)?;
    if let Some(wanted) = judge(&Hosts::new(bytes), platform, host, &mut report) {
        report.desired.push(machine.with_content(FILE, wanted.as_bytes()));
    }
    Ok(report)
}

/// cloud-init writes the table anew at every boot if it is told to manage it.
fn cloud_init(machine: &Machine, report: &mut InspectionReport) -> node::Result<()> {
    const DIRECTORY: &str = "/etc/cloud/cloud.cfg.d";
    const OURS: &str = "/etc/cloud/cloud.cfg.d/99-zz-hosts-render.cfg";
    const LEFT_ALONE: &str =
        "# By hosts-render: the block in /etc/hosts has to stay.\nmanage_etc_hosts: false\n";
    let parts =
        machine.list_with_extension(DIRECTORY, "cfg").into_iter().map(|name| format!("{DIRECTORY}/{name}"));
    let mut last = None;
    for path in ["/etc/cloud/cloud.cfg".to_owned()].into_iter().chain(parts) {
        let text = machine.read_text(&path)?.unwrap_or_default();
        if let Some((line, value)) = managed(&text) {
            last = Some((path, line, value.to_owned()));
        }
    }
    if let Some((path, line, value)) = last.filter(|(.., value)| is_rewriting(value)) {
        let why = "cloud-init rewrites the file at every boot, which removes the block";
        let finding = report.fail_fixable("hosts-cloud-init", why).file(path).line(line);
        finding.current(format!("manage_etc_hosts: {value}")).want("manage_etc_hosts: false");
        report.desired.push(DesiredEntry::file(OURS, LEFT_ALONE, 0o644));
    }
    // What the cloud hands over is not ours to edit, and stronger than all files.
    let user_data = "/var/lib/cloud/instance/cloud-config.txt";
    let text = machine.read_text(user_data)?.unwrap_or_default();
    if let Some((line, value)) = managed(&text).filter(|(_, value)| is_rewriting(value)) {
        let why = "set in the instance's user data: cloud-init rewrites the file at every boot";
        let finding = report.fail("hosts-cloud-init", why).file(user_data).line(line);
        finding.current(format!("manage_etc_hosts: {value}")).fix("remove it from the instance's user data");
    }
    Ok(())
}

/// The last line that says whether cloud-init manages the table.
fn managed(text: &str) -> Option<(u32, &str)> {
    let lines = (1..).zip(text.lines());
    let values = lines.filter_map(|(line, text)| Some((line, text.strip_prefix("manage_etc_hosts:")?)));
    values.last().map(|(line, value)| {
        (line, value.split('#').next().unwrap_or(value).trim().trim_matches(['"', '\'']))
    })
}

/// `localhost` adds a line; what is true, or `template`, replaces the file.
fn is_rewriting(value: &str) -> bool {
    ["true", "yes", "on", "template"].iter().any(|yes| value.eq_ignore_ascii_case(yes))
}

/// What is wrong with the marks, a sentence each.
pub(crate) fn damage(report: &InspectionReport) -> impl Iterator<Item = String> {
    let found = report.findings.iter().map(|judged| &judged.finding);
    found
        .filter(|finding| finding.check == MARKS && finding.status == Status::Fail)
        .map(|finding| format!("line {}: {}", finding.line.unwrap_or_default(), finding.why))
}

/// The table as it ought to be; none if it is, or if its marks are damaged.
fn judge(now: &Hosts, platform: &Platform, host: &Host, report: &mut InspectionReport) -> Option<Hosts> {
    let cluster = &platform.cluster.name;
    let blocks = match now.managed_blocks() {
        Ok(blocks) => blocks,
        Err(wrong) => {
            for error in wrong {
                let finding = report.fail(MARKS, error.problem.to_string());
                finding.file(FILE).line(error.line).fix("repair the marker, or delete the block's lines");
            }
            return None;
        }
    };
    let ours = blocks.iter().find(|block| block.name == *cluster);
    let mut wanted = now.clone();
    if now.as_bytes().is_empty() {
        wanted = Hosts::new(LOCALHOST);
    }
    // The marks were just found whole.
    let _ = wanted.set_block(cluster, &lines(platform));
    let outside =
        |entry: &Entry| ours.is_none_or(|ours| !(ours.first_line..=ours.last_line).contains(&entry.line));
    // Somebody may have written the names down before us.
    let theirs: Vec<_> = now.entries().filter(outside).collect();
    let is_known = |line: HostsLine| {
        let says = |entry: &Entry| entry.names.iter().any(|name| line.names.contains(&name.to_lowercase()));
        theirs.iter().any(|entry| entry.address == line.address && says(entry))
    };
    if wanted == *now {
        report.pass("hosts-block", "the block matches the platform").file(FILE).line =
            ours.map(|block| block.first_line);
    } else if ours.is_none() && nodes(platform).all(is_known) {
        let why = "the names are there, but not in the managed block";
        report.warn_fixable("hosts-block", why).file(FILE);
    } else {
        let why = "hosts that do not know each other's names cannot join the cluster";
        report.fail_fixable("hosts-block", why).file(FILE).line = ours.map(|block| block.first_line);
    }
    for block in blocks.iter().filter(|block| block.name != *cluster) {
        former_name(block, &theirs, platform, report);
    }
    others(theirs.into_iter(), platform, host, report);
    localhost(&wanted, report);
    (wanted != *now).then_some(wanted)
}

/// Reports another block that has a control plane node of this cluster: the cluster was renamed.
fn former_name(block: &ManagedBlock, entries: &[Entry], platform: &Platform, report: &mut InspectionReport) {
    let is_listed = |line: HostsLine| {
        let mut inside =
            entries.iter().filter(|entry| (block.first_line..=block.last_line).contains(&entry.line));
        inside.any(|entry| {
            entry.address == line.address && entry.names.iter().any(|name| line.names.contains(name))
        })
    };
    if platform.with_role(Role::ControlPlane).flat_map(|host| platform.hosts_lines(host)).any(is_listed) {
        let why = "this block lists the cluster's nodes under another cluster name, and is no longer updated";
        let finding = report.fail("hosts-renamed", why).file(FILE).line(block.first_line);
        finding.current(&block.name).want(&platform.cluster.name);
        finding.fix(format!(
            "if the cluster was renamed, delete lines {} to {}",
            block.first_line, block.last_line
        ));
    }
}

/// Lines that are somebody else's.
fn others(
    entries: impl Iterator<Item = Entry>,
    platform: &Platform,
    host: &Host,
    report: &mut InspectionReport,
) {
    let mut known: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
    for line in named(platform) {
        for name in line.names {
            known.entry(name).or_default().push(line.address);
        }
    }
    let own: Vec<String> = platform.hosts_lines(host).flat_map(|line| line.names).collect();
    let mut seen: HashMap<(String, Family), u32> = HashMap::new();
    for entry in entries {
        let mut told: BTreeMap<Trouble, Vec<&str>> = BTreeMap::new();
        for name in &entry.names {
            let lower = name.to_lowercase();
            let trouble = match known.get(&lower) {
                Some(addresses) if addresses.contains(&entry.address) => Trouble::Said,
                Some(_) if own.contains(&lower) && entry.address.is_loopback() => Trouble::Loopback,
                Some(_) => Trouble::Conflict,
                None => {
                    let first =
                        *seen.entry((lower, Family::from_address(entry.address))).or_insert(entry.line);
                    if first != entry.line {
                        let finding = report.warn("hosts-duplicate", format!("line {first} names it too"));
                        finding.file(FILE).line(entry.line).current(format!("{} {name}", entry.address));
                    }
                    continue;
                }
            };
            told.entry(trouble).or_default().push(name);
            if *name != lower {
                let finding = report.warn("hosts-case", "Kubernetes only accepts lower-case names");
                finding.file(FILE).line(entry.line).current(name).want(lower).reference("RFC 1123");
            }
        }
        for (trouble, names) in told {
            let addresses = known[&names[0].to_lowercase()].iter().map(ToString::to_string);
            let names = names.join(" ");
            let finding = trouble.tell(report).file(FILE).line(entry.line);
            finding.current(format!("{} {names}", entry.address));
            finding.want(format!("{} {}", addresses.collect::<Vec<_>>().join(", "), names.to_lowercase()));
            finding.fix(format!("remove {names} from the line"));
        }
    }
}

/// What a line outside the block does to a name of the platform.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    Said,
    Loopback,
    Conflict,
}

impl Trouble {
    fn tell(self, report: &mut InspectionReport) -> &mut Finding {
        match self {
            Self::Said => report.warn(
                "hosts-duplicate",
                "already in the block; this line would keep an old address when the block changes",
            ),
            Self::Loopback => report
                .warn(
                    "hosts-loopback",
                    "the host's own name resolves to an address that other hosts cannot reach",
                )
                .reference("kubernetes-sigs/kubespray#2368"),
            Self::Conflict => {
                report.fail("hosts-conflict", "the name has two addresses, and either may be used")
            }
        }
    }
}

/// Much asks for localhost, the kubelet's health check among it.
fn localhost(hosts: &Hosts, report: &mut InspectionReport) {
    let is = |entry: &Entry| entry.names.iter().any(|name| name.eq_ignore_ascii_case("localhost"));
    let named: Vec<Entry> = hosts.entries().filter(is).collect();
    if let Some(strange) = named.iter().find(|entry| !entry.address.is_loopback()) {
        report
            .fail("hosts-localhost", "localhost points to another machine")
            .file(FILE)
            .line(strange.line)
            .current(strange.address.to_string())
            .want("127.0.0.1");
    } else if let Some(first) = named.first() {
        report.pass("hosts-localhost", "localhost is this machine").file(FILE).line(first.line);
    } else {
        report
            .warn("hosts-localhost", "no line for localhost, which some resolvers need")
            .file(FILE)
            .want("127.0.0.1 localhost")
            .fix("add the line")
            .reference("kubernetes-sigs/kubespray#2368");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    /// Checks that do not pass, with their lines.
    fn found(text: &str) -> Vec<(String, Status, Option<u32>)> {
        let named = PLATFORM.replace("network:\n", "network:\n  domain: lab.example\n");
        let platform = platform::parse(&named).unwrap();
        let mut report = InspectionReport::new(TOOL, "cp1");
        judge(&Hosts::new(text), &platform, platform.host("cp1").unwrap(), &mut report);
        let all = report.findings.into_iter().map(|judged| judged.finding);
        all.filter(|finding| finding.status != Status::Pass && finding.check != "hosts-block")
            .map(|finding| (finding.check, finding.status, finding.line))
            .collect()
    }

    fn one(text: &str) -> (String, Status, Option<u32>) {
        let mut found = found(&format!("127.0.0.1 localhost\n{text}"));
        assert_eq!(found.len(), 1, "{found:?}");
        found.remove(0)
    }

    #[test]
    fn the_own_name_on_a_loopback_address_is_a_warning_and_anothers_a_failure() {
        let warning = ("hosts-loopback".into(), Status::Warn, Some(2));
        assert_eq!(one("127.0.1.1 cp1\n"), warning);
        assert_eq!(one("127.0.1.1 cp1.lab.example\n"), warning);
        assert_eq!(one("127.0.1.1 cp2\n"), ("hosts-conflict".into(), Status::Fail, Some(2)));
    }

    #[test]
    fn a_name_at_another_address_is_a_failure_and_at_its_own_a_warning() {
        assert_eq!(one("10.77.0.99 w1\n"), ("hosts-conflict".into(), Status::Fail, Some(2)));
        assert_eq!(one("10.77.0.31 w1 shop\n"), ("hosts-duplicate".into(), Status::Warn, Some(2)));
        assert!(found("127.0.0.1 localhost\n10.77.0.31 shop\n10.9.9.9 w1.other.example\n").is_empty());
    }

    #[test]
    fn names_that_somebody_else_wrote_down_are_known() {
        let block = |text: &str| {
            let platform = platform::parse(PLATFORM).unwrap();
            let mut report = InspectionReport::new(TOOL, "cp1");
            judge(&Hosts::new(text), &platform, platform.host("cp1").unwrap(), &mut report);
            report
                .findings
                .into_iter()
                .find(|judged| judged.finding.check == "hosts-block")
                .unwrap()
                .finding
                .status
        };
        let all = "10.77.0.21 cp1\n10.77.0.22 cp2\n10.77.0.23 cp3\n10.77.0.31 w1\n10.77.0.32 w2\n";
        assert_eq!(block(all), Status::Warn, "the balancers need no name here");
        assert_eq!(block(&all.replace("10.77.0.32 w2", "")), Status::Fail);
    }

    #[test]
    fn upper_case_is_told_beside_what_else_is_wrong() {
        let found = found("127.0.0.1 localhost\n10.77.0.31 W1\n");
        let checks: Vec<_> = found.iter().map(|(check, ..)| check.as_str()).collect();
        assert_eq!(checks, ["hosts-case", "hosts-duplicate"]);
    }

    #[test]
    fn a_name_twice_is_told_once_a_family() {
        assert_eq!(
            one("::1 localhost\n10.0.0.1 a\n10.0.0.2 A\n"),
            ("hosts-duplicate".into(), Status::Warn, Some(4))
        );
    }

    #[test]
    fn cloud_init_is_asked_whether_it_replaces_the_file() {
        assert_eq!(
            managed("a: 1\nmanage_etc_hosts: localhost\nmanage_etc_hosts: 'True' # x\n"),
            Some((3, "True"))
        );
        assert_eq!(managed("  manage_etc_hosts: true\n# manage_etc_hosts: true\n"), None);
        assert!(is_rewriting("True") && is_rewriting("template"));
        assert!(!is_rewriting("localhost") && !is_rewriting("false") && !is_rewriting(""));
    }

    #[test]
    fn localhost_is_this_machine() {
        assert_eq!(found("10.0.0.1 a\n"), [("hosts-localhost".into(), Status::Warn, None)]);
        assert_eq!(found("10.0.0.1 localhost\n"), [("hosts-localhost".into(), Status::Fail, Some(1))]);
        assert!(found("").is_empty(), "an empty file gets its lines");
    }

    #[test]
    fn the_block_of_a_former_cluster_name_is_a_failure_and_that_of_another_cluster_is_not() {
        let renamed = |line: &str| {
            let found =
                found(&format!("127.0.0.1 localhost\n# BEGIN bareplane old\n{line}\n# END bareplane old\n"));
            found.contains(&("hosts-renamed".into(), Status::Fail, Some(2)))
        };
        assert!(renamed("10.77.0.22 cp2"));
        assert!(!renamed("10.77.0.11 lb1"), "two clusters may share a balancer");
    }
}
