//! Replaces the CAs of the cluster, of its front proxy and of etcd, and the key that signs the service accounts' tokens, one phase at a time.
//!
//! All nodes finish a phase before any starts the next, so no certificate is used before its peers trust the CA. A
//! phase writes its files whole, and is repeated after an interruption.

use std::path::Path;
use std::time::Instant;

use clap::ValueEnum;
use cli::{Answer, Context, Error, Out, StepReporter};
use cluster_records::rotation::{Authority, CREDENTIALS_FILE, KEYS_FILE, RotationKeys};
use data_encoding::BASE64;
use kubeadm::static_pod::{Manifest, StaticPod, restart_kubelet};
use kubeadm::{KUBECONFIGS, KUBELET_CONF};
use kubeadm_node::{Node, poll};
use records::{Action, Rule, Severity, Status};

use crate::certificates::{self, TOOL};
use crate::issuer::Issuer;
use crate::{kubelet, rotation_objects, verify};

/// Holds the new CA's digest and the last phase that this node has passed.
const PROGRESS_FILE: &str = "/var/lib/bareplane/renew/rotation-progress";
/// The controller manager refuses a signing certificate in a file that has two.
const SIGNER_FILE: &str = "ca-signer.crt";
const SIGNER_FLAG: &str = "--cluster-signing-cert-file";
const RESTARTED_PODS: [StaticPod; 3] =
    [StaticPod::ApiServer, StaticPod::ControllerManager, StaticPod::Scheduler];

pub(crate) const FRONT_PROXY_CA: &str = "front-proxy-ca";
const ETCD_CA: &str = "etcd/ca";

const NEEDS_CREDENTIALS: Rule =
    Rule::new(TOOL, "kubelet-locked-out", Severity::High, "the kubelet needs a certificate of the new CA")
        .fix("`cluster-renew --rotate-ca PLATFORM` brings one from a control plane");

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Phase {
    /// A control plane trusts both CAs and both keys
    Trust,
    /// A drained node trusts both CAs, and restarts the pods of its daemon sets
    Pods,
    /// A control plane signs with the new ones, and renews its certificates
    Sign,
    /// A node gets new certificates for its kubelet, and new tokens for its pods
    Kubelet,
    /// A node trusts only the new ones
    Distrust,
    /// One control plane replaces the objects that depend on the old ones
    Objects,
}

/// Returns the keys of the unfinished rotation, and starts one if there is none.
pub(crate) fn start(node: &Node, kubeadm: &Path) -> cli::Result<Vec<u8>> {
    if let Some(keys) = node.read(KEYS_FILE)? {
        return Ok(keys);
    }

    let read = |path: &str| {
        let content = node
            .read(path)?
            .ok_or_else(|| Error::invalid("starting the rotation", format!("{path} is missing")))?;
        cli::Result::Ok(String::from_utf8_lossy(&content).into_owned())
    };

    // Without its key, the CA is an external one.
    read(&node.pki_path("ca.key"))?;
    let directory = Issuer::new(node, kubeadm)?.create_authority()?;
    let new = |name: &str| read(&format!("{directory}/{name}"));
    let mut other_authorities = Vec::new();
    for name in [FRONT_PROXY_CA, ETCD_CA] {
        let has_key = node.read(&node.pki_path(&format!("{name}.key")))?.is_some();
        let is_external_etcd = name == ETCD_CA && !node.installed_pods.contains(&StaticPod::Etcd);
        if !has_key || is_external_etcd {
            cli::warn_with_hint(
                format!("{name} is an external CA, and stays"),
                "replace it where it is kept",
            );
            continue;
        }

        other_authorities.push(Authority {
            name: name.to_owned(),
            old_certificates: read(&node.pki_path(&format!("{name}.crt")))?,
            certificate: new(&format!("{name}.crt"))?,
            private_key: new(&format!("{name}.key"))?,
        });
    }

    let keys = RotationKeys {
        other_authorities,
        old_ca: read(&node.pki_path("ca.crt"))?,
        old_token_key: read(&node.pki_path("sa.pub"))?,
        ca: new("ca.crt")?,
        token_key: new("sa.pub")?,
        private_ca_key: new("ca.key")?,
        private_token_key: new("sa.key")?,
    };
    let json = serde_json::to_vec(&keys).invalid("writing the keys")?;
    node.write(KEYS_FILE, &json, 0o600)?;
    std::fs::remove_dir_all(node.root.path(&directory)).context("removing the new keys' copies")?;
    Ok(json)
}

pub(crate) struct Rotation<'a> {
    node: &'a Node,
    keys: RotationKeys,
    phase: Phase,
}

