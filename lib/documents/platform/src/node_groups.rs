//! Labels, taints and kubelet flags for some of the nodes.

use std::collections::BTreeMap;
use std::fmt;

use records::HostEntry;
use serde::{Serialize, Serializer};

use crate::changes::classes;
use crate::settings::{Component, Flags, is_default};
use crate::{Host, Platform, Role, Selector, UnmatchedTerm};

/// Settings of the nodes that a selector matches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NodeGroup {
    /// A selector of hosts, such as `name=w1` or `role=worker && zone=a`.
    pub select: String,
    /// Labels of the Node objects.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Taints of the Node objects, each `KEY=VALUE:EFFECT` or `KEY:EFFECT`.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub taints: Vec<Taint>,
    /// Settings of the kubelets, over those of `cluster.kubelet`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kubelet: Component,
}

classes!(NodeGroup { Rolling: select, kubelet; AtOnce: labels; Downtime: taints; });

impl NodeGroup {
    pub(crate) fn selects_any<'a>(&self, nodes: impl IntoIterator<Item = &'a HostEntry>) -> bool {
        let Ok(selector) = self.select.parse::<Selector>() else { return false };
        nodes.into_iter().any(|node| selector.matches(node))
    }

    pub(crate) fn unmatched_terms(&self, hosts: &[HostEntry]) -> Vec<UnmatchedTerm> {
        self.select.parse::<Selector>().map_or_default(|selector| selector.unmatched_terms(hosts))
    }
}

/// A taint of a node. Its key and effect identify it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taint {
    /// The key, which follows the rules for a label's.
    pub key: String,
    /// The value; empty for none.
    pub value: String,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    pub effect: String,
}

impl Taint {
    /// Returns the taint as an item of a Node's `spec.taints`. It is also a toleration of itself.
    pub fn to_json(&self) -> serde_json::Value {
        let mut taint = serde_json::json!({"key": self.key, "effect": self.effect});
        if !self.value.is_empty() {
            taint["value"] = self.value.as_str().into();
        }
        taint
    }
}

impl fmt::Display for Taint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.value.is_empty() { "" } else { "=" };
        write!(f, "{}{separator}{}:{}", self.key, self.value, self.effect)
    }
}

impl Serialize for Taint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The settings of one node, merged from the cluster's and those of its groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSettings {
    /// The labels of its Node object.
    pub labels: BTreeMap<String, String>,
    /// The taints of its Node object.
    pub taints: Vec<Taint>,
    /// The flags of its kubelet.
    pub kubelet_flags: Flags,
}

impl Platform {
    /// Returns a host's settings as a node. A later group wins over an earlier one.
    pub fn node_settings(&self, host: &Host) -> NodeSettings {
        let mut settings =
            NodeSettings { kubelet_flags: self.cluster.kubelet.flags.clone(), ..NodeSettings::default() };
        let Some(entry) = self.node_entry(host) else { return settings };

        for group in self.cluster.node_groups.iter().filter(|group| group.selects_any([&entry])) {
            settings.labels.extend(group.labels.clone());
            settings.kubelet_flags.extend(group.kubelet.flags.clone());
            for taint in &group.taints {
                settings.taints.retain(|other| (&other.key, &other.effect) != (&taint.key, &taint.effect));
                settings.taints.push(taint.clone());
            }
        }

        settings
    }

    /// Returns the record by which groups select a host; `None` if it is no node.
    pub(crate) fn node_entry(&self, host: &Host) -> Option<HostEntry> {
        let is_node = host.has_role(Role::ControlPlane) || host.has_role(Role::Worker);
        if is_node { Some(self.host_entry(host)) } else { None }
    }

    /// Returns the number of workers that take pods without tolerations.
    pub fn untainted_worker_count(&self) -> usize {
        let is_open = |host: &&Host| {
            self.node_settings(host).taints.iter().all(|taint| taint.effect == "PreferNoSchedule")
        };
        self.with_role(Role::Worker).filter(is_open).count()
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::example_with;

    fn with_groups(groups: &str) -> String {
        example_with(
            "cluster:\n",
            &format!("cluster:\n  kubelet: {{flags: {{v: 1}}}}\n  node_groups: [{groups}]\n"),
        )
    }

    #[test]
    fn a_later_group_wins_and_other_hosts_keep_the_clusters_flags() {
        let platform = crate::parse(&with_groups(
            "{select: role=worker, labels: {a: b, c: d}, taints: ['gpu=x:NoSchedule']}, \
             {select: name=w1, labels: {a: z}, taints: ['gpu:NoSchedule'], kubelet: {flags: {v: 4, max-pods: 20}}}",
        ))
        .unwrap();
        let of = |name| {
            let settings = platform.node_settings(platform.host(name).unwrap());
            serde_json::json!([settings.labels, settings.taints, settings.kubelet_flags]).to_string()
        };
        assert_eq!(of("w1"), r#"[{"a":"z","c":"d"},["gpu:NoSchedule"],{"max-pods":"20","v":"4"}]"#);
        assert_eq!(of("cp1"), r#"[{},[],{"v":"1"}]"#);
        assert_eq!(platform.untainted_worker_count(), 0);
    }

    #[test]
    fn refuses_what_the_api_server_or_the_kubelet_would() {
        for (group, field) in [
            ("select: 'w1'", "select"),
            ("select: name=w1, labels: {'a b': c}", "labels.a b"),
            ("select: name=w1, labels: {a: 'b/c'}", "labels.a"),
            ("select: name=w1, taints: [gpu]", "taints[0]"),
            ("select: name=w1, taints: ['gpu:noschedule']", "taints[0]"),
            ("select: name=w1, kubelet: {flags: {node-ip: 10.0.0.1}}", "kubelet.flags.node-ip"),
        ] {
            let problems = crate::parse(&with_groups(&format!("{{{group}}}"))).unwrap_err();
            assert_eq!(problems[0].path, format!("cluster.node_groups[0].{field}"));
        }
    }

    #[test]
    fn names_each_term_without_a_host_and_refuses_a_misspelt_exclusion() {
        let counts = |select: &str| {
            let document = with_groups(&format!("{{select: '{select}'}}"));
            let warnings = crate::warnings(&document);
            (
                warnings.len(),
                crate::setup_problems(&document).iter().filter(|found| found.part == "groups").count(),
            )
        };

        assert_eq!(counts("name=w1 || name=w2"), (0, 0));
        assert_eq!(counts("name=w1 || name=W2"), (1, 0));
        assert_eq!(counts("role=worker && name!=W2"), (0, 1));

        // The worker w9 may have left the cluster.
        assert_eq!(counts("role=worker && name!=w9"), (1, 0));
    }

    #[test]
    fn a_group_without_nodes_is_a_danger() {
        assert_eq!(
            crate::dangers(&with_groups("{select: role=lb}"), &[])[0].path,
            "cluster.node_groups[0].select"
        );
    }
}
