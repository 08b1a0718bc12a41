//! Watches the requests for kubelets' serving certificates, and approves those of the document's nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Out};
use kubeadm_node::{Node, local_client};
use kubernetes::{Client, ObjectMeta, WatchEvent};
use process::StopSignal;
use records::{Action, Change, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::signing_request::Spec;

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const QUERY: &str = "fieldSelector=spec.signerName%3Dkubernetes.io%2Fkubelet-serving&timeoutSeconds=300";
const WATCH_TIMEOUT: Duration = Duration::from_mins(6);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const REFUSAL: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "signing-request", Severity::Medium, "a request stays pending")
        .fix("if the node is yours, correct hosts or network.domain in the document, and run cluster-up");

#[derive(Deserialize)]
struct SigningRequest {
    metadata: ObjectMeta,
    spec: Spec,
    #[serde(default)]
    status: Value,
}

/// Runs until a signal arrives. It also outlasts a machine that has not joined yet.
pub(crate) fn run(node: &Node, out: &mut Out) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().unavailable("catching signals")?);
    let mut last_error = None;
    loop {
        // Each client reads admin.conf again, which may have been renewed.
        let result = local_client(&node.root)
            .and_then(|client| watch(&client.stopped_by(&stop).without_retries(), node, out));
        if stop.sleep(RETRY_DELAY) {
            return Ok(Answer::Yes);
        }

        let error = result.err().map(|error| error.to_string());
        if error != last_error
            && let Some(message) = error.as_ref()
        {
            cli::warn(format!("{message}; retrying"));
        }
        last_error = error;
    }
}

/// A watch without a resource version starts with the requests that exist.
fn watch(client: &Client, node: &Node, out: &mut Out) -> cli::Result<()> {
    const CONTEXT: &str = "watching the certificate signing requests";

    for event in client.watch(REQUESTS, QUERY, "", Instant::now() + WATCH_TIMEOUT).context(CONTEXT)? {
        let WatchEvent::Applied(SigningRequest { metadata, spec, status }) = event.context(CONTEXT)? else {
            continue;
        };
        if !status["conditions"][0].is_null() {
            continue;
        }

        let path = format!("{REQUESTS}/{}", metadata.name);
        if let Err(reason) = spec.check(&node.platform) {
            out.emit(
                &REFUSAL
                    .finding(&spec.username, Status::Warn)
                    .with_current(format!("{}: {reason}", metadata.name)),
            )?;
        } else if approve(client, &path, &metadata)? {
            let target = spec.username;
            let path = Some(path);
            out.emit(&Change {
                target,
                path,
                action: Action::Update,
                before_sha256: None,
                after_sha256: None,
                diff: None,
            })?;
        }

        out.flush()?;
    }

    Ok(())
}

/// Returns false if the request has changed since it was checked, as when another control plane was faster.
fn approve(client: &Client, path: &str, metadata: &ObjectMeta) -> cli::Result<bool> {
    let condition = json!({"type": "Approved", "status": "True", "reason": "PlatformDocument"});
    let patch = json!({"metadata": {"resourceVersion": metadata.resource_version}, "status": {"conditions": [condition]}});
    match client.patch::<Value>(&format!("{path}/approval"), &patch, Instant::now() + REQUEST_TIMEOUT) {
        Err(kubernetes::Error::Api { status: 404 | 409, .. }) => Ok(false),
        result => result.map(|_| true).context(format!("approving {}", metadata.name)),
    }
}
