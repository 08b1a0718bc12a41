//! Compares a node that has joined with the documents.
//!
//! kubeadm reads its configuration once, so later changes never reach a node. [`Desired`] turns the
//! documents into flat settings, one map for each [`Source`]. `observed` reads the same settings from
//! the node's files and from the API. `compare` makes findings of the differences.
//!
//! Each init or join leaves a `record` of both. It tells a setting that was removed from the documents
//! from a default of kubeadm, and stands in for sources that cannot be read. Nodes without a record
//! are compared with the table in `defaults`.

mod compare;
mod defaults;
mod desired;
mod observed;
mod record;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use desired::Desired;
pub use observed::Access;
pub use settings::environment_flags;

/// Values by the name of the setting.
type Settings = BTreeMap<String, String>;

/// A place where settings take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Source {
    Version,
    Membership,
    ApiServer,
    ControllerManager,
    Scheduler,
    Etcd,
    Certificates,
    KubeletFlags,
    KubeletConfig,
    KubeProxy,
    /// The part of the `ClusterConfiguration` that no file of a node shows.
    ClusterConfig,
    /// The cluster's own copy of the other part, which `kubeadm join` and `kubeadm upgrade` read.
    UploadedConfig,
    Node,
    /// Options that leave no readable trace.
    Options,
}

impl Source {
    const STATIC_PODS: [Self; 4] = [Self::ApiServer, Self::ControllerManager, Self::Scheduler, Self::Etcd];

    /// The name of the check; for a static pod also that of its manifest and container.
    fn check(self) -> &'static str {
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

    /// The file that holds the settings, if there is a single one.
    fn file(self) -> Option<String> {
        match self {
            Self::KubeletFlags => Some("/var/lib/kubelet/kubeadm-flags.env".into()),
            Self::KubeletConfig => Some("/var/lib/kubelet/config.yaml".into()),
            _ if Self::STATIC_PODS.contains(&self) => {
                Some(format!("{}/{}.yaml", crate::site::MANIFESTS, self.check()))
            }
            _ => None,
        }
    }

    fn is_in_api(self) -> bool {
        matches!(self, Self::KubeProxy | Self::ClusterConfig | Self::UploadedConfig | Self::Node)
    }
}

/// The desired settings of one source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Section {
    /// Settings that the documents specify.
    explicit: Settings,
    /// Settings that kubeadm derives or defaults.
    implied: Settings,
}
