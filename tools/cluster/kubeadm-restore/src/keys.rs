//! Restores the keys and the API server's other files.

use std::path::Path;
use std::time::Instant;

use archive::backup::{Archive, NodeFile};
use cli::{Context, Error};
use cluster_records::{AppliedDirectory, AppliedDocument, zabbix};
use kubeadm::OfflineConfig;
use kubeadm::backup::ENCRYPTION_FLAG;
use kubeadm::static_pod::StaticPod;
use kubeadm_node::Node;
use records::host_files::RESTORE_DIR;
use serde_json::json;

const CA_NAMES: [&str; 3] = ["ca", "front-proxy-ca", "etcd/ca"];
/// The certificates that each control plane has for itself: their base names, and their phases in kubeadm.
const OWN_CERTIFICATES: [(&str, &str); 7] = [
    ("apiserver", "apiserver"),
    ("apiserver-kubelet-client", "apiserver-kubelet-client"),
    ("apiserver-etcd-client", "apiserver-etcd-client"),
    ("front-proxy-client", "front-proxy-client"),
    ("etcd/server", "etcd-server"),
    ("etcd/peer", "etcd-peer"),
    ("etcd/healthcheck-client", "etcd-healthcheck-client"),
];

/// Returns the files that have to be written, with their new content.
pub(crate) fn files_to_restore(node: &Node, archive: &Archive) -> cli::Result<Vec<NodeFile>> {
    let metadata = &archive.metadata;
    let directory = certificates_dir(node, archive);
    let encryption_path = node.api_server.as_ref().and_then(|api| api.flag_file(ENCRYPTION_FLAG));
    let mut restored = Vec::new();
    for file in &archive.files {
        let name = file.path.strip_prefix(&metadata.certificates_dir).and_then(|name| name.strip_prefix('/'));
        let is_encryption = metadata.encryption_config.as_ref() == Some(&file.path);
        let path = match (name, &encryption_path) {
            (_, Some(path)) if is_encryption => path.clone(),
            (Some(name), _) => format!("{directory}/{name}"),
            (None, _) => file.path.clone(),
        };
        let current = node.read(&path)?.unwrap_or_default();
        let is_needed = if current == file.content {
            false
        } else {
            match name.and_then(|name| name.rsplit_once('.')) {
                _ if is_encryption => true,
                // The hosts' settings do not go back with the data.
                _ if path == AppliedDocument::PATH || path == AppliedDirectory::PATH => current.is_empty(),
                _ if path == zabbix::Secrets::PATH || path == zabbix::DUMP_PATH => current.is_empty(),
                Some(("sa", "key" | "pub")) => true,
                // A CA that is intact stays: it may have been extended since the backup.
                Some((base, "crt")) if CA_NAMES.contains(&base) => {
                    pki::x509::parse_certificates(&current).is_err()
                }
                Some((base, "key")) if CA_NAMES.contains(&base) => {
                    let certificate = node.read(&format!("{directory}/{base}.crt"))?.unwrap_or_default();
                    let is_intact = pki::x509::parse_certificates(&certificate).is_ok();
                    !is_intact
                        || (!is_key_of(&current, &certificate) && is_key_of(&file.content, &certificate))
                }
                Some((base, _)) if OWN_CERTIFICATES.iter().any(|(own, _)| *own == base) => false,
                _ => current.is_empty() && is_read_by_api_server(node, &path),
            }
        };
        if is_needed {
            restored.push(NodeFile { path, ..file.clone() });
        }
    }

    if let (None, Some(path)) = (&metadata.encryption_config, encryption_path) {
        let content =
            with_identity_provider(&String::from_utf8_lossy(&node.read(&path)?.unwrap_or_default()));
        restored.extend(content.map(|content| NodeFile { path, mode: 0o600, content: content.into_bytes() }));
    }
    Ok(restored)
}

/// Writes a file, after saving the one that it replaces below `saved_dir`.
pub(crate) fn restore_file(node: &Node, file: &NodeFile, saved_dir: &str) -> cli::Result<()> {
    if let Some(current) = node.read(&file.path)? {
        node.write(&format!("{saved_dir}{}", file.path), &current, 0o600)?;
    }
    node.write(&file.path, &file.content, file.mode)
}

/// Returns the paths, without ending, and kubeadm's phases of the node's own certificates that are missing or
/// damaged. On a host that is not set up, `kubeadm init` issues them later.
pub(crate) fn missing_certificates(
    node: &Node,
    archive: &Archive,
) -> cli::Result<Vec<(String, &'static str)>> {
    let directory = certificates_dir(node, archive);
    let mut missing = Vec::new();
    if node.has_static_pods() {
        for (base, phase) in OWN_CERTIFICATES {
            let read =
                |ending| node.read(&format!("{directory}/{base}.{ending}")).map(Option::unwrap_or_default);
            let key = read("key")?;
            let certificate = read("crt")?;
            // A key of an unknown type is no reason to replace a certificate.
            let is_unknown_key = !key.is_empty()
                && pki::x509::public_key(&key).is_err()
                && pki::x509::parse_certificates(&certificate).is_ok();
            if !is_key_of(&key, &certificate) && !is_unknown_key {
                missing.push((format!("{directory}/{base}"), phase));
            }
        }
    }

    Ok(missing)
}

