//! Compares two documents, and gives each change its class.
//!
//! Each struct of the model declares the classes of its keys with [`classes!`]. A key without one does not compile.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use records::ChangeClass;
use serde_json::{Map, Value, json};

use crate::Platform;
use crate::safe_defaults::{NO_PREFIX, OFF};

/// A key of the model.
pub(crate) struct Key {
    name: &'static str,
    /// For a section or a list, the class of adding or removing it, or one of its items.
    class: ChangeClass,
    children: Vec<Key>,
    is_collection: bool,
}

/// A type in the model.
pub(crate) trait Keys {
    /// Whether the keys are those of each item.
    const IS_COLLECTION: bool = false;

    /// Returns no key for a value that is compared whole.
    fn keys() -> Vec<Key> {
        Vec::new()
    }
}

impl Key {
    /// The accessor only tells the field's type.
    pub(crate) fn new<S, T: Keys>(name: &'static str, class: ChangeClass, _: fn(&S) -> &T) -> Self {
        Self { name, class, children: T::keys(), is_collection: T::IS_COLLECTION }
    }
}

/// Declares the class of each field of a struct. Those after `derived` are no keys of the document.
macro_rules! classes {
    ($section:ident { $($class:ident: $($field:ident),+;)+ } $(derived $derived:ident)?) => {
        impl $crate::changes::Keys for $section {
            fn keys() -> Vec<$crate::changes::Key> {
                // This pattern has no `..`, so it does not compile if a field is left out.
                let _lists_all_fields = |Self { $($($field: _,)+)+ $($derived: _)? }: &Self| ();
                vec![$($($crate::changes::Key::new(
                    stringify!($field),
                    records::ChangeClass::$class,
                    |section: &Self| &section.$field,
                ),)+)+]
            }
        }
    };
}
pub(crate) use classes;

macro_rules! whole_values {
    ($($type:ty),+) => { $(impl Keys for $type {})+ };
}
whole_values!(std::net::SocketAddr);
whole_values!(bool, u8, u16, u32, String, IpAddr, Ipv4Addr, Ipv6Addr, values::cidr::Cidr, Map<String, Value>);
whole_values!(crate::Encap, crate::Failover, crate::Swap, crate::CheckMode, crate::Role, crate::BmcKind);
whole_values!(crate::Taint, crate::PortRange, crate::Selinux, crate::KubeletCertificates, crate::PodSecurity);
whole_values!(crate::alerting::WebhookFormat, crate::AuditLevel, crate::EncryptionProvider);

impl<T: Keys> Keys for Option<T> {
    const IS_COLLECTION: bool = T::IS_COLLECTION;

    fn keys() -> Vec<Key> {
        T::keys()
    }
}

impl<T: Keys> Keys for Vec<T> {
    const IS_COLLECTION: bool = true;

    fn keys() -> Vec<Key> {
        T::keys()
    }
}

impl<T: Keys> Keys for BTreeMap<String, T> {
    const IS_COLLECTION: bool = true;

    fn keys() -> Vec<Key> {
        T::keys()
    }
}

/// A key that has another value in the second of two documents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// Its path. An item of a list goes by its name, or else by its index: `hosts[w1].ip`.
    pub key: String,
    /// What the change takes on a running cluster.
    pub class: ChangeClass,
    /// The former value; null if there was none.
    pub before: Value,
    /// The new value; null if there is none.
    pub after: Value,
}

impl KeyChange {
    /// Returns the item of a top-level list that the key is in or names.
    pub fn item_of(&self, list: &str) -> Option<&str> {
        Some(self.key.strip_prefix(list)?.strip_prefix('[')?.split_once(']')?.0)
    }

    /// Whether the change switches a protection off, or weakens it.
    pub fn removes_protection(&self) -> bool {
        let is_off = |value: &Value| {
            value.is_null() || *value == false || *value == OFF || *value == json!([]) || *value == json!({})
        };
        let is_weakened = (self.before == "restricted" && self.after == "baseline")
            || (self.before == "verified" && self.after == "signed");
        let is_removed = !is_off(&self.before) && is_off(&self.after);
        let has_lost_prefix = self.key == "cluster.oidc.groups_prefix" && self.after == NO_PREFIX;

        let key = without_items(&self.key);
        has_lost_prefix || (GUARDED_KEYS.contains(&key.as_str()) && (is_removed || is_weakened))
    }

