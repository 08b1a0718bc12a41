//! Checks /etc/hosts against the platform document, and computes its desired content.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use conf::hosts::{Entry, Hosts, ManagedBlock};
use file_transaction::InspectionReport;
use node::Machine;
use platform::{Host, HostsLine, Platform, Role};
use records::{Finding, Status};
use values::cidr::Family;

pub(crate) const TOOL: &str = "hosts-render";
pub(crate) const HOSTS_FILE: &str = "/etc/hosts";

/// Lines written before the block if the file is missing or empty.
const LOCALHOST_LINES: &str = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";

const MARKERS_CHECK: &str = "hosts-marks";

/// Tells whether the host has an address.
pub(crate) type AddressTest = fn(IpAddr) -> bool;

pub(crate) fn block_lines(platform: &Platform) -> Vec<String> {
    all_names(platform).map(|line| line.to_string()).collect()
}

fn all_names(platform: &Platform) -> impl Iterator<Item = HostsLine> {
    platform.hosts.iter().flat_map(|host| platform.hosts_lines(host)).chain(platform.api_hosts_lines())
}

/// Returns the names that a node needs to join: those of the nodes and the API, not of the balancers.
fn required_names(platform: &Platform) -> impl Iterator<Item = HostsLine> {
    let nodes =
        platform.hosts.iter().filter(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker));
    nodes.flat_map(|host| platform.hosts_lines(host)).chain(platform.api_hosts_lines())
}

/// Checks a host's /etc/hosts and cloud-init settings.
pub(crate) fn inspect(
    machine: &Machine,
    platform: &Platform,
    host: &Host,
    is_local: AddressTest,
) -> node::Result<InspectionReport> {
    let hosts_bytes = machine.read_bytes(HOSTS_FILE)?.unwrap_or_default();
    let mut report = InspectionReport::new(TOOL, &host.name);
    crate::cloud_init::check(machine, platform, &mut report)?;
    if let Some(desired_hosts) = check_hosts(&Hosts::new(hosts_bytes), platform, host, is_local, &mut report)
    {
        report.desired_entries.push(machine.with_content(HOSTS_FILE, desired_hosts.as_bytes()));
    }
    Ok(report)
}

/// Returns an error message for each damaged marker.
pub(crate) fn marker_errors(report: &InspectionReport) -> impl Iterator<Item = String> {
    let findings = report.findings.iter().map(|item| &item.finding);
    findings
        .filter(|finding| finding.check == MARKERS_CHECK && finding.status == Status::Fail)
        .map(|finding| format!("line {}: {}", finding.line.unwrap_or_default(), finding.why))
}