/// Has kubeadm issue a certificate. The API server's gets the names that the backup's has.
pub(crate) fn issue_certificate(
    node: &Node,
    archive: &Archive,
    (path, phase): (&str, &str),
    kubeadm: &Path,
    deadline: Instant,
) -> cli::Result<()> {
    let saved = archive.file(&format!("{}/apiserver.crt", archive.metadata.certificates_dir));
    let saved = saved.and_then(|file| pki::x509::parse_certificates(&file.content).ok()?.into_iter().next());
    let node_name = node.etcd.as_ref().and_then(|etcd| etcd.flag("--name")).unwrap_or(&node.host.name);
    let config = OfflineConfig { node_name, api_certificate: saved.as_ref() }.render(&node.root);
    let config_path = format!("{RESTORE_DIR}/kubeadm.yaml");
    node.write(&config_path, config.context("configuring kubeadm")?.as_bytes(), 0o600)?;
    for ending in ["crt", "key"] {
        node.remove(&format!("{path}.{ending}"))?;
    }

    let args = ["init", "phase", "certs", phase, "--config", &config_path];
    let invocation = node.kubeadm(kubeadm, &args, deadline.saturating_duration_since(Instant::now()));
    invocation.run().map(drop).context(format!("running {}", invocation.command_line()))
}

/// Returns the file of the backup's encryption keys if the node's API server has no flag for any.
pub(crate) fn missing_encryption_flag<'a>(node: &Node, archive: &'a Archive) -> Option<&'a str> {
    let has_flag = node.api_server.as_ref()?.flag_file(ENCRYPTION_FLAG).is_some();
    if has_flag { None } else { archive.metadata.encryption_config.as_deref() }
}

/// Writes the API server's manifest with the flag for these keys, which starts the pod.
pub(crate) fn add_encryption_flag(node: &Node, keys_path: &str) -> cli::Result<()> {
    let path = StaticPod::ApiServer.manifest_path();
    let manifest = node.pods().manifest_text(StaticPod::ApiServer).context("reading the static pods")?;
    let edited = with_flag(&manifest, &format!("{ENCRYPTION_FLAG}={keys_path}")).ok_or_else(|| {
        Error::invalid(format!("editing {path}"), "it is not laid out as kubeadm writes it")
            .hint(format!("add {ENCRYPTION_FLAG}={keys_path} to its command"))
    })?;
    node.write(&path, edited.as_bytes(), 0o600)
}

/// Returns whether a path is the certificate or key of a CA.
pub(crate) fn is_ca_file(path: &str) -> bool {
    let base = path.strip_suffix(".crt").or_else(|| path.strip_suffix(".key"));
    base.is_some_and(|base| CA_NAMES.iter().any(|name| Path::new(base).ends_with(name)))
}

fn certificates_dir<'a>(node: &'a Node, archive: &'a Archive) -> &'a str {
    if node.has_static_pods() { &node.certificates_dir } else { &archive.metadata.certificates_dir }
}

fn is_key_of(key: &[u8], certificate: &[u8]) -> bool {
    let chain = pki::x509::parse_certificates(certificate).unwrap_or_default();
    pki::x509::public_key(key).is_ok_and(|key| chain.iter().any(|certificate| certificate.public_key == key))
}

/// Without a manifest, any file may be needed.
fn is_read_by_api_server(node: &Node, path: &str) -> bool {
    node.api_server.as_ref().is_none_or(|api| {
        let is_document_file = Path::new(path).starts_with(platform::ApiServer::FILES_DIR);
        (is_document_file && api.host_path(path).is_some())
            || api.args().any(|arg| {
                api.host_path(arg.split_once('=').map_or(arg, |(_, value)| value)).as_deref() == Some(path)
            })
    })
}

/// Lets an encryption configuration read the plain objects of a backup from before encryption; `None` if it can
/// already. Leading comments stay.
fn with_identity_provider(config: &str) -> Option<String> {
    let mut document = yaml::parse(config).ok()?.value.to_json();
    let entries = document.get_mut("resources")?.as_array_mut()?;
    let mut has_changed = false;
    for providers in entries.iter_mut().filter_map(|entry| entry.get_mut("providers")?.as_array_mut()) {
        if !providers.iter().any(|provider| provider.get("identity").is_some()) {
            providers.push(json!({"identity": {}}));
            has_changed = true;
        }
    }

    let comments: String = config.split_inclusive('\n').take_while(|line| line.starts_with('#')).collect();
    // The API server reads a file that starts with a brace as JSON, and any other as YAML, of which JSON is a part.
    if has_changed { Some(format!("{comments}{document:#}\n")) } else { None }
}

fn with_flag(manifest: &str, flag: &str) -> Option<String> {
    let program_line = manifest.lines().find(|line| line.trim() == "- kube-apiserver")?;
    let item_start = program_line.strip_suffix("kube-apiserver")?;
    let line = format!("\n{program_line}\n");
    if !manifest.contains(&line) {
        return None;
    }
    Some(manifest.replacen(&line, &format!("{line}{item_start}{}\n", json!(flag)), 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_is_added_last_and_once() {
        let config = "# note\nresources:\n- resources: [secrets]\n  providers:\n  - secretbox: {keys: []}\n";
        let edited = with_identity_provider(config).unwrap();
        assert!(edited.starts_with("# note\n{"));
        let providers = &yaml::parse(&edited).unwrap().value.to_json()["resources"][0]["providers"];
        assert_eq!(*providers, json!([{"secretbox": {"keys": []}}, {"identity": {}}]));
        assert_eq!(with_identity_provider(&edited), None);
    }

    #[test]
    fn the_flag_follows_the_program_as_text() {
        let manifest = "  - command:\n    - kube-apiserver\n    - --v=2\n    name: kube-apiserver\n";
        let expected = "  - command:\n    - kube-apiserver\n    - \"--a=/b #c\"\n    - --v=2\n    name: kube-apiserver\n";
        assert_eq!(with_flag(manifest, "--a=/b #c").as_deref(), Some(expected));
        assert_eq!(with_flag("command: [kube-apiserver]\n", "--a"), None);
    }
}
