//! The versions of kubeadm's configuration format, and how each one lists the flags of a component.

use platform::{Flags, Host, PROFILING, Platform, TOKEN_EXTENSION};
use serde_json::{Value, json};

use crate::Result;
use crate::error::invalid;

/// The `apiVersion` of kubeadm's configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ApiVersion {
    /// Supported by kubeadm 1.22 to 1.36.
    V1Beta3,
    /// Supported by kubeadm 1.31 and later.
    #[default]
    V1Beta4,
}

impl ApiVersion {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::V1Beta3 => "kubeadm.k8s.io/v1beta3",
            Self::V1Beta4 => "kubeadm.k8s.io/v1beta4",
        }
    }

    /// Fails if the kubeadm of the host's Kubernetes version does not read this format.
    pub(crate) fn check_supported(self, platform: &Platform, host: &Host) -> Result<()> {
        let (major, minor) = platform.kubernetes_version(host);
        match self {
            Self::V1Beta3 if minor >= 37 => invalid(format!(
                "kubeadm {major}.{minor} no longer reads v1beta3: use --config-version v1beta4"
            )),
            Self::V1Beta4 if minor < 31 => invalid(format!(
                "kubeadm {major}.{minor} does not read v1beta4: use --config-version v1beta3"
            )),
            _ => Ok(()),
        }
    }

    /// Encodes a component's `extraArgs`: a list since v1beta4, a map before.
    pub(crate) fn extra_args(self, arguments: &[(&str, String)]) -> Value {
        let arguments = arguments.iter();
        match self {
            Self::V1Beta3 => arguments.map(|(name, value)| (*name, value.as_str())).collect(),
            Self::V1Beta4 => arguments.map(|(name, value)| json!({"name": name, "value": value})).collect(),
        }
    }
}

/// Lists a component's flags for [`ApiVersion::extra_args`].
pub(crate) fn flag_list(flags: &Flags) -> Vec<(&str, String)> {
    flags
        .iter()
        .filter(|(name, value)| !is_omitted(name, value))
        .map(|(name, value)| (name.as_str(), value.clone()))
        .collect()
}

/// Whether a flag is left out. `true` is the default of these flags in Kubernetes, so with that value a document keeps
/// a cluster that runs without them as it is.
fn is_omitted(name: &str, value: &str) -> bool {
    [PROFILING, TOKEN_EXTENSION].contains(&name) && value == "true"
}
