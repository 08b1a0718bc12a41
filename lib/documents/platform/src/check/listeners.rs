//! Validates the balancers' listeners for applications.

use super::Validator;
use crate::model::{Host, Listener, LoadBalancing, Role};

impl Validator<'_> {
    /// Checks that each listener has a name and a free port of its own, and node ports that a Service can have.
    pub(super) fn check_listeners(&self) {
        let Some(balancing) = &self.platform.load_balancing else { return };
        let listeners = &balancing.listeners;
        for (n, listener) in listeners.iter().enumerate() {
            let path = format!("load_balancing.listeners[{n}]");
            let earlier = &listeners[..n];
            if !listener.name.is_empty() && earlier.iter().any(|other| other.name == listener.name) {
                self.report(format!("{path}.name"), format!("another listener is named {}", listener.name));
            }

            // Port 0 stands for an invalid port, which is already reported.
            if listener.port != 0
                && let Some(user) = self.port_user(balancing, earlier, listener.port)
            {
                self.report(format!("{path}.port"), format!("port {} is used by {user}", listener.port));
            }

            self.check_node_port(&format!("{path}.node_port"), listener.node_port);
            if let Some(port) = listener.health_check_node_port {
                let path = format!("{path}.health_check_node_port");
                self.check_node_port(&path, port);
                if let Some(other) = listeners.iter().find(|other| other.node_port == port) {
                    self.report_with_hint(
                        path,
                        format!("{port} is the node port of the listener {}", other.name),
                        "write the Service's healthCheckNodePort, or omit this field",
                    );
                }
            }
        }
    }

    /// Checks that the listeners have servers.
    pub(super) fn check_listeners_have_workers(&self) {
        let has_listeners = self.platform.load_balancing.as_ref().is_some_and(|lb| !lb.listeners.is_empty());
        if !has_listeners {
            return;
        }

        if self.platform.balancers().next().is_none() {
            self.report("load_balancing.listeners", "no host has the role lb");
        } else if self.platform.with_role(Role::Worker).next().is_none() {
            self.report_with_hint(
                "load_balancing.listeners",
                "no host has the role worker, so the listeners have no servers",
                "give the role to the hosts that run the applications",
            );
        }
    }

    fn check_node_port(&self, path: &str, port: u16) {
        let range = self.platform.node_port_range();
        if port != 0 && !range.contains(&port) {
            self.report_with_hint(
                path,
                format!("{port} is not a node port: their range is {} to {}", range.start(), range.end()),
                "write the Service's nodePort, or set service-node-port-range in cluster.api_server.flags",
            );
        }
    }

    /// Describes the program that already uses a port on a balancer.
    fn port_user(&self, balancing: &LoadBalancing, earlier: &[Listener], port: u16) -> Option<String> {
        if let Some(other) = earlier.iter().find(|other| other.port == port) {
            return Some(format!("the listener {}", other.name));
        }
        if port == self.platform.balanced_port() {
            return Some("the API".to_owned());
        }
        if port == balancing.health_port {
            return Some("haproxy's health endpoint".to_owned());
        }

        let is_node_port = balancing
            .listeners
            .iter()
            .any(|listener| listener.node_port == port || listener.health_check_node_port == Some(port));

        self.platform.balancers().find_map(|host| {
            let is_control_plane = host.has_role(Role::ControlPlane);
            let program = match self.program_on(host, port) {
                Some(program) => program,
                None if is_control_plane && port == self.platform.network.api_port => "the API server",
                // kube-proxy redirects a node port on every address of the node, before haproxy sees it.
                None if is_node_port && (is_control_plane || host.has_role(Role::Worker)) => "a node port",
                None => return None,
            };
            Some(format!("{program} on {}", host.name))
        })
    }

    /// Returns the program that listens on a port of a host, apart from the API server and haproxy.
    pub(super) fn program_on(&self, host: &Host, port: u16) -> Option<&'static str> {
        let is_control_plane = host.has_role(Role::ControlPlane);
        let is_node = is_control_plane || host.has_role(Role::Worker);
        if port == host.ssh.port {
            return Some("sshd");
        }

        match port {
            2379..=2381 if is_control_plane || host.has_role(Role::Etcd) => Some("etcd"),
            10257 if is_control_plane => Some("the controller manager"),
            10259 if is_control_plane => Some("the scheduler"),
            10248 | 10250 if is_node => Some("the kubelet"),
            10249 | 10256 if is_node && self.platform.cluster.kube_proxy => Some("kube-proxy"),
            _ => None,
        }
    }
}
