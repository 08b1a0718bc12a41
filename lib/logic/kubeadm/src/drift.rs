//! Detects configuration drift: differences between a joined node and the documents.
//!
//! kubeadm reads its configuration once, so later changes do not reach a node by themselves. [`DesiredSettings`] turns the
//! documents into flat settings, one map for each [`Source`]. `observed` reads the same settings from the
//! node's files and from the API. `compare` reports the differences as findings.
//!
//! Each init, join and reconfiguration stores a `baseline` of the desired and observed settings. The baseline distinguishes a
//! setting that was removed from the documents from a default of kubeadm, and replaces sources that cannot be
//! read. The tables in `defaults` predict the other settings. On a running node, the `installed` kubeadm overrules them.
//!
//! Before kubeadm writes a file or an add-on again, `upgrade` and `addons` compare it whole, with `fields`.

mod addons;
mod baseline;
mod compare;
mod defaults;
mod desired;
#[cfg(test)]
mod edit_tests;
mod fields;
mod installed;
mod observed;
mod settings;
#[cfg(test)]
mod tests;
mod upgrade;
mod upload;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use addons::Addon;
pub use compare::Difference;
pub use desired::DesiredSettings;
pub use fields::Edit;
pub use observed::{ConnectApi, GetObject, InspectionScope};
pub use settings::environment_flags;
pub use upgrade::{KUBELET_INSTANCE_CONFIG, Rewrite};

/// The settings of one file or component as flat strings, keyed by name, such as `--secure-port`.
pub type Settings = BTreeMap<String, String>;

/// A file, component or API object in which settings take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// The versions of the kubelet and the static pods.
    Version,
    /// The cluster's endpoint and CA, and the node's name.
    Membership,
    /// The manifest of the API server, and the files that it names.
    ApiServer,
    /// The manifest of the controller manager.
    ControllerManager,
    /// The manifest of the scheduler.
    Scheduler,
    /// The manifest of etcd.
    Etcd,
    /// The names and key types of the serving certificates.
    Certificates,
    /// The kubelet's environment file.
    KubeletFlags,
    /// The kubelet's configuration file.
    KubeletConfig,
    /// kube-proxy's `ConfigMap`.
    KubeProxy,
    /// The part of the `ClusterConfiguration` that is not reflected in a node's files.
    ClusterConfig,
    /// The rest of the `ClusterConfiguration`, and the kubelets' configuration, as uploaded to the cluster:
    /// `kubeadm join` and `kubeadm upgrade` read these copies. Also the images of the add-ons.
    UploadedConfig,
    /// The taints and labels of the Node object.
    Node,
    /// Options whose effect cannot be read back from the node.
    Options,
}

impl Source {
    /// The sources that are manifests of static pods.
    pub const STATIC_PODS: [Self; 4] =
        [Self::ApiServer, Self::ControllerManager, Self::Scheduler, Self::Etcd];

    /// Returns the name of the check. For a static pod it is also the name of the manifest and container.
    pub fn check_name(self) -> &'static str {
        match self {
            Self::Version => "kubernetes-version",
            Self::Membership => "membership",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Etcd => "etcd",
            Self::Certificates => "certificates",
            Self::KubeletFlags => "kubelet-flags",
            Self::KubeletConfig => "kubelet-config",
            Self::KubeProxy => "kube-proxy",
            Self::ClusterConfig | Self::UploadedConfig => "kubeadm-config",
            Self::Node => "node",
            Self::Options => "options",
        }
    }

    /// Returns the file that holds the settings, if there is a single one.
    pub fn file(self) -> Option<String> {
        match self {
            Self::KubeletFlags => Some("/var/lib/kubelet/kubeadm-flags.env".into()),
            Self::KubeletConfig => Some("/var/lib/kubelet/config.yaml".into()),
            _ if Self::STATIC_PODS.contains(&self) => {
                Some(format!("{}/{}.yaml", crate::node_root::MANIFESTS_DIR, self.check_name()))
            }
            _ => None,
        }
    }

    /// Returns whether the settings are in an API object.
    pub fn is_in_api(self) -> bool {
        matches!(self, Self::KubeProxy | Self::ClusterConfig | Self::UploadedConfig | Self::Node)
    }
}

/// The desired settings of one source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct SourceSettings {
    /// Settings that the documents specify.
    explicit: Settings,
    /// Settings that kubeadm derives or defaults.
    implied: Settings,
}
