//! The checks that precede any change.

use std::time::SystemTime;

use archive::backup::Metadata;
use cli::Context;
use kubeadm::backup::ENCRYPTION_FLAG;
use kubeadm::encryption::ENCRYPTION_CONFIG;
use kubeadm::static_pod::{Manifest, StaticPod};
use kubeadm_node::Node;
use pki::x509::CertificateSource;
use records::{Finding, Rule, Severity, Status};

use crate::agreement::Restore;
use crate::backup::Backup;
use crate::former::{self, FormerManifests};

const PEM_LINE_BYTES: usize = 64;

const fn rule(check: &'static str, why: &'static str, fix: &'static str) -> Rule {
    Rule::new("kubeadm-restore", check, Severity::Critical, why).fix(fix)
}

const HEALTHY: Rule = rule(
    "healthy",
    "etcd has a quorum: a restore would discard every change since the backup",
    "for one lost member use node-replace; to go back to the backup, add --force",
);
const OTHER_CLUSTER: Rule = rule(
    "other-cluster",
    "the backup is not from this cluster",
    "choose another backup; if this cluster was built in the place of a lost one, reset its nodes first",
);
const LEFT_OUT: Rule = rule(
    "left-out",
    "etcd runs on a control plane that is not restored, and would keep the old cluster alive",
    "restore it too, or run `kubeadm reset` on it",
);
const NO_ETCD: Rule = rule(
    "layout",
    "this control plane lacks the manifest of etcd or of the API server",
    "put it back, or run `kubeadm reset` here; for an external etcd, follow the notes of etcd-check(1)",
);
const WAL_DIR: Rule = rule(
    "layout",
    "etcd keeps its log outside its data directory",
    "follow the notes of etcd-check(1), and add --wal-dir",
);
const LEFTOVERS: Rule =
    rule("layout", "this host has kubeadm's kubeconfigs, but no static pods", "run `kubeadm reset` here");
const VERSION: Rule = rule(
    "version",
    "the backup is from a newer minor version, whose data this node may not read",
    "choose an older backup, or reset all control planes and set cluster.kubernetes to the backup's version",
);
const NO_FORMER: Rule = rule(
    "version",
    "the document has the backup's version, but /etc/kubernetes/tmp has no manifest of that version",
    "run `kubeadm reset` here, and cluster-up joins it again; or set cluster.kubernetes to the version that runs",
);
const EXPIRED: Rule = rule(
    "certificate",
    "this certificate has expired, so the control plane would not start",
    "run `kubeadm certs renew all` here",
);
const NO_KEYS: Rule = rule(
    "keys",
    "this host lacks the cluster's CA, and the backup has no keys or is of an external etcd",
    "choose a backup of `etcd-check backup`, or copy /etc/kubernetes/pki from another control plane",
);
const UNMOUNTED_KEYS: Rule = rule(
    "keys",
    "the backup is encrypted with the keys in this file, which the API server does not mount",
    "add a hostPath volume for it to the API server's manifest",
);
const UNENCRYPTED: Rule = rule(
    "keys",
    "the backup is from before cluster.encryption, and a new control plane could not read its Secrets",
    "write `encryption: off` in cluster until it runs again",
);
const ENCRYPTED: Rule = rule(
    "keys",
    "the backup is encrypted, and the document would give a new control plane no key for its Secrets",
    "remove `encryption: off`; `etcd-check applied BACKUP` prints the document of the backup",
);

/// Returns the findings that forbid the restore on this host.
pub(crate) fn check(
    node: &Node,
    backup: &Backup,
    restore: &Restore,
    former: &FormerManifests,
) -> cli::Result<Vec<Finding>> {
    backup.verify()?;
    let fail = |rule: Rule| rule.finding(&node.host.name, Status::Fail);
    let mut findings: Vec<_> =
        restore.running_outside.iter().map(|host| LEFT_OUT.finding(host, Status::Fail)).collect();
    if restore.is_refused {
        findings.push(fail(HEALTHY));
    }

    findings.extend(check_cluster(node, backup)?);
    findings.extend(
        former.missing.iter().map(|pod| Finding { file: Some(pod.manifest_path()), ..fail(NO_FORMER) }),
    );

    if node.has_static_pods() {
        let data_dir = node.etcd.as_ref().and_then(|etcd| etcd.flag_file("--data-dir"));
        if data_dir.is_none() || node.api_server.is_none() {
            findings.push(fail(NO_ETCD));
        }
        findings.extend(node.etcd.as_ref().and_then(|etcd| etcd.flag("--wal-dir")).map(|_| fail(WAL_DIR)));
        findings.extend(check_expiry(node)?);
    } else if !node.root.is_reset().context("looking at /etc/kubernetes")? {
        findings.push(fail(LEFTOVERS));
    }

    if let Some(metadata) = backup.metadata() {
        findings.extend(check_versions(node, metadata));
        findings.extend(check_encryption(node, metadata));
    }
    Ok(findings)
}

