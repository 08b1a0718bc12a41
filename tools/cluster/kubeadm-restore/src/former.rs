//! The way back from an upgrade: the manifests that this node had at the version of the backup.
//!
//! A backup has none, because each control plane has its own. kubeadm and kubeadm-upgrade keep those that they replace.

use cli::Context;
use kubeadm::static_pod::{Manifest, StaticPod};
use kubeadm_node::Node;
use records::host_files::UPGRADE_PROGRESS;

use crate::backup::Backup;
use crate::guard::minor_version;

const BACKUPS_DIR: &str = "/etc/kubernetes/tmp";
const BACKUP_PREFIX: &str = "kubeadm-backup-manifests";
const CONTEXT: &str = "looking for the former manifests";

/// The manifests that a restore puts back. There are none unless the document has the version of the backup.
#[derive(Debug, Default)]
pub(crate) struct FormerManifests {
    pub(crate) found: Vec<(StaticPod, String)>,
    /// The pods of a newer minor version that have no former manifest.
    pub(crate) missing: Vec<StaticPod>,
    /// Whether the node's packages have to follow.
    pub(crate) needs_downgrade: bool,
}

impl FormerManifests {
    /// Finds the manifests, and makes `node` describe those of etcd and the API server.
    pub(crate) fn adopt(node: &mut Node, backup: &Backup) -> cli::Result<Self> {
        let mut former = Self::default();
        let Some(metadata) = backup.metadata() else { return Ok(former) };
        let version = format!("v{}", node.platform.cluster.kubernetes.replace('+', "_"));
        if metadata.api_server_image.as_deref().and_then(tag) != Some(&version) {
            return Ok(former);
        }

        for pod in node.installed_pods.clone() {
            let wanted =
                if pod == StaticPod::Etcd { &metadata.etcd_image } else { &metadata.api_server_image };
            let current = node.pods().manifest(pod).context(CONTEXT)?;
            let Some((current, wanted)) = current.as_ref().and_then(Manifest::image).zip(wanted.as_deref())
            else {
                continue;
            };

            let is_newer = minor_version(current) > minor_version(wanted);
            // Another patch of etcd may be a setting, and reads the same data.
            if tag(current) == tag(wanted) || (pod == StaticPod::Etcd && !is_newer) {
                continue;
            }

            match find(node, pod, wanted)? {
                Some((text, manifest)) => {
                    former.found.push((pod, text));
                    match pod {
                        StaticPod::Etcd => node.etcd = Some(manifest),
                        StaticPod::ApiServer => node.api_server = Some(manifest),
                        _ => {}
                    }
                }
                None if is_newer && pod != StaticPod::Etcd => former.missing.push(pod),
                None => {}
            }
        }

        let installed = node.root.versions(node.is_live).context("reading the node's versions")?;
        let wanted = node.host.kubernetes.as_ref().unwrap_or(&node.platform.cluster.kubernetes);
        former.needs_downgrade = !former.found.is_empty()
            || node.root.path(UPGRADE_PROGRESS).exists()
            || installed.iter().any(|own| own.component == "kubelet" && own.version != *wanted);
        former.needs_downgrade &= node.has_static_pods();
        Ok(former)
    }

    /// Replaces the manifests of the stopped pods, after saving them below `saved_dir`.
    pub(crate) fn restore(&self, node: &Node, saved_dir: &str) -> cli::Result<()> {
        for (pod, manifest) in &self.found {
            let current = node.pods().manifest_text(*pod).context("reading the static pods")?;
            node.write(&format!("{saved_dir}{}", pod.manifest_path()), current.as_bytes(), 0o600)?;
            node.write(&pod.stopped_path(), manifest.as_bytes(), 0o600)?;
        }
        Ok(())
    }
}

/// Returns the last replaced manifest that has the tag of `image`. The directories' names end with the time.
fn find(node: &Node, pod: StaticPod, image: &str) -> cli::Result<Option<(String, Manifest)>> {
    let names = node.root.list_directory(BACKUPS_DIR).context(CONTEXT)?;
    for name in names.iter().rev().filter(|name| name.starts_with(BACKUP_PREFIX)) {
        let path = format!("{BACKUPS_DIR}/{name}/{}.yaml", pod.name());
        let Ok(Some(document)) = node.root.read_yaml(&path) else { continue };
        let manifest = Manifest::new(pod, document);
        if manifest.image().and_then(tag) == tag(image) {
            return Ok(node.root.read_text(&path).context(CONTEXT)?.map(|text| (text, manifest)));
        }
    }
    Ok(None)
}

pub(crate) fn tag(image: &str) -> Option<&str> {
    Some(image.split('@').next()?.rsplit('/').next()?.split_once(':')?.1)
}
