//! Recognizes the backends whose servers are Kubernetes API servers.

use conf::haproxy::Line;

use super::health_check::HealthCheck;
use super::proxies::Proxies;
use super::proxy::{Proxy, split_endpoint};

/// The usual port of API servers, and that of microk8s.
const API_PORTS: [u16; 2] = [6443, 16443];

/// Parts of the names of backends for other services of a cluster.
const OTHER_SERVICE_NAMES: [&str; 3] = ["ingress", "dashboard", "worker"];

/// Returns the proxies whose servers are API servers. If none is recognized, any TCP proxy with servers may be
/// one.
pub(in crate::lint) fn api_backends<'p, 'a>(proxies: &'p Proxies<'a>) -> Vec<&'p Proxy<'a>> {
    let recognized = recognized_backends(proxies);
    if !recognized.is_empty() {
        return recognized;
    }
    proxies.iter().filter(|proxy| proxy.servers().next().is_some() && proxy.is_tcp()).collect()
}

/// Returns the proxies that are API backends by their ports or their name, or else by the path of their check.
pub(super) fn recognized_backends<'p, 'a>(proxies: &'p Proxies<'a>) -> Vec<&'p Proxy<'a>> {
    let server_port = |proxy: &Proxy| proxy.servers().next().map(|server| port_of(server.word(2)));
    let candidates =
        || proxies.iter().filter(|proxy| server_port(proxy).is_some_and(|port| !is_other_service(port)));
    let binds_api_port =
        |line: &Line| line.word(1).split(',').any(|endpoint| API_PORTS.contains(&port_of(endpoint)));
    let is_evident = |proxy: &&Proxy| {
        let is_behind_api_port =
            proxies.frontends_of(proxy).any(|frontend| frontend.binds().any(binds_api_port));
        server_port(proxy).is_some_and(|port| API_PORTS.contains(&port))
            || is_behind_api_port
            || has_api_name(proxy.section.name())
    };

    let evident: Vec<_> = candidates().filter(is_evident).collect();
    if !evident.is_empty() {
        return evident;
    }

    // Ingress controllers have these paths as well.
    let has_health_path = |proxy: &&Proxy| {
        let path = HealthCheck::new(proxy).request_field("uri").map_or("", |(_, path)| path);
        proxy.is_tcp() && (path.starts_with("/readyz") || path.starts_with("/livez"))
    };
    candidates().filter(has_health_path).collect()
}

/// Returns whether the ports or the name of an unrecognized proxy show that its servers are no API servers.
pub(super) fn serves_other_service(proxy: &Proxy) -> bool {
    let name = proxy.section.name().to_lowercase();
    let has_other_port = |server: &Line| {
        let port = port_of(server.word(2));
        is_other_service(port) || port == 443 && !name.contains("api")
    };
    proxy.servers().any(has_other_port) || OTHER_SERVICE_NAMES.iter().any(|part| name.contains(part))
}

/// Returns an endpoint's port, or 0 if it has none.
fn port_of(endpoint: &str) -> u16 {
    split_endpoint(endpoint).and_then(|(_, port)| port.parse().ok()).unwrap_or_default()
}

/// Returns whether a port is that of plain HTTP, etcd, konnectivity, a distribution's own service or a Service.
fn is_other_service(port: u16) -> bool {
    matches!(port, 80 | 2379 | 8080 | 8132 | 9345 | 9443 | 22623 | 30000..=32767 | 50000)
}

fn has_api_name(name: &str) -> bool {
    let name = name.to_lowercase().replace(['-', '_'], "");
    let has_any = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    let is_of_cluster = has_any(&["k8s", "k3s", "kube", "openshift"]);
    (name == "apiservers"
        || name == "apiserver"
        || is_of_cluster && has_any(&["api", "master", "controlplane"]))
        && !has_any(&OTHER_SERVICE_NAMES)
}
