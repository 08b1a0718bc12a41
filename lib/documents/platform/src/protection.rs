//! The sections that protect the hosts and what they publish: the firewall, hardening and TLS.

use std::net::SocketAddr;

use serde::Serialize;
use values::cidr::Cidr;

use crate::changes::classes;
use crate::{Platform, PortRange, Role, host_and_port};

/// A firewall on each host, which drops what the platform does not need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Firewall {
    /// Further ports that are open on every host.
    #[serde(default)]
    pub open: Vec<OpenPort>,
}

classes!(Firewall { AtOnce: open; });

/// A port that the firewall lets through.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OpenPort {
    /// The port or range and its protocol, such as `9100/tcp` or `6800-7300/tcp`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub port: PortRange,
    /// The networks that may connect; absent for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub allow: Vec<Cidr>,
}

classes!(OpenPort { AtOnce: port, allow; });

/// The fixes of os-harden on each host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Hardening {
    /// The rules of os-audit to leave out.
    #[serde(default)]
    pub skip: Vec<String>,
}

classes!(Hardening { AtOnce: skip; });

/// The certificate that the add-ons `traefik` and `kafka` present.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The absolute path of the certificate in PEM, followed by its intermediates.
    pub cert_file: String,
    /// The location of its private key in PEM: `env:NAME` or `file:PATH`.
    pub key: String,
}

classes!(Tls { Rolling: cert_file, key; });

/// The use of serving certificates that the cluster's CA issues to the kubelets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum KubeletCertificates {
    /// The kubelets request them, and the control planes approve the requests.
    Signed,
    /// The API servers also refuse a kubelet that has none.
    Verified,
}

impl Platform {
    /// Returns the entries of `firewall.open`.
    pub fn open_ports(&self) -> &[OpenPort] {
        self.firewall.as_ref().map_or(&[], |firewall| &firewall.open)
    }

    /// Returns the networks to which `firewall.open` limits a port. It is limited only if an entry names exactly this
    /// port, and every entry that covers it has `allow`. Otherwise the result is `None`.
    pub fn port_limit(&self, port: PortRange) -> Option<Vec<Cidr>> {
        let covering = || self.open_ports().iter().filter(move |open| open.port.contains(port));
        let is_limited =
            covering().any(|open| open.port == port) && covering().all(|open| !open.allow.is_empty());
        if !is_limited {
            return None;
        }
        Some(covering().flat_map(|open| open.allow.clone()).collect())
    }

    /// Returns the index of each entry of `firewall.open` that lacks its apparent effect, and the reason.
    pub fn ineffective_open_ports(&self) -> Vec<(usize, String)> {
        let entries = self.open_ports();
        let ssh: Vec<_> = self.hosts.iter().map(|host| PortRange::tcp(host.ssh.port)).collect();
        let listeners = self.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
        let published =
            listeners.map(|listener| listener.port).chain([self.balanced_port()]).map(PortRange::tcp);
        let public: Vec<_> = ssh.iter().copied().chain(published).collect();
        let reason = |index: usize, open: &OpenPort| {
            let covers = |other: &OpenPort| {
                let has_all_sources =
                    !open.allow.is_empty() && open.allow.iter().all(|cidr| other.allow.contains(cidr));
                other.port.contains(open.port)
                    && (other.allow.is_empty() || has_all_sources && other.port == open.port)
            };

            // This skips the entry itself. Of two equal entries, only the later one is reported.
            let mut others = entries.iter().enumerate().filter(|(n, other)| *n < index || *other != open);
            if let Some((n, _)) = others.find(|(_, other)| covers(other)) {
                return Some(format!("{} has no effect beside firewall.open[{n}]", open.port));
            }
            if open.allow.is_empty() {
                return if ssh.iter().all(|port| *port == open.port) {
                    Some(format!("{} is open to all anyway", open.port))
                } else {
                    None
                };
            }

            let unlimited =
                public.iter().find(|port| open.port.contains(**port) && self.port_limit(**port).is_none())?;
            Some(format!("{unlimited} stays open to all, since a range does not limit it"))
        };
        entries.iter().enumerate().filter_map(|(index, open)| Some((index, reason(index, open)?))).collect()
    }

    /// Returns the path of the audit log on each control plane, if a shipper reads it.
    pub fn shipped_audit_log(&self) -> Option<&str> {
        let path = self.cluster.audit.as_ref()?.log_path.as_str();
        if self.logging.as_ref()?.audit && path != "-" { Some(path) } else { None }
    }

    /// Returns the addresses at which the certificate of `tls` can be inspected: a node port on two workers, since one
    /// may be down. The balancers' listener is not used, because its `allow` may exclude the hosts.
    pub fn tls_endpoints(&self) -> Vec<String> {
        let kafka = self
            .logins
            .get("kafka")
            .and(self.endpoints.kafka.first())
            .and_then(|server| host_and_port(server));

        // The hosts' document has no add-ons, but keeps their listeners if there are balancers.
        let mut listeners = self.addon_listeners();
        listeners.extend(self.load_balancing.iter().flat_map(|balancing| balancing.listeners.clone()));
        let node_port =
            |port| listeners.iter().find(|listener| listener.port == port).map(|listener| listener.node_port);
        let https = match node_port(443) {
            // Without balancers, HTTPS has its default node port.
            None if !self.has_balancers() => Some(self.node_port_range().start().saturating_add(443)),
            listed => listed,
        };
        let https_or_kafka = https.or_else(|| node_port(kafka?.1));
        let port = self.tls.as_ref().and(https_or_kafka);
        let workers = self.with_role(Role::Worker).filter_map(|host| host.addresses().next()).take(2);
        workers.filter_map(|address| Some(SocketAddr::new(address, port?).to_string())).collect()
    }
}
