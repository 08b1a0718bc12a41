//! Finds the flags that take away something on which the platform relies. A flag replaces kubeadm's own value.

use std::net::IpAddr;
use std::path::Path;

use self::Harmful::{Below, False, Lacking, Listing, Loopback, True};
use super::Validator;
use crate::{ApiServer, Flags};

/// The values of a flag that do harm.
#[derive(Clone, Copy)]
enum Harmful {
    False,
    True,
    Loopback,
    /// A positive number below this one.
    Below(u64),
    /// A list with this item.
    Listing(&'static str),
    /// A list without any of these spellings of an item.
    Lacking(&'static [&'static str]),
}

/// A flag, its harmful values, and their effect.
type Effect = (&'static str, Harmful, &'static str);

const API_SERVER: &[Effect] = &[
    ("enable-admission-plugins", Lacking(&["NodeRestriction"]), "any kubelet may change all nodes and pods"),
    ("disable-admission-plugins", Listing("PodSecurity"), "any pod may be privileged"),
    ("disable-admission-plugins", Listing("ServiceAccount"), "pods get no token, so CoreDNS cannot start"),
    (
        "disable-admission-plugins",
        Listing("DefaultTolerationSeconds"),
        "pods leave a node at its first timeout",
    ),
    ("anonymous-auth", False, "the health checks of haproxy and the kubelet get 401, and no node can join"),
    ("authorization-mode", Lacking(&["Node", "AlwaysAllow"]), "the kubelets lose their rights"),
    (
        "authorization-mode",
        Lacking(&["RBAC", "AlwaysAllow"]),
        "admin.conf and the controllers lose their rights",
    ),
    ("authorization-mode", Listing("AlwaysAllow"), "every login may do everything"),
    ("enable-bootstrap-token-auth", False, "no node can join"),
    ("allow-privileged", False, "kube-proxy and the network plugin are refused"),
    ("bind-address", Loopback, "the balancers cannot reach the API servers"),
];
const CONTROLLER_MANAGER: &[Effect] = &[
    ("controllers", Lacking(&["*"]), "only the listed controllers run"),
    ("controllers", Lacking(&["bootstrapsigner", "bootstrap-signer-controller"]), "no node can join"),
    (
        "controllers",
        Lacking(&["tokencleaner", "token-cleaner-controller"]),
        "expired tokens are never deleted",
    ),
    ("use-service-account-credentials", False, "the controllers lose their rights"),
];
/// Between two compactions, the leases of a small cluster alone fill some megabytes.
const ETCD: &[Effect] =
    &[("quota-backend-bytes", Below(64 << 20), "etcd refuses all writes: the quota is in bytes")];

const WITH_SEVERAL_CONTROL_PLANES: &[Effect] = &[("leader-elect", False, "all instances act at once")];
const KUBELET: &[Effect] = &[
    ("rotate-certificates", False, "the node leaves the cluster when its certificate expires"),
    (
        "rotate-server-certificates",
        True,
        "kubectl logs and exec fail, unless you approve each certificate request",
    ),
    ("authorization-mode", Listing("AlwaysAllow"), "every login may run commands in the node's pods"),
    ("address", Loopback, "kubectl logs and exec fail"),
];

/// The directories that kubeadm mounts in the API server's pod.
const MOUNTED: [&str; 7] = [
    "/etc/kubernetes/pki",
    "/etc/ssl/certs",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/ca-certificates",
    "/usr/share/ca-certificates",
    "/usr/local/share/ca-certificates",
];

impl Harmful {
    fn matches(self, value: &str) -> bool {
        let mut items = value.split(',').map(str::trim);
        match self {
            // The spellings of Go's strconv.ParseBool.
            False => ["0", "f", "false"].contains(&&*value.to_lowercase()),
            True => ["1", "t", "true"].contains(&&*value.to_lowercase()),
            Loopback => value.parse::<IpAddr>().is_ok_and(|address| address.is_loopback()),
            Below(limit) => value.parse().is_ok_and(|number| (1..limit).contains(&number)),
            Listing(item) => items.any(|listed| listed == item),
            Lacking(spellings) => !items.any(|listed| spellings.contains(&listed)),
        }
    }

    fn remedy(self) -> String {
        match self {
            False | True | Loopback => "remove the flag".into(),
            Below(limit) => format!("give at least {limit}"),
            Listing(item) => format!("remove {item} from the list"),
            Lacking(spellings) => format!("the list replaces kubeadm's: add {} to it", spellings[0]),
        }
    }
}

