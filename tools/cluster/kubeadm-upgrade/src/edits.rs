//! Finds the edits by hand that `kubeadm upgrade` would undo: in the node's files, and in the add-ons.

use std::collections::BTreeMap;

use cli::Context;
use kubeadm::{Addon, Edit, Rewrite, Source};
use records::Finding;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::cluster::Api;
use crate::installation::{Installation, NodeState};
use crate::options::UpgradeArgs;
use crate::render::{self, Renderer};
use crate::versions::series;
use crate::{kubeadm_run, refusal, warning};

const CHECK: &str = "lost-setting";
const READING_ADDONS: &str = "reading the add-ons";
const MANIFESTS_DIR: &str = "/etc/kubernetes/manifests";

/// Returns a digest of the node's files that [`Comparison::findings`] judges.
pub(crate) fn digest(node: &Installation, args: &UpgradeArgs) -> cli::Result<String> {
    let mut paths: Vec<_> = Source::KubeletConfig.file().into_iter().collect();
    for directory in kubeadm_run::patches_directory(node, args)?.as_deref().into_iter().chain([MANIFESTS_DIR])
    {
        paths.extend(node.list(directory).iter().map(|name| format!("{directory}/{name}")));
    }
    let contents: BTreeMap<_, _> = paths.iter().map(|path| (path, node.text(path))).collect();
    Ok(files::sha256_hex(json!(contents).to_string().as_bytes()))
}

/// Returns the add-ons that kubeadm must be told to skip: those that are absent, or that the document excludes.
pub(crate) fn unwanted_addons(node: &Installation, api: &Api, cluster: &Value) -> cli::Result<Vec<Addon>> {
    let mut unwanted = Vec::new();
    for addon in Addon::ALL.into_iter().filter(|addon| cluster[addon.section()]["disabled"] != true) {
        if (addon == Addon::KubeProxy && !node.platform.cluster.kube_proxy)
            || api.find::<IgnoredAny>(&addon.path()).context(READING_ADDONS)?.is_none()
        {
            unwanted.push(addon);
        }
    }
    Ok(unwanted)
}

/// A node and its cluster, beside the configuration from which kubeadm writes them again.
pub(crate) struct Comparison<'a> {
    pub(crate) node: &'a Installation,
    pub(crate) args: &'a UpgradeArgs,
    pub(crate) state: &'a NodeState,
    pub(crate) cluster: &'a Value,
    pub(crate) kubelet: &'a Value,
    /// Whether these files passed before the preparation. Only the kubeadm of that time knew its own defaults.
    pub(crate) has_passed: bool,
}

