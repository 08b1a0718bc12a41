//! Finds what an upload of the documents would remove from the `ConfigMaps` of kubeadm and the kubelet.

use serde_json::Value;

use super::defaults::{is_default, is_incidental};
use super::observed::ObservedSettings;
use super::settings::{
    ADDON_PREFIX, UPLOADED_KUBELET_PREFIX, flatten, is_equivalent, is_zero, uploaded_kubelet_settings,
};
use super::{DesiredSettings, Difference, InspectionScope, Settings, Source};
use crate::{NodeChecker, NodeRoot, Result};

/// Values that kubeadm fills in.
const UPLOADED_DEFAULTS: [(&str, &str); 4] = [
    ("encryptionAlgorithm", "RSA-2048"),
    ("etcd.local.dataDir", "/var/lib/etcd"),
    ("imageRepository", "registry.k8s.io"),
    ("kubelet-config resolvConf", "/run/systemd/resolve/resolv.conf"),
];

/// Returns the names for new certificates of etcd in a `ClusterConfiguration`.
pub(super) fn etcd_names(cluster: &Value) -> Settings {
    flatten(cluster)
        .into_iter()
        .filter(|(path, _)| path.starts_with("etcd.") && path.ends_with("SANs"))
        .collect()
}

impl DesiredSettings {
    /// Returns the uploaded settings that count as no drift, but that the next upload replaces.
    ///
    /// # Errors
    /// Fails if one of the node's files cannot be read or parsed.
    pub fn lost_by_upload(
        &self,
        checker: &NodeChecker,
        node: &NodeRoot,
        scope: InspectionScope,
    ) -> Result<Vec<Difference>> {
        let mut observed = ObservedSettings::read(checker, node, self, scope)?;
        let mut kept: Settings = UPLOADED_DEFAULTS.map(|(name, value)| (name.into(), value.into())).into();
        kept.extend(uploaded_kubelet_settings(&self.sections[&Source::KubeletConfig].implied));
        kept.extend(self.documents().iter().flat_map(etcd_names));

        let Some(uploaded) = self.sections.get(&Source::UploadedConfig) else { return Ok(Vec::new()) };
        kept.extend(uploaded.implied.clone());
        let mut current = observed.sections.remove(&Source::UploadedConfig).unwrap_or_default();
        current.retain(|name, _| !uploaded.explicit.contains_key(name));

        let mut lost = lost_settings(current, &kept);
        if scope.is_live() {
            self.drop_kubeadm_defaults(node, Source::UploadedConfig, &mut lost);
        }
        Ok(lost)
    }
}

fn lost_settings(current: Settings, kept: &Settings) -> Vec<Difference> {
    let is_lost = |(name, value): &(String, String)| match kept.get(name) {
        Some(kept) => !is_equivalent(kept, value),
        None if name.starts_with(UPLOADED_KUBELET_PREFIX) => {
            !is_zero(value) && !is_default(Source::UploadedConfig, name, value)
        }
        None => !name.starts_with(ADDON_PREFIX) && is_incidental(Source::UploadedConfig, name, value),
    };

    let difference = |(name, value): (String, String)| Difference {
        expected_value: kept.get(&name).cloned(),
        name,
        current_value: Some(value),
        is_certain: true,
        is_manual: true,
    };
    current.into_iter().filter(is_lost).map(difference).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_and_changed_settings_are_lost_but_unset_ones_are_not() {
        let settings = |text: &str| -> Settings {
            text.split(", ")
                .filter_map(|pair| pair.split_once('='))
                .map(|(name, value)| (name.into(), value.into()))
                .collect()
        };
        let kept = settings("apiServer name cp1=present, kubelet-config clusterDNS=10.96.0.10");
        let current = settings(
            "apiServer name cp1=present, apiServer name k.lan=present, addon coredns image tag=1, etcd.local.imageTag=3, \
             kubelet-config clusterDNS=10.0.0.2, kubelet-config syncFrequency=0s, kubelet-config serializeImagePulls=false",
        );
        let names: Vec<_> = lost_settings(current, &kept).into_iter().map(|lost| lost.name).collect();

        assert_eq!(
            names,
            [
                "apiServer name k.lan",
                "etcd.local.imageTag",
                "kubelet-config clusterDNS",
                "kubelet-config serializeImagePulls"
            ]
        );
    }
}
