//! Gives a restore the volume that it fills, and ends that use of it.

use cli::{Error, Result};
use cluster_records::volumes::{Content, HELPER_LABEL, HoldPhase, Placement, VolumeRestore};
use kubernetes::Node;
use serde_json::{Value, json};

use super::api::{Api, Progress};
use super::helper_pod::{self, STAGING};
use super::hold::{self, Hold, POD_TIMEOUT};
use super::objects::{Claim, ClaimName, Helper, ORIGIN, Pod, RESTORED_FROM};
use super::rebind::Rebind;
use crate::volumes::hooks::Hooks;

/// A restore, with the names of its objects.
pub(crate) struct Restore {
    pub(crate) record: VolumeRestore,
    /// The claim that gets the data.
    pub(crate) target: ClaimName,
    /// The claim that was backed up.
    source: ClaimName,
}

impl Restore {
    pub(crate) fn new(record: VolumeRestore) -> Result<Self> {
        let parse =
            |name: &str| name.parse().map_err(|reason| Error::invalid(format!("reading {name}"), reason));
        Ok(Self { target: parse(&record.claim)?, source: parse(&record.backup.claim)?, record })
    }

    pub(crate) fn pod_path(&self) -> String {
        pod_path(&self.target)
    }

    /// Returns the claim that the restore's pod mounts.
    pub(crate) fn mounted_claim(&self) -> ClaimName {
        match self.record.placement {
            Placement::InPlace => self.target.clone(),
            Placement::NewVolume => temporary_claim(&self.target),
        }
    }

    /// Starts the pod that mounts the volume, and returns its node.
    pub(crate) fn mount(&self, api: &Api, image: &str) -> Result<String> {
        let hold = Hold::get(api, &self.target)?;
        unmount(api, &self.target)?;
        if self.record.placement == Placement::NewVolume {
            let claim = self.mounted_claim();
            let metadata = json!({"name": claim.name, "labels": {HELPER_LABEL: Helper::Restore.as_str()}});
            api.create(&claim.collection_path(), &self.claim_object(api, &metadata)?)?;
        }

        let template = match hold.pod {
            Some(pod) => Some(pod),
            None => self.pod_of_source(api)?,
        };
        helper_pod::create(api, &self.target, &self.pod(api, template.as_ref(), image)?)?;

        let node = self.wait_for_pod(api)?;

        // Another API server may have admitted a pod before it had read the policy.
        hold::stop_pods(api, &self.target)?;
        Ok(node)
    }

    fn pod_of_source(&self, api: &Api) -> Result<Option<Value>> {
        let pods = api.pods_of(&self.source)?;
        let Some(pod) = pods.iter().find(|pod| pod.helper().is_none()) else { return Ok(None) };
        Ok(api.find(&pod.path())?.as_ref().map(hold::as_template))
    }

    /// Returns the restore's pod. `template` is a pod of the workload: this one is placed like it, and gets its
    /// container if a restore command has to run.
    fn pod(&self, api: &Api, template: Option<&Value>, image: &str) -> Result<Value> {
        let name = self.target.derived_name("restore");
        let mut pod = helper_pod::sleeper(&name, Helper::Restore, &self.mounted_claim(), image);

        // The container of an interrupted restore may still have the last directory mounted.
        let staging = format!("new-{}", crate::volumes::random_hex(4)?);
        pod["metadata"]["annotations"][STAGING] = staging.as_str().into();

        let workload: Option<Pod> =
            template.and_then(|template| serde_json::from_value(template.clone()).ok());
        let is_for_workload = self.record.placement == Placement::NewVolume && self.target == self.source;
        let node = match (&self.record.node, &workload) {
            (Some(name), _) => Some(registered_name(api, name)?),
            (None, Some(workload)) if is_for_workload => self.node_of_other_claims(api, workload)?,
            (None, _) => None,
        };

        if let Some(template) = template {
            helper_pod::place_like(&mut pod, template);
        }
        if let Some(node) = node {
            helper_pod::pin(&mut pod, &node);
        }
        if self.record.placement == Placement::InPlace {
            pod["spec"]["tolerations"] = helper_pod::tolerations_of_groups();
        }

        let has_command =
            workload.is_some_and(|pod| Hooks::read(&pod).is_ok_and(|hooks| hooks.restore.is_some()));
        if self.record.backup.content == Content::Output
            && has_command
            && let Some(template) = template
        {
            helper_pod::run_like(&mut pod, template, &self.source, &staging)?;
        }
        Ok(pod)
    }

