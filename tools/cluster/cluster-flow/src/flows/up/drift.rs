//! The differences that the comparison finds on the joined nodes, and that a part may resolve.
//!
//! They become findings of the run only after all preflights, and only those that no part has taken over.

use std::collections::BTreeSet;

use records::Status;

use crate::hosts::Hosts;
use crate::reply::HostFinding;

#[derive(Default)]
pub(super) struct Drift {
    differences: Vec<Difference>,
    /// The nodes whose versions the plan of the part `upgrade` has checked.
    with_checked_version: BTreeSet<String>,
    /// The nodes on which an earlier upgrade has stopped. Their files say nothing about their settings.
    in_mid_upgrade: BTreeSet<String>,
    /// The nodes whose settings the part `reconfigure` brings in line.
    reconfigured: BTreeSet<String>,
    /// Whether that part also changes the cluster's objects.
    has_reconfigured_cluster: bool,
}

struct Difference {
    subject: Subject,
    finding: HostFinding,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Version,
    /// The cluster to which the node belongs.
    Membership,
    NodeSetting,
    /// A setting in one of the cluster's objects, which all nodes share.
    ClusterSetting,
}

impl Subject {
    /// Returns the subject of a finding of kubeadm-init or kubeadm-join.
    fn of_check(check: &str) -> Self {
        match check {
            "kubernetes-version" => Self::Version,
            "membership" => Self::Membership,
            "kube-proxy" | "kubeadm-config" => Self::ClusterSetting,
            _ => Self::NodeSetting,
        }
    }
}

impl Drift {
    /// Adds the findings of kubeadm-init and kubeadm-join.
    pub(super) fn add_settings(&mut self, findings: Vec<HostFinding>) {
        for finding in findings {
            let subject = Subject::of_check(&finding.check);
            self.differences.push(Difference { subject, finding });
        }
    }

    /// Leaves the versions of the `planned` nodes to the part `upgrade`, which finishes the `resumed` ones first.
    pub(super) fn leave_to_upgrade(&mut self, planned: &Hosts, resumed: &Hosts) {
        self.with_checked_version = owned_names(planned);
        self.in_mid_upgrade = owned_names(resumed);
    }

    /// Leaves the settings of these nodes to the part `reconfigure`.
    pub(super) fn leave_to_reconfigure(&mut self, nodes: &Hosts, includes_cluster: bool) {
        self.reconfigured = owned_names(nodes);
        self.has_reconfigured_cluster = includes_cluster;
    }

    /// Returns the findings that no part has taken over so far.
    pub(super) fn unresolved(&self) -> impl Iterator<Item = &HostFinding> {
        self.differences
            .iter()
            .filter(|difference| {
                !self.is_left_to_upgrade(difference) && !self.is_left_to_reconfigure(difference)
            })
            .map(|difference| &difference.finding)
    }

    fn is_left_to_upgrade(&self, difference: &Difference) -> bool {
        let host = difference.finding.host();
        match difference.subject {
            Subject::Version => self.with_checked_version.contains(host),
            Subject::Membership => false,
            Subject::NodeSetting | Subject::ClusterSetting => self.in_mid_upgrade.contains(host),
        }
    }

    fn is_left_to_reconfigure(&self, difference: &Difference) -> bool {
        let finding = &difference.finding;
        if finding.status == Status::Unknown || !self.reconfigured.contains(finding.host()) {
            return false;
        }

        match difference.subject {
            Subject::Version | Subject::Membership | Subject::NodeSetting => true,
            Subject::ClusterSetting => self.has_reconfigured_cluster,
        }
    }
}

fn owned_names(hosts: &Hosts) -> BTreeSet<String> {
    hosts.names().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use records::Finding;

    use super::*;

    fn drift_of_w1() -> Drift {
        let findings = ["kubernetes-version", "membership", "kube-proxy", "kubelet-config"].map(|check| {
            let inner = Finding { check: check.into(), status: Status::Fail, ..Finding::default() };
            HostFinding::on("w1", inner)
        });
        let mut drift = Drift::default();
        drift.add_settings(findings.into());
        drift
    }

    fn checks(drift: &Drift) -> Vec<&str> {
        drift.unresolved().map(|finding| finding.check.as_str()).collect()
    }

    #[test]
    fn an_unfinished_upgrade_excuses_all_but_another_cluster() {
        let mut drift = drift_of_w1();
        drift.with_checked_version.insert("w1".into());
        assert_eq!(checks(&drift), ["membership", "kube-proxy", "kubelet-config"]);

        drift.in_mid_upgrade.insert("w1".into());
        assert_eq!(checks(&drift), ["membership"]);
    }

    #[test]
    fn a_shared_setting_remains_unless_the_cluster_is_reconfigured_too() {
        let mut drift = drift_of_w1();
        drift.reconfigured.insert("w1".into());
        assert_eq!(checks(&drift), ["kube-proxy"]);

        drift.has_reconfigured_cluster = true;
        assert!(checks(&drift).is_empty());
    }
}
