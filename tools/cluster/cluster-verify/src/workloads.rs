//! The check `workloads`: pods, jobs, volumes and the other objects whose status shows a problem, and their controllers.

mod objects;
mod pods;
#[cfg(test)]
mod tests;

use std::time::{Instant, SystemTime};

use kubernetes::{Client, Lease};
use records::{Finding, Severity};
use serde::de::DeserializeOwned;

use crate::checks::{CLUSTER_TARGET, failure, rule};

struct Lister<'a> {
    client: &'a Client,
    deadline: Instant,
    /// A finding for each list that could not be read.
    failures: Vec<Finding>,
}

impl Lister<'_> {
    fn list<T: DeserializeOwned>(&mut self, path: &str) -> Vec<T> {
        self.client.list(path, "", self.deadline).unwrap_or_else(|error| {
            self.failures.push(
                rule("workloads-not-checked", Severity::High, "")
                    .unknown(CLUSTER_TARGET, &format!("{path}: {error}")),
            );
            Vec::new()
        })
    }

    fn judge<T: DeserializeOwned>(
        &mut self,
        path: &str,
        judge: impl Fn(&T) -> Option<Finding>,
    ) -> Vec<Finding> {
        self.list(path).iter().filter_map(judge).collect()
    }
}

/// Returns only the problems. The target of an object is `NAMESPACE/KIND/NAME`, with the workload in place of its pods.
pub(crate) fn check(client: &Client, deadline: Instant) -> Vec<Finding> {
    let (mut api, now) = (Lister { client, deadline, failures: Vec::new() }, SystemTime::now());
    let (pods, jobs) = (api.list("/api/v1/pods"), api.list("/apis/batch/v1/jobs"));
    let claims = api.list("/api/v1/persistentvolumeclaims");
    let claims_in_use = pods::claims_in_use(&pods);
    [
        api.judge("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases", |lease| {
            check_leader(lease, now)
        }),
        pods::check(&pods, &jobs, &api.list("/api/v1/nodes")),
        objects::check_jobs(&jobs, &api.list("/apis/batch/v1/cronjobs"), now),
        api.judge("/api/v1/persistentvolumes", objects::check_volume),
        claims.iter().filter_map(|claim| objects::check_claim(claim, &claims_in_use)).collect(),
        objects::note_claims_without_backup(&claims).into_iter().collect(),
        api.judge("/api/v1/resourcequotas", objects::check_quota),
        api.judge("/apis/autoscaling/v2/horizontalpodautoscalers", objects::check_autoscaler),
        api.judge("/apis/policy/v1/poddisruptionbudgets", objects::check_budget),
        api.judge("/apis/apiregistration.k8s.io/v1/apiservices", objects::check_api_service),
        api.failures,
    ]
    .concat()
}

fn check_leader(lease: &Lease, now: SystemTime) -> Option<Finding> {
    let effect = match lease.metadata.name.as_str() {
        "kube-scheduler" => "new pods get no node",
        "kube-controller-manager" => "no pod is replaced",
        _ => return None,
    };
    let finding =
        failure("no-leader", &lease.metadata.name, format!("it is active on no control plane, so {effect}"));
    lease.is_expired(now).then_some(Finding { severity: Severity::Critical, ..finding })
}