    /// Returns the way to reach the goal of an impossible change.
    pub fn way(&self) -> &'static str {
        match (self.key.split(['.', '[']).next(), self.key.rsplit('.').next()) {
            (Some("hosts"), Some("roles")) => {
                "take the host out with `cluster-reset --select` and the former document; cluster-up then gives it the new roles"
            }
            (Some("hosts"), _) => {
                "take the node out with `cluster-reset --select` and the former document; cluster-up then joins it again"
            }
            (_, Some("vips")) => MOVING_THE_ADDRESS,
            (_, Some("block_size" | "block_size6")) => {
                "restore the value, or first move the pods to a new pool of Calico with that size"
            }
            (_, Some("namespace")) => {
                "first remove the add-on with `remove: true`; its claims stay in the former namespace"
            }
            (_, Some("replicas")) => {
                "restore the value, since Strimzi cannot change the controllers' quorum; add brokers with a KafkaNodePool of your own"
            }
            (Some("addons"), _) => {
                "restore the value; to get other volumes, copy the data to a second installation"
            }
            _ => "restore the value, or build a new cluster and move the workloads to it",
        }
    }
}

/// The keys that keep people out, or data safe.
const GUARDED_KEYS: [&str; 16] = [
    "cluster.audit",
    "cluster.backup.offsite",
    "cluster.backup.schedule",
    "cluster.certificate_renewal",
    "cluster.cni.wireguard",
    "cluster.encryption",
    "cluster.kubelet_certificates",
    "cluster.oidc.required_claims",
    "cluster.pod_security",
    "firewall",
    "firewall.open.allow",
    "hardening",
    "image_updates.images.public_key",
    "load_balancing.listeners.allow",
    "logging.audit",
    "tls",
];

/// Returns a key's path without the names of items.
fn without_items(key: &str) -> String {
    key.split(['[', ']']).step_by(2).collect()
}

/// Returns a key's path with dots alone, so that it needs no quotes in a shell or in YAML: `hosts.w1.ip`.
pub fn plain_key(key: &str) -> String {
    key.replace('[', ".").replace(']', "")
}

/// The way to change the virtual address of a running cluster.
pub const MOVING_THE_ADDRESS: &str = "first apply the new address as network.extra_vips, then swap it with network.vips; see docs/cluster-operations.md";

/// Returns the keys whose values differ.
pub fn changes(before: &Platform, after: &Platform) -> Vec<KeyChange> {
    let [old, new] = [before, after].map(|platform| serde_json::to_value(platform).unwrap_or_default());
    let mut changes = Vec::new();
    compare("", &Platform::keys(), &old, &new, &mut changes);
    changes.into_iter().flat_map(|change| refine(change, before, after)).collect()
}

fn compare(prefix: &str, keys: &[Key], before: &Value, after: &Value, changes: &mut Vec<KeyChange>) {
    for key in keys {
        let path = format!("{prefix}{}", key.name);
        let before = &before[key.name];
        let after = &after[key.name];
        let pairs = if key.is_collection && !key.children.is_empty() {
            let [old, new] = [before, after].map(items);
            let value = |items: &BTreeMap<_, _>, name| items.get(name).copied().unwrap_or(&Value::Null);
            let names: BTreeSet<_> = old.keys().chain(new.keys()).collect();
            names
                .into_iter()
                .map(|name| (format!("{path}[{name}]"), value(&old, name), value(&new, name)))
                .collect()
        } else {
            vec![(path, before, after)]
        };

        for (path, before, after) in pairs.into_iter().filter(|(_, before, after)| before != after) {
            if key.children.is_empty() || !before.is_object() || !after.is_object() {
                changes.push(KeyChange {
                    key: path,
                    class: key.class,
                    before: before.clone(),
                    after: after.clone(),
                });
            } else {
                compare(&format!("{path}."), &key.children, before, after, changes);
            }
        }
    }
}