/// Checks that the backup is of this cluster: by its metadata, or for a plain snapshot by searching it for the CA.
fn check_cluster(node: &Node, backup: &Backup) -> cli::Result<Option<Finding>> {
    let fail = |rule: Rule| rule.finding(&node.host.name, Status::Fail);
    let mut identity = kubeadm::backup::cluster_identity(&node.root).context("reading the cluster's CAs")?;
    if let Some(metadata) =
        backup.metadata().filter(|metadata| node.has_static_pods() || metadata.etcd_data_dir.is_some())
    {
        identity.name.get_or_insert_with(|| node.platform.cluster.name.clone());
        return Ok(identity.difference(&metadata.cluster).map(|fact| Finding {
            why: format!("the backup is not from this cluster: it has another {fact}"),
            current: metadata.cluster.name.clone(),
            want: identity.name.clone(),
            ..fail(OTHER_CLUSTER)
        }));
    }

    if !node.has_static_pods() || identity.ca_pins.is_empty() {
        return Ok(Some(fail(NO_KEYS)));
    }

    // Every namespace has the CA's PEM text in a ConfigMap. The last full line is part of the signature.
    let pem = node.read(&node.pki_path("ca.crt"))?.unwrap_or_default();
    let mut lines = pem.rsplit(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let has_ca =
        lines.find(|line| line.len() >= PEM_LINE_BYTES).map_or(Ok(false), |line| backup.contains(line))?;
    Ok(if has_ca { None } else { Some(fail(OTHER_CLUSTER)) })
}

fn check_expiry(node: &Node) -> cli::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for pod in StaticPod::ALL {
        for path in node.pods().certificate_files(pod).context("reading the static pods")? {
            let content = node.read(&path)?.unwrap_or_default();
            let mut certificates = pki::x509::parse_certificates(&content).unwrap_or_default();
            for entry in
                pki::x509::kubeconfig_certificates(&String::from_utf8_lossy(&content)).unwrap_or_default()
            {
                if let (true, CertificateSource::Embedded(chain)) =
                    (entry.field.starts_with("users"), entry.source)
                {
                    certificates = chain;
                }
            }

            if certificates.first().is_some_and(|leaf| leaf.not_after <= SystemTime::now()) {
                findings.push(Finding { file: Some(path), ..EXPIRED.finding(&node.host.name, Status::Fail) });
            }
        }
    }

    Ok(findings)
}

fn check_versions(node: &Node, metadata: &Metadata) -> Vec<Finding> {
    let version = |manifest: Option<&Manifest>| manifest.and_then(Manifest::image).and_then(minor_version);
    let kubernetes =
        version(node.api_server.as_ref()).unwrap_or_else(|| node.platform.kubernetes_version(&node.host));
    let pairs =
        [(&metadata.etcd_image, version(node.etcd.as_ref())), (&metadata.api_server_image, Some(kubernetes))];
    let check = |(image, own): (&Option<String>, Option<(u32, u32)>)| {
        let (image, own) = image.as_deref().zip(own)?;
        if minor_version(image)? > own {
            let finding = VERSION.finding(&node.host.name, Status::Fail);
            Some(finding.with_current(image).with_expected(format!("{}.{} or older", own.0, own.1)))
        } else {
            None
        }
    };
    pairs.into_iter().filter_map(check).collect()
}

fn check_encryption(node: &Node, metadata: &Metadata) -> Option<Finding> {
    let cluster = &node.platform.cluster;
    // cluster-up holds a default back until the restored cluster runs.
    let is_implied = platform::implied_defaults(&node.document).contains(&platform::SafeDefault::Encryption);
    let rule = match (&node.api_server, &metadata.encryption_config) {
        (Some(api), Some(path))
            if api.flag_file(ENCRYPTION_FLAG).is_none() && api.host_path(path).as_ref() != Some(path) =>
        {
            UNMOUNTED_KEYS
        }
        (None, None) if cluster.encryption.is_some() && !is_implied => UNENCRYPTED,
        // A file of the user's own is named by a flag, perhaps in an extra document.
        (None, Some(path))
            if path == ENCRYPTION_CONFIG
                && cluster.encryption.is_none()
                && !cluster.api_server.flags.contains_key(ENCRYPTION_FLAG.trim_start_matches('-')) =>
        {
            ENCRYPTED
        }
        _ => return None,
    };
    Some(Finding { file: metadata.encryption_config.clone(), ..rule.finding(&node.host.name, Status::Fail) })
}

/// Returns the major and minor version in an image's tag.
pub(crate) fn minor_version(image: &str) -> Option<(u32, u32)> {
    let mut numbers = former::tag(image)?.trim_start_matches('v').split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_version_from_the_tag_only() {
        assert_eq!(minor_version("mirror.test:5000/etcd:3.6.5-0@sha256:00"), Some((3, 6)));
        assert_eq!(minor_version("mirror.test/kube-apiserver:v1.34.3"), Some((1, 34)));
        assert_eq!(minor_version("10.0.0.1:5000/etcd"), None);
    }
}
