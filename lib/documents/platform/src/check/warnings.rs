//! Finds the settings of a valid document that fail later: at a drain, a failover or the run of a job.

use serde_json::Value;
use yaml::{Node, Problem, Problems};

use super::Validator;
use crate::catalog::Source;
use crate::{Platform, Risk, Role};

pub(crate) fn find(platform: &Platform, tree: &Node) -> Vec<Problem> {
    let problems = Problems::default();
    let validator = Validator { platform, tree, problems: &problems };
    validator.check_servers_fit();
    validator.check_balancers_share_a_segment();
    validator.check_tag_rules();
    validator.check_node_groups();
    validator.check_schedules();
    validator.check_flag_effects();
    validator.check_certificates_are_used();
    validator.check_registry_logins();
    for (index, addon) in platform.addons.iter().enumerate().filter(|(_, addon)| addon.is_chart()) {
        validator.check_no_reference(&format!("addons[{index}].values"), &addon.values.clone().into());
    }
    problems.into_sorted()
}

impl Validator<'_> {
    /// The operators of Kafka and Elasticsearch let one server be away at a time, and a local volume cannot move.
    fn check_servers_fit(&self) {
        let (addons, workers) = (&self.platform.addons, self.platform.untainted_worker_count());
        let has_local_path = self.platform.built_in_addon("local-path").is_some();
        for (index, addon) in addons.iter().enumerate() {
            if !addon.catalog_entry().is_some_and(|entry| matches!(entry.source, Source::Operator(_))) {
                continue;
            }
            let (path, name, replicas) = (format!("addons[{index}]"), &addon.name, addon.replicas());
            let class = addon.values.get("storage_class");
            if usize::from(replicas) > workers {
                let is_local = class.map_or(has_local_path, |class| class == "local-path");
                let effect = if is_local {
                    "can never be drained, which stops every upgrade and reboot"
                } else {
                    "takes them all down when it fails"
                };
                self.report_with_hint(
                    &path,
                    format!("{name} has more replicas ({replicas}) than there are workers ({workers}); a worker with several {effect}"),
                    "add workers, or lower values.replicas before the first run; that of kafka cannot change later",
                );
            }
            let may_bring_storage =
                addons[..index].iter().any(|other| other.catalog_entry().is_none() && !other.remove);
            if class.is_none() && !has_local_path && !may_bring_storage {
                self.report_with_hint(
                    &path,
                    format!("{name} needs volumes, and no add-on brings a storage class"),
                    "list {name: local-path} before it, or name your class in values.storage_class",
                );
            }
        }
    }

    fn check_certificates_are_used(&self) {
        let platform = self.platform;
        let kafka = platform.logins.get("kafka").and(platform.built_in_addon("kafka"));
        if platform.tls.is_some() && platform.built_in_addon("traefik").or(kafka).is_none() {
            let hint = "add {name: traefik} to addons, or give it to your own ingress controller";
            self.report_with_hint("tls", "no add-on presents this certificate", hint);
        }
        if platform.built_in_addon("metrics-server").is_some()
            && platform.cluster.kubelet_certificates.is_none()
        {
            let hint = "add `kubelet_certificates: verified` to cluster";
            self.report_with_hint(
                "addons",
                "metrics-server refuses kubelets with self-signed certificates",
                hint,
            );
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

    fn check_balancers_share_a_segment(&self) {
        let network = &self.platform.network;
        for (index, host) in
            self.platform.hosts.iter().enumerate().filter(|(_, host)| host.has_role(Role::Lb))
        {
            for vip in &network.vips {
                let mut segments = network.node_cidrs.iter().filter(|cidr| cidr.contains(*vip));
                if !segments.any(|cidr| host.addresses().any(|address| cidr.contains(address))) {
                    self.report_with_hint(
                        format!("hosts[{index}]"),
                        format!("{} is on another network than {vip}, so clients may not reach that address on it", host.name),
                        "put all balancers on one segment, or name your own balancer in network.api_endpoint",
                    );
                }
            }
        }
    }

    fn check_no_reference(&self, path: &str, value: &Value) {
        match value {
            Value::Object(entries) => {
                for (key, value) in entries {
                    self.check_no_reference(&format!("{path}.{key}"), value);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.check_no_reference(&format!("{path}[{index}]"), item);
                }
            }
            Value::String(text) if crate::Addon::secret_reference(text).is_some() => self.report_with_hint(
                path,
                "the chart gets this text, not a secret from that location",
                "if it is the location of a secret, move it from values to secret_values",
            ),
            _ => {}
        }
    }

    fn check_node_groups(&self) {
        let platform = self.platform;
        let hosts: Vec<_> = platform.host_entries().collect();
        for (index, group) in platform.cluster.node_groups.iter().enumerate() {
            let path = format!("cluster.node_groups[{index}].select");
            if !platform.hosts.iter().any(|host| platform.is_in_group(host, group)) {
                self.report_with_hint(
                    &path,
                    "it matches no node",
                    "select by name, role, or a key of hosts[].labels",
                );
            }
            for term in group.unmatched_terms(&hosts).into_iter().filter(|term| term.risk < Risk::Misspelling)
            {
                self.report_with_hint(&path, term.message, term.hint);
            }
        }
    }

    fn check_schedules(&self) {
        let cluster = &self.platform.cluster;
        for (section, schedule) in [
            ("backup", cluster.backup.as_ref().map(|backup| &backup.schedule)),
            ("certificate_renewal", cluster.certificate_renewal.as_ref().map(|renewal| &renewal.schedule)),
        ] {
            if schedule.is_some_and(|schedule| schedule != "off" && !super::calendar::is_event(schedule)) {
                self.report_with_hint(
                    format!("cluster.{section}.schedule"),
                    "not a calendar event of systemd.time(7), so the timer cannot be set up",
                    "write for example `schedule: \"03:00\"`",
                );
            }
        }
    }

    /// Uses the parsers of tag-watch.
    fn check_tag_rules(&self) {
        for (index, image) in
            self.platform.image_updates.iter().flat_map(|updates| &updates.images).enumerate()
        {
            let path = format!("image_updates.images[{index}]");
            if image.allow.as_ref().is_some_and(|allow| regex_syntax::parse(allow).is_err()) {
                let message = "not a regular expression, so this image is never updated";
                self.report_with_hint(format!("{path}.allow"), message, "write .* for any text");
            }
            if let Some(Err(error)) =
                image.constraint.as_ref().map(|text| text.parse::<version::Constraint>())
            {
                self.report(format!("{path}.constraint"), format!("{error}, so this image is never updated"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::{EXAMPLE, example_with};

    fn warnings(document: &str) -> String {
        crate::parse(document).unwrap();
        crate::warnings(document)
            .iter()
            .map(|problem| format!("{}: {}\n", problem.path, problem.message))
            .collect()
    }

    #[test]
    fn servers_need_a_worker_each_and_a_storage_class() {
        let of = |addons: &str| warnings(&format!("{EXAMPLE}addons: [{addons}]"));
        assert!(of("{name: local-path}, {name: kafka}").contains("never be drained"));
        assert!(of("{name: kafka, values: {storage_class: ceph}}").contains("when it fails"));
        assert!(of("{name: kafka, values: {replicas: 1}}").contains("storage class"));
        assert_eq!(of("{name: ceph, manifest: c.yaml}, {name: kafka, values: {replicas: 2}}"), "");
    }

    #[test]
    fn names_a_reference_that_would_become_the_password() {
        let of = |keys: &str| warnings(&format!("{EXAMPLE}addons: [{{name: argocd, {keys}}}]"));
        assert!(
            of("values: {users: [{password: 'env:P'}]}").starts_with("addons[0].values.users[0].password: ")
        );
        assert_eq!(of("values: {data: 'file:///srv', text: 'env: test'}, secret_values: {a: 'file:/p'}"), "");
    }

    #[test]
    fn names_the_balancer_on_another_segment() {
        let document = example_with("10.77.0.0/24", "10.77.0.0/24, 10.79.0.0/24");
        assert_eq!(warnings(&document), "");
        assert!(warnings(&document.replace("10.77.0.12", "10.79.0.12")).starts_with("hosts[1]: lb2"));
    }

    #[test]
    fn names_the_rules_that_the_updater_would_refuse() {
        let of = |rule: &str| {
            warnings(&format!(
                "{EXAMPLE}  charts: https://git.lan/c\nimage_updates: {{image: ci:1, images: [{{name: r.lan/a, file: v, {rule}}}]}}"
            ))
        };
        assert!(
            of("allow: 'v(1'").contains("[0].allow") && of("constraint: newest").contains("[0].constraint")
        );
        assert_eq!(of("allow: '^v\\d', constraint: '>=1 <3'"), "");
    }
}
