//! The part `upgrade`: which nodes need it, and what must come before. kubeadm-upgrade(1) judges each node.

use records::{Change, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::hosts::Group;
use crate::parts::Part;
use crate::reply::{Hosted, Reply};
use crate::run::{Outcome, Run, Stop};

const MANIFEST_DIR: &str = "/etc/kubernetes/manifests/";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct UpgradePlan {
    changes: Vec<Hosted<Change>>,
}

impl Run {
    pub(crate) fn judge_upgrade(&mut self, reply: &Reply) -> Outcome {
        let (findings, changes) = (reply.findings()?, reply.changes()?);
        self.set_group(Group::Upgrading, changes.iter().map(Hosted::host));
        let unfinished =
            findings.iter().filter(|finding| finding.check == "unfinished-upgrade").map(Hosted::host);
        let resumed: Vec<_> = unfinished.filter(|name| self.is_listed(Group::Upgrading, name)).collect();
        // kubeadm-upgrade has judged the versions. The files of a node in mid-upgrade say nothing about its settings.
        let judged = self.names_where(&[Group::Joined, Group::Selected], |_| true);
        self.differences.retain(|finding| {
            let is_judged =
                finding.check == "kubernetes-version" && judged.iter().any(|name| name == finding.host());
            !is_judged && (finding.check == "membership" || !resumed.contains(&finding.host()))
        });
        self.set_group(Group::Resumed, resumed);
        self.upgrade.changes = changes;
        self.sort_findings(findings);
        Ok(())
    }

    /// Judges `node-roll guard`. A plan is shown even if the cluster could not be rolled now.
    pub(crate) fn judge_guard(&mut self, reply: &Reply) -> Outcome {
        let mut findings = reply.findings()?;
        let warnings: Vec<_> = findings.extract_if(.., |finding| finding.status == Status::Warn).collect();
        findings.retain(|finding| finding.is_failing());
        if reply.status != 0 && findings.is_empty() {
            reply.text.lines().for_each(|line| self.print(line));
            return Err(Stop::Status(reply.status));
        }
        self.print_all(&warnings);
        for mut finding in findings {
            finding.severity = Severity::Critical;
            if self.is_plan() { self.missing.push(finding) } else { self.differences.push(finding) }
        }
        Ok(())
    }

    pub(crate) fn judge_skew(&mut self, reply: &Reply) -> Outcome {
        if reply.status == 0 {
            self.sort_findings(reply.findings()?);
            return Ok(());
        }
        // An interrupted kubeadm may have left the only API server down, and only continuing brings it back.
        let is_refused =
            self.is_forbidden() || self.missing.iter().any(|finding| finding.severity == Severity::Critical);
        if is_refused || self.has(&[Group::Resumed]) {
            return Ok(());
        }
        self.refuse(reply.status, "the versions of the cluster cannot be checked")
    }

    /// Whether a kill may have left a node of this roll, or of one of its stages, out of service.
    pub(crate) fn is_unfinished(&self, roll: &str) -> bool {
        self.unfinished_roll.as_ref().is_some_and(|name| name.split(['/', '-']).next() == Some(roll))
    }

    pub(crate) fn is_upgrade_due(&self) -> bool {
        self.is_selected(Part::Upgrade) && (self.is_node_upgrade_due() || !self.calico.changes.is_empty())
    }

    pub(crate) fn is_node_upgrade_due(&self) -> bool {
        self.has(&[Group::Upgrading]) || self.is_unfinished("upgrade")
    }

    /// Whether the upgrade changes what etcd holds. A resumed one has its backup, from before any change.
    pub(crate) fn is_backup_due(&self) -> bool {
        let mut paths = self.upgrade.changes.iter().filter_map(|change| change.path.as_deref());
        !self.has(&[Group::Resumed])
            && (paths.any(|path| path.starts_with(MANIFEST_DIR)) || !self.calico.changes.is_empty())
    }

    pub(crate) fn print_upgrade_plan(&mut self) {
        self.print_all(&[&self.upgrade.changes[..], &self.calico.changes].concat());
        if !self.has(&[Group::Upgrading]) && self.is_unfinished("upgrade") {
            self.say("the last upgrade was interrupted; its node may still be out of service");
        }
        self.has_differences = true;
    }
}