/// Returns the items of a list or a mapping by name. Those without a name of their own go by their index.
fn items(collection: &Value) -> BTreeMap<String, &Value> {
    let mut items: BTreeMap<_, _> =
        collection.as_object().into_iter().flatten().map(|(name, item)| (name.clone(), item)).collect();
    for (index, item) in collection.as_array().into_iter().flatten().enumerate() {
        let name = item["name"].as_str().filter(|name| !items.contains_key(*name));
        items.insert(name.map_or_else(|| index.to_string(), str::to_owned), item);
    }
    items
}

/// Corrects the class where it depends on the values. Also drops the changes within a removed add-on, and splits a
/// change of a catalog add-on's `values` into one for each value.
fn refine(mut change: KeyChange, before: &Platform, after: &Platform) -> Vec<KeyChange> {
    if let Some(name) = change.item_of("addons").map(str::to_owned) {
        let [old, new] =
            [before, after].map(|platform| platform.addons.iter().find(|addon| addon.name == name));
        let [was_removed, is_removed] = [old, new].map(|addon| addon.is_some_and(|addon| addon.remove));
        if was_removed || is_removed {
            // The other keys of a removed add-on have no meaning.
            change.class = if is_removed { ChangeClass::DeletesData } else { ChangeClass::AtOnce };
            let is_whole = old.is_none() || new.is_none();
            let is_meaningful = is_whole || change.key == format!("addons[{name}].remove");
            return if is_meaningful { vec![change] } else { Vec::new() };
        }

        if change.key == format!("addons[{name}].values")
            && let Some((old, new)) = old.zip(new)
        {
            return crate::catalog::value_changes(old, new).unwrap_or_else(|| vec![change]);
        }
    }

    // A group that comes, or selects other nodes, brings its taints to them.
    if let Some(group) = change.item_of("cluster.node_groups").and_then(|index| index.parse::<usize>().ok())
        && let Some(group) = after.cluster.node_groups.get(group)
        && (change.before.is_null() || change.key.ends_with("].select"))
        && group.taints.iter().any(|taint| taint.effect == "NoExecute")
    {
        change.class = ChangeClass::Downtime;
    }

    // A larger `keep` deletes nothing.
    let is_raised = change.before.as_u64().zip(change.after.as_u64()).is_some_and(|(old, new)| new > old);
    if change.class == ChangeClass::DeletesData && is_raised {
        change.class = ChangeClass::AtOnce;
    }

    // The API can move to another virtual address only if both documents have both addresses.
    let is_held = |platform: &Platform, vip| platform.all_vips().any(|held| held == vip);
    if change.key == "network.vips"
        && after.network.api_endpoint.is_none()
        && let Some((old, new)) = before.api_vip().zip(after.api_vip())
        && !(is_held(after, old) && is_held(before, new))
    {
        change.class = ChangeClass::Impossible;
    }
    vec![change]
}

