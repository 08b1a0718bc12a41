//! Helpers shared by the init and join configurations.

use std::net::IpAddr;
use std::time::Duration;

use platform::{Flags, Host, PROFILING, Platform, Role, TOKEN_EXTENSION, Taint};
use records::{Action, Change};
use serde_json::{Map, Value, json};
use values::cidr::Family;

use crate::error::invalid;
use crate::{Result, yaml_writer};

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
        match self {
            Self::V1Beta3 => arguments
                .iter()
                .map(|(name, value)| ((*name).to_owned(), json!(value)))
                .collect::<Map<_, _>>()
                .into(),
            Self::V1Beta4 => {
                arguments.iter().map(|(name, value)| json!({"name": name, "value": value})).collect()
            }
        }
    }
}

/// Lists a component's flags for [`ApiVersion::extra_args`].
pub(crate) fn flag_list(flags: &Flags) -> Vec<(&str, String)> {
    // `true` is their default in Kubernetes, and how a document keeps a cluster that runs without them as it is.
    let is_omitted =
        |name: &str, value: &str| [PROFILING, TOKEN_EXTENSION].contains(&name) && value == "true";
    let flags = flags.iter().filter(|(name, value)| !is_omitted(name, value));
    flags.map(|(name, value)| (name.as_str(), value.clone())).collect()
}

/// Converts the duration of a command-line option to hours.
///
/// # Errors
/// Fails unless the duration is a positive whole number of hours.
pub fn whole_hours(duration: Duration) -> Result<u32> {
    match u32::try_from(duration.as_secs() / 3600) {
        Ok(hours) if hours > 0 && duration.as_secs().is_multiple_of(3600) => Ok(hours),
        _ => invalid("not a whole number of hours, at least one"),
    }
}

/// Returns the change record for creating a host's /etc/kubernetes. The diff shows the configuration, from
/// which kubeadm generates all of it.
pub fn change_record(host: &Host, document: Option<&str>) -> Change {
    Change {
        target: host.name.clone(),
        path: Some("/etc/kubernetes".into()),
        action: Action::Create,
        before_sha256: None,
        after_sha256: None,
        diff: document.map(|text| text.lines().map(|line| format!("+{line}\n")).collect()),
    }
}

/// Builds a JSON object from the fields that are `Some`, in order.
pub(crate) fn json_object<const N: usize>(fields: [(&str, Option<Value>); N]) -> Value {
    fields
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect::<Map<_, _>>()
        .into()
}

/// Serializes values as a multi-document YAML file.
pub fn to_yaml_documents(values: &[Value]) -> String {
    values.iter().map(yaml_writer::to_yaml).collect::<Vec<_>>().join("---\n")
}

/// Returns the primary address family of API servers and kubelets: that of the first service network.
pub(crate) fn primary_family(platform: &Platform) -> Family {
    if platform.network.service_cidr.is_some() { Family::V4 } else { Family::V6 }
}

/// Returns the address that a host's API server advertises and its kubelet registers.
pub fn node_address(platform: &Platform, host: &Host) -> Result<IpAddr> {
    let family = primary_family(platform);
    let Some(address) = host.address(family) else {
        return invalid(format!("{} has no {family} address for the cluster's services", host.name));
    };
    if platform.network.vips.contains(&address) {
        return invalid(format!("{}: {address} is a virtual address, which moves", host.name));
    }
    Ok(address)
}

/// Builds `nodeRegistration`: the node's name, CRI socket and addresses.
///
/// Without node-ip the kubelet uses the address of the default route, which may be the VIP.
pub(crate) fn node_registration(
    platform: &Platform,
    host: &Host,
    socket: &str,
    api: ApiVersion,
) -> Result<Value> {
    let primary_address = node_address(platform, host)?;
    let is_dual_stack = platform.network.service_cidr.is_some() && platform.network.service_cidr6.is_some();
    let secondary_address = host
        .addresses()
        .find(|ip| is_dual_stack && Family::from_address(*ip) != Family::from_address(primary_address));
    let node_ip = [Some(primary_address), secondary_address]
        .into_iter()
        .flatten()
        .map(|ip| ip.to_string())
        .collect::<Vec<_>>()
        .join(",");

    let settings = platform.node_settings(host);
    let kubelet_flags = [vec![("node-ip", node_ip)], flag_list(&settings.kubelet_flags)].concat();
    let taints = if host.has_role(Role::ControlPlane) {
        // kubeadm taints control planes unless the list of taints is explicitly empty.
        if host.has_role(Role::Worker) { Some(json!([])) } else { None }
    } else {
        // A worker registers with its taints, so that no pod arrives before them.
        if settings.taints.is_empty() {
            None
        } else {
            Some(settings.taints.iter().map(Taint::to_json).collect())
        }
    };

    Ok(json_object([
        ("name", Some(json!(host.name))),
        ("criSocket", Some(json!(socket))),
        ("taints", taints),
        ("kubeletExtraArgs", Some(api.extra_args(&kubelet_flags))),
    ]))
}

/// Formats HOST:PORT, with brackets around an IPv6 address.
pub(crate) fn authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
