//! Finds the edits of kube-proxy and `CoreDNS` that `kubeadm upgrade` would overwrite.

use serde::Deserialize;
use serde_json::{Value, json};

use super::Settings;
use super::fields::{Edit, edited_fields, object_fields, stock_fields, without_tag};
use super::settings::env_setting;
use super::upgrade::Rewrite;

const IMAGE: &str = "container.image";
/// The lines of a Corefile that kubeadm takes for its default (`migration.Default` of corefile-migration), apart
/// from `kubernetes` and `forward`, whose arguments it ignores.
const DEFAULT_COREFILE_LINES: &str = ".:53 {|errors|health {|lameduck 5s|ready|pods insecure|ttl 30|prometheus :9153|\
    fallthrough in-addr.arpa ip6.arpa|max_concurrent 1000|cache 30|loop|reload|loadbalance|}";

/// The `ConfigMap` of `CoreDNS`.
#[derive(Deserialize)]
struct CoreDnsConfigMap {
    data: CoreDnsData,
}

#[derive(Deserialize)]
struct CoreDnsData {
    #[serde(rename = "Corefile")]
    corefile: String,
}

/// An add-on that kubeadm installs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addon {
    /// The `DaemonSet` kube-proxy.
    KubeProxy,
    /// The `Deployment` coredns.
    CoreDns,
}

impl Addon {
    /// Both add-ons.
    pub const ALL: [Self; 2] = [Self::KubeProxy, Self::CoreDns];

    /// Returns the name of kubeadm's phase, the workload and its container.
    pub fn name(self) -> &'static str {
        if self == Self::KubeProxy { "kube-proxy" } else { "coredns" }
    }

    /// Returns the workload's name for kubectl.
    pub fn object_name(self) -> &'static str {
        if self == Self::KubeProxy { "daemonset/kube-proxy" } else { "deployment/coredns" }
    }

    /// Returns the workload's path in the API.
    pub fn path(self) -> String {
        format!("/apis/apps/v1/namespaces/kube-system/{}", self.object_name().replace('/', "s/"))
    }

    /// Returns the add-on's section of the `ClusterConfiguration`.
    pub fn section(self) -> &'static str {
        if self == Self::KubeProxy { "proxy" } else { "dns" }
    }

    /// Returns whether an uploaded setting is about this add-on's image.
    pub fn owns(self, setting: &str) -> bool {
        setting.starts_with(&format!("addon {} ", self.name()))
    }

    /// Returns the edits of one of the add-on's objects. `rendered` is that object as kubeadm would create it.
    pub fn edits(self, kind: &str, object: &Value, rendered: Option<&Value>, rewrite: &Rewrite) -> Vec<Edit> {
        if self == Self::CoreDns && kind == "ConfigMap" {
            // Without a Corefile, there is no edit to lose.
            let Ok(config_map) = CoreDnsConfigMap::deserialize(object) else { return Vec::new() };
            return corefile_edit(&config_map.data.corefile).into_iter().collect();
        }

        let current = self.comparable_fields(object);
        let rendered = rendered.map(|object| self.comparable_fields(object));

        let is_workload = matches!(kind, "DaemonSet" | "Deployment");
        let mut stock = stock_fields(&[kind, if is_workload { "workload" } else { "" }]);
        if rendered.is_none()
            && let Some(image) = current.get(IMAGE)
            && self.is_configured_image(image, rewrite.cluster)
        {
            stock.insert(IMAGE.into(), image.clone());
        }
        if self == Self::KubeProxy {
            add_proxy_variables(&mut stock, rewrite);
        }

        let mut edits = edited_fields(&current, rendered.as_ref(), &stock, rewrite.is_same_version);
        let may_be_patched =
            rendered.is_none() && kind == "Deployment" && rewrite.has_patch("corednsdeployment");
        for edit in &mut edits {
            // A label or an annotation may come from a controller, which would add it again.
            edit.is_certain = !may_be_patched && !edit.name.starts_with("metadata.");
        }
        edits
    }

    /// Returns an object's fields without what differs between a stored and a rendered object even if it is unedited.
    fn comparable_fields(self, object: &Value) -> Settings {
        let mut fields = object_fields(object, self.name());
        if let Some(image) = fields.get_mut(IMAGE) {
            *image = without_tag(image);
        }
        // The API server fills in the `apiGroup` of RBAC subjects that are users or groups.
        fields.retain(|name, _| !name.ends_with("].apiGroup"));
        for value in fields.values_mut() {
            value.truncate(value.trim_end().len());
        }
        fields
    }

    /// Returns whether an image has no digest, and is in the repository of the `ClusterConfiguration`.
    fn is_configured_image(self, image: &str, cluster: &Value) -> bool {
        let own_repository = cluster[self.section()]["imageRepository"].as_str();
        let repository = own_repository.or(cluster["imageRepository"].as_str()).unwrap_or_default();
        !image.contains('@') && image.starts_with(repository)
    }
}

/// Adds the fields of the proxy variables, which kubeadm passes on from its own environment to kube-proxy.
fn add_proxy_variables(stock: &mut Settings, rewrite: &Rewrite) {
    for (name, value) in &rewrite.proxy_variables {
        let (_, digest) = env_setting(&json!({"value": value}));
        stock.insert(format!("container.env[{name}].name"), name.clone());
        stock.insert(format!("container.env[{name}].value"), digest);
    }
}

/// kubeadm keeps an edited Corefile, unless the only edit is another upstream server.
fn corefile_edit(corefile: &str) -> Option<Edit> {
    let mut upstream = None;
    for line in corefile.lines().filter_map(|line| line.split('#').next()) {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            [] | ["kubernetes", ..] => {}
            ["forward", ".", server] | ["forward", ".", server, "{"] => upstream = Some(server),
            _ => {
                let line = words.join(" ");
                if !DEFAULT_COREFILE_LINES.split('|').any(|default| default == line) {
                    return None;
                }
            }
        }
    }

    let upstream = upstream?;
    if upstream == "/etc/resolv.conf" {
        return None;
    }
    Some(Edit::new("Corefile forward", Some(upstream)))
}
