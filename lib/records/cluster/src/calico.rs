//! Records of the settings in a Calico manifest.

use serde::{Deserialize, Serialize};

/// One network setting of a Calico manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "calico-setting")]
pub struct CalicoSetting {
    /// Path of the manifest.
    pub file: String,
    /// The setting's line, from 1; null if it is absent.
    pub line: Option<u32>,
    /// The object that contains the setting, such as `DaemonSet kube-system/calico-node`.
    pub object: String,
    /// The environment variable, or the path in the object.
    pub field: String,
    /// The kind of setting: `cidr`, `network` (flannel's), `encap`, `block-size`, `autodetect`, `mtu`,
    /// `backend`.
    pub setting: String,
    /// `ipv4` or `ipv6`; null if the setting applies to both.
    pub family: Option<String>,
    /// Whether the setting is active, commented out or absent.
    pub state: CalicoState,
    /// The value in the manifest, with encapsulation and autodetection in the platform document's terms; null
    /// if there is none, or it is defined elsewhere.
    pub value: Option<String>,
    /// The value that Calico uses: `value` if the setting is active, else the default; null if it depends on
    /// the cluster.
    pub effective: Option<String>,
}

/// The state of a setting in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum CalicoState {
    /// The setting takes effect.
    Active,
    /// The setting is commented out.
    Commented,
    /// Either the name or the value, but not both, is commented out or missing.
    Half,
    /// The setting is not in the manifest.
    Absent,
}
