//! Keeps pods off a claim while its data is missing or being replaced.
//!
//! An admission policy refuses each new pod that names the claim. Unlike scaling a workload down, that works for any
//! controller, stops only the replica with this claim, and is not undone by Argo CD or an autoscaler. The policy also
//! carries the journal of the restore, so that any operator's run can continue it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use cli::{Context, Error, Result};
use cluster_records::volumes::{HELPER_LABEL, HoldPhase};
use kubernetes::ObjectMeta;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api::{Api, Progress};
use super::helper_pod;
use super::objects::{ClaimName, Helper, Pod};
use super::rebind::Rebind;

const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
const BINDINGS: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
const JOURNAL: &str = "bareplane/hold";
const VERSION: u64 = 1;
const ADMISSION_TIMEOUT: Duration = Duration::from_mins(2);
pub(crate) const POD_TIMEOUT: Duration = Duration::from_mins(10);

/// The journal of one claim's restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hold {
    version: u64,
    claim: String,
    pub(crate) phase: HoldPhase,
    /// One of the pods that were stopped, as a template.
    pub(crate) pod: Option<Value>,
    /// The stopped pods that no controller would create again.
    bare_pods: Vec<Value>,
    /// The API paths of the controllers of the others.
    controllers: BTreeSet<String>,
    /// Whether a stopped pod was meant to run for good, so that the restore ends only when one is ready.
    has_service: bool,
    /// The volume that has the restored data, until the claim is bound to it.
    pub(crate) rebind: Option<Rebind>,
}

#[derive(Deserialize)]
struct Policy {
    metadata: ObjectMeta,
}

pub(crate) fn policy_name(claim: &ClaimName) -> String {
    claim.derived_name("restore")
}

impl Hold {
    fn new(claim: &ClaimName, phase: HoldPhase) -> Self {
        Self {
            version: VERSION,
            claim: claim.to_string(),
            phase,
            pod: None,
            bare_pods: Vec::new(),
            controllers: BTreeSet::new(),
            has_service: false,
            rebind: None,
        }
    }

    pub(crate) fn list(api: &Api) -> Result<BTreeMap<ClaimName, Self>> {
        let policies: Vec<Policy> = api.list(POLICIES, &format!("labelSelector={HELPER_LABEL}"))?;

        let mut holds = BTreeMap::new();
        for policy in policies {
            let hold = Self::parse(&policy)?;
            let claim = hold.claim.parse().map_err(|reason| Error::invalid(&policy.metadata.name, reason))?;
            holds.insert(claim, hold);
        }

        Ok(holds)
    }

    pub(crate) fn find(api: &Api, claim: &ClaimName) -> Result<Option<Self>> {
        let policy: Option<Policy> = api.find(&format!("{POLICIES}/{}", policy_name(claim)))?;
        policy.as_ref().map(Self::parse).transpose()
    }

    pub(crate) fn get(api: &Api, claim: &ClaimName) -> Result<Self> {
        Self::find(api, claim)?
            .ok_or_else(|| Error::invalid(format!("restoring {claim}"), "its pods are not held"))
    }

    fn parse(policy: &Policy) -> Result<Self> {
        let context = format!("reading the policy {}", policy.metadata.name);
        let text = policy.metadata.annotations.get(JOURNAL).map_or("", String::as_str);
        if files::unsupported_version(text.as_bytes(), VERSION).is_some() {
            return Err(Error::invalid(context, "a later release has begun this restore"));
        }

        serde_json::from_str(text).invalid(context)
    }

    pub(crate) fn save(&self, api: &Api, claim: &ClaimName) -> Result<()> {
        let patch = json!({"metadata": {"annotations": {JOURNAL: json!(self).to_string()}}});
        api.patch(&format!("{POLICIES}/{}", policy_name(claim)), &patch)
    }

    pub(crate) fn workload_pod(&self) -> Option<Pod> {
        serde_json::from_value(self.pod.clone()?).ok()
    }