impl Validator<'_> {
    pub(super) fn check_flag_effects(&self) {
        let cluster = &self.platform.cluster;
        self.check_effects("api_server", &cluster.api_server.flags, API_SERVER);
        self.check_effects("controller_manager", &cluster.controller_manager.flags, CONTROLLER_MANAGER);
        if self.platform.control_planes().count() > 1 {
            self.check_effects(
                "controller_manager",
                &cluster.controller_manager.flags,
                WITH_SEVERAL_CONTROL_PLANES,
            );
            self.check_effects("scheduler", &cluster.scheduler.flags, WITH_SEVERAL_CONTROL_PLANES);
        }

        self.check_effects("etcd", &cluster.etcd.flags, ETCD);
        self.check_effects("kubelet", &cluster.kubelet.flags, KUBELET);
        for (index, group) in cluster.node_groups.iter().enumerate() {
            self.check_effects(&format!("node_groups[{index}].kubelet"), &group.kubelet.flags, KUBELET);
        }
        self.check_named_files();
    }

    fn check_effects(&self, section: &str, flags: &Flags, effects: &[Effect]) {
        for (name, value) in flags {
            for (flag, harmful, effect) in effects {
                if name.replace('_', "-") == *flag && harmful.matches(value) {
                    let path = format!("cluster.{section}.flags.{name}");
                    self.report_with_hint(path, format!("with this value, {effect}"), harmful.remedy());
                }
            }
        }
    }

    fn check_named_files(&self) {
        let cluster = &self.platform.cluster;
        let names_file = |name: &str| {
            ["file", "config", "certificate", "authority", "key"].iter().any(|end| name.ends_with(end))
        };

        for (name, value) in cluster.api_server.flags.iter().filter(|(name, _)| names_file(name)) {
            let path = Path::new(value);
            let is_missing = match path.strip_prefix(ApiServer::FILES_DIR) {
                Ok(file) => !cluster.api_server.files.keys().any(|name| Path::new(name) == file),
                // An extra document may mount any directory.
                Err(_) => {
                    cluster.kubeadm.extra.is_empty() && !MOUNTED.iter().any(|dir| path.starts_with(dir))
                }
            };

            if is_missing && !value.is_empty() {
                self.report_with_hint(
                    format!("cluster.api_server.flags.{name}"),
                    "this document does not put that file into the API server's pod",
                    format!(
                        "add its text to cluster.api_server.files, and name it as {}/NAME",
                        ApiServer::FILES_DIR
                    ),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::example_with;

    fn hints(settings: &str) -> Vec<String> {
        let document = example_with("cluster:\n", &format!("cluster:\n  {settings}\n"));
        crate::parse(&document).unwrap();
        crate::dangers(&document, &[]).into_iter().filter_map(|problem| problem.hint).collect()
    }

    #[test]
    fn each_harmful_value_has_a_harmless_neighbour() {
        for (section, flag, harmful, harmless, remedy) in [
            (
                "api_server",
                "enable_admission_plugins",
                "EventRateLimit",
                "EventRateLimit,NodeRestriction",
                "add NodeRestriction",
            ),
            ("api_server", "anonymous-auth", "F", "true", "remove the flag"),
            ("api_server", "authorization-mode", "RBAC,Webhook", "Node,RBAC,Webhook", "add Node"),
            ("api_server", "bind-address", "::1", "::", "remove the flag"),
            (
                "controller_manager",
                "controllers",
                "*,tokencleaner",
                "*,bootstrap-signer-controller,tokencleaner",
                "add bootstrapsigner",
            ),
            ("etcd", "quota-backend-bytes", "2048", "2147483648", "give at least"),
            ("scheduler", "leader-elect", "false", "true", "remove the flag"),
            ("kubelet", "authorization-mode", "AlwaysAllow", "Webhook", "remove AlwaysAllow"),
        ] {
            let of = |value| hints(&format!("{section}: {{flags: {{{flag}: '{value}'}}}}"));
            assert!(matches!(&of(harmful)[..], [hint] if hint.contains(remedy)), "{flag}");
            assert!(of(harmless).is_empty(), "{flag}");
        }
    }

    #[test]
    fn a_named_file_must_reach_the_pod() {
        let count = |path| {
            hints(&format!("api_server: {{flags: {{tracing-config-file: {path}}}, files: {{a: b}}}}")).len()
        };
        assert_eq!(["/etc/kubernetes/api-server/a", "/etc/kubernetes/pki/a"].map(count), [0, 0]);
        assert_eq!(["/etc/kubernetes/api-server/b", "/etc/kubernetes/pki2/a", "a"].map(count), [1, 1, 1]);
    }
}
