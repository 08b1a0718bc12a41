//! Finds the settings of a valid document that lose data, expose a secret, cause an outage or have no effect.
//!
//! Each has a name, which follows from its key. The document's `accept` lists those that may stay.

use serde_json::Value;
use yaml::{Node, Problem, Problems};

use super::Validator;
use crate::catalog::Source;
use crate::{Platform, Role, plain_key};

/// The name of a single control plane without copies of its backups.
pub(crate) const OFFSITE: &str = "cluster.backup.offsite";
/// The name of a Kafka that is published without a login.
pub(crate) const KAFKA_LOGIN: &str = "logins.kafka";

pub(crate) fn find(platform: &Platform, tree: &Node) -> Vec<Problem> {
    let problems = Problems::default();
    let validator = Validator { platform, tree, problems: &problems };
    validator.check_servers_fit();
    validator.check_balancers_share_a_segment();
    validator.check_tag_rules();
    validator.check_groups_have_nodes();
    validator.check_schedules();
    validator.check_flag_effects();

    validator.check_certificates_are_used();
    validator.check_limits_of_ports();
    for (index, addon) in platform.addons.iter().enumerate().filter(|(_, addon)| addon.is_chart()) {
        let mut values = addon.values.clone();
        // It goes to the issuer, not to the chart.
        if addon.catalog_entry().is_some_and(|entry| entry.name == "cert-manager") {
            values.remove("ca_key");
        }
        validator.check_no_reference(&format!("addons[{index}].values"), &values.into());
    }

    let mut dangers = problems.into_sorted();
    dangers.retain(|danger| !platform.accepts(&name_of(platform, &danger.path)));
    for danger in &mut dangers {
        let acceptance = format!("to keep it, add {} to `accept`", name_of(platform, &danger.path));
        danger.hint = Some(danger.hint.take().map_or_default(|hint| hint + "; ") + &acceptance);
    }

    dangers.extend(open_kafka(platform, tree));
    dangers
}

/// Returns a danger's name. An add-on or a host goes by its own, which outlasts a new order of the list.
fn name_of(platform: &Platform, path: &str) -> String {
    let addons = platform.addons.iter().map(|addon| ("addons", &addon.name)).enumerate();
    let hosts = platform.hosts.iter().map(|host| ("hosts", &host.name)).enumerate();
    for (index, (list, name)) in addons.chain(hosts) {
        if let Some(rest) = path.strip_prefix(&format!("{list}[{index}]")) {
            return plain_key(&format!("{list}.{name}{rest}"));
        }
    }
    plain_key(path)
}

fn open_kafka(platform: &Platform, tree: &Node) -> Option<Problem> {
    let is_published = platform.built_in_addon("kafka").is_some() && !platform.endpoints.kafka.is_empty();
    if !is_published || platform.logins.contains_key("kafka") || platform.accepts(KAFKA_LOGIN) {
        return None;
    }

    let path = "endpoints.kafka".to_owned();
    let (line, column) = tree.locate(&path);
    let message = "without a login, all who reach this port can read and delete the topics".to_owned();
    let hint = "add `kafka: {user: app, password: env:KAFKA_PASSWORD}` to logins, and a certificate as tls, which \
        every client then needs; to keep it open, add `kafka: off` to logins";
    Some(Problem { line, column, path, message, hint: Some(hint.to_owned()) })
}