/// Adds findings to `report` and returns the desired file; `None` if it is up to date or its markers are
/// damaged.
fn check_hosts(
    current_hosts: &Hosts,
    platform: &Platform,
    host: &Host,
    is_local: AddressTest,
    report: &mut InspectionReport,
) -> Option<Hosts> {
    let cluster_name = &platform.cluster.name;
    let blocks = match current_hosts.managed_blocks() {
        Ok(blocks) => blocks,
        Err(errors) => {
            for error in errors {
                let finding = report.fail(MARKERS_CHECK, error.problem.to_string());
                finding
                    .file(HOSTS_FILE)
                    .line(error.line)
                    .fix("repair the marker, or delete the block's lines");
            }
            return None;
        }
    };

    let managed_block = blocks.iter().find(|block| block.name == *cluster_name);
    let mut desired_hosts = current_hosts.clone();
    if current_hosts.as_bytes().is_empty() {
        desired_hosts = Hosts::new(LOCALHOST_LINES);
    }

    // Cannot fail: the markers were validated above.
    let _ = desired_hosts.set_block(cluster_name, &block_lines(platform));
    let is_outside = |entry: &Entry| {
        managed_block.is_none_or(|managed_block| {
            !(managed_block.first_line..=managed_block.last_line).contains(&entry.line)
        })
    };

    // An administrator may already have listed the names outside the block.
    let unmanaged_entries: Vec<_> = current_hosts.entries().filter(is_outside).collect();
    let is_listed = |line: HostsLine| {
        let has_name =
            |entry: &Entry| entry.names.iter().any(|name| line.names.contains(&name.to_lowercase()));
        unmanaged_entries.iter().any(|entry| entry.address == line.address && has_name(entry))
    };
    if desired_hosts == *current_hosts {
        report.pass("hosts-block", "the block matches the platform").file(HOSTS_FILE).line =
            managed_block.map(|block| block.first_line);
    } else if managed_block.is_none() && required_names(platform).all(is_listed) {
        let reason = "the names are there, but not in the managed block";
        report.warn_fixable("hosts-block", reason).file(HOSTS_FILE);
    } else {
        let reason = "hosts that do not know each other's names cannot join the cluster";
        report.fail_fixable("hosts-block", reason).file(HOSTS_FILE).line =
            managed_block.map(|block| block.first_line);
    }

    for block in blocks.iter().filter(|block| block.name != *cluster_name) {
        check_renamed_cluster(block, &unmanaged_entries, platform, report);
    }

    check_unmanaged_lines(unmanaged_entries.into_iter(), platform, host, is_local, report);
    check_localhost(&desired_hosts, report);
    if desired_hosts == *current_hosts { None } else { Some(desired_hosts) }
}

/// Reports another block that has a control plane node of this cluster: the cluster was renamed.
fn check_renamed_cluster(
    block: &ManagedBlock,
    entries: &[Entry],
    platform: &Platform,
    report: &mut InspectionReport,
) {
    let is_listed = |line: HostsLine| {
        let mut block_entries =
            entries.iter().filter(|entry| (block.first_line..=block.last_line).contains(&entry.line));
        block_entries.any(|entry| {
            entry.address == line.address && entry.names.iter().any(|name| line.names.contains(name))
        })
    };
    if platform.with_role(Role::ControlPlane).flat_map(|host| platform.hosts_lines(host)).any(is_listed) {
        let reason =
            "this block lists the cluster's nodes under another cluster name, and is no longer updated";
        let finding = report.fail("hosts-renamed", reason).file(HOSTS_FILE).line(block.first_line);
        finding.current(&block.name).want(&platform.cluster.name);
        finding.fix(format!(
            "if the cluster was renamed, delete lines {} to {}",
            block.first_line, block.last_line
        ));
    }
}

/// Checks the lines outside the managed block for conflicts and duplicates.
fn check_unmanaged_lines(
    entries: impl Iterator<Item = Entry>,
    platform: &Platform,
    host: &Host,
    is_local: AddressTest,
    report: &mut InspectionReport,
) {
    let mut platform_addresses: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
    for line in all_names(platform) {
        for name in line.names {
            platform_addresses.entry(name).or_default().push(line.address);
        }
    }

    let own_names: Vec<String> = platform.hosts_lines(host).flat_map(|line| line.names).collect();
    let mut first_lines: HashMap<(String, Family), u32> = HashMap::new();
    for entry in entries {
        let mut names_by_problem: BTreeMap<NameProblem, Vec<&str>> = BTreeMap::new();
        for name in &entry.names {
            let lowercase_name = name.to_lowercase();
            let problem = match platform_addresses.get(&lowercase_name) {
                Some(addresses) if addresses.contains(&entry.address) => NameProblem::Duplicate,
                Some(_) if own_names.contains(&lowercase_name) && entry.address.is_loopback() => {
                    NameProblem::Loopback
                }
                Some(_) if own_names.contains(&lowercase_name) && is_local(entry.address) => {
                    NameProblem::OtherNetwork
                }
                Some(_) => NameProblem::Conflict,
                None => {
                    let first_line = *first_lines
                        .entry((lowercase_name, Family::from_address(entry.address)))
                        .or_insert(entry.line);
                    if first_line != entry.line {
                        let finding =
                            report.warn("hosts-duplicate", format!("line {first_line} names it too"));
                        finding
                            .file(HOSTS_FILE)
                            .line(entry.line)
                            .current(format!("{} {name}", entry.address));
                    }
                    continue;
                }
            };

            names_by_problem.entry(problem).or_default().push(name);
            if *name != lowercase_name {
                let finding = report.warn("hosts-case", "Kubernetes only accepts lower-case names");
                finding
                    .file(HOSTS_FILE)
                    .line(entry.line)
                    .current(name)
                    .want(lowercase_name)
                    .reference("RFC 1123");
            }
        }

        for (problem, names) in names_by_problem {
            let addresses = platform_addresses[&names[0].to_lowercase()].iter().map(ToString::to_string);
            let names = names.join(" ");
            let finding = problem.add_finding(report).file(HOSTS_FILE).line(entry.line);
            finding.current(format!("{} {names}", entry.address));
            finding.want(format!("{} {}", addresses.collect::<Vec<_>>().join(", "), names.to_lowercase()));
            finding.fix(format!("remove {names} from the line"));
        }
    }
}

