//! Validates the components' flags against the fields that set the same flags.

use super::Validator;
use crate::model::{Role, parse_port_range};
use crate::settings::{ApiServer, Flags};

/// The flags that other fields set, with those fields.
type ManagedFlags<'a> = &'a [(&'a str, &'a str)];

impl Validator<'_> {
    /// Checks that no flag contradicts another field, and that each reaches its component intact.
    pub(super) fn check_flags(&self) {
        let cluster = &self.platform.cluster;
        self.check_api_server_flags();
        let controller_manager = [
            ("cluster-cidr", "network.pod_cidr"),
            ("service-cluster-ip-range", "network.service_cidr"),
            ("node-cidr-mask-size", "network.node_mask"),
            ("node-cidr-mask-size-ipv4", "network.node_mask"),
            ("node-cidr-mask-size-ipv6", "network.node_mask6"),
        ];

        self.check_managed("controller_manager", &cluster.controller_manager.flags, &controller_manager);
        let etcd = [
            ("name", "hosts[].name"),
            ("initial-cluster", "hosts"),
            ("initial-advertise-peer-urls", "hosts[].ip"),
            ("advertise-client-urls", "hosts[].ip"),
        ];
        self.check_managed("etcd", &cluster.etcd.flags, &etcd);

        let has_external_etcd =
            self.platform.with_role(Role::Etcd).any(|host| !host.has_role(Role::ControlPlane));
        if has_external_etcd && !cluster.etcd.flags.is_empty() {
            self.report("cluster.etcd.flags", "etcd has its own hosts, where kubeadm does not configure it");
        }

        self.check_managed("kubelet", &cluster.kubelet.flags, &[("max-pods", "cluster.max_pods")]);
        self.check_kubelet_flags("kubelet", &cluster.kubelet.flags);
        for (index, group) in cluster.node_groups.iter().enumerate() {
            self.check_kubelet_flags(&format!("node_groups[{index}].kubelet"), &group.kubelet.flags);
        }
    }

    fn check_kubelet_flags(&self, section: &str, flags: &Flags) {
        let managed = [
            ("node-ip", "hosts[].ip"),
            ("hostname-override", "hosts[].name"),
            ("cluster-domain", "network.dns_domain"),
            ("fail-swap-on", "cluster.swap"),
        ];
        self.check_managed(section, flags, &managed);

        if self.platform.cluster.kubelet_certificates.is_some() {
            let own_certificate = ["tls-cert-file", "rotate-server-certificates"];
            self.check_managed(
                section,
                flags,
                &own_certificate.map(|flag| (flag, "cluster.kubelet_certificates")),
            );
        }

        // kubeadm writes these flags unquoted into one variable, which systemd splits into words.
        let breaks_word = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\\');
        for (name, _) in flags.iter().filter(|(_, value)| value.contains(breaks_word)) {
            self.report(
                format!("cluster.{section}.flags.{name}"),
                "the value of a kubelet flag cannot contain blanks, quotes or backslashes",
            );
        }
    }

    fn check_api_server_flags(&self) {
        let cluster = &self.platform.cluster;
        let mut managed = vec![
            ("advertise-address", "hosts[].ip"),
            ("secure-port", "network.api_port"),
            ("service-cluster-ip-range", "network.service_cidr"),
        ];
        if cluster.audit.is_some() {
            managed.extend([
                ("audit-policy-file", "cluster.audit.policy"),
                ("audit-log-path", "cluster.audit.log_path"),
                ("audit-log-maxage", "cluster.audit.max_age_days"),
                ("audit-log-maxbackup", "cluster.audit.max_backups"),
                ("audit-log-maxsize", "cluster.audit.max_size_mb"),
            ]);
        }

        let names = cluster.api_server.flags.keys().map(String::as_str);
        if cluster.oidc.is_some() {
            // The API server refuses --authentication-config together with any --oidc flag.
            let is_oidc_flag = |name: &&str| name.starts_with("oidc-") || *name == "authentication-config";
            managed.extend(names.clone().filter(is_oidc_flag).map(|name| (name, "cluster.oidc")));
        }
        if cluster.encryption.is_some() {
            let encryption_flags = names.filter(|name| name.starts_with("encryption-provider-config"));
            managed.extend(encryption_flags.map(|name| (name, "cluster.encryption")));
        }

        if cluster.pod_security.is_some() {
            managed.push(("admission-control-config-file", "cluster.pod_security"));
            if cluster.api_server.files.contains_key(ApiServer::POD_SECURITY_FILE) {
                let message = format!("cluster.pod_security writes {}", ApiServer::POD_SECURITY_FILE);
                self.report_with_hint("cluster.api_server.files", message, "choose another name");
            }
        }
        if cluster.kubelet_certificates == Some(crate::KubeletCertificates::Verified) {
            managed.push(("kubelet-certificate-authority", "cluster.kubelet_certificates"));
        }

        self.check_managed("api_server", &cluster.api_server.flags, &managed);
        let node_ports = cluster.api_server.flags.get("service-node-port-range");
        if node_ports.is_some_and(|range| parse_port_range(range).is_none()) {
            self.report(
                "cluster.api_server.flags.service-node-port-range",
                "expected a range of ports, such as 30000-32767",
            );
        }
    }

    fn check_managed(&self, component: &str, flags: &Flags, managed: ManagedFlags) {
        for name in flags.keys() {
            // The components treat `_` in a flag's name as `-`.
            let normalised_name = name.replace('_', "-");
            if let Some((_, field)) = managed.iter().find(|(flag, _)| *flag == normalised_name) {
                self.report_with_hint(
                    format!("cluster.{component}.flags.{name}"),
                    format!("this flag conflicts with {field}"),
                    "remove the flag and set that field",
                );
            }
        }
    }
}
