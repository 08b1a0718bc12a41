//! The decisions of cluster-backup, cluster-bundle, cluster-renew, cluster-reset and cluster-restore.

use std::collections::BTreeSet;

use cluster_records::EtcdBackup;
use records::{Severity, Status};
use serde::{Deserialize, Serialize};

use crate::hosts::Group;
use crate::reply::{HostResult, Hosted, Outline, Reply};
use crate::run::{Outcome, Run, Stop};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Operations {
    pub(crate) backup: Option<Hosted<EtcdBackup>>,
    /// The host and node name of each kubelet that cannot renew its own certificate.
    pub(crate) locked_out: Vec<[String; 2]>,
    pub(crate) has_expired: bool,
    pub(crate) is_restore_due: bool,
    /// Records that are printed by a later step.
    deferred: Vec<String>,
}

/// The fields that `etcd-check verify` reports of any file.
#[derive(Deserialize)]
struct Verdict {
    ok: bool,
    sha256: Option<String>,
    error_text: Option<String>,
}

/// The record of the step `identify`. The cluster's name is known only on control planes.
#[derive(Deserialize)]
struct Identity {
    host: String,
    cluster: String,
    ca: String,
}

#[derive(Deserialize)]
struct RestoreMember {
    is_set_up: bool,
}

impl Run {
    pub(crate) fn require_planes(&mut self) -> Outcome {
        if self.has(&[Group::Selected, Group::Planes]) {
            return Ok(());
        }
        self.refuse(
            2,
            format!("no control plane matches --select {}", self.options.get("select").unwrap_or_default()),
        )
    }

    /// Prints the backup's record with its local path, if the fetched file is the one that the host saved.
    pub(crate) fn judge_backup_copy(&mut self, reply: &Reply) -> Outcome {
        let copy = serde_json::from_str::<Verdict>(&reply.text).ok().filter(|copy| copy.ok);
        let Some(mut backup) = self.operations.backup.take() else {
            return self.refuse(3, "no backup was saved");
        };
        if copy.is_none_or(|copy| copy.sha256 != backup.sha256) {
            return self.refuse(3, format!("the backup from {} did not arrive intact", backup.host()));
        }
        backup.path.clone_from(&reply.subject);
        self.print_all(&[backup]);
        Ok(())
    }

    pub(crate) fn judge_bundle(&mut self, reply: &Reply) -> Outcome {
        if reply.status == 2 {
            return Err(Stop::Status(2));
        }
        let (collected, failed): (Vec<HostResult>, Vec<_>) =
            reply.records("ssh-result")?.into_iter().partition(|result: &HostResult| result.error.is_none());
        let mut lines = String::new();
        for result in failed {
            let why = format!(
                "the bundle lacks this host: {}",
                result.reason.clone().unwrap_or_else(|| result.error_name())
            );
            let mut finding = self.finding(&result.host, "collected", why, "");
            (finding.status, finding.current, finding.fix) =
                (Status::Unknown, Some(result.error_name()), None);
            lines += &format!("{}\n", finding.to_line());
            self.print_all(&[finding]);
            self.has_differences = true;
        }
        self.write("missing-hosts.ndjson", lines.as_bytes(), 0o600)?;
        self.set_group(Group::Collected, collected.iter().map(|result| &result.host));
        if collected.is_empty() { self.refuse(3, "no host is reachable") } else { Ok(()) }
    }

    /// Judges `kubeadm-renew plan --only-expired`.
    pub(crate) fn judge_expired(&mut self, reply: &Reply) -> Outcome {
        let locked_out =
            reply.findings()?.into_iter().filter(|finding| finding.check == "kubelet-locked-out");
        let locked_out: Vec<_> =
            locked_out.map(|finding| [finding.host().to_owned(), finding.inner.target]).collect();
        let mut hosts: BTreeSet<_> =
            reply.without("ssh-result").iter().filter_map(|line| Outline::parse(line).host).collect();
        self.operations.has_expired = !hosts.is_empty();
        hosts.retain(|name| !locked_out.iter().any(|[host, _]| host == name));
        self.set_group(Group::Expired, hosts);
        self.operations.locked_out = locked_out;
        Ok(())
    }

    /// Judges `kubeadm-renew plan`. With `--within`, a plan leaves the printing to the roll's
    /// check, unless the cluster may be down.
    pub(crate) fn judge_renewal(&mut self, reply: &Reply) -> Outcome {
        self.differences
            .extend(reply.findings()?.into_iter().filter(|finding| finding.severity == Severity::Critical));
        self.report_differences()?;
        if self.is_plan() && (!self.options.has("within") || self.operations.has_expired) {
            reply.without("ssh-result").iter().for_each(|line| self.print(line));
            self.has_differences = true;
        }
        Ok(())
    }

    /// Judges cert-expiry's scan. The kubelet rotates its client certificate in time, or else kubeadm-renew would have.
    pub(crate) fn judge_certificates(&mut self, reply: &Reply) -> Outcome {
        let mut findings = reply.findings()?;
        findings.retain(|finding| {
            let is_rotated = ["/kubelet-client-current.pem", "/kubelet.conf"]
                .iter()
                .any(|name| finding.target.ends_with(name));
            finding.status != Status::NotApplicable && !(finding.status == Status::Warn && is_rotated)
        });
        self.has_differences |= !findings.is_empty();
        self.print_all(&findings);
        Ok(())
    }