    /// Notes how a pod that is about to be deleted will come back.
    fn remember(&mut self, pod: &Pod, object: &Value) {
        let template = as_template(object);
        self.has_service |= pod.is_service();

        if let Some(owner) = pod.metadata.controller() {
            self.controllers.extend(controller_path(&pod.metadata.namespace, owner));
        } else if !self.has_bare_pod(&pod.metadata.name) {
            self.bare_pods.push(template.clone());
        }

        if self.pod.is_none() {
            self.pod = Some(template);
        }
    }

    fn has_bare_pod(&self, name: &str) -> bool {
        self.bare_pods.iter().any(|template| template["metadata"]["name"] == name)
    }

    /// Returns the admission policy that refuses the claim's pods, except that of the restore.
    fn policy(&self, claim: &ClaimName) -> Value {
        let name = policy_name(claim);
        let expression = format!(
            "object.metadata.name == '{name}' || !has(object.spec.volumes) || !object.spec.volumes.exists(volume, \
             has(volume.persistentVolumeClaim) && volume.persistentVolumeClaim.claimName == '{}')",
            claim.name
        );

        json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicy",
            "metadata": {
                "name": name,
                "labels": {HELPER_LABEL: Helper::Restore.as_str()},
                "annotations": {JOURNAL: json!(self).to_string()},
            },
            "spec": {
                "matchConstraints": {
                    "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": claim.namespace}},
                    "resourceRules": [
                        {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]},
                    ],
                },
                "validations": [{
                    "expression": expression,
                    "message": format!("the claim {claim} waits for its data: see cluster-restore-volume(1)"),
                }],
            },
        })
    }
}

/// Returns the binding that puts the claim's policy into effect.
fn binding(claim: &ClaimName) -> Value {
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": policy_name(claim)},
        "spec": {"policyName": policy_name(claim), "validationActions": ["Deny"]},
    })
}

/// Holds the claims, and stops their pods. A pod may have several of them, so all journals are written first.
pub(crate) fn hold(api: &Api, claims: &[ClaimName], phase: HoldPhase, image: &str) -> Result<()> {
    for claim in claims {
        api.create(POLICIES, &Hold::new(claim, phase).policy(claim))?;
        api.create(BINDINGS, &binding(claim))?;
    }

    for claim in claims {
        wait_for_admission(api, claim, image, Admission::Refused)?;

        // The journal may be that of an earlier run, from before the volume was lost.
        let mut hold = Hold::get(api, claim)?;
        if phase == HoldPhase::Lost {
            hold.phase = phase;
        }
        remember_pods(api, claim, &mut hold)?;
    }

    // The machine that ran the pods of a lost volume is gone, and cannot confirm that they have stopped.
    let grace_period_s = if phase == HoldPhase::Lost { Some(0) } else { None };
    for claim in claims {
        delete_pods(api, claim, grace_period_s)?;
    }
    for claim in claims {
        stop_pods(api, claim)?;
    }

    Ok(())
}

fn remember_pods(api: &Api, claim: &ClaimName, hold: &mut Hold) -> Result<()> {
    for pod in api.pods_of(claim)? {
        if pod.helper().is_some() || pod.is_finished() {
            continue;
        }

        // A template needs all fields of the pod.
        if let Some(object) = api.find::<Value>(&pod.path())? {
            hold.remember(&pod, &object);
        }
    }

    hold.save(api, claim)
}

/// Deletes the claim's pods, except that of the restore and those that have ended. Returns their names.
fn delete_pods(api: &Api, claim: &ClaimName, grace_period_s: Option<u32>) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for pod in api.pods_of(claim)? {
        if pod.helper() != Some(Helper::Restore) && !pod.is_finished() {
            api.delete(&pod.path(), &pod.metadata.uid, grace_period_s)?;
            names.push(pod.metadata.name);
        }
    }

    Ok(names)
}

/// Returns when no pod but that of the restore can write to the claim.
pub(crate) fn stop_pods(api: &Api, claim: &ClaimName) -> Result<()> {
    api.wait_until(&format!("stopping the pods of {claim}"), POD_TIMEOUT, || {
        let names = delete_pods(api, claim, None)?;
        match names.first() {
            Some(name) => Ok(Progress::Waiting(format!("{name} still runs"))),
            None => Ok(Progress::Done),
        }
    })
}

