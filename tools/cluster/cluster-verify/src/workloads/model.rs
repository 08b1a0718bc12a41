//! The few fields of objects that the check reads. A large cluster has too many pods to keep more.

use std::time::{Duration, SystemTime};

use cluster_records::subject::ObjectRef;
use kubernetes::{Condition, OwnerReference};
use serde::Deserialize;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) generation: u64,
    pub(super) creation_timestamp: Option<String>,
    pub(super) deletion_timestamp: Option<String>,
    pub(super) deletion_grace_period_seconds: u64,
    pub(super) labels: Labels,
    pub(super) annotations: Annotations,
    pub(super) owner_references: Vec<OwnerReference>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Labels {
    #[serde(rename = "pod-template-hash")]
    pub(super) template_hash: Option<String>,
    #[serde(rename = "app.kubernetes.io/name")]
    pub(super) name: Option<String>,
    #[serde(rename = "batch.kubernetes.io/job-name")]
    pub(super) job_name: Option<String>,
    #[serde(rename = "bareplane-verify")]
    pub(super) traffic_check: Option<String>,
    #[serde(rename = "bareplane/claim-helper")]
    pub(super) claim_helper: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Annotations {
    #[serde(rename = "bareplane/backup")]
    pub(super) backup: Option<String>,
    #[serde(rename = "bareplane/volume-backups")]
    pub(super) volume_backups: Option<String>,
}

impl Metadata {
    /// Whether it gives a reason for which its data needs no backup.
    pub(super) fn has_opted_out(&self) -> bool {
        self.annotations.backup.as_deref().is_some_and(cluster_records::volumes::is_reason)
    }

    pub(super) fn controller(&self) -> Option<&OwnerReference> {
        self.owner_references.iter().find(|owner| owner.controller)
    }

    /// Returns `NAMESPACE/KIND/NAME`, or `KIND/NAME` without a namespace.
    pub(super) fn target(&self, kind: &str) -> String {
        let namespace = if self.namespace.is_empty() { None } else { Some(self.namespace.as_str()) };
        ObjectRef { namespace, kind, name: &self.name }.to_string()
    }
}

#[derive(Deserialize)]
pub(super) struct Object<Status: Default, Spec: Default = Unread> {
    pub(super) metadata: Metadata,
    #[serde(default)]
    pub(super) spec: Spec,
    #[serde(default)]
    pub(super) status: Status,
}

#[derive(Default, Deserialize)]
pub(super) struct Unread {}

pub(super) fn condition<'a>(conditions: &'a [Condition], kind: &str, status: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.kind == kind && condition.status == status)
}

/// The time of the check.
#[derive(Clone, Copy)]
pub(super) struct Clock(pub(super) SystemTime);

impl Clock {
    /// Returns the age of a time of the API; zero if it lies ahead.
    pub(super) fn age<'a>(self, time: impl Into<Option<&'a String>>) -> Option<Duration> {
        Some(self.0.duration_since(values::time::parse_system_time(time.into()?)?).unwrap_or_default())
    }
}

/// The time for which a workload may have no pod. With two runs to confirm it, an outage is reported within five minutes.
pub(super) const OUTAGE_GRACE: Duration = Duration::from_secs(150);
/// The time for which anything else may last: Kubernetes' own deadline for a rollout, and the reset of a restart's back-off.
pub(super) const GRACE: Duration = Duration::from_mins(10);

/// Formats an age in one coarse unit.
pub(super) fn duration_text(duration: Duration) -> String {
    match duration.as_secs() / 60 {
        minutes @ ..120 => format!("{minutes} min"),
        minutes @ ..2880 => format!("{} h", minutes / 60),
        minutes => format!("{} days", minutes / 1440),
    }
}
