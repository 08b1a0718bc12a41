//! What Ansible asks an inventory script: `--list` and `--host NAME`.

use std::collections::{BTreeMap, BTreeSet};

use host_records::HostEntry;
use platform::Platform;
use serde_json::{Map, Value, json};

use crate::text::addresses;

/// The whole inventory. With `_meta` Ansible never asks for single hosts.
pub(crate) fn list(platform: &Platform) -> Value {
    let hosts: Vec<_> = platform.host_entries().collect();
    let variables: Map<_, _> = hosts.iter().map(|host| (host.name.clone(), variables(host))).collect();
    let groups = groups(&hosts);
    for (name, group) in &groups {
        if let [first, second, ..] = group.means.iter().collect::<Vec<_>>()[..] {
            cli::warn(format!(
                "{first} and {second} both become Ansible's group {name}: group names allow letters, digits and _ only"
            ));
        }
    }
    let in_cluster: Vec<_> = ["control_plane", "etcd", "workers"]
        .into_iter()
        .filter(|group| groups.contains_key(*group))
        .collect();
    let mut top: Vec<&str> =
        groups.keys().map(String::as_str).filter(|group| !in_cluster.contains(group)).collect();
    top.push("k8s_cluster");
    let mut inventory = json!({
        "_meta": {"hostvars": variables},
        "all": {"children": top, "vars": shared(platform)},
        "k8s_cluster": {"children": in_cluster},
    });
    for (group, members) in groups {
        inventory[group] = json!({"hosts": members.hosts});
    }
    inventory
}

/// The variables of one host.
pub(crate) fn host(platform: &Platform, name: &str) -> Option<Value> {
    platform.host_entries().find(|host| host.name == name).map(|host| variables(&host))
}

/// A group of hosts, and the roles and labels it stands for.
#[derive(Default)]
struct Group<'a> {
    hosts: Vec<&'a str>,
    means: BTreeSet<String>,
}

/// Groups by role and by label.
fn groups(hosts: &[HostEntry]) -> BTreeMap<String, Group<'_>> {
    let mut groups: BTreeMap<String, Group> = BTreeMap::new();
    for host in hosts {
        let roles = host.roles.iter().map(|role| {
            let group = match role.as_str() {
                "lb" => "balancers",
                "control-plane" => "control_plane",
                "worker" => "workers",
                other => other,
            };
            (group.to_owned(), format!("the role {role}"))
        });
        let labels = host.labels.iter().map(|(key, value)| {
            (format!("{}_{}", word(key), word(value)), format!("the label {key}={value}"))
        });
        for (name, means) in roles.chain(labels) {
            let group = groups.entry(name).or_default();
            group.means.insert(means);
            // Two labels may end up as the same word.
            if group.hosts.last() != Some(&host.name.as_str()) {
                group.hosts.push(&host.name);
            }
        }
    }
    groups
}

/// A text as a word of letters of any language, digits and `_`: what Ansible takes in a group's name.
fn word(text: &str) -> String {
    text.chars().map(|c| if c.is_alphanumeric() { c } else { '_' }).collect()
}

/// A value that Ansible takes as it is: text with braces would be a template to run.
fn as_it_is(value: &mut Value) {
    match value {
        Value::String(text) if ["{{", "{%", "{#"].iter().any(|sign| text.contains(sign)) => {
            *value = json!({"__ansible_unsafe": text});
        }
        Value::Array(items) => items.iter_mut().for_each(as_it_is),
        Value::Object(fields) => fields.values_mut().for_each(as_it_is),
        _ => {}
    }
}

fn variables(host: &HostEntry) -> Value {
    let mut variables = json!({
        "ansible_host": addresses(host).next(),
        "ansible_port": host.ssh.port,
        // Ansible reserves `roles` for itself.
        "node_roles": host.roles,
        "node_labels": host.labels,
        "kubernetes_version": host.kubernetes,
    });
    let some = [
        ("ansible_user", json!(host.ssh.user)),
        ("ansible_ssh_private_key_file", json!(host.ssh.key)),
        ("ip", json!(host.ip)),
        ("ip6", json!(host.ip6)),
        ("interface", json!(host.interface)),
        ("vrrp_priority", json!(host.priority)),
        ("bmc_address", json!(host.bmc.as_ref().map(|bmc| bmc.address))),
        ("bmc_kind", json!(host.bmc.as_ref().map(|bmc| &bmc.kind))),
        ("os", json!(host.os)),
    ];
    // Ansible tells undefined from null: what is unknown stays undefined.
    for (name, value) in some.into_iter().filter(|(_, value)| !value.is_null()) {
        variables[name] = value;
    }
    as_it_is(&mut variables);
    variables
}

fn shared(platform: &Platform) -> Value {
    let network = &platform.network;
    let both =
        |v4: Option<cidr::Cidr>, v6: Option<cidr::Cidr>| -> Vec<_> { v4.into_iter().chain(v6).collect() };
    json!({
        "cluster_name": platform.cluster.name,
        "api_vips": network.vips,
        "api_port": platform.balanced_port(),
        "pod_cidrs": both(network.pod_cidr, network.pod_cidr6),
        "service_cidrs": both(network.service_cidr, network.service_cidr6),
        "dns_domain": network.dns_domain,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    fn labelled(first: &str, second: &str) -> Platform {
        let text =
            EXAMPLE.replace("0.31}, labels: {zone: a}", &format!("0.31}}, labels: {{zone: '{first}'}}"));
        let text = text.replace("ipmi}, labels: {zone: b}", &format!("ipmi}}, labels: {{zone: '{second}'}}"));
        platform::parse(&text).unwrap()
    }

    #[test]
    fn places_of_any_language_are_groups_of_their_own() {
        let all = list(&labelled("Łódź", "Jerez"));
        assert_eq!(all["zone_Łódź"], json!({"hosts": ["w1"]}));
        assert_eq!(all["zone_Jerez"], json!({"hosts": ["w2"]}));
    }

    #[test]
    fn a_group_knows_what_it_stands_for() {
        let platform = labelled("a-1", "a.1");
        let hosts: Vec<_> = platform.host_entries().collect();
        let groups = groups(&hosts);
        assert_eq!(groups["zone_a_1"].hosts, ["w1", "w2"]);
        assert_eq!(groups["zone_a_1"].means.len(), 2);
    }

    #[test]
    fn braces_in_a_label_are_no_template() {
        let host = host(&labelled("{{ item }}", "{a}"), "w1").unwrap();
        assert_eq!(host["node_labels"]["zone"], json!({"__ansible_unsafe": "{{ item }}"}));
    }
}
