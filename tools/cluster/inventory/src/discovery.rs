//! Renders hosts for service discovery in Prometheus and Zabbix.

use std::net::SocketAddr;

use records::HostEntry;
use serde_json::{Map, Value, json};

use crate::text::addresses;

/// Renders one target group per host for Prometheus's file-based service discovery.
pub(crate) fn render_prometheus_targets(hosts: &[HostEntry], port: u16) -> String {
    let groups: Vec<_> = hosts
        .iter()
        .filter_map(|host| {
            let target = SocketAddr::new(addresses(host).next()?, port).to_string();
            let mut labels = Map::new();
            labels.insert("cluster".into(), json!(host.cluster));
            labels.insert("host".into(), json!(host.name));

            // Commas at both ends let a relabel rule match `.*,etcd,.*` at any position in the list.
            labels.insert("roles".into(), json!(format!(",{},", host.roles.join(","))));
            for (key, value) in &host.labels {
                let name = format!("label_{}", sanitize_label_name(key));
                if labels.contains_key(&name) {
                    cli::warn(format!(
                        "{}: two labels become {name} in Prometheus; {key} is kept",
                        host.name
                    ));
                }
                labels.insert(name, json!(value));
            }

            Some(json!({"targets": [target], "labels": labels}))
        })
        .collect();
    format!("{:#}\n", Value::Array(groups))
}

/// Renders one row per host for a Zabbix low-level discovery rule.
pub(crate) fn render_zabbix_discovery(hosts: &[HostEntry]) -> String {
    let rows: Vec<_> = hosts
        .iter()
        .map(|host| {
            let or_empty = |value: Option<String>| value.unwrap_or_default();
            json!({
                "{#HOST}": host.name,
                "{#CLUSTER}": host.cluster,
                "{#IP}": or_empty(addresses(host).next().map(|ip| ip.to_string())),
                "{#ROLES}": host.roles.join(","),
                "{#BMC}": or_empty(host.bmc.as_ref().map(|bmc| bmc.address.to_string())),
                "{#BMC.KIND}": or_empty(host.bmc.as_ref().map(|bmc| bmc.kind.clone())),
                "{#OS}": or_empty(host.os.clone()),
            })
        })
        .collect();
    format!("{}\n", Value::Array(rows))
}

/// Replaces all but ASCII letters and digits with `_`, as Prometheus requires for label names.
fn sanitize_label_name(text: &str) -> String {
    text.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}
