//! Moves a node's kubeconfigs, and those that the cluster hands out, from an extra virtual address to the main one.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use cli::Context;
use kubeadm::{KUBECONFIGS, NodeChecker, NodeRoot};
use kubernetes::Client;
use platform::Platform;

use crate::addons::config_map_entry;
use crate::cluster::REQUEST_TIMEOUT;
use crate::request::{Request, refuse};
use crate::restart::Component;

pub(crate) const CLUSTER_INFO: &str = "/api/v1/namespaces/kube-public/configmaps/cluster-info";

/// Returns a kubeconfig with the main address in place of an extra one; `None` if it has no such server.
fn moved(platform: &Platform, kubeconfig: &str) -> Option<String> {
    if platform.network.api_endpoint.is_some() {
        return None;
    }
    let main_line = server_line(platform, platform.api_vip()?);

    let mut extra_lines = platform.network.extra_vips.iter().map(|vip| server_line(platform, *vip));
    let former_line = extra_lines.find(|line| kubeconfig.contains(line))?;
    Some(kubeconfig.replace(&former_line, &main_line))
}

/// Returns the line of a kubeconfig that names this address. kube-proxy's kubeconfig has no final newline, but its
/// server is not the last line.
fn server_line(platform: &Platform, vip: IpAddr) -> String {
    format!("server: {}\n", api_url(platform, vip))
}

fn api_url(platform: &Platform, vip: IpAddr) -> String {
    format!("https://{}", SocketAddr::new(vip, platform.balanced_port()))
}

/// Returns the path and the new content of each kubeconfig that moves, with the component that is then restarted.
pub(crate) fn moved_files(node: &Request, view: &NodeRoot) -> cli::Result<Vec<(Component, String, String)>> {
    if node.platform.network.extra_vips.is_empty() {
        return Ok(Vec::new());
    }

    let mut files = Vec::new();
    for path in KUBECONFIGS {
        let text = view.read_text(path).context("reading the kubeconfigs")?.unwrap_or_default();
        if let Some(new_text) = moved(&node.platform, &text) {
            files.push((restarted_component(path), path.to_owned(), new_text));
        }
    }
    Ok(files)
}

/// Returns the component that is restarted when this kubeconfig changes.
fn restarted_component(path: &str) -> Component {
    match path.rsplit('/').next() {
        Some("controller-manager.conf") => Component::ControllerManager,
        Some("scheduler.conf") => Component::Scheduler,
        _ => Component::Kubelet,
    }
}

/// Refuses the move unless the API answers at the new address, with a certificate for it.
pub(crate) fn check_new_address(node: &Request, refusals: &mut NodeChecker) {
    if !node.is_live {
        return;
    }
    let Some(vip) = node.platform.api_vip() else { return };

    let url = api_url(&node.platform, vip);
    if let Err(error) = probe(&node.root, &url) {
        refuse(refusals, "membership", format!("the API does not answer at {url}"))
            .current(error.to_string())
            .fix(platform::MOVING_THE_ADDRESS);
    }
}

/// Fails unless an API server responds to the kubelet's credentials at `url`. It need not be healthy.
fn probe(root: &NodeRoot, url: &str) -> kubernetes::Result<()> {
    let config = kubernetes::Config::load(&root.path(kubeadm::KUBELET_CONF))?;
    let client = Client::new(&config.with_server(url))?;
    client.health("/livez", Instant::now() + REQUEST_TIMEOUT)?;
    Ok(())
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

    let Some(current) = config_map_entry(client, path, key)? else { return Ok(None) };
    let Some(new_text) = moved(platform, &current) else { return Ok(None) };
    Ok(Some((current, new_text)))
}