impl Validator<'_> {
    /// The operators of Kafka and Elasticsearch let one server be away at a time, and a local volume cannot move.
    fn check_servers_fit(&self) {
        let addons = &self.platform.addons;
        let workers = self.platform.untainted_worker_count();
        let has_local_path = self.platform.built_in_addon("local-path").is_some();

        for (index, addon) in addons.iter().enumerate() {
            if !addon.catalog_entry().is_some_and(|entry| matches!(entry.source, Source::Operator(_))) {
                continue;
            }

            let path = format!("addons[{index}]");
            let name = &addon.name;
            let replicas = addon.replicas();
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
        }
    }

    fn check_limits_of_ports(&self) {
        for (index, reason) in self.platform.ineffective_open_ports() {
            self.report_with_hint(format!("firewall.open[{index}]"), reason, "correct or remove the entry");
        }

        if self.platform.firewall.is_some() {
            return;
        }

        let listeners = self.platform.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
        for (index, listener) in listeners.enumerate().filter(|(_, listener)| !listener.allow.is_empty()) {
            self.report_with_hint(
                format!("load_balancing.listeners[{index}].allow"),
                format!("without the firewall, the node port {} is open to all", listener.node_port),
                "remove `firewall: off`",
            );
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
            let hint = "write `kubelet_certificates: verified` in cluster";
            self.report_with_hint(
                "addons",
                "metrics-server refuses kubelets with self-signed certificates",
                hint,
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

    fn check_groups_have_nodes(&self) {
        let platform = self.platform;
        let nodes: Vec<_> = platform.hosts.iter().filter_map(|host| platform.node_entry(host)).collect();
        for (index, group) in platform.cluster.node_groups.iter().enumerate() {
            let path = format!("cluster.node_groups[{index}].select");
            if !group.selects_any(&nodes) {
                self.report_with_hint(
                    &path,
                    "it matches no node",
                    "select by name, role, or a key of hosts[].labels",
                );
            }
        }
    }

    fn check_schedules(&self) {
        let cluster = &self.platform.cluster;
        for (section, schedule) in [
            ("backup", Some(&cluster.backup.schedule)),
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

    fn dangers(document: &str) -> String {
        crate::parse(document).unwrap();
        crate::dangers(document, &[])
            .iter()
            .map(|problem| format!("{}: {}\n", problem.path, problem.message))
            .collect()
    }

    #[test]
    fn servers_need_a_worker_each() {
        let of = |addons: &str| dangers(&format!("{EXAMPLE}addons: [{addons}]"));
        assert!(of("{name: local-path}, {name: kafka}").contains("never be drained"));
        assert!(of("{name: kafka, values: {storage_class: ceph}}").contains("when it fails"));

        assert_eq!(of("{name: ceph, manifest: c.yaml}, {name: kafka, values: {replicas: 2}}"), "");
    }

    #[test]
    fn names_a_reference_that_would_become_the_password() {
        let of = |keys: &str| dangers(&format!("{EXAMPLE}addons: [{{name: argocd, {keys}}}]"));
        assert!(
            of("values: {users: [{password: 'env:P'}]}").starts_with("addons[0].values.users[0].password: ")
        );
        assert_eq!(of("values: {data: 'file:///srv', text: 'env: test'}, secret_values: {a: 'file:/p'}"), "");
    }

    #[test]
    fn accepting_one_danger_leaves_the_others() {
        let addons = "addons: [{name: traefik}, {name: argocd, values: {a: 'env:A', b: 'env:B'}}]";
        let found = dangers(&format!("{EXAMPLE}{addons}\naccept: [addons.argocd.values.a]"));
        assert!(found.starts_with("addons[1].values.b: ") && found.lines().count() == 1, "{found}");
    }

    #[test]
    fn kafka_is_published_without_a_login_only_by_an_explicit_value() {
        let open = format!(
            "{EXAMPLE}  kafka: ['10.77.0.100:9094']\naddons: [{{name: kafka, values: {{replicas: 2}}}}]\n"
        );
        assert!(dangers(&open).starts_with("endpoints.kafka: "));

        let explicit = open + "logins: {kafka: off}";
        let normalised = serde_json::to_string(&crate::parse(&explicit).unwrap()).unwrap();
        assert_eq!(dangers(&explicit) + &dangers(&normalised), "");
    }

    #[test]
    fn a_limited_listener_needs_the_firewall() {
        let listeners = "listeners: [{name: db, port: 5432, node_port: 30432, allow: [10.1.0.0/16]}]";
        let limited = example_with("load_balancing:\n", &format!("load_balancing:\n  {listeners}\n"));
        assert_eq!(dangers(&limited), "");
        assert!(dangers(&(limited + "firewall: off")).contains("30432 is open to all"));
    }

    #[test]
    fn names_the_balancer_on_another_segment() {
        let document = example_with("10.77.0.0/24", "10.77.0.0/24, 10.79.0.0/24");
        assert_eq!(dangers(&document), "");
        assert!(dangers(&document.replace("10.77.0.12", "10.79.0.12")).starts_with("hosts[1]: lb2"));
    }

    #[test]
    fn names_the_rules_that_the_updater_would_refuse() {
        let of = |rule: &str| {
            dangers(&format!(
                "{EXAMPLE}  charts: https://git.lan/c\nimage_updates: {{image: ci:1, images: [{{name: r.lan/a, file: v, {rule}}}]}}"
            ))
        };
        assert!(
            of("allow: 'v(1'").contains("[0].allow") && of("constraint: newest").contains("[0].constraint")
        );
        assert_eq!(of("allow: '^v\\d', constraint: '>=1 <3'"), "");
    }
}
