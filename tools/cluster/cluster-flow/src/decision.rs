//! The decisions that the flows ask for, by name.

use clap::ValueEnum;
use cluster_records::RollStatus;
use records::Status;

use crate::parts::Part;
use crate::reply::Reply;
use crate::run::{HOST_DIR, Outcome, Run, Stop};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Decision {
    // All flows
    Logins,
    ReportMissing,
    ReportDifferences,
    Leftovers,
    Answers,
    Pending,
    // The preflight of cluster-up
    Local,
    LocalResult,
    Sections,
    AddonDownloads,
    Addon,
    Shippers,
    Networks,
    Downloads,
    Files,
    Missing,
    Keys,
    Differences,
    Membership,
    Vips,
    RollStatus,
    Guard,
    Unanswered,
    Preflight,
    // Its parts
    Part,
    CalicoWorkloads,
    CalicoDemand,
    CalicoVersions,
    CalicoRollout,
    CalicoDone,
    Pools,
    Upgrade,
    Skew,
    UpgradePlan,
    Reconfigured,
    NodeSettings,
    ClusterSettings,
    Reconfiguration,
    KeyRound,
    Runtime,
    PlanManifest,
    PlanAddons,
    Verdict,
    Server,
    Zabbix,
    Heartbeats,
    SilentHosts,
    Kubeconfig,
    // The other flows
    Planes,
    Backup,
    BackupCopy,
    Bundle,
    Issued,
    Expired,
    Renewal,
    Certificates,
    Leaving,
    Identities,
    Removal,
    Snapshot,
    Members,
    Restore,
    Deferred,
}

impl Decision {
    /// Whether it judges a command that has failed, with a status above 1. For the others that ends the flow.
    fn judges_failures(self) -> bool {
        use Decision as D;
        [
            D::Logins,
            D::Answers,
            D::LocalResult,
            D::Addon,
            D::Downloads,
            D::Vips,
            D::RollStatus,
            D::CalicoWorkloads,
        ]
        .into_iter()
        .chain([D::Skew, D::Verdict, D::Server, D::Zabbix, D::Heartbeats, D::BackupCopy, D::Bundle])
        .chain([D::AddonDownloads, D::Issued, D::Removal, D::Snapshot])
        .any(|decision| decision == self)
    }
}

impl Run {
    pub(crate) fn decide(&mut self, decision: Decision, reply: &Reply) -> Outcome {
        use Decision as D;
        if reply.status > 1 && !decision.judges_failures() {
            reply.text.lines().for_each(|line| self.print(line));
            return Err(Stop::Status(reply.status));
        }
        match decision {
            D::Logins => self.judge_logins(reply)?,
            D::ReportMissing => self.report_missing()?,
            D::ReportDifferences => self.report_differences()?,
            // A preflight that ends early still shows what it has found.
            D::Leftovers => self.print_all(&self.missing.clone()),
            D::Answers => reply.without("ssh-result").iter().for_each(|line| self.print(line)),
            D::Pending => self.has_differences = true,
            D::Local => self.check_local()?,
            D::LocalResult => self.fail_locally(reply.status),
            D::Sections => self.stage_sections()?,
            D::AddonDownloads => self.note_addon_downloads(reply)?,
            D::Addon => self.stage_addon(reply)?,
            D::Shippers => self.stage_shippers(reply)?,
            D::Networks => {
                let failures = reply.findings()?.into_iter().filter(|finding| finding.status == Status::Fail);
                failures.for_each(|finding| self.forbid(finding));
            }
            D::Downloads => self.judge_downloads(reply)?,
            D::Files => self.stage_files()?,
            D::Missing => self.missing.extend(reply.findings()?),
            D::Keys => self.demand_keys(),
            D::Differences => self.differences.extend(reply.findings()?),
            D::Membership => self.compare_membership(),
            D::Vips => self.judge_vips(reply)?,
            D::RollStatus if reply.status == 1 => {
                let roll = reply.records::<RollStatus>("roll")?.pop();
                let error = roll.as_ref().and_then(|roll| roll.error.as_deref());
                self.has_refused_step = matches!(error, Some("host-failed" | "still-due"));
                self.unfinished_roll = roll.and_then(|roll| roll.name);
            }
            D::RollStatus => {}
            D::Guard => self.judge_guard(reply)?,
            D::Unanswered => self.defer_unknown(),
            D::Preflight => self.finish_preflight()?,
            D::Part => self.part = Some(Part::parse(&reply.subject)?),
            D::CalicoWorkloads => self.note_calico_workloads(reply)?,
            D::CalicoDemand => self.demand_calico(reply)?,
            D::CalicoVersions => self.judge_calico_versions(reply)?,
            D::CalicoRollout => {
                self.calico.is_current = reply.status == 0 && self.calico.daemon_sets().count() > 0;
            }
            D::CalicoDone => self.print_all(&self.calico.changes.clone()),
            D::Pools => self.judge_pools(reply)?,
            D::Upgrade => self.judge_upgrade(reply)?,
            D::Skew => self.judge_skew(reply)?,
            D::UpgradePlan => self.print_upgrade_plan(),
            D::Reconfigured => self.choose_reconfigured(),
            D::NodeSettings => self.note_node_settings(reply)?,
            D::ClusterSettings => self.note_settings(reply).map(|()| self.judge_settings())?,
            D::Reconfiguration => self.begin_reconfiguration(),
            D::KeyRound => self.judge_keys(reply)?,
            D::Runtime => self.judge_runtime(reply)?,
            D::PlanManifest => self.plan_creation(&format!("{HOST_DIR}/calico.yaml")),
            D::PlanAddons => {
                let steps = self
                    .addon_steps(&self.document()?)
                    .into_iter()
                    .filter(|[action, ..]| action == "install");
                steps.for_each(|[_, name, ..]| self.plan_creation(&format!("add-on {name}")));
            }
            D::Verdict => self.judge_verdict(reply)?,
            D::Server => self.judge_server(reply)?,
            D::Zabbix => self.judge_zabbix(reply)?,
            D::Heartbeats => self.note_heartbeats(reply),
            D::SilentHosts => self.report_silent_hosts(),
            D::Kubeconfig => self.save_kubeconfig(&reply.text)?,
            D::Planes => self.require_planes()?,
            D::Backup => self.operations.backup = reply.records("etcd-backup")?.pop(),
            D::BackupCopy => self.judge_backup_copy(reply)?,
            D::Bundle => self.judge_bundle(reply)?,
            D::Issued => self.print_stdout(reply, 1)?,
            D::Expired => self.judge_expired(reply)?,
            D::Renewal => self.judge_renewal(reply)?,
            D::Certificates => self.judge_certificates(reply)?,
            D::Leaving => self.choose_leaving()?,
            D::Identities => self.judge_identities(reply)?,
            D::Removal => self.judge_removal(reply)?,
            D::Snapshot => self.begin_restore(reply)?,
            D::Members => self.note_members(reply)?,
            D::Restore => self.judge_restore(reply)?,
            D::Deferred => self.print_deferred(),
        }
        Ok(())
    }
}
