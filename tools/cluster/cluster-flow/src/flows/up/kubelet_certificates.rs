//! Orders a change of `cluster.kubelet_certificates`, so that no API server verifies a kubelet that has no certificate.
//!
//! A roll changes a node's API server and its kubelet together. So an extra roll to `signed` comes first, in both
//! directions.

use std::time::Duration;

use cli::Context;
use platform::KubeletCertificates;
use records::Change;

use super::parts::Approver;
use crate::outcome::Outcome;
use crate::remote::{HostFile, Remote};
use crate::reply::Hosted;
use crate::run::Run;

const CERTIFICATE: &str = "/var/lib/kubelet/pki/kubelet-server-current.pem";
const APPROVAL_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Does what must precede these changes. `roll` brings the nodes to the document that they are sent.
pub(super) fn prepare(
    run: &mut Run,
    changes: &[Hosted<Change>],
    roll: impl FnOnce(&mut Run) -> Outcome,
) -> Outcome {
    let changes_setting =
        |name| changes.iter().any(|change| change.diff.as_ref().is_some_and(|diff| diff.contains(name)));
    let is_verified = run.platform().cluster.kubelet_certificates == Some(KubeletCertificates::Verified);
    if !(is_verified || Approver::is_installed(run)) || !changes_setting("kubelet-certificate-authority") {
        return Ok(());
    }

    if changes_setting("serverTLSBootstrap") {
        let mut signed = run.platform().without_addons();
        signed.cluster.kubelet_certificates = Some(KubeletCertificates::Signed);
        run.stage(
            HostFile::document().name(),
            serde_json::to_string(&signed).invalid("printing the document")?,
        )?;
        roll(run)?;
        let original = run.document.host_text.clone();
        run.stage(HostFile::document().name(), original)?;
    }

    if is_verified { await_certificates(run) } else { Ok(()) }
}

fn await_certificates(run: &mut Run) -> Outcome {
    let mut nodes = run.hosts().joined();
    let deadline = run.system.now() + APPROVAL_TIMEOUT;
    loop {
        let results = run.fan_out(&nodes, &Remote::system("test").args(["-s", CERTIFICATE]))?.results()?;
        let ready = results.iter().filter(|result| result.error.is_none()).map(|result| result.host.as_str());
        nodes = nodes.without(&nodes.named(ready));
        if nodes.is_empty() {
            return Ok(());
        }

        if run.system.now() >= deadline {
            let fix = "select all nodes; `journalctl -u bareplane-approver` on a control plane names refused requests";
            for name in nodes.names() {
                run.report_unresolved(&[run.finding(
                    name,
                    "kubelet-certificate",
                    "its kubelet has no signed certificate",
                    fix,
                )]);
            }
            return run.refuse(1, "the API servers cannot verify the kubelets yet");
        }

        run.system.sleep(POLL_INTERVAL)?;
    }
}