    /// Returns the node of the workload's other local volumes, if it has any. The new volume must be there too: a pod
    /// whose local volumes are on different nodes could run nowhere.
    fn node_of_other_claims(&self, api: &Api, workload: &Pod) -> Result<Option<String>> {
        let nodes: Vec<Node> = api.list("/api/v1/nodes", "")?;
        for (_, name) in workload.claims().filter(|(_, name)| *name != self.target) {
            let Some(claim) = api.find::<Claim>(&name.path())? else { continue };
            let Some(volume) = api.volume_of(&claim)? else { continue };
            if volume.named_node().is_some()
                && let Some(node) = nodes.iter().find(|node| volume.allows(node))
            {
                return Ok(Some(node.metadata.name.clone()));
            }
        }

        Ok(None)
    }

    fn wait_for_pod(&self, api: &Api) -> Result<String> {
        let mut node = String::new();
        let result = api.wait_until(&format!("mounting a volume for {}", self.target), POD_TIMEOUT, || {
            let pod: Pod = api.get(&self.pod_path())?;
            if pod.is_finished() {
                let error =
                    Error::invalid(format!("starting {}", pod.metadata.name), "its container has ended");
                return Err(error.hint("the image of a restore command needs the program sleep"));
            }
            if pod.status.phase != "Running" {
                return Ok(Progress::Waiting(why_pending(&pod)));
            }
            node = pod.spec.node_name.unwrap_or_default();
            Ok(Progress::Done)
        });
        result.map(|()| node)
    }

    /// Returns a claim like the target, or else like the one that was backed up.
    fn claim_object(&self, api: &Api, metadata: &Value) -> Result<Value> {
        let backup = &self.record.backup;
        let (class, storage, modes) = match api.find::<Claim>(&self.target.path())? {
            Some(claim) => {
                (claim.spec.storage_class_name.clone(), claim.storage().to_owned(), claim.spec.access_modes)
            }
            None => (backup.storage_class.clone(), backup.storage.clone(), backup.access_modes.clone()),
        };

        Ok(json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": metadata,
            "spec": {"storageClassName": class, "accessModes": modes, "resources": {"requests": {"storage": storage}}},
        }))
    }

    /// Notes that the mounted volume has the verified data. From here on, a later run only finishes the restore.
    pub(crate) fn commit(&self, api: &Api) -> Result<()> {
        let mut annotations = json!({RESTORED_FROM: self.record.backup.snapshot});
        if self.target == self.source {
            annotations[ORIGIN] = self.record.backup.origin.as_str().into();
        }

        let mut hold = Hold::get(api, &self.target)?;
        match self.record.placement {
            Placement::InPlace => {
                api.patch(&self.target.path(), &json!({"metadata": {"annotations": annotations}}))?;
            }
            Placement::NewVolume => {
                let claim =
                    self.claim_object(api, &json!({"name": self.target.name, "annotations": annotations}))?;
                hold.rebind = Some(Rebind::new(api, &self.mounted_claim(), &self.target, claim)?);
            }
        }

        hold.phase = HoldPhase::Restored;
        hold.save(api, &self.target)
    }
}

fn pod_path(target: &ClaimName) -> String {
    format!("{}/{}", target.pods_path(), target.derived_name("restore"))
}

fn temporary_claim(target: &ClaimName) -> ClaimName {
    target.sibling(&target.derived_name("restore"))
}

/// Deletes the pod of a restore, and the claim that it has made for a new volume.
pub(crate) fn unmount(api: &Api, target: &ClaimName) -> Result<()> {
    api.remove(&pod_path(target), POD_TIMEOUT)?;
    api.remove(&temporary_claim(target).path(), POD_TIMEOUT)
}

/// Returns the name of a node in the cluster, which may be `name` with a domain.
fn registered_name(api: &Api, name: &str) -> Result<String> {
    let nodes: Vec<Node> = api.list("/api/v1/nodes", "")?;
    let mut names = nodes.into_iter().map(|node| node.metadata.name);
    let found = names.find(|known| known == name || known.split('.').next() == Some(name));
    found.ok_or_else(|| Error::invalid("choosing the node", format!("the cluster has no node {name}")))
}

fn why_pending(pod: &Pod) -> String {
    let of_scheduler = pod.status.conditions.iter().find(|condition| condition.kind == "PodScheduled");
    let of_container = pod.status.container_statuses.iter().find_map(|status| status.state.waiting.as_ref());
    let detail =
        of_container.or(of_scheduler).map_or_default(|state| format!("{} {}", state.reason, state.message));
    format!("the pod {} does not run: {}", pod.metadata.name, detail.trim())
}
