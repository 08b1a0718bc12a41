//! The part `updates`: the job that commits new image tags to the charts.

use cli::Context;
use data_encoding::BASE64;
use platform::Platform;
use serde_json::{Map, Value, json};

use crate::flows::up::addon_files::StagedAddon;
use crate::flows::up::{Up, images, sections, servers};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::run::Run;

pub(super) const ADDON: &str = "image-updates";
const NAMESPACE: &str = "bareplane-updates";
const TIMEOUT_S: u32 = 60;
const MAX_KEY_FILE_BYTES: u64 = 4 << 20;

pub(super) struct Updates;

impl Part<Up> for Updates {
    type Checked = StagedAddon;

    fn name(&self) -> &'static str {
        "updates"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["image_updates"]
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["image_updates"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().image_updates.is_some() || run.any_host(|host| host.addons().any(|name| name == ADDON))
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.seed().selected()
    }

    fn preflight(&self, run: &mut Run, _: &mut Up, _: &Hosts) -> Outcome<StagedAddon> {
        let mut manifest = None;
        if let Some(updates) = run.platform().image_updates.clone()
            && let Some(job) = run.or_local_problem(update_job(run.platform()))
        {
            manifest = Some(format!("{job:#}\n"));
            images::look_up(run, "image_updates.image", &updates.image)?;
            servers::try_charts_login(run, &updates.branch)?;
        }
        StagedAddon::rendered(run, ADDON, NAMESPACE, TIMEOUT_S, manifest)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, job: StagedAddon) -> Outcome {
        job.converge(run, hosts, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, job: StagedAddon) -> Outcome {
        job.converge(run, hosts, Verb::Apply)
    }
}

/// Returns the public keys of a file that may sign an image, and nothing else of it.
fn read_public_keys(path: &str, image: &str) -> cli::Result<String> {
    let context = format!("reading the public key {path}");
    let content = files::read(path.as_ref(), MAX_KEY_FILE_BYTES).context(&context)?;
    let mut keys = pki::trusted_keys::parse(&content).context(&context)?;
    keys.retain(|trusted| trusted.is_trusted_for(image));
    if keys.is_empty() {
        return Err(cli::Error::invalid(context, format!("no key is trusted for {image}")));
    }
    Ok(keys.iter().map(|trusted| trusted.key.to_pem()).collect())
}

/// Returns the manifest of the job that runs image-update(1). The job gets no credentials for Kubernetes, and of
/// the document only what it needs.
fn update_job(platform: &Platform) -> cli::Result<Value> {
    let mut data = Map::new();
    let mut logins = Map::new();
    for name in ["charts", "registry"] {
        let login = platform.logins.get(name).cloned().unwrap_or_default();
        let mut settings = json!({"user": login.user});
        let entries = [("secret", "token", "file:"), ("ca", "ca_file", "")]
            .into_iter()
            .zip(sections::read_login_files(&login)?);
        for ((suffix, key, scheme), content) in entries.filter(|(_, content)| !content.is_empty()) {
            data.insert(format!("{name}-{suffix}"), BASE64.encode(content.as_bytes()).into());
            settings[key] = format!("{scheme}/settings/{name}-{suffix}").into();
        }
        logins.insert(name.into(), settings);
    }

    let mut updates = platform.image_updates.clone();
    let images = updates.iter_mut().flat_map(|updates| &mut updates.images);
    let key_files = images.filter_map(|image| Some((&image.name, image.public_key.as_mut()?)));
    for (index, (image, path)) in key_files.enumerate() {
        data.insert(format!("key-{index}"), BASE64.encode(read_public_keys(path, image)?.as_bytes()).into());
        *path = format!("/settings/key-{index}");
    }

    let updates = json!(updates);
    let settings = json!({"endpoints": {"charts": platform.endpoints.charts}, "logins": logins, "image_updates": updates});
    data.insert("settings.json".into(), BASE64.encode(settings.to_string().as_bytes()).into());

    let metadata = json!({"name": "image-update", "namespace": NAMESPACE, "labels": {"app.kubernetes.io/managed-by": "bareplane"}});
    let container = json!({
        "name": "image-update", "image": updates["image"],
        "command": ["image-update", "--settings", "/settings/settings.json"],
        "env": [{"name": "HOME", "value": "/tmp"}, {"name": "GIT_AUTHOR_NAME", "value": "image-update"},
            {"name": "GIT_AUTHOR_EMAIL", "value": format!("image-update@{}.invalid", platform.cluster.name)}],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "512Mi"}},
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": "settings", "mountPath": "/settings", "readOnly": true},
            {"name": "tmp", "mountPath": "/tmp"}],
    });

    let pod = json!({
        "restartPolicy": "Never", "automountServiceAccountToken": false, "enableServiceLinks": false,
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "runAsGroup": 65534, "fsGroup": 65534,
            "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
        "volumes": [{"name": "settings", "secret": {"secretName": "image-update", "defaultMode": 0o440}},
            {"name": "tmp", "emptyDir": {}}],
    });

    Ok(json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data},
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata,
            "spec": {"podSelector": {}, "policyTypes": ["Ingress"]}},
        {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": {
            "schedule": updates["schedule"], "concurrencyPolicy": "Forbid",
            "successfulJobsHistoryLimit": 1, "failedJobsHistoryLimit": 3,
            "jobTemplate": {"spec": {"backoffLimit": 0, "activeDeadlineSeconds": 900, "template": {"spec": pod}}}}},
    ]}))
}
