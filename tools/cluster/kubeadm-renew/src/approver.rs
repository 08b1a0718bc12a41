//! Watches the requests for kubelets' serving certificates, and approves those of the document's nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Out};
use kubeadm_node::{Node, local_client};
use kubernetes::{Client, ObjectMeta, WatchEvent};
use process::StopSignal;
use records::{Action, Change, Rule, Severity, Status};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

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
    status: RequestStatus,
}

#[derive(Default, Deserialize)]
struct RequestStatus {
    /// `Approved`, `Denied` or `Failed`. A pending request has none.
    #[serde(default)]
    conditions: Vec<IgnoredAny>,
}

/// Runs until a signal arrives. It also outlasts a machine that has not joined yet.
pub(crate) fn run(node: &Node, out: &mut Out) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().unavailable("catching signals")?);
    let mut last_error = None;
    loop {
        let result = watch(node, &stop, out);
        if stop.sleep(RETRY_DELAY) {
            return Ok(Answer::Yes);
        }

        // An error that repeats is reported only once.
        let error = result.err().map(|error| error.to_string());
        if error != last_error
            && let Some(message) = &error
        {
            cli::warn(format!("{message}; retrying"));
        }
        last_error = error;
    }
}

/// Reviews the pending requests until the server ends the watch.
fn watch(node: &Node, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result<()> {
    const CONTEXT: &str = "watching the certificate signing requests";

    // Each client reads admin.conf again, which may have been renewed.
    let client = local_client(&node.root)?.stopped_by(stop).without_retries();
    // A watch without a resource version starts with the requests that exist.
    let events = client
        .watch::<SigningRequest>(REQUESTS, QUERY, "", Instant::now() + WATCH_TIMEOUT)
        .context(CONTEXT)?;

    for event in events {
        if let WatchEvent::Applied(request) = event.context(CONTEXT)?
            && request.status.conditions.is_empty()
        {
            review(&client, node, request, out)?;
            out.flush()?;
        }
    }
    Ok(())
}

/// Approves a request, or reports why it stays pending.
fn review(client: &Client, node: &Node, request: SigningRequest, out: &mut Out) -> cli::Result<()> {
    let SigningRequest { metadata, spec, .. } = request;
    if let Err(reason) = spec.check(&node.platform) {
        let finding = REFUSAL.finding(&spec.username, Status::Warn);
        return out.emit(&finding.with_current(format!("{}: {reason}", metadata.name)));
    }

    let path = format!("{REQUESTS}/{}", metadata.name);
    let is_approved = approve(client, &path, &metadata)?;
    if is_approved {
        out.emit(&Change {
            target: spec.username,
            path: Some(path),
            action: Action::Update,
            before_sha256: None,
            after_sha256: None,
            diff: None,
        })?;
    }
    Ok(())
}

/// Returns false if the request has changed since it was checked, as when another control plane was faster.
fn approve(client: &Client, path: &str, metadata: &ObjectMeta) -> cli::Result<bool> {
    let patch = json!({
        "metadata": {"resourceVersion": metadata.resource_version},
        "status": {"conditions": [{"type": "Approved", "status": "True", "reason": "PlatformDocument"}]},
    });
    match client.patch::<IgnoredAny>(&format!("{path}/approval"), &patch, Instant::now() + REQUEST_TIMEOUT) {
        Ok(_) => Ok(true),
        Err(kubernetes::Error::Api { status: 404 | 409, .. }) => Ok(false),
        Err(error) => Err(error).context(format!("approving {}", metadata.name)),
    }
}