/// Returns the class of every key, and of the values of the add-ons by name. `[]` stands for any item.
pub fn key_classes() -> Vec<(String, ChangeClass)> {
    fn list(prefix: &str, keys: Vec<Key>, classes: &mut Vec<(String, ChangeClass)>) {
        for key in keys {
            let path = format!("{prefix}{}", key.name);
            classes.push((path.clone(), key.class));
            list(&(path + if key.is_collection { "[]." } else { "." }), key.children, classes);
        }
    }

    let mut classes = Vec::new();
    list("", Platform::keys(), &mut classes);
    let values = crate::catalog::VALUE_CLASSES.iter();
    classes.extend(values.map(|(addon, name, class)| (format!("addons[{addon}].values.{name}"), *class)));
    classes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{EXAMPLE, example_with};

    fn summary(before: &str, after: &str) -> String {
        let changes = changes(&crate::parse(before).unwrap(), &crate::parse(after).unwrap());
        changes.iter().map(|change| format!("{} {}", change.key, change.class)).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn hosts_are_compared_by_name_and_layout_is_no_change() {
        let cp1 = EXAMPLE.lines().find(|line| line.contains("name: cp1")).unwrap();
        let moved =
            example_with(&format!("{cp1}\n"), "").replace("hosts:\n", &format!("hosts: # all\n{cp1}\n"));
        assert_eq!(summary(EXAMPLE, &moved), "");
        assert_eq!(summary(EXAMPLE, &moved.replace("10.77.0.21", "10.77.0.29")), "hosts[cp1].ip impossible");
    }

    #[test]
    fn an_address_changes_only_by_way_of_an_extra_one() {
        let with = |vips: &str| example_with("vips: [10.77.0.100]", vips);
        let prepared = with("vips: [10.77.0.100]\n  extra_vips: [10.77.0.101]");
        let swapped = with("vips: [10.77.0.101]\n  extra_vips: [10.77.0.100]");
        assert!(!summary(&prepared, &swapped).contains("impossible"));
        for (before, after) in [(EXAMPLE, &swapped), (&prepared, &with("vips: [10.77.0.101]"))] {
            assert!(summary(before, after).contains("network.vips impossible"));
        }
    }

    #[test]
    fn the_values_of_an_addon_by_name_have_their_own_classes() {
        let kafka = |keys: &str| format!("{EXAMPLE}addons: [{{name: kafka, {keys}}}]\n");
        for (keys, expected) in [
            ("values: {replicas: 3, storage: 100Gi}", ""),
            ("values: {replicas: 1}", "addons[kafka].values.replicas impossible"),
            ("values: {storage: 1Ti}", "addons[kafka].values.storage rolling"),
            ("values: {storage: 99Gi}", "addons[kafka].values.storage impossible"),
            ("remove: true", "addons[kafka].remove deleting data"),
        ] {
            assert_eq!(summary(&kafka("values: {}"), &kafka(keys)), expected);
        }
    }

    #[test]
    fn a_new_group_has_the_class_of_its_taints() {
        let with = |group: &str| example_with("cluster:\n", &format!("cluster:\n  node_groups: [{group}]\n"));
        let class =
            |group| changes(&crate::parse(EXAMPLE).unwrap(), &crate::parse(&with(group)).unwrap())[0].class;
        assert_eq!(class("{select: name=w1, taints: ['db:NoExecute']}"), ChangeClass::Downtime);
        assert_eq!(class("{select: name=w1, taints: ['db:NoSchedule']}"), ChangeClass::Rolling);
    }

    #[test]
    fn only_a_weaker_value_removes_a_protection() {
        let with =
            |key: &str| crate::parse(&example_with("cluster:\n", &format!("cluster:\n  {key}\n"))).unwrap();
        for (strong, weak) in [
            ("swap: off", "encryption: off"),
            ("pod_security: restricted", "pod_security: baseline"),
            ("backup: {keep: 7}", "backup: {schedule: off}"),
        ] {
            assert!(changes(&with(strong), &with(weak))[0].removes_protection(), "{weak}");
            assert!(!changes(&with(weak), &with(strong))[0].removes_protection(), "{strong}");
        }
    }

    /// The manual leaves out the keys that have the class of their section.
    #[test]
    fn the_manual_has_each_keys_class() {
        let manual = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../man/bareplane-platform.5"));
        let section = manual.split(".SH CHANGES\n").nth(1).unwrap().split("\n.SH ").next().unwrap();
        let classes: BTreeMap<_, _> = key_classes().into_iter().collect();
        let differs_from_section = |key: &str, class| {
            key.rsplit_once('.')
                .is_none_or(|(section, _)| classes.get(section.trim_end_matches("[]")) != Some(class))
        };

        for class in ChangeClass::ALL {
            let keys = classes.iter().filter(|(key, own)| **own == class && differs_from_section(key, own));
            let expected = keys.map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(", ");
            let entry =
                section.split(".TP\n").find(|entry| entry.starts_with(&format!(".B {class}\n"))).unwrap();
            assert_eq!(
                entry.split("Keys:").nth(1).unwrap().split_whitespace().collect::<Vec<_>>().join(" "),
                expected + "."
            );
        }
    }
}
