//! Derives the template variables of the listeners, which forward applications' traffic to the workers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use platform::{Failover, Host, Listener, Platform, Role};
use serde::Serialize;
use values::cidr::Family;

use crate::setup::{Server, SetupError};

/// The most health checks per second for one listener. With more workers the interval grows.
const MAX_CHECK_RATE: usize = 200;
const MIN_CHECK_INTERVAL_S: usize = 2;

/// A frontend on the virtual addresses, and its backend.
#[derive(Debug, Serialize)]
pub(crate) struct ListenerSetup {
    name: String,
    binds: Vec<SocketAddr>,
    allow: Vec<values::cidr::Cidr>,
    proxy_protocol: bool,
    health_check_port: Option<u16>,
    /// Whether it leads to the add-on traefik, with `cluster.failover: fast`.
    is_fast_ingress: bool,
    /// The node port at which that Traefik reports that it is stopping.
    ping_port: Option<u16>,
    check_interval_s: usize,
    servers: Vec<Server>,
}

impl ListenerSetup {
    pub(crate) fn new(platform: &Platform, listener: &Listener) -> Result<Self, SetupError> {
        // A Service without `ipFamilyPolicy` has its node ports in the cluster's primary family only.
        let family = if platform.network.service_cidr.is_some() { Family::V4 } else { Family::V6 };
        let server_for = |host: &Host| {
            let address = host.address(family).or_else(|| host.addresses().next());
            let address = address.ok_or_else(|| SetupError::Missing(format!("{}'s address", host.name)))?;
            Ok(Server { name: host.name.clone(), address: (address, listener.node_port).into() })
        };
        let servers =
            platform.with_role(Role::Worker).map(server_for).collect::<Result<Vec<_>, SetupError>>()?;

        let is_traefik =
            |known: &Listener| known.port == listener.port && ["http", "https"].contains(&&*known.name);
        let is_fast_ingress =
            platform.cluster.failover == Failover::Fast && platform.addon_listeners().iter().any(is_traefik);
        let checks = servers.len() * if is_fast_ingress { 2 } else { 1 };
        // The only worker serves to the end. It would otherwise be out for a moment whenever its Traefik is replaced.
        let ping_port =
            if is_fast_ingress && servers.len() > 1 { plain_ingress_port(platform) } else { None };

        Ok(Self {
            name: listener.name.clone(),
            binds: platform.all_vips().map(|vip| SocketAddr::new(vip, listener.port)).collect(),
            allow: listener.allow.clone(),
            proxy_protocol: listener.proxy_protocol,
            health_check_port: listener.health_check_node_port,
            is_fast_ingress,
            ping_port,
            check_interval_s: checks.div_ceil(MAX_CHECK_RATE).max(MIN_CHECK_INTERVAL_S),
            servers,
        })
    }
}

/// Returns Traefik's node port for plain HTTP, unless the document has taken that out of its Service.
fn plain_ingress_port(platform: &Platform) -> Option<u16> {
    if platform.accepts("addons.traefik.values.ports.web.expose") {
        return None;
    }

    let listener = platform.addon_listeners().into_iter().find(|listener| listener.name == "http")?;
    Some(listener.node_port)
}

/// Returns the workers' ports that the listeners and their checks connect to, separated by commas.
pub(crate) fn node_ports(listeners: &[Listener]) -> String {
    let ports =
        listeners.iter().flat_map(|listener| [Some(listener.node_port), listener.health_check_node_port]);
    let ports: BTreeSet<_> = ports.flatten().collect();
    ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ")
}
