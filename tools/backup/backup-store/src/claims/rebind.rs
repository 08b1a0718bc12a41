//! Binds a claim to the new volume that a restore has filled. The former volume stays, with its data.

use std::collections::BTreeMap;

use cli::{Error, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api::{Api, Progress};
use super::hold::POD_TIMEOUT;
use super::objects::{Claim, ClaimName, ORIGIN, RESTORED_FROM, Volume};

/// The annotations in which Kubernetes records how a claim was bound.
const BINDING_PREFIXES: [&str; 3] =
    ["pv.kubernetes.io/", "volume.kubernetes.io/", "volume.beta.kubernetes.io/"];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rebind {
    volume: String,
    reclaim_policy: String,
    /// The claim to create. A claim cannot change its volume.
    claim: Value,
    /// The volume that the claim had.
    pub(crate) former_volume: Option<String>,
}

/// The fields of the claim that a restore replaces.
#[derive(Deserialize)]
struct ReplacedClaim {
    metadata: InheritedMetadata,
    spec: ReplacedSpec,
}

/// The metadata that passes to the new claim. Labels and owners are copied as they are.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct InheritedMetadata {
    labels: Value,
    owner_references: Value,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReplacedSpec {
    volume_name: Option<String>,
}

impl InheritedMetadata {
    fn pass_to(self, claim: &mut Value) {
        claim["metadata"]["labels"] = self.labels;
        claim["metadata"]["ownerReferences"] = self.owner_references;

        for (key, value) in self.annotations.unwrap_or_default() {
            let is_of_binding = BINDING_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
            let is_of_restore = key == ORIGIN || key == RESTORED_FROM;
            if !is_of_binding && !is_of_restore {
                claim["metadata"]["annotations"][key] = value.into();
            }
        }
    }
}

impl Rebind {
    /// `claim` gets the labels, annotations and owners of the present one, by which Helm and Argo CD know it.
    pub(crate) fn new(api: &Api, filled: &ClaimName, target: &ClaimName, mut claim: Value) -> Result<Self> {
        let filled_claim: Claim = api.get(&filled.path())?;
        let Some(volume) = api.volume_of(&filled_claim)? else {
            return Err(Error::unavailable(format!("reading {filled}"), "it has no volume"));
        };
        claim["spec"]["volumeName"] = volume.metadata.name.as_str().into();

        let mut former_volume = None;
        if let Some(replaced) = api.find::<ReplacedClaim>(&target.path())? {
            former_volume = replaced.spec.volume_name;
            replaced.metadata.pass_to(&mut claim);
        }

        let reclaim_policy = volume.spec.persistent_volume_reclaim_policy;
        Ok(Self { volume: volume.metadata.name, reclaim_policy, claim, former_volume })
    }

    /// Keeps the new volume from being deleted with the temporary claim.
    pub(crate) fn protect(&self, api: &Api) -> Result<()> {
        set_reclaim_policy(api, &self.volume, "Retain")
    }

    pub(crate) fn bind(&self, api: &Api, target: &ClaimName) -> Result<()> {
        api.wait_until(&format!("binding {target} to {}", self.volume), POD_TIMEOUT, || {
            self.advance(api, target)
        })?;

        // A StatefulSet may have been quicker to create the claim.
        let annotations = &self.claim["metadata"]["annotations"];
        api.patch(&target.path(), &json!({"metadata": {"annotations": annotations}}))?;
        set_reclaim_policy(api, &self.volume, &self.reclaim_policy)
    }

    /// Takes the next step towards a claim of the target's name that is bound to the new volume.
    fn advance(&self, api: &Api, target: &ClaimName) -> Result<Progress> {
        // The volume is read first: its reference is then never newer than the claim.
        let volume: Volume = api.get(&Volume::path_of(&self.volume))?;
        let claim: Option<Claim> = api.find(&target.path())?;
        self.reserve(api, &volume, target, claim.as_ref())?;

        let Some(claim) = claim else {
            api.create(&target.collection_path(), &self.claim)?;
            return Ok(Progress::Waiting("the claim is not bound".to_owned()));
        };

        let has_new_volume = claim.spec.volume_name.as_ref() == Some(&self.volume);
        let is_deleted = claim.metadata.deletion_timestamp.is_some();
        if !has_new_volume || is_deleted {
            self.replace_claim(api, target, &claim)?;
            return Ok(Progress::Waiting("the former claim still exists".to_owned()));
        }

        if claim.bound_volume().is_none() {
            return Ok(Progress::Waiting("the claim is not bound".to_owned()));
        }
        Ok(Progress::Done)
    }

    /// Deletes a claim but not its volume, and creates the new claim if the name is free by then.
    fn replace_claim(&self, api: &Api, target: &ClaimName, claim: &Claim) -> Result<()> {
        if let Some(other) = api.volume_of(claim)? {
            set_reclaim_policy(api, &other.metadata.name, "Retain")?;
        }

        // Even a pod that has ended keeps its claim from being deleted.
        for pod in api.pods_of(target)? {
            api.delete(&pod.path(), &pod.metadata.uid, None)?;
        }

        api.delete(&target.path(), &claim.metadata.uid, None)?;
        let remaining: Option<Claim> = api.find(&target.path())?;
        if remaining.is_none() {
            api.create(&target.collection_path(), &self.claim)?;
        }

        Ok(())
    }

    /// Reserves the volume for any claim of the target's name, unless the present one has it.
    fn reserve(&self, api: &Api, volume: &Volume, target: &ClaimName, claim: Option<&Claim>) -> Result<()> {
        if is_reserved(volume, target, claim) {
            return Ok(());
        }

        let reference =
            json!({"namespace": target.namespace, "name": target.name, "uid": null, "resourceVersion": null});

        // With this annotation, Kubernetes would take the reservation for its own, and might withdraw it.
        let annotations = json!({"pv.kubernetes.io/bound-by-controller": null});
        let patch = json!({"metadata": {"annotations": annotations}, "spec": {"claimRef": reference}});
        api.patch(&Volume::path_of(&self.volume), &patch)
    }
}

fn is_reserved(volume: &Volume, target: &ClaimName, claim: Option<&Claim>) -> bool {
    let Some(reference) = &volume.spec.claim_ref else { return false };

    let is_for_any_claim = reference.uid.is_empty();
    let is_for_present_claim = claim.is_some_and(|claim| claim.metadata.uid == reference.uid);
    reference.name == target.name && (is_for_any_claim || is_for_present_claim)
}

fn set_reclaim_policy(api: &Api, volume: &str, policy: &str) -> Result<()> {
    api.patch(&Volume::path_of(volume), &json!({"spec": {"persistentVolumeReclaimPolicy": policy}}))
}
