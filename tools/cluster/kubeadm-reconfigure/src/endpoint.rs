//! Moves a node's kubeconfigs, and those that the cluster hands out, from an extra virtual address to the main one.

use std::net::SocketAddr;
use std::time::Instant;

use cli::Context;
use kubeadm::{KUBECONFIGS, NodeChecker, NodeRoot};
use kubernetes::Client;
use platform::Platform;
use serde_json::Value;

use crate::cluster::REQUEST_TIMEOUT;
use crate::request::{Request, refuse};
use crate::restart::Component;

pub(crate) const CLUSTER_INFO: &str = "/api/v1/namespaces/kube-public/configmaps/cluster-info";

/// Returns a kubeconfig with the main address in place of an extra one; `None` if it has no such server.
fn moved(platform: &Platform, kubeconfig: &str) -> Option<String> {
    let server = |vip| format!("server: https://{}\n", SocketAddr::new(vip, platform.balanced_port()));
    let wanted = server(platform.api_vip().filter(|_| platform.network.api_endpoint.is_none())?);
    // kube-proxy's has no final newline, but its server is not the last line.
    let former =
        platform.network.extra_vips.iter().map(|vip| server(*vip)).find(|line| kubeconfig.contains(line))?;
    Some(kubeconfig.replace(&former, &wanted))
}

/// Returns the path and the new content of each kubeconfig that moves, with the component that is then restarted.
pub(crate) fn moved_files(node: &Request, view: &NodeRoot) -> cli::Result<Vec<(Component, String, String)>> {
    let mut files = Vec::new();
    if !node.platform.network.extra_vips.is_empty() {
        for path in KUBECONFIGS.into_iter() {
            let text = view.read_text(path).context("reading the kubeconfigs")?.unwrap_or_default();
            let component = match path.rsplit('/').next() {
                Some("controller-manager.conf") => Component::ControllerManager,
                Some("scheduler.conf") => Component::Scheduler,
                _ => Component::Kubelet,
            };
            files.extend(moved(&node.platform, &text).map(|text| (component, path.to_owned(), text)));
        }
    }

    Ok(files)
}

/// Refuses the move unless the API answers at the new address, with a certificate for it.
pub(crate) fn check_new_address(node: &Request, refusals: &mut NodeChecker) {
    let Some(vip) = node.platform.api_vip().filter(|_| node.is_live) else { return };
    let url = format!("https://{}", SocketAddr::new(vip, node.platform.balanced_port()));
    let health = kubernetes::Config::load(&node.root.path(kubeadm::KUBELET_CONF))
        .and_then(|config| Client::new(&config.with_server(&url)))
        .and_then(|client| client.health("/livez", Instant::now() + REQUEST_TIMEOUT));
    if let Err(error) = health {
        refuse(refusals, "membership", format!("the API does not answer at {url}"))
            .current(error.to_string())
            .fix(platform::MOVING_THE_ADDRESS);
    }
}

/// Returns the present and the new text of a kubeconfig in a `ConfigMap`, if it moves.
pub(crate) fn moved_entry(
    platform: &Platform,
    client: &Client,
    path: &str,
    key: &str,
) -> cli::Result<Option<(String, String)>> {
    if platform.network.extra_vips.is_empty() {
        return Ok(None);
    }
    let map: Option<Value> = crate::addons::get(client, path)?;
    let current = map.as_ref().and_then(|map| map["data"][key].as_str());
    Ok(current.and_then(|current| Some((current.to_owned(), moved(platform, current)?))))
}
