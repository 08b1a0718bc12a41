//! Ansible's dynamic inventory protocol: `--list` and `--host NAME`.

use std::collections::{BTreeMap, BTreeSet};

use platform::Platform;
use records::HostEntry;
use serde_json::{Map, Value, json};

use crate::text::addresses;

/// The keys of the inventory that a label's group, `KEY_VALUE`, could otherwise take.
const RESERVED_NAMES: [&str; 3] = ["_meta", "control_plane", "k8s_cluster"];

/// Builds the whole inventory. It includes `_meta`, so that Ansible does not call `--host` for each host.
pub(crate) fn build_inventory(platform: &Platform) -> Value {
    let hosts: Vec<_> = platform.host_entries().collect();
    let variables: Map<_, _> = hosts.iter().map(|host| (host.name.clone(), host_variables(host))).collect();
    let groups = groups(&hosts);
    for (name, group) in &groups {
        if let [first, second, ..] = group.origins.iter().collect::<Vec<_>>()[..] {
            cli::warn(format!(
                "{first} and {second} both become Ansible's group {name}: group names allow letters, digits and _ only"
            ));
        }
    }

    let cluster_groups: Vec<_> = ["control_plane", "etcd", "workers"]
        .into_iter()
        .filter(|group| groups.contains_key(*group))
        .collect();
    let mut top_level_groups: Vec<&str> =
        groups.keys().map(String::as_str).filter(|group| !cluster_groups.contains(group)).collect();
    top_level_groups.push("k8s_cluster");

    let mut inventory = json!({
        "_meta": {"hostvars": variables},
        "all": {"children": top_level_groups, "vars": cluster_variables(platform)},
        "k8s_cluster": {"children": cluster_groups},
    });
    for (group, members) in groups {
        inventory[group] = json!({"hosts": members.hosts});
    }
    inventory
}

/// Returns the variables of the named host, or `None` if there is no such host.
pub(crate) fn find_host_variables(platform: &Platform, name: &str) -> Option<Value> {
    platform.host_entries().find(|host| host.name == name).map(|host| host_variables(&host))
}

/// An Ansible group, and the roles and labels that map to its name.
#[derive(Default)]
struct Group<'a> {
    hosts: Vec<&'a str>,
    origins: BTreeSet<String>,
}

/// Groups the hosts by role and by label.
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
            let name = format!("{}_{}", sanitize_group_name(key), sanitize_group_name(value));
            let prefix = if RESERVED_NAMES.contains(&name.as_str()) { "label_" } else { "" };
            (format!("{prefix}{name}"), format!("the label {key}={value}"))
        });
        for (name, origin) in roles.chain(labels) {
            let group = groups.entry(name).or_default();
            group.origins.insert(origin);
            // Two labels of one host can map to the same group name.
            if group.hosts.last() != Some(&host.name.as_str()) {
                group.hosts.push(&host.name);
            }
        }
    }

    groups
}

/// Replaces all but Unicode letters and digits with `_`, as Ansible requires for group names.
fn sanitize_group_name(text: &str) -> String {
    text.chars().map(|c| if c.is_alphanumeric() { c } else { '_' }).collect()
}

/// Marks strings with Jinja delimiters as unsafe, so that Ansible does not evaluate them as templates.
fn mark_templates_unsafe(value: &mut Value) {
    match value {
        Value::String(text) if ["{{", "{%", "{#"].iter().any(|delimiter| text.contains(delimiter)) => {
            *value = json!({"__ansible_unsafe": text});
        }
        Value::Array(items) => items.iter_mut().for_each(mark_templates_unsafe),
        Value::Object(fields) => fields.values_mut().for_each(mark_templates_unsafe),
        _ => {}
    }
}

fn host_variables(host: &HostEntry) -> Value {
    let mut variables = json!({
        "ansible_host": addresses(host).next(),
        "ansible_port": host.ssh.port,
        // Ansible reserves `roles` for itself.
        "node_roles": host.roles,
        "node_labels": host.labels,
        "kubernetes_version": host.kubernetes,
    });

    let optional_variables = [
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

    // Ansible distinguishes undefined from null, so unset values are left out.
    for (name, value) in optional_variables.into_iter().filter(|(_, value)| !value.is_null()) {
        variables[name] = value;
    }

    mark_templates_unsafe(&mut variables);
    variables
}

fn cluster_variables(platform: &Platform) -> Value {
    let network = &platform.network;
    let both_families = |v4: Option<values::cidr::Cidr>, v6: Option<values::cidr::Cidr>| -> Vec<_> {
        v4.into_iter().chain(v6).collect()
    };

    json!({
        "cluster_name": platform.cluster.name,
        "api_vips": network.vips,
        "api_port": platform.balanced_port(),
        "pod_cidrs": both_families(network.pod_cidr, network.pod_cidr6),
        "service_cidrs": both_families(network.service_cidr, network.service_cidr6),
        "dns_domain": network.dns_domain,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    fn platform_with_zones(first: &str, second: &str) -> Platform {
        let platform_yaml =
            EXAMPLE.replace("0.31}, labels: {zone: a}", &format!("0.31}}, labels: {{zone: '{first}'}}"));
        let platform_yaml = platform_yaml
            .replace("ipmi}, labels: {zone: b}", &format!("ipmi}}, labels: {{zone: '{second}'}}"));
        platform::parse(&platform_yaml).unwrap()
    }

    #[test]
    fn keeps_non_ascii_letters_in_group_names() {
        let inventory = build_inventory(&platform_with_zones("Łódź", "Jerez"));
        assert_eq!(inventory["zone_Łódź"], json!({"hosts": ["w1"]}));
        assert_eq!(inventory["zone_Jerez"], json!({"hosts": ["w2"]}));
    }

    #[test]
    fn records_the_labels_that_share_a_group_name() {
        let platform = platform_with_zones("a-1", "a.1");
        let hosts: Vec<_> = platform.host_entries().collect();
        let groups = groups(&hosts);
        assert_eq!(groups["zone_a_1"].hosts, ["w1", "w2"]);
        assert_eq!(groups["zone_a_1"].origins.len(), 2);
    }

    #[test]
    fn a_label_does_not_change_a_group_of_roles() {
        let labelled = EXAMPLE.replace("labels: {zone: b}", "labels: {k8s: cluster, control: plane}");
        let [plain, labelled] =
            [EXAMPLE, &labelled].map(|text| build_inventory(&platform::parse(text).unwrap()));
        for group in ["k8s_cluster", "control_plane"] {
            assert_eq!(labelled[group], plain[group]);
            assert!(labelled[format!("label_{group}")]["hosts"].as_array().unwrap().contains(&json!("w2")));
        }
    }

    #[test]
    fn marks_labels_with_jinja_braces_as_unsafe() {
        let host = find_host_variables(&platform_with_zones("{{ item }}", "{a}"), "w1").unwrap();
        assert_eq!(host["node_labels"]["zone"], json!({"__ansible_unsafe": "{{ item }}"}));
    }
}
