//! The check `workloads`: pods, jobs, volumes and the other objects whose status shows a problem, and their controllers.

mod backups;
mod certificates;
mod jobs;
mod model;
mod objects;
mod pods;
mod serving;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use cluster_records::alarms::{DAEMON_SET, DEPLOYMENT, NO_LEADER, STATEFUL_SET};
use kubernetes::{Client, Lease};
use platform::Platform;
use records::{Finding, Severity, Status};
use serde::de::DeserializeOwned;

use self::model::{Clock, Object};
use self::pods::{ClaimUse, PodIndex};
use crate::checks::{CLUSTER_TARGET, failure, rule};

const APPLICATIONS: &str = "/apis/argoproj.io/v1alpha1/applications";
const CERTIFICATES: &str = "/apis/cert-manager.io/v1/certificates";

/// The lists of an API server.
trait Lists {
    fn for_each<T: DeserializeOwned>(&self, path: &str, on_object: impl FnMut(T)) -> kubernetes::Result<()>;
}

/// Each list has this time limit, so that a long one leaves the others theirs.
impl Lists for (&Client, Duration) {
    fn for_each<T: DeserializeOwned>(&self, path: &str, on_object: impl FnMut(T)) -> kubernetes::Result<()> {
        self.0.for_each(path, "", Instant::now() + self.1, on_object)
    }
}

struct Lister<L> {
    lists: L,
    /// A finding for each list that could not be read.
    failures: Vec<Finding>,
}

impl<L: Lists> Lister<L> {
    /// Returns `None` unless the whole list was read.
    fn for_each<T: DeserializeOwned>(&mut self, path: &str, on_object: impl FnMut(T)) -> Option<()> {
        match self.lists.for_each(path, on_object) {
            // Most clusters have no Argo CD or cert-manager.
            Err(error) if !([APPLICATIONS, CERTIFICATES].contains(&path) && error.is_not_found()) => {
                self.failures.push(
                    rule("workloads-not-checked", Severity::High, "")
                        .unknown(CLUSTER_TARGET, &format!("{path}: {error}")),
                );
                None
            }
            _ => Some(()),
        }
    }

    fn list<T: DeserializeOwned>(&mut self, path: &str) -> Option<Vec<T>> {
        let mut objects = Vec::new();
        self.for_each(path, |object| objects.push(object)).map(|()| objects)
    }

    fn judge<T: DeserializeOwned>(
        &mut self,
        path: &str,
        mut judge: impl FnMut(&T) -> Option<Finding>,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        self.for_each(path, |object| findings.extend(judge(&object)));
        findings
    }
}

pub(crate) struct Verdict {
    pub(crate) findings: Vec<Finding>,
    /// The claims that nothing can fill any further.
    pub(crate) read_only_claims: BTreeSet<String>,
}

/// Returns the problems, and one finding that counts the workloads. The target of an object is `NAMESPACE/KIND/NAME`, with
/// the workload in place of its pods. It is `NAMESPACE/NAME` if the check has the name of its kind.
pub(crate) fn check(client: &Client, platform: &Platform, timeout: Duration) -> Verdict {
    let max_backup_age =
        platform.offsite().map(|_| 2 * platform::longest_interval(&platform.cluster.backup.schedule));
    judge((client, timeout), max_backup_age, Clock(SystemTime::now()))
}

