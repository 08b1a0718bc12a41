//! The pods that have the kubelet mount a claim, whatever its storage class. They pass every level of Pod Security.

use cli::{Context, Error, Result};
use cluster_records::volumes::HELPER_LABEL;
use serde_json::{Value, json};

use super::api::Api;
use super::objects::{Claim, ClaimName, Helper, Pod};
use crate::volumes::hooks::Hooks;
use crate::volumes::swap::WORK_DIR;

/// The annotation of a restore's pod with the directory below [`WORK_DIR`] that gets the data.
pub(crate) const STAGING: &str = "bareplane/staging";
/// A backup's pod ends by itself if its node never deletes it.
const BACKUP_LIFETIME_S: u32 = 24 * 3600;
const SLEEP: [&str; 2] = ["sleep", "2147483647"];
/// The fields of a workload's pod that decide where its volumes may be.
const PLACEMENT_FIELDS: [&str; 2] = ["nodeSelector", "tolerations"];
/// The fields that its restore command needs as well.
const POD_FIELDS: [&str; 4] =
    ["securityContext", "serviceAccountName", "automountServiceAccountToken", "imagePullSecrets"];
const CONTAINER_FIELDS: [&str; 8] =
    ["name", "image", "imagePullPolicy", "env", "envFrom", "workingDir", "resources", "securityContext"];

/// Returns a pod that mounts a claim and sleeps.
pub(crate) fn sleeper(name: &str, helper: Helper, claim: &ClaimName, image: &str) -> Value {
    let resources = json!({"cpu": "10m", "memory": "32Mi"});
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {HELPER_LABEL: helper.as_str()}},
        "spec": {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": false,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim.name}}],
            "containers": [{
                "name": "sleep",
                "image": image,
                "command": SLEEP,
                "volumeMounts": [{"name": "data", "mountPath": "/data", "readOnly": true}],
                "resources": {"requests": resources, "limits": resources},
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        },
    })
}

/// Returns the pod that mounts an unused claim until its node has backed it up.
pub(crate) fn for_backup(claim: &Claim, image: &str) -> Value {
    let name = claim.name();
    let mut pod = sleeper(&name.derived_name("backup"), Helper::Backup, &name, image);
    pod["spec"]["activeDeadlineSeconds"] = BACKUP_LIFETIME_S.into();
    pod["spec"]["tolerations"] = tolerations_of_groups();

    // A drain refuses a pod without a controller.
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "name": name.name,
        "uid": claim.metadata.uid,
        "controller": true,
    }]);
    pod
}

/// Returns tolerations for all taints, since a local volume may be on any node.
pub(crate) fn tolerations_of_groups() -> Value {
    json!([{"operator": "Exists"}])
}

/// Lets a pod run only where the workload's pod may.
pub(crate) fn place_like(pod: &mut Value, template: &Value) {
    copy_fields(&template["spec"], &mut pod["spec"], &PLACEMENT_FIELDS);
    if let Some(affinity) = template["spec"]["affinity"].get("nodeAffinity") {
        pod["spec"]["affinity"] = json!({"nodeAffinity": affinity});
    }
}

/// Has the scheduler put a pod on one node. With `nodeName`, no volume would be provisioned for it.
pub(crate) fn pin(pod: &mut Value, node: &str) {
    let term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
    let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}});
    pod["spec"]["affinity"] = json!({"nodeAffinity": required});
}

