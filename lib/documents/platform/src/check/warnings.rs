//! Finds the settings that may fail later, depending on facts that the document lacks.

use yaml::{Node, Problem, Problems};

use super::Validator;
use crate::catalog::Source;
use crate::{Platform, Risk};

pub(crate) fn find(platform: &Platform, tree: &Node) -> Vec<Problem> {
    let problems = Problems::default();
    let validator = Validator { platform, tree, problems: &problems };
    validator.check_storage_classes();
    validator.check_terms_of_groups();
    validator.check_registry_logins();
    problems.into_sorted()
}

impl Validator<'_> {
    /// The cluster may have a default class from elsewhere.
    fn check_storage_classes(&self) {
        let addons = &self.platform.addons;
        if self.platform.built_in_addon("local-path").is_some() {
            return;
        }

        for (index, addon) in addons.iter().enumerate() {
            let is_server =
                addon.catalog_entry().is_some_and(|entry| matches!(entry.source, Source::Operator(_)));
            let may_have_storage =
                addons[..index].iter().any(|other| other.catalog_entry().is_none() && !other.remove);
            if is_server && !may_have_storage && !addon.values.contains_key("storage_class") {
                self.report_with_hint(
                    format!("addons[{index}]"),
                    format!("{} needs volumes, and no add-on brings a storage class", addon.name),
                    "list {name: local-path} before it, or name your class in values.storage_class",
                );
            }
        }
    }

    /// A term may name a host that has left, or is yet to come.
    fn check_terms_of_groups(&self) {
        let hosts: Vec<_> = self.platform.host_entries().collect();
        for (index, group) in self.platform.cluster.node_groups.iter().enumerate() {
            for term in group.unmatched_terms(&hosts).into_iter().filter(|term| term.risk < Risk::Misspelling)
            {
                self.report_with_hint(
                    format!("cluster.node_groups[{index}].select"),
                    term.message,
                    term.hint,
                );
            }
        }
    }

    /// containerd's RELEASES.md plans to remove `registry.configs`, which holds the logins, in 2.4.
    fn check_registry_logins(&self) {
        let cluster = &self.platform.cluster;
        let version = cluster.runtime.iter().flat_map(|runtime| runtime.containerd.split('.'));
        let version: Vec<u32> = version.map_while(|number| number.parse().ok()).collect();
        if version[..] >= [2, 4][..] && cluster.registries.values().any(|login| login.user.is_some()) {
            self.report_with_hint(
                "cluster.runtime.containerd",
                "this version may no longer read the logins of cluster.registries",
                "try a pull on one node first, or give the pods imagePullSecrets",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::EXAMPLE;

    #[test]
    fn servers_need_a_storage_class() {
        let count = |addons: &str| crate::warnings(&format!("{EXAMPLE}addons: [{addons}]")).len();
        assert_eq!(count("{name: kafka}"), 1);
        assert_eq!(count("{name: ceph, manifest: c.yaml}, {name: kafka}"), 0);
    }
}
