//! The objects that a rotation of the CA replaces.

use std::time::{Duration, Instant};

use cli::{Context, Error, Out};
use cluster_records::rotation::RotationKeys;
use kubeadm::KUBELET_CONF;
use kubeadm_node::{Node, local_client, poll};
use kubernetes::{Client, Config, ObjectMeta};
use records::{Action, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::certificates::TOOL;
use crate::rotation::{FRONT_PROXY_CA, with_authorities};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const CLUSTER_INFO: &str = "/api/v1/namespaces/kube-public/configmaps/cluster-info";
/// The API servers add to the CAs in it, and remove none before it expires.
const AUTHENTICATION: &str = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
const JOIN_CREDENTIALS: &str = "/var/lib/bareplane/kubeadm/credentials.json";

const NEW_TOKEN: Rule = Rule::new(
    TOOL,
    "token-replaced",
    Severity::Medium,
    "this Secret has a new token, and the former one is refused",
)
.fix("give the new token and the new CA to those who use it");

#[derive(Deserialize)]
struct Object {
    metadata: ObjectMeta,
}

impl Object {
    fn path(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}/{}", self.metadata.namespace, self.metadata.name)
    }
}

fn soon() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

fn delete(client: &Client, object: &Object, resource: &str) -> cli::Result<()> {
    match client.delete(&object.path(resource), &object.metadata.uid, None, soon()) {
        Err(error) if error.is_not_found() => Ok(()),
        result => result.map(drop).context(format!("deleting {}", object.path(resource))),
    }
}

/// Deletes the pods that a drain leaves, since most programs read the CA only when they start. A kubelet may delete
/// those of its own node.
pub(crate) fn restart_daemon_pods(node: &Node, deadline: Instant) -> cli::Result<()> {
    let context = "restarting the pods of daemon sets";
    let client = Config::load(&node.root.path(KUBELET_CONF))
        .and_then(|config| Client::new(&config))
        .context(context)?;
    let query = format!("fieldSelector=spec.nodeName%3D{}", node.name()?);
    let list = || client.list::<Object>("/api/v1/pods", &query, soon()).unavailable(context);
    let mut pods = poll(deadline, list)?;
    pods.retain(|pod| pod.metadata.owner_references.iter().any(|owner| owner.kind == "DaemonSet"));

    for pod in pods.iter() {
        poll(deadline, || delete(&client, pod, "pods"))?;
    }

    // Until then, the roll would take the former pods for the new ones.
    poll(deadline, || {
        match list()?.iter().find(|pod| pods.iter().any(|old| old.metadata.uid == pod.metadata.uid)) {
            Some(pod) => Err(Error::unavailable(context, format!("{} has not ended", pod.metadata.name))),
            None => Ok(()),
        }
    })
}

pub(crate) fn replace(node: &Node, keys: &RotationKeys, deadline: Instant, out: &mut Out) -> cli::Result<()> {
    let client = local_client(&node.root)?;
    let patch = |path: &str, data: Value| {
        client
            .patch::<Value>(path, &json!({"data": data}), soon())
            .map(drop)
            .context(format!("changing {path}"))
    };

    let info: Value = poll(deadline, || client.get(CLUSTER_INFO, soon()).context("reading cluster-info"))?;
    let kubeconfig = with_authorities(info["data"]["kubeconfig"].as_str().unwrap_or_default(), &keys.ca);
    patch(CLUSTER_INFO, json!({"kubeconfig": kubeconfig}))?;

    let mut authorities = json!({"client-ca-file": keys.ca});
    if let Some(front_proxy) =
        keys.other_authorities.iter().find(|authority| authority.name == FRONT_PROXY_CA)
    {
        authorities["requestheader-client-ca-file"] = json!(front_proxy.certificate);
    }

    patch(AUTHENTICATION, authorities)?;
    out.emit(&node.change("configmap/cluster-info", Action::Update))?;
    let secrets = |kind: &str| {
        client
            .list::<Object>("/api/v1/secrets", &format!("fieldSelector=type%3D{kind}"), soon())
            .context("listing the Secrets")
    };

    // Leaked credentials may have been used to create bootstrap tokens. kubeadm-certs is deleted with its token.
    for token in secrets("bootstrap.kubernetes.io%2Ftoken")? {
        delete(&client, &token, "secrets")?;
        out.emit(&node.change(&format!("secret/kube-system/{}", token.metadata.name), Action::Delete))?;
    }

    node.remove(JOIN_CREDENTIALS)?;
    // The controller manager fills these in again.
    for secret in secrets("kubernetes.io%2Fservice-account-token")? {
        patch(&secret.path("secrets"), json!({"token": null, "ca.crt": null}))?;
        let ObjectMeta { namespace, name, .. } = &secret.metadata;
        out.emit(&NEW_TOKEN.finding(&format!("{namespace}/secret/{name}"), Status::Warn))?;
    }
    Ok(())
}