/// A problem with a platform name on a line outside the block.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum NameProblem {
    Duplicate,
    Loopback,
    OtherNetwork,
    Conflict,
}

impl NameProblem {
    fn add_finding(self, report: &mut InspectionReport) -> &mut Finding {
        match self {
            Self::Duplicate => report.warn(
                "hosts-duplicate",
                "already in the block; this line would keep an old address when the block changes",
            ),
            Self::Loopback => report
                .warn(
                    "hosts-loopback",
                    "the host's own name resolves to an address that other hosts cannot reach",
                )
                .reference("kubernetes-sigs/kubespray#2368"),
            Self::OtherNetwork => {
                report.warn("hosts-conflict", "the host's own name also has another of its addresses")
            }
            Self::Conflict => {
                report.fail("hosts-conflict", "the name has two addresses, and either may be used")
            }
        }
    }
}

/// Checks that localhost is a loopback address. Many programs rely on it, including the kubelet's health
/// check.
fn check_localhost(hosts: &Hosts, report: &mut InspectionReport) {
    let is_localhost = |entry: &Entry| entry.names.iter().any(|name| name.eq_ignore_ascii_case("localhost"));
    let entries: Vec<Entry> = hosts.entries().filter(is_localhost).collect();
    if let Some(remote_entry) = entries.iter().find(|entry| !entry.address.is_loopback()) {
        report
            .fail("hosts-localhost", "localhost points to another machine")
            .file(HOSTS_FILE)
            .line(remote_entry.line)
            .current(remote_entry.address.to_string())
            .want("127.0.0.1");
    } else if let Some(first_entry) = entries.first() {
        report.pass("hosts-localhost", "localhost is this machine").file(HOSTS_FILE).line(first_entry.line);
    } else {
        report
            .warn("hosts-localhost", "no line for localhost, which some resolvers need")
            .file(HOSTS_FILE)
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

    /// Returns the check, status and line of each finding that does not pass, except for `hosts-block`.
    fn problems(text: &str) -> Vec<(String, Status, Option<u32>)> {
        let with_domain = PLATFORM.replace("network:\n", "network:\n  domain: lab.example\n");
        let platform = platform::parse(&with_domain).unwrap();
        let mut report = InspectionReport::new(TOOL, "cp1");
        check_hosts(
            &Hosts::new(text),
            &platform,
            platform.host("cp1").unwrap(),
            |address| address == IpAddr::from([192, 0, 2, 9]),
            &mut report,
        );

        let findings = report.findings.into_iter().map(|item| item.finding);
        findings
            .filter(|finding| finding.status != Status::Pass && finding.check != "hosts-block")
            .map(|finding| (finding.check, finding.status, finding.line))
            .collect()
    }

    fn single_problem(text: &str) -> (String, Status, Option<u32>) {
        let mut actual = problems(&format!("127.0.0.1 localhost\n{text}"));
        assert_eq!(actual.len(), 1, "{actual:?}");
        actual.remove(0)
    }

    #[test]
    fn loopback_address_warns_for_the_own_name_and_fails_for_another() {
        let warning = ("hosts-loopback".into(), Status::Warn, Some(2));
        assert_eq!(single_problem("127.0.1.1 cp1\n"), warning);
        assert_eq!(single_problem("127.0.1.1 cp1.lab.example\n"), warning);
        assert_eq!(single_problem("127.0.1.1 cp2\n"), ("hosts-conflict".into(), Status::Fail, Some(2)));
    }

    #[test]
    fn conflicting_address_fails_and_duplicate_warns() {
        assert_eq!(single_problem("10.77.0.99 cp1\n").1, Status::Fail);
        assert_eq!(single_problem("192.0.2.9 cp1\n").1, Status::Warn, "a management network");
        assert_eq!(single_problem("10.77.0.99 w1\n"), ("hosts-conflict".into(), Status::Fail, Some(2)));
        assert_eq!(single_problem("10.77.0.31 w1 shop\n"), ("hosts-duplicate".into(), Status::Warn, Some(2)));
        assert!(problems("127.0.0.1 localhost\n10.77.0.31 shop\n10.9.9.9 w1.other.example\n").is_empty());
    }

    #[test]
    fn names_listed_outside_the_block_only_warn() {
        let block_status = |text: &str| {
            let platform = platform::parse(PLATFORM).unwrap();
            let mut report = InspectionReport::new(TOOL, "cp1");
            check_hosts(
                &Hosts::new(text),
                &platform,
                platform.host("cp1").unwrap(),
                |address| address == IpAddr::from([192, 0, 2, 9]),
                &mut report,
            );

            report
                .findings
                .into_iter()
                .find(|item| item.finding.check == "hosts-block")
                .unwrap()
                .finding
                .status
        };

        let all_nodes = "10.77.0.21 cp1\n10.77.0.22 cp2\n10.77.0.23 cp3\n10.77.0.31 w1\n10.77.0.32 w2\n";
        assert_eq!(block_status(all_nodes), Status::Warn, "the balancers need no name here");
        assert_eq!(block_status(&all_nodes.replace("10.77.0.32 w2", "")), Status::Fail);
    }

    #[test]
    fn reports_upper_case_in_addition_to_other_problems() {
        let actual = problems("127.0.0.1 localhost\n10.77.0.31 W1\n");
        let checks: Vec<_> = actual.iter().map(|(check, ..)| check.as_str()).collect();
        assert_eq!(checks, ["hosts-case", "hosts-duplicate"]);
    }

    #[test]
    fn reports_duplicate_names_within_an_address_family() {
        assert_eq!(
            single_problem("::1 localhost\n10.0.0.1 a\n10.0.0.2 A\n"),
            ("hosts-duplicate".into(), Status::Warn, Some(4))
        );
    }

    #[test]
    fn requires_localhost_on_a_loopback_address() {
        assert_eq!(problems("10.0.0.1 a\n"), [("hosts-localhost".into(), Status::Warn, None)]);
        assert_eq!(problems("10.0.0.1 localhost\n"), [("hosts-localhost".into(), Status::Fail, Some(1))]);
        assert!(problems("").is_empty(), "an empty file gets its lines");
    }

    #[test]
    fn reports_the_block_of_a_renamed_cluster_but_not_of_another_cluster() {
        let is_reported_as_renamed = |line: &str| {
            let actual = problems(&format!(
                "127.0.0.1 localhost\n# BEGIN bareplane old\n{line}\n# END bareplane old\n"
            ));
            actual.contains(&("hosts-renamed".into(), Status::Fail, Some(2)))
        };
        assert!(is_reported_as_renamed("10.77.0.22 cp2"));
        assert!(!is_reported_as_renamed("10.77.0.11 lb1"), "two clusters may share a balancer");
    }
}