impl Comparison<'_> {
    pub(crate) fn findings(&self) -> cli::Result<Vec<Finding>> {
        let node = self.node;
        let kubeadm = node.installed_version("kubeadm");
        let api_server = self.state.static_pods.first();
        let patches = kubeadm_run::patches_directory(node, self.args)?;
        let mut rewrite = Rewrite {
            cluster: self.cluster,
            kubelet: self.kubelet,
            patches: patches.map_or_default(|directory| node.list(&directory)),
            proxy_variables: render::proxy_variables(node, self.cluster),
            rendered: BTreeMap::new(),
            is_same_version: kubeadm.as_ref().map(series) == api_server.map(|(_, version)| series(version)),
        };

        let renderer = self.render(&mut rewrite).unwrap_or_else(|error| {
            cli::warn(format!("comparing with the known defaults of kubeadm only: {error}"));
            None
        });
        let mut findings = Vec::new();
        if !self.has_passed {
            let edits = node.root.edits_lost_by_upgrade(&node.platform, &node.host, &rewrite);
            let edits = edits.context("comparing the settings")?.into_iter();
            findings.extend(edits.map(|(source, edit)| self.file_finding(source, edit)));
        }

        if self.state.is_control_plane {
            let api = node.api()?;
            let unwanted = unwanted_addons(node, &api, self.cluster)?;
            for addon in Addon::ALL {
                let is_disabled = self.cluster[addon.section()]["disabled"] == true;
                if !is_disabled && !unwanted.contains(&addon) && !kubeadm_run::is_skipped(self.args, addon) {
                    findings.extend(self.addon_findings(&api, addon, renderer.as_ref(), &rewrite)?);
                }
            }
        }

        Ok(findings)
    }

    /// Adds the files that kubeadm renders. Without a patch, the kubelet's is the cluster's configuration itself.
    fn render(&self, rewrite: &mut Rewrite) -> cli::Result<Option<Renderer<'_>>> {
        let is_kubelet_patched = rewrite.has_patch("kubeletconfiguration");
        if !self.node.is_live || !(self.state.is_control_plane || is_kubelet_patched) {
            return Ok(None);
        }

        let renderer = Renderer::new(self.node, self.args, self.cluster)?;
        if self.state.is_control_plane {
            for (pod, manifest) in renderer.manifests()? {
                let source = Source::STATIC_PODS.into_iter().find(|source| source.check_name() == pod.name());
                rewrite.rendered.extend(source.map(|source| (source, manifest)));
            }
        }
        if is_kubelet_patched {
            rewrite.rendered.insert(Source::KubeletConfig, renderer.kubelet_config(self.kubelet)?);
        }

        Ok(Some(renderer))
    }

    fn file_finding(&self, source: Source, edit: Edit) -> Finding {
        let finding = if let Some(name) = edit.name.strip_prefix("second manifest ") {
            let why =
                format!("{name} is a second manifest of this pod, which may run instead of the upgraded one");
            refusal(
                &self.node.host.name,
                "second-manifest",
                why,
                "move the copy out of /etc/kubernetes/manifests",
            )
        } else {
            let fix = match edit.name.as_str() {
                "volume etcd-data" | "--data-dir" => {
                    "set etcd.local.dataDir in an extra ClusterConfiguration to the directory in use, and roll that out before you raise the version"
                }
                _ => {
                    "put it into the document or a patch of kubeadm and roll that out before you raise the version, or undo it in the file"
                }
            };
            self.finding(&source.file().unwrap_or_default(), edit, fix)
        };
        Finding { file: source.file(), ..finding }
    }

    fn addon_findings(
        &self,
        api: &Api,
        addon: Addon,
        renderer: Option<&Renderer>,
        rewrite: &Rewrite,
    ) -> cli::Result<Vec<Finding>> {
        let rendered = renderer.map(|renderer| renderer.addon(addon)).transpose()?.unwrap_or_default();
        let mut objects: Vec<_> = rendered
            .iter()
            .filter_map(|object| {
                Some((object["kind"].as_str()?, object["metadata"]["name"].as_str()?, Some(object)))
            })
            .collect();
        if objects.is_empty() {
            objects = match addon {
                Addon::KubeProxy => vec![("DaemonSet", "kube-proxy", None)],
                Addon::CoreDns => vec![
                    ("Deployment", "coredns", None),
                    ("Service", "kube-dns", None),
                    ("ConfigMap", "coredns", None),
                ],
            };
        }

        let fix = format!(
            "undo it{}; or set {}.disabled in an extra ClusterConfiguration, roll that out, and upgrade {} yourself",
            if addon == Addon::CoreDns {
                ", or put it into a corednsdeployment patch of kubeadm"
            } else {
                ""
            },
            addon.section(),
            addon.name(),
        );

        let mut findings = Vec::new();
        for (kind, name, rendered) in objects {
            let Some(object) = api.find::<Value>(&object_path(kind, name)).context(READING_ADDONS)? else {
                continue;
            };
            for mut edit in addon.edits(kind, &object, rendered, rewrite) {
                edit.is_certain &= rewrite.is_same_version || !self.has_passed;
                findings.push(self.finding(&format!("{}/{name}", kind.to_lowercase()), edit, &fix));
            }
        }

        Ok(findings)
    }

    fn finding(&self, place: &str, Edit { name, value, is_certain }: Edit, fix: &str) -> Finding {
        let why = match (&value, is_certain) {
            (Some(_), true) => format!("{name} was set by hand in {place}, and kubeadm would drop it"),
            (None, true) => {
                format!("{name} was removed by hand from {place}, and kubeadm would add it again")
            }
            (Some(_), false) => format!("{name} in {place} is not kubeadm's default, and may be dropped"),
            (None, false) => format!("{name} is missing in {place}, and kubeadm will add it"),
        };

        let host = &self.node.host.name;
        let finding = if is_certain { refusal(host, CHECK, why, fix) } else { warning(host, CHECK, why) };
        Finding { current: value, ..finding }
    }
}

fn object_path(kind: &str, name: &str) -> String {
    let group = match kind {
        "DaemonSet" | "Deployment" => "apis/apps/v1",
        _ if kind.contains("Role") => "apis/rbac.authorization.k8s.io/v1",
        _ => "api/v1",
    };
    let namespace = if kind.starts_with("Cluster") { "" } else { "/namespaces/kube-system" };
    format!("/{group}{namespace}/{}s/{name}", kind.to_lowercase())
}
