//! Checks that the renewed certificates are in effect.

use std::time::{Duration, Instant};

use cli::{Context, Error};
use kubeadm::static_pod::StaticPod;
use kubeadm::{ADMIN_CONF, KUBELET_CONF};
use kubeadm_node::{Node, poll};

use crate::certificates::{Scope, read_leaf};
use crate::kubelet::SERVING_CERTIFICATE;
use crate::plan::Plan;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Repeats the checks until they pass: a server may still be starting or reloading its files.
pub(crate) fn wait_until_in_effect(node: &Node, plan: &Plan, deadline: Instant) -> cli::Result<()> {
    poll(deadline, || check(node, plan))
}

fn check(node: &Node, plan: &Plan) -> cli::Result<()> {
    let manifest = |pod| node.pods().manifest(pod).context("reading the static pods");
    if let Some(etcd) = manifest(StaticPod::Etcd)? {
        for (urls, file) in [
            ("--advertise-client-urls", "--cert-file"),
            ("--initial-advertise-peer-urls", "--peer-cert-file"),
        ] {
            let url =
                etcd.flag(urls).and_then(|urls| urls.split(',').find(|url| url.starts_with("https://")));
            if let Some((url, path)) = url.zip(etcd.flag_file(file)) {
                check_served(node, url, &path)?;
            }
        }
    }

    let mut local_api = None;
    if let Some(api) = manifest(StaticPod::ApiServer)? {
        if let Some((address, path)) = api.api_address().zip(api.flag_file("--tls-cert-file")) {
            let url = format!("https://{address}");
            check_served(node, &url, &path)?;
            // In a roll the balancers do not use this server. After a repair, they have to again.
            local_api = if plan.scope == Scope::Expired { None } else { Some(url) };
        }
        if node.root.path(ADMIN_CONF).exists() {
            check_login(node, ADMIN_CONF, local_api.as_deref())?;
        }
    }

    if plan.kubelet.locked_out_as.is_some() || plan.kubelet.is_kubeconfig_due {
        check_login(node, KUBELET_CONF, local_api.as_deref())?;
    }
    if plan.kubelet.is_serving_due && read_leaf(node, SERVING_CERTIFICATE)?.is_none() {
        return Err(Error::unavailable(
            "waiting for the kubelet",
            format!("{SERVING_CERTIFICATE} is missing"),
        ));
    }
    Ok(())
}

fn check_served(node: &Node, url: &str, path: &str) -> cli::Result<()> {
    let context = || format!("checking the certificate of {url}");
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let target = connection::probe::Target::new(url, &connection::probe::Trust::Insecure, None, deadline)
        .unavailable(context())?;
    let chain =
        target.certificate_chain(deadline).map_err(|(_, failure)| Error::unavailable(context(), failure))?;
    if chain.first() == read_leaf(node, path)?.as_ref().map(|leaf| &leaf.der) {
        Ok(())
    } else {
        Err(Error::unavailable(context(), format!("it is not the one in {path}")))
    }
}

/// Requests a path that anonymous clients may not read.
pub(crate) fn check_login(node: &Node, kubeconfig: &str, server: Option<&str>) -> cli::Result<()> {
    let context = || format!("logging in with {kubeconfig}");
    let mut config = kubernetes::Config::load(&node.root.path(kubeconfig)).context(context())?;
    if let Some(server) = server {
        config = config.with_server(server);
    }
    let client = kubernetes::Client::new(&config).context(context())?;
    client.get::<serde_json::Value>("/api", Instant::now() + REQUEST_TIMEOUT).map(drop).unavailable(context())
}
