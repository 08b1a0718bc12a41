//! The name servers of the site, which the cluster's DNS asks.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::Serialize;
use yaml::Field;

use crate::changes::classes;
use crate::rules;

const PORT: u16 = 53;
/// The limit of `CoreDNS`'s plugin `forward`.
const MAX_SERVERS: usize = 15;

/// The servers to which the cluster's DNS forwards the names that it does not have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// The servers for all other names, each an address with an optional port; absent for those of the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub forwarders: Vec<SocketAddr>,
    /// The servers of single zones, by the zone's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, Vec<String>>"))]
    pub zones: BTreeMap<String, Vec<SocketAddr>>,
}

classes!(Dns { Rolling: forwarders, zones; });

pub(crate) fn decode(field: &Field, cluster_domain: &str) -> Option<Dns> {
    let mut keys = field.mapping()?;
    let dns = Dns {
        forwarders: keys.optional_or("forwarders", Vec::new(), decode_servers),
        zones: keys.optional_or("zones", BTreeMap::new(), |zones| decode_zones(zones, cluster_domain)),
    };
    keys.finish();
    Some(dns)
}

fn decode_zones(field: &Field, cluster_domain: &str) -> Option<BTreeMap<String, Vec<SocketAddr>>> {
    let mut zones = BTreeMap::new();
    for (name, value) in field.entries()? {
        let zone = name.trim_suffix('.').to_lowercase();
        let hides_services = format!(".{cluster_domain}").ends_with(&format!(".{zone}"))
            || zone.ends_with(&format!(".{cluster_domain}"));

        if !rules::is_domain(&zone) {
            value.report("expected a zone such as corp.example");
        } else if hides_services {
            value.report(format!("this zone would hide the cluster's own names in {cluster_domain}"));
        } else if let Some(servers) = decode_servers(&value)
            && zones.insert(zone, servers).is_some()
        {
            value.report("this zone occurs twice");
        }
    }

    Some(zones)
}

fn decode_servers(field: &Field) -> Option<Vec<SocketAddr>> {
    let servers = field.list(decode_server)?;
    if matches!(field.value(), yaml::Value::List(items) if !(1..=MAX_SERVERS).contains(&items.len())) {
        field.report(format!("expected 1 to {MAX_SERVERS} servers"));
    }
    Some(servers)
}

fn decode_server(field: &Field) -> Option<SocketAddr> {
    let text = field.text()?;
    let with_default_port = text.parse::<IpAddr>().map(|address| SocketAddr::new(address, PORT));
    let Ok(server) = with_default_port.or_else(|_| text.parse::<SocketAddr>()) else {
        field.report("expected an IP address, such as 10.0.0.53 or 10.0.0.53:5353");
        return None;
    };

    if server.ip().is_loopback() || server.ip().is_unspecified() {
        field.report("in a pod, this address is the pod itself, so the requests would loop");
        return None;
    }
    Some(server)
}