    /// Checks that the selected nodes can leave the cluster.
    pub(crate) fn choose_leaving(&mut self) -> Outcome {
        if !self.has(&[Group::Selected, Group::Nodes]) {
            let expression = self.options.get("select").unwrap_or_default().to_owned();
            return self.refuse(2, format!("--select {expression} matches no control plane or worker"));
        }
        if self.among(&[Group::Planes]).all(|host| self.is_in(host, Group::Selected)) {
            return self.refuse(
                2,
                format!(
                    "no control plane would remain; to delete the cluster, use --destroy {}",
                    self.cluster
                ),
            );
        }
        let involved = self.names_where(&[Group::Nodes], |host| {
            self.is_in(host, Group::Selected) || self.is_in(host, Group::Planes)
        });
        self.set_group(Group::Involved, involved);
        Ok(())
    }

    /// The hosts must have no CA, or that of the first control plane that has one. Those that stay come first.
    pub(crate) fn judge_identities(&mut self, reply: &Reply) -> Outcome {
        let mut identities: Vec<Identity> = reply.records("node-identity")?;
        identities.sort_by_key(|identity| {
            let position = self.hosts.iter().position(|host| host.name() == identity.host);
            (identity.cluster.is_empty(), self.is_listed(Group::Selected, &identity.host), position)
        });
        let ca = identities
            .iter()
            .map(|identity| identity.ca.as_str())
            .find(|ca| !ca.is_empty())
            .unwrap_or_default();
        let cluster = self.cluster.clone();
        for identity in &identities {
            let pairs = [[identity.cluster.as_str(), cluster.as_str()], [identity.ca.as_str(), ca]];
            if let Some(pair) =
                pairs.into_iter().find(|[current, want]| !current.is_empty() && current != want)
            {
                let why = "this host belongs to another cluster";
                self.forbid(self.mismatch(
                    &identity.host,
                    "membership",
                    pair.map(Some),
                    why,
                    "correct the document",
                ));
            }
        }
        self.report_differences()?;
        let operator = identities
            .first()
            .filter(|first| !first.cluster.is_empty() && !self.is_listed(Group::Selected, &first.host));
        self.set_group(Group::Operator, operator.map(|identity| &identity.host));
        if operator.is_none() && self.has(&[Group::Involved]) {
            return self.refuse(
                1,
                format!("no other control plane has joined; to delete the cluster, use --destroy {cluster}"),
            );
        }
        Ok(())
    }

    /// Judges node-replace's plan, or with the subject `apply` its run. Its next steps are this flow's own.
    pub(crate) fn judge_removal(&mut self, reply: &Reply) -> Outcome {
        let lines = reply.without("next-step");
        let status = if lines.iter().any(|line| Outline::parse(line).is_failed_step()) {
            reply.status.max(1)
        } else {
            reply.status
        };
        if status != 0 || self.is_plan() || reply.subject == "apply" {
            lines.iter().for_each(|line| self.print(line));
        }
        self.has_differences |= self.is_plan() && !lines.is_empty();
        if status == 0 { Ok(()) } else { Err(Stop::Status(status)) }
    }

    /// Judges the verification of the backup to restore. The restore depends on no balancer.
    pub(crate) fn begin_restore(&mut self, reply: &Reply) -> Outcome {
        match reply.status {
            0 => {}
            1 => {
                let reason =
                    serde_json::from_str::<Verdict>(&reply.text).ok().and_then(|verdict| verdict.error_text);
                return self.refuse(
                    2,
                    format!(
                        "{}: {}",
                        self.options.get("from").unwrap_or_default(),
                        reason.unwrap_or_default()
                    ),
                );
            }
            _ => return Err(Stop::Status(2)),
        }
        self.set_group(Group::Selected, self.names_where(&[Group::Selected, Group::Nodes], |_| true));
        self.require_planes()
    }

    /// Saves the control planes' records for each other.
    pub(crate) fn note_members(&mut self, reply: &Reply) -> Outcome {
        let members: Vec<RestoreMember> = reply.records("etcd-restore")?;
        self.has_differences |= !members.iter().any(|member| member.is_set_up);
        let text: String = reply.without("ssh-result").iter().map(|line| format!("{line}\n")).collect();
        Ok(self.write("members.ndjson", text.as_bytes(), 0o644)?)
    }

    /// Judges `kubeadm-restore plan`. A restore that is due prints only its next steps, at its end.
    pub(crate) fn judge_restore(&mut self, reply: &Reply) -> Outcome {
        self.differences.extend(reply.findings()?);
        self.report_differences()?;
        for name in
            self.names_where(&[Group::Documented, Group::Planes], |host| !self.is_in(host, Group::Selected))
        {
            self.say(format!("{name} is left out, and has the old data: run `kubeadm reset` on it before it is connected again, then cluster-up"));
        }
        let mut lines = reply.without("ssh-result");
        self.operations.is_restore_due = !self.is_plan() && !reply.changes()?.is_empty();
        lines.retain(|line| match Outline::parse(line).record.as_str() {
            "next-step" => true,
            "finding" => false,
            _ => !self.operations.is_restore_due,
        });
        self.has_differences |= !lines.is_empty();
        self.operations.deferred = lines;
        Ok(())
    }

    pub(crate) fn print_deferred(&mut self) {
        std::mem::take(&mut self.operations.deferred).iter().for_each(|line| self.print(line));
    }
}
