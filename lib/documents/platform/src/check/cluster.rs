//! Validates the network plugin and the API's endpoint, and finds what keeps cluster-up from building a cluster.

use std::net::IpAddr;

use values::cidr::Family;

use super::Validator;
use super::dangers::OFFSITE;
use crate::Risk;
use crate::model::Role;
use crate::rules::version_numbers;

/// A check of a valid document, with the part of cluster-up that would fail.
type SetupCheck = (&'static str, fn(&Validator));

pub(super) const SETUP_CHECKS: [SetupCheck; 10] = [
    ("packages", |validator| validator.check_containerd()),
    ("balancers", |validator| validator.check_balancer_ports()),
    ("init", |validator| validator.check_common_endpoint()),
    ("init", |validator| validator.check_control_plane()),
    ("init", |validator| validator.check_node_families(true)),
    ("join", |validator| validator.check_node_families(false)),
    ("groups", |validator| validator.check_group_exclusions()),
    ("updates", |validator| validator.check_update_schedule()),
    ("offsite", |validator| validator.check_copies_of_backups()),
    ("volumes", |validator| validator.check_logins_of_workers()),
];

impl Validator<'_> {
    /// Checks that there is one network plugin, and that it can start.
    pub(super) fn check_network_plugin(&self) {
        let cluster = &self.platform.cluster;
        if cluster.cni.is_some() && cluster.other_cni.is_some() {
            self.report_with_hint("cluster.other_cni", "cluster.cni installs Calico", "remove one of them");
        }

        if let Some(name) = cluster.other_cni.as_ref().and_then(|cni| cni.addon.as_ref())
            && !self.platform.addons.iter().any(|addon| addon.name == *name && !addon.remove)
        {
            self.report_with_hint(
                "cluster.other_cni.addon",
                format!("no entry of addons installs {name}"),
                "add its manifest or chart there",
            );
        }

        if !cluster.kube_proxy && cluster.cni.as_ref().is_some_and(|cni| cni.manifest.is_none()) {
            self.report_with_hint(
                "cluster.kube_proxy",
                "with upstream's manifest, Calico reaches the API through kube-proxy",
                "name a manifest for Calico's eBPF data plane in cluster.cni.manifest, or use cluster.other_cni",
            );
        }
    }

    /// Checks that the site's balancer is outside the networks of pods and services.
    pub(super) fn check_site_balancer(&self) {
        let network = &self.platform.network;
        let endpoint = self.platform.api_endpoint().and_then(|(host, _)| host.parse::<IpAddr>().ok());
        let vips = if self.has_site_vips() { network.vips.as_slice() } else { &[] };
        let vips = vips.iter().enumerate().map(|(n, vip)| (format!("network.vips[{n}]"), *vip));
        let cidrs = [network.pod_cidr, network.pod_cidr6, network.service_cidr, network.service_cidr6];
        for (path, address) in vips.chain(endpoint.map(|ip| ("network.api_endpoint".to_owned(), ip))) {
            if let Some(cidr) = cidrs.iter().flatten().find(|cidr| cidr.contains(address)) {
                self.report(path, format!("{address} is in {cidr}, the network of the pods or services"));
            }
        }
    }

    /// Returns the address family that API servers advertise and kubelets register.
    fn primary_family(&self) -> Family {
        if self.platform.network.service_cidr.is_some() { Family::V4 } else { Family::V6 }
    }

    fn check_common_endpoint(&self) {
        let count = self.platform.control_planes().count();
        let family = self.primary_family();
        if count > 1 && self.platform.api_endpoint().is_none() && self.platform.vip(family).is_none() {
            self.report_with_hint(
                "network.api_endpoint",
                format!("missing: {count} control planes need one name or {family} address"),
                "name your own balancer here, or give hosts the role lb and set network.vips",
            );
        }
    }

    fn check_node_families(&self, of_control_planes: bool) {
        let family = self.primary_family();
        let key = if family == Family::V4 { "ip" } else { "ip6" };
        for (n, host) in self.platform.hosts.iter().enumerate() {
            let is_member = host.has_role(Role::ControlPlane) || host.has_role(Role::Etcd);
            let is_checked =
                if of_control_planes { is_member } else { !is_member && host.has_role(Role::Worker) };
            if is_checked && host.address(family).is_none() {
                self.report(
                    format!("hosts[{n}].{key}"),
                    format!("missing: the cluster's services use {family}"),
                );
            }
        }
    }

    fn check_control_plane(&self) {
        let port = self.platform.network.api_port;
        let user = self.platform.control_planes().find_map(|host| Some((self.program_on(host, port)?, host)));
        if let Some((program, host)) = user {
            self.report("network.api_port", format!("port {port} is used by {program} on {}", host.name));
        }
        let cluster = &self.platform.cluster;
        let claim_count = cluster.oidc.as_ref().map_or(0, |oidc| oidc.required_claims.len());
        if claim_count > 1 && version_numbers(&cluster.kubernetes) < vec![1, 31] {
            self.report("cluster.oidc.required_claims", "kubeadm before 1.31 can pass only one claim");
        }
    }

    fn check_balancer_ports(&self) {
        let Some(balancing) = &self.platform.load_balancing else { return };
        for (key, port) in [("port", self.platform.balanced_port()), ("health_port", balancing.health_port)] {
            let user = self.platform.balancers().find_map(|host| Some((self.program_on(host, port)?, host)));
            if let Some((program, host)) = user {
                let message = format!("port {port} is used by {program} on {}", host.name);
                self.report(format!("load_balancing.{key}"), message);
            }
        }
    }

    /// A misspelt exclusion would give a group's taints to the host that it was to spare.
    fn check_group_exclusions(&self) {
        let hosts: Vec<_> = self.platform.host_entries().collect();
        for (index, group) in self.platform.cluster.node_groups.iter().enumerate() {
            for term in
                group.unmatched_terms(&hosts).into_iter().filter(|term| term.risk == Risk::Misspelling)
            {
                self.report_with_hint(
                    format!("cluster.node_groups[{index}].select"),
                    term.message,
                    term.hint,
                );
            }
        }
    }

    fn check_copies_of_backups(&self) {
        let platform = self.platform;
        let has_backups = platform.cluster.backup.schedule != "off";
        let has_one_copy = platform.control_planes().count() == 1 && platform.offsite().is_none();

        if has_backups && has_one_copy && !platform.accepts(OFFSITE) {
            self.report_with_hint(
                OFFSITE,
                "missing: the only control plane has etcd and all its backups, so one dead disk loses the cluster",
                "add `backup: {offsite: {url: /mnt/backups, recipients_file: /etc/bareplane/backup.pub}}` to cluster, \
                 or `backup: {offsite: off}` to go without",
            );
        }
    }

    /// The control planes need `logins.backup` for their own backups. A worker runs the applications, and must not have it.
    fn check_logins_of_workers(&self) {
        const NODE_LOGINS: &str = "cluster.backup.offsite.node_logins";

        let platform = self.platform;
        let Some(offsite) = platform.offsite() else { return };
        if !offsite.url.starts_with("s3://") || platform.accepts(NODE_LOGINS) {
            return;
        }

        let mut workers = platform.with_role(Role::Worker).filter(|host| !host.has_role(Role::ControlPlane));
        if let Some(host) = workers.find(|host| !offsite.node_logins.contains_key(&host.name)) {
            let name = &host.name;
            let directory =
                format!("{}/{}.volumes/{name}/", offsite.url.trim_end_matches('/'), platform.cluster.name);
            self.report_with_hint(
                NODE_LOGINS,
                format!("{name} has no login of its own; with logins.backup it could delete all backups of the cluster"),
                format!(
                    "give each worker a login that reaches only its own directory, such as {directory}; \
                     to share logins.backup, add {NODE_LOGINS} to `accept`"
                ),
            );
        }
    }

    fn check_update_schedule(&self) {
        if self
            .platform
            .image_updates
            .as_ref()
            .is_some_and(|updates| !super::cron::is_schedule(&updates.schedule))
        {
            self.report_with_hint(
                "image_updates.schedule",
                "Kubernetes would refuse this schedule",
                "write minute, hour, day, month and weekday (0 to 6), such as \"*/5 * * * *\"",
            );
        }
    }

    fn check_containerd(&self) {
        let cluster = &self.platform.cluster;
        let Some(runtime) = &cluster.runtime else { return };
        let minimum = if version_numbers(&cluster.kubernetes) < vec![1, 38] { [1, 6] } else { [2, 0] };
        if version_numbers(&runtime.containerd)[..] < minimum[..] {
            let [major, minor] = minimum;
            self.report(
                "cluster.runtime.containerd",
                format!("Kubernetes {} needs containerd {major}.{minor} or later", cluster.kubernetes),
            );
        }
    }
}