impl<'a> Rotation<'a> {
    pub(crate) fn open(node: &'a Node, phase: Phase) -> cli::Result<Self> {
        let context = format!("reading {KEYS_FILE}");
        let json =
            node.read(KEYS_FILE)?.ok_or_else(|| Error::invalid(&context, "no rotation has been started"))?;
        // The parser's message could quote a key.
        let keys = serde_json::from_slice(&json).map_err(|_| Error::invalid(&context, "it is damaged"))?;
        Ok(Self { node, keys, phase })
    }

    /// Returns the content that the file of progress has after this phase.
    fn progress(&self, phase: Phase) -> Vec<u8> {
        format!("{} {}\n", files::sha256_hex(self.keys.ca.as_bytes()), phase as u8).into_bytes()
    }

    /// Whether the node has recorded neither this phase nor a later one of this rotation.
    fn is_due(&self) -> cli::Result<bool> {
        let recorded = self.node.read(PROGRESS_FILE)?;
        let mut passed = Phase::value_variants().iter().filter(|phase| **phase >= self.phase);
        Ok(!passed.any(|phase| Some(self.progress(*phase)) == recorded))
    }

    pub(crate) fn plan(&self, out: &mut Out) -> cli::Result {
        if !self.is_due()? {
            return Ok(Answer::Yes);
        }
        out.emit(&self.node.change(&self.node.pki_path("ca.crt"), Action::Update))?;
        if self.phase == Phase::Kubelet {
            out.emit(&NEEDS_CREDENTIALS.finding(&self.node.name()?, Status::Fail))?;
        }
        Ok(Answer::No)
    }

    pub(crate) fn apply(&self, kubeadm: &Path, deadline: Instant, out: &mut Out) -> cli::Result {
        if !self.is_due()? {
            return Ok(Answer::Yes);
        }

        let node = self.node;
        let keys = &self.keys;

        match self.phase {
            Phase::Trust => {
                self.set_signer(Some(first_certificate(&keys.old_ca)))?;
                self.trust_others(|ca| both(&ca.old_certificates, &ca.certificate))?;
                self.trust(&both(&keys.old_ca, &keys.ca), &both(&keys.old_token_key, &keys.token_key))?;
            }
            Phase::Pods => {
                self.trust(&both(&keys.old_ca, &keys.ca), &both(&keys.old_token_key, &keys.token_key))?;
            }
            Phase::Sign => self.sign(
                &both(&keys.ca, &keys.old_ca),
                &both(&keys.token_key, &keys.old_token_key),
                kubeadm,
            )?,
            Phase::Kubelet => {
                let missing = || Error::invalid(format!("reading {CREDENTIALS_FILE}"), "no such file");
                kubelet::replace_certificates(node, &node.read(CREDENTIALS_FILE)?.ok_or_else(missing)?)?;
            }
            Phase::Distrust => {
                self.trust_others(|ca| ca.certificate.clone())?;
                self.trust(&keys.ca, &keys.token_key)?;
            }
            Phase::Objects => rotation_objects::replace(node, keys, deadline, out)?,
        }

        if node.is_live && self.phase != Phase::Objects {
            self.restart(deadline)?;
        }

        node.write(PROGRESS_FILE, &self.progress(self.phase), 0o600)?;
        node.remove(CREDENTIALS_FILE)?;
        let name = self.phase.to_possible_value().unwrap_or_default();
        StepReporter::new(out).done(&format!("rotate-{}", name.get_name()))?;
        Ok(Answer::Yes)
    }

    /// Makes the node trust these CAs, and its API server the tokens of these keys.
    fn trust(&self, authorities: &str, token_keys: &str) -> cli::Result<()> {
        let node = self.node;
        node.write(&node.pki_path("ca.crt"), authorities.as_bytes(), 0o644)?;
        if node.api_server.is_some() {
            node.write(&node.pki_path("sa.pub"), token_keys.as_bytes(), 0o600)?;
        }

        for path in KUBECONFIGS {
            if let Some(kubeconfig) = node.read(path)? {
                node.write(
                    path,
                    with_authorities(&String::from_utf8_lossy(&kubeconfig), authorities).as_bytes(),
                    0o600,
                )?;
            }
        }
        Ok(())
    }

    /// Writes the certificates that a control plane is to trust in place of each of its other CAs.
    fn trust_others(&self, certificates: impl Fn(&Authority) -> String) -> cli::Result<()> {
        for authority in &self.keys.other_authorities {
            let path = self.node.pki_path(&format!("{}.crt", authority.name));
            self.node.write(&path, certificates(authority).as_bytes(), 0o644)?;
        }
        Ok(())
    }