/// Replaces a sleeper's container with that of the workload, which then sees `staging` in place of the volume of
/// `source`. It has no labels, so that no Service sends it requests, and none of the workload's other claims.
pub(crate) fn run_like(pod: &mut Value, template: &Value, source: &ClaimName, staging: &str) -> Result<()> {
    let context = format!("reading the pod of {source}");
    let workload: Pod = serde_json::from_value(template.clone()).invalid(&context)?;
    let hooks = Hooks::read(&workload).map_err(|reason| Error::invalid(&context, reason))?;
    let restored_volume = workload.volume_of(source).unwrap_or_default();
    let own_claim = pod["spec"]["volumes"][0]["persistentVolumeClaim"].take();

    let mut volumes = vec![json!({"name": restored_volume, "persistentVolumeClaim": own_claim})];
    let is_claim =
        |volume: &&Value| volume.get("persistentVolumeClaim").or(volume.get("ephemeral")).is_some();
    volumes.extend(items(&template["spec"]["volumes"]).filter(|volume| !is_claim(volume)).cloned());

    let original =
        items(&template["spec"]["containers"]).find(|container| container["name"] == hooks.container);
    let original = original
        .ok_or_else(|| Error::invalid(&context, format!("it has no container {}", hooks.container)))?;
    let mut mounts: Vec<Value> = items(&original["volumeMounts"]).cloned().collect();
    mounts.retain(|mount| volumes.iter().any(|volume| volume["name"] == mount["name"]));

    for mount in mounts.iter_mut().filter(|mount| mount["name"] == restored_volume) {
        let key = if mount.get("subPathExpr").is_some() { "subPathExpr" } else { "subPath" };
        let path = format!("{WORK_DIR}/{staging}/{}", mount[key].as_str().unwrap_or_default());
        mount[key] = path.trim_end_matches('/').into();
    }

    let mut container = json!({"command": SLEEP, "volumeMounts": mounts});
    copy_fields(original, &mut container, &CONTAINER_FIELDS);
    pod["spec"]["securityContext"] = json!({});
    copy_fields(&template["spec"], &mut pod["spec"], &POD_FIELDS);
    pod["spec"]["containers"] = json!([container]);
    pod["spec"]["volumes"] = volumes.into();
    pod["metadata"]["annotations"][crate::volumes::hooks::RESTORE] = json!(hooks.restore).to_string().into();
    Ok(())
}

/// Creates a pod, unless one of its name exists.
pub(crate) fn create(api: &Api, claim: &ClaimName, pod: &Value) -> Result<()> {
    // A quota refuses a pod without resources, so it first has them. A LimitRange may refuse them as too small;
    // the pod is then created without any, and gets the range's defaults.
    match api.try_create(&claim.pods_path(), pod) {
        Err(error) if error.is_denied() => {
            let mut unlimited = pod.clone();
            unlimited["spec"]["containers"][0]["resources"] = json!({});
            api.create(&claim.pods_path(), &unlimited)
        }
        Err(error) if error.code() == "conflict" => Ok(()),
        result => result.map(drop).context(format!("creating a pod that mounts {claim}")),
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn copy_fields(from: &Value, to: &mut Value, names: &[&str]) {
    for name in names {
        if let Some(value) = from.get(name) {
            to[name] = value.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_command_sees_the_staging_directory_and_no_other_claim() {
        let template = json!({
            "metadata": {"name": "db-0", "namespace": "shop", "labels": {"app": "db"}, "annotations": {
                "bareplane/backup-command": r#"["dump"]"#,
                "bareplane/restore-command": r#"["load"]"#,
                "bareplane/backup-volume": "data",
            }},
            "spec": {
                "volumes": [
                    {"name": "logs", "persistentVolumeClaim": {"claimName": "logs-db-0"}},
                    {"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}},
                    {"name": "config", "configMap": {"name": "db"}},
                ],
                "initContainers": [{"name": "initdb"}],
                "containers": [
                    {"name": "exporter"},
                    {"name": "db", "image": "db:1", "readinessProbe": {}, "volumeMounts": [
                        {"name": "logs", "mountPath": "/logs"},
                        {"name": "data", "mountPath": "/data", "subPath": "pg"},
                        {"name": "config", "mountPath": "/config"},
                    ]},
                ],
            },
        });

        let source: ClaimName = "shop/data-db-0".parse().unwrap();
        let mut pod = sleeper("helper", Helper::Restore, &source.sibling("new"), "busybox");

        run_like(&mut pod, &template, &source, "new-1").unwrap();

        let mounts = json!([
            {"name": "data", "mountPath": "/data", "subPath": ".bareplane-restore/new-1/pg"},
            {"name": "config", "mountPath": "/config"},
        ]);
        let container = json!({"name": "db", "image": "db:1", "command": SLEEP, "volumeMounts": mounts});
        assert_eq!(pod["spec"]["containers"], json!([container]));
        assert_eq!(pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"], "new");
        assert_eq!(pod["spec"]["volumes"].as_array().unwrap().len(), 2);
        assert!(pod["spec"]["initContainers"].is_null() && pod["metadata"]["labels"]["app"].is_null());
    }
}