/// `max_backup_age` is `None` if claims are not backed up.
fn judge(lists: impl Lists, max_backup_age: Option<Duration>, clock: Clock) -> Verdict {
    let mut api = Lister { lists, failures: Vec::new() };
    let mut findings = api.judge("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases", |lease| {
        check_leader(lease, clock.0)
    });
    let mut counts = Counts::default();
    let nodes = api.list("/api/v1/nodes");
    let claim_use =
        nodes.as_ref().and_then(|nodes| judge_workloads(&mut api, nodes, clock, &mut findings, &mut counts));

    let troubled_namespaces: BTreeSet<_> =
        findings.iter().filter_map(|finding| Some(finding.target.split_once('/')?.0.to_owned())).collect();

    // A budget that lacks pods only repeats the finding of their workload.
    let check_budget = |budget: &Object<_>| {
        let severity = if troubled_namespaces.contains(&budget.metadata.namespace) {
            Severity::Info
        } else {
            Severity::Medium
        };
        objects::check_budget(budget).map(|finding| Finding { severity, ..finding })
    };

    let claims = api.list("/api/v1/persistentvolumeclaims").unwrap_or_default();
    if let (Some(nodes), Some(claim_use)) = (&nodes, &claim_use) {
        let exposed = backups::claims_to_back_up(&claims, &claim_use.opted_out());
        let reports = backups::Reports::new(nodes);
        match max_backup_age {
            Some(max_age) => {
                findings.extend(exposed.iter().map(|claim| backups::check(claim, &reports, max_age, clock)));
            }
            None => findings.extend(backups::note_claims_without_store(&exposed)),
        }
    }

    let claims_in_use = claim_use.unwrap_or_default().all;
    findings.extend(
        [
            api.judge(APPLICATIONS, |application| counts.count(objects::check_application(application))),
            api.judge("/api/v1/persistentvolumes", objects::check_volume),
            claims.iter().filter_map(|claim| objects::check_claim(claim, &claims_in_use)).collect(),
            api.judge(CERTIFICATES, |certificate| certificates::check(certificate, clock)),
            api.judge("/api/v1/resourcequotas", objects::check_quota),
            api.judge("/apis/autoscaling/v2/horizontalpodautoscalers", objects::check_autoscaler),
            api.judge("/apis/policy/v1/poddisruptionbudgets", check_budget),
            api.judge("/apis/apiregistration.k8s.io/v1/apiservices", objects::check_api_service),
            api.failures,
        ]
        .concat(),
    );

    let summary =
        rule("workloads", Severity::Info, "the workloads were read").finding(CLUSTER_TARGET, Status::Pass);
    findings.push(summary.with_current(format!(
        "{} of {} workloads ready",
        counts.total.saturating_sub(counts.unready),
        counts.total
    )));
    let read_only = claims.iter().filter(|claim| claim.status.access_modes == ["ReadOnlyMany"]);
    Verdict { findings, read_only_claims: read_only.map(|claim| claim.metadata.target("pvc")).collect() }
}

#[derive(Default)]
struct Counts {
    total: usize,
    unready: usize,
}

impl Counts {
    /// Counts a workload, as unready if it has a problem, and passes that problem on.
    fn count<T>(&mut self, problem: Option<T>) -> Option<T> {
        self.total += 1;
        problem.inspect(|_| self.unready += 1)
    }
}

/// Judges pods and their owners, unless a list that this needs cannot be read. Returns the claims in use.
fn judge_workloads(
    api: &mut Lister<impl Lists>,
    nodes: &[Object<objects::Conditions>],
    clock: Clock,
    findings: &mut Vec<Finding>,
    counts: &mut Counts,
) -> Option<ClaimUse> {
    let mut index = PodIndex::new(clock, nodes);
    api.for_each("/api/v1/pods", |pod| index.add(&pod))?;
    let dead_nodes = index.dead_node_count();
    // Each controller and job takes its pods out of this map. Those that remain at the end are judged by themselves.
    let mut owners = index.owners;
    for alarm in [DEPLOYMENT, STATEFUL_SET, DAEMON_SET] {
        api.for_each(&format!("/apis/apps/v1/{}s", alarm.check), |object: serving::Controller| {
            let pods = owners.remove(&object.metadata.target(alarm.check)).unwrap_or_default();
            let is_traffic_check = object.metadata.namespace == "kube-system"
                && object.metadata.name.starts_with("bareplane-verify-");
            if !is_traffic_check && object.metadata.deletion_timestamp.is_none() {
                let own = serving::check(&alarm, &object, &pods, dead_nodes, clock);
                counts.count(own.iter().find(|finding| finding.check == alarm.check));
                findings.extend(own);
            }
        })?;
    }

    let jobs = api.list("/apis/batch/v1/jobs")?;
    let cron_jobs = api.list("/apis/batch/v1/cronjobs")?;
    let of_jobs = jobs::check(&jobs, &cron_jobs, &mut owners, clock);
    counts.total += cron_jobs.len();
    counts.unready += of_jobs.iter().filter(|finding| finding.check == "cronjob").count();
    findings.extend(of_jobs);
    findings.extend(owners.iter().filter_map(|(target, pods)| serving::check_pods(target, pods)));
    Some(index.claims)
}

fn check_leader(lease: &Lease, now: SystemTime) -> Option<Finding> {
    let effect = match lease.metadata.name.as_str() {
        "kube-scheduler" => "new pods get no node",
        "kube-controller-manager" => "no pod is replaced",
        _ => return None,
    };
    let finding = failure(
        NO_LEADER.check,
        &lease.metadata.name,
        format!("it is active on no control plane, so {effect}"),
    );

    if !lease.is_expired(now) {
        return None;
    }
    Some(Finding { severity: Severity::Critical, ..finding })
}
