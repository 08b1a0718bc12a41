//! Finds the edits of kube-proxy and `CoreDNS` that `kubeadm upgrade` would overwrite.

use serde_json::Value;

use super::fields::{Edit, edited_fields, object_fields, stock_fields, without_tag};
use super::settings::env_setting;
use super::upgrade::Rewrite;

const IMAGE: &str = "container.image";
/// The lines of a Corefile that kubeadm takes for its default (`migration.Default` of corefile-migration), apart
/// from `kubernetes` and `forward`, whose arguments it ignores.
const DEFAULT_COREFILE_LINES: &str = ".:53 {|errors|health {|lameduck 5s|ready|pods insecure|ttl 30|prometheus :9153|\
    fallthrough in-addr.arpa ip6.arpa|max_concurrent 1000|cache 30|loop|reload|loadbalance|}";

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
            return corefile_edit(object["data"]["Corefile"].as_str().unwrap_or_default())
                .into_iter()
                .collect();
        }

        let fields = |object| {
            let mut fields = object_fields(object, self.name());
            fields.entry(IMAGE.into()).and_modify(|image| *image = without_tag(image));
            // The API server adds the group of users and groups.
            fields.retain(|name, _| !name.ends_with("].apiGroup"));
            for value in fields.values_mut() {
                value.truncate(value.trim_end().len());
            }
            fields
        };

        let current = fields(object);
        let rendered = rendered.map(fields);
        let is_workload = matches!(kind, "DaemonSet" | "Deployment");
        let mut stock = stock_fields(&[kind, if is_workload { "workload" } else { "" }]);
        let repository = [&rewrite.cluster[self.section()], rewrite.cluster]
            .iter()
            .find_map(|section| section["imageRepository"].as_str());
        let is_configured = |image: &&String| {
            rendered.is_none() && !image.contains('@') && image.starts_with(repository.unwrap_or_default())
        };
        stock.extend(current.get(IMAGE).filter(is_configured).map(|image| (IMAGE.into(), image.clone())));

        if self == Self::KubeProxy {
            for (name, value) in &rewrite.proxy_variables {
                let digest = env_setting(&serde_json::json!({"value": value})).1;
                stock.insert(format!("container.env[{name}].name"), name.clone());
                stock.insert(format!("container.env[{name}].value"), digest);
            }
        }

        let mut edits = edited_fields(&current, rendered.as_ref(), &stock, rewrite.is_same_version);
        let may_be_patched =
            rendered.is_none() && kind == "Deployment" && rewrite.has_patch("corednsdeployment");
        for edit in &mut edits {
            // Controllers label and annotate objects, and do so again.
            edit.is_certain = !may_be_patched && !edit.name.starts_with("metadata.");
        }
        edits
    }
}

/// kubeadm keeps an edited Corefile, unless the only edit is another upstream server.
fn corefile_edit(corefile: &str) -> Option<Edit> {
    let mut upstream = None;
    for line in corefile.lines().filter_map(|line| line.split('#').next()) {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            [] | ["kubernetes", ..] => {}
            ["forward", ".", server] | ["forward", ".", server, "{"] => upstream = Some(*server),
            words if DEFAULT_COREFILE_LINES.split('|').any(|default| default == words.join(" ")) => {}
            _ => return None,
        }
    }

    upstream
        .filter(|server| *server != "/etc/resolv.conf")
        .map(|server| Edit::new("Corefile forward", Some(server)))
}
