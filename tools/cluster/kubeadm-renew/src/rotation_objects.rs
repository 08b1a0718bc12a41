//! The objects that a rotation of the CA replaces.

use std::time::{Duration, Instant};

use cli::{Context, Error, Out};
use cluster_records::rotation::RotationKeys;
use kubeadm::KUBELET_CONF;
use kubeadm_node::{Node, local_client, poll};
use kubernetes::{Client, Config, ObjectMeta};
use records::host_files::JOIN_CREDENTIALS;
use records::{Action, Rule, Severity, Status};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::certificates::TOOL;
use crate::rotation::{FRONT_PROXY_CA, with_authorities};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const CLUSTER_INFO: &str = "/api/v1/namespaces/kube-public/configmaps/cluster-info";
/// The API servers add to the CAs in it, and remove none before it expires.
const AUTHENTICATION: &str = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
/// The types of Secrets, percent-encoded.
const BOOTSTRAP_TOKEN: &str = "bootstrap.kubernetes.io%2Ftoken";
const SERVICE_ACCOUNT_TOKEN: &str = "kubernetes.io%2Fservice-account-token";

const NEW_TOKEN: Rule = Rule::new(
    TOOL,
    "token-replaced",
    Severity::Medium,
    "this Secret has a new token, and the former one is refused",
)
.fix("give the new token and the new CA to those who use it");

/// A pod or a Secret.
#[derive(Deserialize)]
struct Object {
    metadata: ObjectMeta,
}

impl Object {
    fn path(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}/{}", self.metadata.namespace, self.metadata.name)
    }
}

/// The `ConfigMap` from which joining nodes take the cluster's address and CA.
#[derive(Deserialize)]
struct ClusterInfo {
    data: ClusterInfoData,
}

#[derive(Deserialize)]
struct ClusterInfoData {
    kubeconfig: String,
}

/// Deletes the pods that a drain leaves, since most programs read the CA only when they start. A kubelet may delete
/// those of its own node.
pub(crate) fn restart_daemon_pods(node: &Node, deadline: Instant) -> cli::Result<()> {
    const CONTEXT: &str = "restarting the pods of daemon sets";

    let config = Config::load(&node.root.path(KUBELET_CONF)).context(CONTEXT)?;
    let client = Client::new(&config).context(CONTEXT)?;
    let query = format!("fieldSelector=spec.nodeName%3D{}", node.name()?);
    let list_pods = || client.list::<Object>("/api/v1/pods", &query, request_deadline()).unavailable(CONTEXT);

    let mut old_pods = poll(deadline, list_pods)?;
    old_pods.retain(|pod| pod.metadata.owner_references.iter().any(|owner| owner.kind == "DaemonSet"));
    for pod in &old_pods {
        poll(deadline, || delete(&client, pod, "pods"))?;
    }

    // Until they are gone, the roll would take the old pods for the new ones.
    poll(deadline, || {
        for pod in list_pods()? {
            if old_pods.iter().any(|old| old.metadata.uid == pod.metadata.uid) {
                return Err(Error::unavailable(CONTEXT, format!("{} has not ended", pod.metadata.name)));
            }
        }
        Ok(())
    })
}

/// Puts the new CAs into the cluster's objects, and revokes the tokens that the former keys could have created.
pub(crate) fn replace(node: &Node, keys: &RotationKeys, deadline: Instant, out: &mut Out) -> cli::Result<()> {
    let client = local_client(&node.root)?;
    publish_authorities(&client, keys, deadline)?;
    out.emit(&node.change("configmap/cluster-info", Action::Update))?;

    // Leaked credentials may have been used to create bootstrap tokens. kubeadm-certs is deleted with its token.
    for token in list_secrets(&client, BOOTSTRAP_TOKEN)? {
        delete(&client, &token, "secrets")?;
        out.emit(&node.change(&format!("secret/kube-system/{}", token.metadata.name), Action::Delete))?;
    }
    node.remove(JOIN_CREDENTIALS)?;

    // The controller manager fills these in again.
    for secret in list_secrets(&client, SERVICE_ACCOUNT_TOKEN)? {
        patch_data(&client, &secret.path("secrets"), &json!({"token": null, "ca.crt": null}))?;
        let ObjectMeta { namespace, name, .. } = &secret.metadata;
        out.emit(&NEW_TOKEN.finding(&format!("{namespace}/secret/{name}"), Status::Warn))?;
    }
    Ok(())
}

/// Replaces the CAs that joining nodes and extension API servers trust.
fn publish_authorities(client: &Client, keys: &RotationKeys, deadline: Instant) -> cli::Result<()> {
    let cluster_info: ClusterInfo =
        poll(deadline, || client.get(CLUSTER_INFO, request_deadline()).context("reading cluster-info"))?;
    let kubeconfig = with_authorities(&cluster_info.data.kubeconfig, &keys.ca);
    patch_data(client, CLUSTER_INFO, &json!({"kubeconfig": kubeconfig}))?;

    let mut authorities = json!({"client-ca-file": keys.ca});
    let front_proxy = keys.other_authorities.iter().find(|authority| authority.name == FRONT_PROXY_CA);
    if let Some(front_proxy) = front_proxy {
        authorities["requestheader-client-ca-file"] = json!(front_proxy.certificate);
    }
    patch_data(client, AUTHENTICATION, &authorities)
}

fn list_secrets(client: &Client, secret_type: &str) -> cli::Result<Vec<Object>> {
    let query = format!("fieldSelector=type%3D{secret_type}");
    client.list("/api/v1/secrets", &query, request_deadline()).context("listing the Secrets")
}

/// Merges entries into the `data` of a `ConfigMap` or a Secret. Null removes an entry.
fn patch_data(client: &Client, path: &str, data: &Value) -> cli::Result<()> {
    let patch = json!({"data": data});
    client.patch::<IgnoredAny>(path, &patch, request_deadline()).context(format!("changing {path}"))?;
    Ok(())
}

fn delete(client: &Client, object: &Object, resource: &str) -> cli::Result<()> {
    let path = object.path(resource);
    match client.delete(&path, &object.metadata.uid, None, request_deadline()) {
        Err(error) if error.is_not_found() => Ok(()),
        result => result.context(format!("deleting {path}")),
    }
}

fn request_deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_info_without_a_kubeconfig_is_an_error() {
        assert!(
            ClusterInfo::deserialize(json!({"data": {"kubeconfig": "a", "jws-kubeconfig-abcdef": "b"}}))
                .is_ok()
        );
        assert!(ClusterInfo::deserialize(json!({"data": {}})).is_err());
    }
}
