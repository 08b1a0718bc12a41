//! Converts hosts to inventory records and to lines of /etc/hosts.

use std::fmt;
use std::net::IpAddr;

use records::{BmcEntry, HostEntry, SshEntry};

use crate::model::{BmcKind, Host, Platform};

/// A line of /etc/hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostsLine {
    /// The IP address that the line's names resolve to.
    pub address: IpAddr,
    /// The address's names. The fully qualified name comes first, because `hostname -f` returns the first.
    pub names: Vec<String>,
}

impl fmt::Display for HostsLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.address, self.names.join(" "))
    }
}

impl Platform {
    /// Returns a host's lines of /etc/hosts, one for each address.
    pub fn hosts_lines(&self, host: &Host) -> impl Iterator<Item = HostsLine> {
        let names = self.qualified_and_short_names(&host.name);
        host.addresses().map(move |address| HostsLine { address, names: names.clone() })
    }

    /// Returns the API's lines of /etc/hosts, one for each virtual address; empty if the API has no name.
    pub fn api_hosts_lines(&self) -> impl Iterator<Item = HostsLine> {
        let names = self.network.api_name.as_ref().map(|name| self.qualified_and_short_names(name));
        let vips = names
            .into_iter()
            .flat_map(|names| self.network.vips.iter().map(move |vip| (*vip, names.clone())));
        vips.map(|(address, names)| HostsLine { address, names })
    }

    /// Returns a name with and without the hosts' domain.
    fn qualified_and_short_names(&self, name: &str) -> Vec<String> {
        let short_name = self
            .network
            .domain
            .as_ref()
            .and_then(|domain| name.strip_suffix(domain.as_str())?.strip_suffix('.'));
        match (short_name, &self.network.domain) {
            (Some(short_name), _) => vec![name.to_owned(), short_name.to_owned()],
            (None, Some(domain)) if !name.contains('.') => vec![format!("{name}.{domain}"), name.to_owned()],
            _ => vec![name.to_owned()],
        }
    }

    /// Returns the hosts as inventory records, in document order.
    pub fn host_entries(&self) -> impl Iterator<Item = HostEntry> {
        self.hosts.iter().map(|host| self.host_entry(host))
    }

    /// Returns one host as an inventory record.
    pub fn host_entry(&self, host: &Host) -> HostEntry {
        HostEntry {
            cluster: self.cluster.name.clone(),
            name: host.name.clone(),
            roles: host.roles.iter().map(|role| role.name().to_owned()).collect(),
            ip: host.ip,
            ip6: host.ip6,
            interface: host.interface.clone(),
            priority: host.priority,
            bmc: host.bmc.as_ref().map(|bmc| BmcEntry {
                address: bmc.address,
                kind: bmc.kind.name().to_owned(),
                user: bmc.user.clone(),
                password: bmc.password.clone(),
                fingerprint: bmc.fingerprint.clone(),
                ca_file: bmc.ca_file.clone(),
                legacy_ciphers: bmc.legacy_ciphers,
            }),
            labels: host.labels.clone(),
            os: host.os.clone(),
            kubernetes: host.kubernetes.as_ref().unwrap_or(&self.cluster.kubernetes).clone(),
            ssh: ssh_entry(host),
        }
    }
}

fn ssh_entry(host: &Host) -> SshEntry {
    let ssh = host.ssh.clone();
    let is_by_name = ssh.by_name.unwrap_or(ssh.config.is_some());
    let sudo = ssh.sudo.unwrap_or(ssh.sudo_password.is_some());

    SshEntry {
        user: ssh.user,
        port: ssh.port,
        key: ssh.key,
        host: ssh.host.or_else(|| if is_by_name { Some(host.name.clone()) } else { None }),
        config: ssh.config,
        sudo,
        sudo_password: if sudo { ssh.sudo_password } else { None },
    }
}

impl BmcKind {
    /// Returns the protocol's name in the document.
    pub fn name(self) -> &'static str {
        match self {
            Self::Redfish => "redfish",
            Self::Ipmi => "ipmi",
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::example_with;

    fn etc_hosts_lines(network: &str) -> Vec<String> {
        let platform = crate::parse(&example_with("network:\n", &format!("network:\n{network}"))).unwrap();
        let host = platform.host("lb1").unwrap();
        platform.hosts_lines(host).chain(platform.api_hosts_lines()).map(|line| line.to_string()).collect()
    }

    #[test]
    fn lists_the_fully_qualified_name_first() {
        assert_eq!(etc_hosts_lines(""), ["10.77.0.11 lb1"]);
        let expected = ["10.77.0.11 lb1.lab.example lb1", "10.77.0.100 api.lab.example api"];
        assert_eq!(etc_hosts_lines("  domain: lab.example\n  api_name: api\n"), expected);
        assert_eq!(etc_hosts_lines("  domain: lab.example\n  api_name: api.lab.example\n"), expected);
    }

    #[test]
    fn keeps_a_name_in_another_domain_unchanged() {
        let expected = ["10.77.0.11 lb1.lab.example lb1", "10.77.0.100 k8s.example.org"];
        assert_eq!(etc_hosts_lines("  domain: lab.example\n  api_name: k8s.example.org\n"), expected);
        assert_eq!(etc_hosts_lines("  api_name: api\n"), ["10.77.0.11 lb1", "10.77.0.100 api"]);
    }
}