/// Admits the claims' pods again, and starts them. Returns those whose pods should become ready.
pub(crate) fn release(api: &Api, claims: &[ClaimName], image: &str) -> Result<Vec<ClaimName>> {
    let mut holds = Vec::new();
    for claim in claims {
        if let Some(hold) = Hold::find(api, claim)? {
            holds.push((claim, hold));
        }
        api.remove(&format!("{BINDINGS}/{}", policy_name(claim)), ADMISSION_TIMEOUT)?;
    }

    for (claim, _) in &holds {
        wait_for_admission(api, claim, image, Admission::Admitted)?;
    }

    let mut services = Vec::new();
    for (claim, hold) in holds {
        for pod in &hold.bare_pods {
            api.create(&claim.pods_path(), pod)?;
        }
        for path in &hold.controllers {
            wake_controller(api, path)?;
        }

        api.remove(&format!("{POLICIES}/{}", policy_name(claim)), ADMISSION_TIMEOUT)?;
        if hold.has_service {
            services.push(claim.clone());
        }
    }

    Ok(services)
}

/// Changes an annotation of a controller, so that it creates its pods now. After many refusals it would otherwise
/// wait for up to a quarter of an hour.
fn wake_controller(api: &Api, path: &str) -> Result<()> {
    let controller: Option<IgnoredAny> = api.find(path)?;
    if controller.is_none() {
        return Ok(());
    }

    let now = cli::rfc3339(SystemTime::now()).to_string();
    api.patch(path, &json!({"metadata": {"annotations": {"bareplane/restored-at": now}}}))
}

pub(crate) fn wait_for_ready_pod(api: &Api, claim: &ClaimName) -> Result<()> {
    api.wait_until(&format!("starting the pods of {claim}"), POD_TIMEOUT, || {
        let pods = api.pods_of(claim)?;
        let is_ready = pods.iter().any(|pod| pod.helper().is_none() && pod.is_ready());
        Ok(if is_ready { Progress::Done } else { Progress::Waiting("none is ready".to_owned()) })
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    Admitted,
    Refused,
}

/// Waits until the claim's pods are admitted or refused, as wanted. An API server reads its policies with a delay, so
/// this keeps creating a pod in a dry run.
fn wait_for_admission(api: &Api, claim: &ClaimName, image: &str, wanted: Admission) -> Result<()> {
    let probe = helper_pod::sleeper(&claim.derived_name("probe"), Helper::Restore, claim, image);
    let path = format!("{}?dryRun=All", claim.pods_path());

    api.wait_until(&format!("changing the admission of the pods of {claim}"), ADMISSION_TIMEOUT, || {
        let reply = api.try_create(&path, &probe);
        let refusal = reply.err().map(|error| error.to_string());

        // A quota or another policy may refuse the pod too.
        let is_held = refusal.as_ref().is_some_and(|message| message.contains(&policy_name(claim)));
        let found = if is_held { Admission::Refused } else { Admission::Admitted };
        if found == wanted {
            return Ok(Progress::Done);
        }

        Ok(Progress::Waiting(refusal.unwrap_or_else(|| "they are still admitted".to_owned())))
    })
}

/// Returns the API path of a pod's controller; `None` for the resource of an operator, which a restore leaves alone.
fn controller_path(namespace: &str, owner: &kubernetes::OwnerReference) -> Option<String> {
    let group = match owner.kind.as_str() {
        "StatefulSet" | "ReplicaSet" | "DaemonSet" => "apps",
        "Job" => "batch",
        _ => return None,
    };
    Some(format!("/apis/{group}/v1/namespaces/{namespace}/{}s/{}", owner.kind.to_lowercase(), owner.name))
}

/// Returns a pod without what the cluster has added to it.
pub(crate) fn as_template(pod: &Value) -> Value {
    let metadata = &pod["metadata"];
    let mut spec = pod["spec"].clone();
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|name, _| !["nodeName", "ephemeralContainers"].contains(&name.as_str()));
    }

    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": metadata["name"],
            "namespace": metadata["namespace"],
            "labels": metadata["labels"],
            "annotations": metadata["annotations"],
        },
        "spec": spec,
    })
}