    fn sign(&self, authorities: &str, token_keys: &str, kubeadm: &Path) -> cli::Result<()> {
        let node = self.node;
        let keys = &self.keys;
        if keys.private_ca_key.is_empty() {
            return Err(Error::invalid(format!("reading {KEYS_FILE}"), "it has no private keys"));
        }

        // kubeadm signs with the first certificate of ca.crt.
        self.trust(authorities, token_keys)?;
        node.write(&node.pki_path("ca.key"), keys.private_ca_key.as_bytes(), 0o600)?;
        node.write(&node.pki_path("sa.key"), keys.private_token_key.as_bytes(), 0o600)?;
        self.set_signer(Some(&keys.ca))?;

        self.trust_others(|ca| both(&ca.certificate, &ca.old_certificates))?;
        let mut names = vec!["ca"];
        for authority in &keys.other_authorities {
            node.write(
                &node.pki_path(&format!("{}.key", authority.name)),
                authority.private_key.as_bytes(),
                0o600,
            )?;
            names.push(&authority.name);
        }

        let issuer = Issuer::new(node, kubeadm)?;
        let options = issuer.renewal_options();
        for due in certificates::issued_by(node, &names)? {
            issuer.renew(&due, options)?;
            // kubeadm leaves only that certificate in a kubeconfig.
            self.trust(authorities, token_keys)?;
        }
        Ok(())
    }

    /// Gives the controller manager a file of its own with this certificate, or else ca.crt again.
    fn set_signer(&self, certificate: Option<&str>) -> cli::Result<()> {
        let node = self.node;
        let pod = StaticPod::ControllerManager;
        let [own, usual] =
            [SIGNER_FILE, "ca.crt"].map(|name| format!("{SIGNER_FLAG}={}", node.pki_path(name)));
        if let Some(certificate) = certificate {
            node.write(&node.pki_path(SIGNER_FILE), certificate.as_bytes(), 0o644)?;
        }

        let (from, to) = if certificate.is_some() { (usual, own) } else { (own, usual) };
        // An interrupted restart has left the manifest under its other name.
        for path in [pod.manifest_path(), pod.stopped_path()] {
            let manifest = String::from_utf8_lossy(&node.read(&path)?.unwrap_or_default()).into_owned();
            if manifest.contains(&from) {
                node.write(&path, manifest.replace(&from, &to).as_bytes(), 0o600)?;
            }
        }
        Ok(())
    }

    fn restart(&self, deadline: Instant) -> cli::Result<()> {
        let node = self.node;
        if node.api_server.is_some() && [Phase::Trust, Phase::Sign, Phase::Distrust].contains(&self.phase) {
            // etcd reads its CAs only when it starts.
            let mut pods = RESTARTED_PODS.to_vec();
            if self.keys.other_authorities.iter().any(|authority| authority.name == ETCD_CA) {
                pods.push(StaticPod::Etcd);
            }

            node.pods().stop(&pods, deadline).context("stopping the static pods")?;
            if self.phase == Phase::Distrust {
                self.set_signer(None)?;
                node.remove(&node.pki_path(SIGNER_FILE))?;
            }
            node.pods().start(&pods, deadline).context("starting the static pods")?;
        }

        if self.phase != Phase::Sign {
            // At its start, the kubelet also requests a new token for each pod.
            restart_kubelet(deadline).context("restarting the kubelet")?;
        }

        node.restart_agents();
        let local_api = node
            .api_server
            .as_ref()
            .and_then(Manifest::api_address)
            .map(|address| format!("https://{address}"));
        poll(deadline, || verify::check_login(node, KUBELET_CONF, local_api.as_deref()))?;
        if self.phase == Phase::Kubelet {
            poll(deadline, || kubelet::check_serving_certificate(node))?;
        }

        if [Phase::Pods, Phase::Kubelet].contains(&self.phase) {
            rotation_objects::restart_daemon_pods(node, deadline)?;
        }
        Ok(())
    }
}

fn both(first: &str, second: &str) -> String {
    format!("{}\n{second}", first.trim_end())
}

fn first_certificate(pem: &str) -> &str {
    pem.split_inclusive("-----END CERTIFICATE-----\n").next().unwrap_or(pem)
}

/// Returns a kubeconfig with these CAs in place of those that it embeds.
pub(crate) fn with_authorities(kubeconfig: &str, authorities: &str) -> String {
    const FIELD: &str = "certificate-authority-data:";
    let edit = |line: &str| match line.split_once(FIELD) {
        Some((indent, _)) => format!("{indent}{FIELD} {}\n", BASE64.encode(authorities.as_bytes())),
        None => format!("{line}\n"),
    };
    kubeconfig.lines().map(edit).collect()
}
