//! The sections that protect the hosts and what they publish: the firewall, hardening and TLS.

use std::net::SocketAddr;

use cidr::Cidr;
use serde::Serialize;

use crate::{CniPort, Platform, Role, host_and_port};

/// The port on which `MetalLB`'s speakers find each other.
const MEMBERLIST_PORT: u16 = 7946;

/// A firewall on each host, which drops what the platform does not need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Firewall {
    /// Further ports that are open on every host.
    #[serde(default)]
    pub open: Vec<OpenPort>,
}

/// A port that the firewall lets through.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OpenPort {
    /// The port and its protocol, such as `9100/tcp`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub port: CniPort,
    /// The networks that may connect; absent for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub allow: Vec<Cidr>,
}

/// The fixes of os-harden on each host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Hardening {
    /// The rules of os-audit to leave out.
    #[serde(default)]
    pub skip: Vec<String>,
}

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
    /// Returns the firewall, with the ports that the catalog's add-ons use on the hosts' own addresses.
    pub fn resolved_firewall(&self) -> Option<Firewall> {
        let mut firewall = self.firewall.clone()?;
        if self.built_in_addon("metallb").is_some() {
            firewall.open.extend([false, true].map(|is_udp| OpenPort {
                port: CniPort { number: MEMBERLIST_PORT, is_udp },
                allow: self.network.node_cidrs.clone(),
            }));
        }
        Some(firewall)
    }

    /// Returns the path of the audit log on each control plane, if a shipper reads it.
    pub fn shipped_audit_log(&self) -> Option<&str> {
        let path = self.cluster.audit.as_ref()?.log_path.as_str();
        (self.logging.as_ref()?.audit && path != "-").then_some(path)
    }

    /// Returns where to look at the certificate of `tls`: a node port on two workers, of which one may be down.
    /// A listener itself may refuse the hosts.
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
        let https = node_port(443)
            .or((!self.has_balancers()).then(|| self.node_port_range().start().saturating_add(443)));
        let port = self.tls.as_ref().and(https.or_else(|| node_port(kafka?.1)));
        let workers = self.with_role(Role::Worker).filter_map(|host| host.addresses().next()).take(2);
        workers.filter_map(|address| Some(SocketAddr::new(address, port?).to_string())).collect()
    }
}
