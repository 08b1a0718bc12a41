//! Checks that the machine which answers is that of its entry in the document.
//!
//! The checks use only the state that `host.sh` prints, so they precede the lock and every copy. They rely on what
//! a replaced or freshly installed machine has too: the entry's address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use records::Status;

use super::Run;
use super::login::login_command;
use crate::hosts::{Host, Hosts, Machine};
use crate::outcome::Outcome;
use crate::reply::HostFinding;

impl Run {
    /// Returns a finding for each of these hosts, with their states, whose machine is not that of its entry.
    pub(crate) fn find_wrong_machines(&self, hosts: &Hosts) -> Vec<HostFinding> {
        let machines: BTreeMap<_, _> =
            hosts.iter().filter_map(|host| Some((host.name(), host.machine()?))).collect();
        let entries = self.inventory.name_set();
        let mut owners = BTreeMap::new();
        let mut findings = Vec::new();
        let has_name_of_other_entry = |entry: &str| {
            let name = machines.get(entry).map(|machine| machine.short_name());
            name.is_some_and(|name| name != entry && entries.contains(name.as_str()))
        };

        for (host, machine) in hosts.iter().filter_map(|host| Some((host, host.machine()?))) {
            let name = machine.short_name();
            let cluster = self.cluster();

            // A machine that has the name of another entry is not always the wrong one. It may be a clone of that
            // entry's machine, which then has the same name. Or it may be a new machine with a name that has been
            // passed on, unless it has joined already, or that entry's machine has another entry's name too.
            let is_clone = machines.get(name.as_str()).is_some_and(|original| original.short_name() == name);
            let is_swapped = has_name_of_other_entry(host.name())
                && !is_clone
                && (has_name_of_other_entry(&name) || host.has_joined());

            if let Some(finding) = self.check_address(host, machine) {
                findings.push(finding);
            } else if let Some(owner) = owners.insert(machine, host.name()) {
                let why = format!("this entry and {owner} lead to the same machine");
                findings.push(self.finding(
                    host.name(),
                    "identity",
                    why,
                    "keep one entry, with the roles of both",
                ));
            } else if is_swapped {
                let why = format!("the machine that answers is called {name}, as another entry is");
                let fix = "correct the entries' addresses; if the machine is to get this name, set it with hostnamectl";
                let finding = self.finding(host.name(), "identity", why, fix);
                findings.push(finding.with_values(Some(&name), Some(host.name())));
            } else if machine.is_of_other_cluster(&cluster) {
                let fix = "correct cluster.name, or the way to this host";
                let finding =
                    self.finding(host.name(), "membership", "this host belongs to another cluster", fix);
                findings.push(finding.with_values(Some(&machine.cluster), Some(&cluster)));
            }
        }

        findings
    }

    fn check_address(&self, host: &Host, machine: &Machine) -> Option<HostFinding> {
        let entry = &host.entry;
        let wanted: Vec<_> = entry.ip.map(IpAddr::V4).into_iter().chain(entry.ip6.map(IpAddr::V6)).collect();

        // A cloud's public address leads to a machine that does not have it.
        let is_reached_by_address = entry.ssh.host.is_none() && self.options.ssh_config.is_none();
        let is_known_by_name =
            machine.short_name() == host.name() && (is_reached_by_address || machine.addresses.is_empty());
        if is_known_by_name || wanted.iter().any(|address| machine.addresses.contains(address)) {
            return None;
        }

        let list =
            |addresses: &[IpAddr]| addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
        let login = login_command(host, &self.options);
        let why =
            format!("`{login}` leads to the machine {}, which lacks this entry's address", machine.hostname);
        let fix = "correct the entry's ssh.host and ssh.port, or your ssh configuration; if the machine is right, correct ip";
        let mut finding = self.finding(host.name(), "identity", why, fix);

        if machine.addresses.is_empty() {
            finding.status = Status::Unknown;
            finding.why =
                format!("`{login}` leads to the machine {}, which shows no address", machine.hostname);
            finding.fix("install iproute2 on it, or give it the entry's name with hostnamectl");
            return Some(finding);
        }
        Some(finding.with_values(Some(&list(&machine.addresses)), Some(&list(&wanted))))
    }

    /// Refuses the run unless the nodes that have joined, and the balancers that have a CA, trust the seed's.
    pub(crate) fn check_authorities(&mut self, hosts: &Hosts) -> Outcome {
        let planes = hosts.control_planes();
        let Some(seed) = planes.iter().min_by_key(|host| !host.has_joined()) else { return Ok(()) };
        let want = seed.ca().map_or_default(ca_hashes);
        let list =
            |hashes: BTreeSet<String>| Some(Vec::from_iter(hashes).join(",")).filter(|text| !text.is_empty());
        let mut findings = Vec::new();
        for host in hosts.named(hosts.joined().names().chain(hosts.balancers().names())).iter() {
            let current = host.ca().filter(|ca| Some(*ca) != seed.ca()).map_or_default(ca_hashes);
            // While the CA is rotated, some hosts trust two.
            if !current.is_empty() && current.is_disjoint(&want) {
                let why = format!("this host belongs to another cluster than {}", seed.name());
                let fix =
                    "correct the document; if that cluster is gone, wipe the host with cluster-reset(1)";
                let finding = self.finding(host.name(), "membership", why, fix);
                findings.push(finding.with_values(list(current).as_deref(), list(want.clone()).as_deref()));
            }
        }

        self.refuse_machines(&findings)
    }

    /// Ends the run if there is a finding.
    pub(crate) fn refuse_machines(&mut self, findings: &[HostFinding]) -> Outcome {
        if findings.is_empty() {
            return Ok(());
        }
        self.report.records(findings);
        self.refuse(1, "refused: a machine is not the one that the document describes; see the findings")
    }
}

/// Returns the hashes by which kubeadm knows the CAs of a file, or else the file's; none for an empty one.
fn ca_hashes(base64: &str) -> BTreeSet<String> {
    let pem = data_encoding::BASE64.decode(base64.as_bytes()).unwrap_or_else(|_| base64.into());
    let certificates = pki::x509::parse_certificates(&pem).unwrap_or_default();
    if certificates.is_empty() && !pem.trim_ascii().is_empty() {
        return [files::sha256_hex(&pem)].into();
    }
    certificates.iter().map(pki::x509::Certificate::public_key_pin).collect()
}
