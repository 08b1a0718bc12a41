//! The section `nodeRegistration`, which the configurations of init and join share.

use platform::{Host, Platform, Role, Taint};
use serde_json::{Value, json};

use crate::Result;
use crate::address::{node_address, secondary_address};
use crate::api_version::{ApiVersion, flag_list};
use crate::json_object::json_object;

/// Builds `nodeRegistration`: the node's name, CRI socket, taints and addresses.
pub(crate) fn node_registration(
    platform: &Platform,
    host: &Host,
    socket: &str,
    api: ApiVersion,
) -> Result<Value> {
    // Without node-ip the kubelet uses the address of the default route, which may be the VIP.
    let mut kubelet_flags = vec![("node-ip", node_ip(platform, host)?)];
    let settings = platform.node_settings(host);
    kubelet_flags.extend(flag_list(&settings.kubelet_flags));

    Ok(json_object([
        ("name", Some(json!(host.name))),
        ("criSocket", Some(json!(socket))),
        ("taints", initial_taints(host, &settings.taints)),
        ("kubeletExtraArgs", Some(api.extra_args(&kubelet_flags))),
    ]))
}

/// Returns the value of the kubelet's `--node-ip`: an address for each family of the cluster.
fn node_ip(platform: &Platform, host: &Host) -> Result<String> {
    let primary = node_address(platform, host)?;
    Ok(match secondary_address(platform, host, primary) {
        Some(secondary) => format!("{primary},{secondary}"),
        None => primary.to_string(),
    })
}

/// Returns the taints with which a node registers; `None` leaves them to kubeadm.
fn initial_taints(host: &Host, taints: &[Taint]) -> Option<Value> {
    if host.has_role(Role::ControlPlane) {
        // kubeadm taints control planes unless the list of taints is explicitly empty.
        return if host.has_role(Role::Worker) { Some(json!([])) } else { None };
    }

    if taints.is_empty() {
        return None;
    }
    // A worker registers with its taints, so that no pod arrives before them.
    Some(taints.iter().map(Taint::to_json).collect())
}
