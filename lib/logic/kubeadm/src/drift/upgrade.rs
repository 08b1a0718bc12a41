//! The settings of a node across `kubeadm upgrade`, which writes the static pods and the kubelet's
//! configuration again from the cluster's `ConfigMaps`.

use std::collections::BTreeMap;

use platform::{Host, Platform};
use serde_json::Value;

use super::baseline::Baseline;
use super::defaults::{implied_settings, is_default, is_incidental};
use super::desired::static_pod_settings;
use super::fields::{Edit, edited_fields, object_fields, stock_fields, without_tag};
use super::observed::read_static_pod;
use super::settings::{array_items, env_setting, flatten, is_equivalent, is_zero};
use super::{Settings, Source};
use crate::address::node_address;
use crate::{NodeRoot, Result};

/// The kubelet's settings that kubeadm keeps for each node, from 1.34.
pub const KUBELET_INSTANCE_CONFIG: &str = "/var/lib/kubelet/instance-config.yaml";
/// Settings that kubeadm takes from the node, not from the cluster's configuration.
const NODE_SETTINGS: [&str; 2] = ["--advertise-address", "--secure-port"];
/// Settings that an upgrade is meant to change, that it leaves alone, or that etcd reads only at its first start.
const IGNORED_SETTINGS: [&str; 4] = ["image tag", "--name", "--initial-cluster", "--initial-cluster-state"];
const SECOND_MANIFEST: &str = "second manifest ";

/// The inputs from which `kubeadm upgrade` writes a node's files and the add-ons again.
#[derive(Debug)]
pub struct Rewrite<'a> {
    /// The cluster's `ClusterConfiguration`.
    pub cluster: &'a Value,
    /// The cluster's `KubeletConfiguration`.
    pub kubelet: &'a Value,
    /// The names of the files in the directory of patches.
    pub patches: Vec<String>,
    /// The proxy variables in kubeadm's environment.
    pub proxy_variables: Vec<(String, String)>,
    /// The files that the node's kubeadm has rendered from these inputs, as far as it can.
    pub rendered: BTreeMap<Source, String>,
    /// Whether that kubeadm has the minor version of the node's static pods.
    pub is_same_version: bool,
}

impl Rewrite<'_> {
    /// Returns whether there is a patch for this target of kubeadm, such as `etcd` or `kubeletconfiguration`.
    pub fn has_patch(&self, target: &str) -> bool {
        self.patches.iter().any(|name| name.starts_with(target))
    }

    /// Returns whether kubeadm writes this setting by itself, although no configuration has it.
    fn is_unconfigured_default(&self, source: Source, name: &str, value: &str) -> bool {
        if name.starts_with("env ") {
            let mut settings = (self.proxy_variables.iter())
                .map(|(name, value)| env_setting(&serde_json::json!({"name": name, "value": value})));
            return source != Source::Etcd && settings.any(|own| own.0 == name && own.1 == value);
        }
        NODE_SETTINGS.contains(&name) || is_written_unasked(source, name, value)
    }
}

/// Like [`is_incidental`], without the zeros and the resolver that only an administrator gives the kubelet.
fn is_written_unasked(source: Source, name: &str, value: &str) -> bool {
    is_default(source, name, value)
        || match (source, name) {
            (Source::KubeletConfig, "resolvConf") => value == "/run/systemd/resolve/resolv.conf",
            (Source::KubeletConfig, _) => value == "0s" || (is_zero(value) && name.starts_with("logging.")),
            _ => is_incidental(source, name, value),
        }
}

impl NodeRoot {
    /// Returns the edits of the static pods and the kubelet's configuration that an upgrade would not keep.
    ///
    /// # Errors
    /// Fails if one of the node's files cannot be read or parsed.
    pub fn edits_lost_by_upgrade(
        &self,
        platform: &Platform,
        host: &Host,
        rewrite: &Rewrite,
    ) -> Result<Vec<(Source, Edit)>> {
        let baseline = Baseline::load(self)?;
        let address = node_address(platform, host)?;
        let mut configured = static_pod_settings(&Value::Null, rewrite.cluster);
        let mut kubelet = flatten(rewrite.kubelet);
        let instance = self.read_yaml(KUBELET_INSTANCE_CONFIG)?;
        kubelet.extend(instance.iter().flat_map(flatten).filter(|(_, value)| !is_zero(value)));
        configured.push((Source::KubeletConfig, kubelet));

        let mut lost = Vec::new();
        for (source, explicit) in configured {
            let Some(current) = self.read_rewritten(source)? else { continue };
            let staged = (rewrite.rendered.get(&source))
                .map(|text| self.with_files([(source.file().unwrap_or_default(), Some(text.clone()))]));
            let rendered = staged.as_ref().map(|staged| staged.read_rewritten(source)).transpose()?.flatten();
            let written = baseline.as_ref().and_then(|baseline| baseline.observed_settings.get(&source));
            let implied = implied_settings(source, rewrite.cluster, address);
            let comparison = Comparison {
                source,
                rewrite,
                explicit: &explicit,
                implied: &implied,
                rendered: rendered.as_ref(),
                written,
            };

            let target =
                if source == Source::KubeletConfig { "kubeletconfiguration" } else { source.check_name() };
            let may_be_patched = staged.is_none() && rewrite.has_patch(target);
            let mut edits = comparison.edits(&current);
            let mut fields = self.edited_pod_fields(source, staged.as_ref(), rewrite.is_same_version)?;

            // The baseline has the flags, volumes and variables of patches, but not their other fields.
            let uncertain = edits.iter_mut().filter(|_| written.is_none()).chain(&mut fields);
            for edit in uncertain {
                edit.is_certain &= !may_be_patched || edit.name.starts_with(SECOND_MANIFEST);
            }
            lost.extend(edits.into_iter().chain(fields).map(|edit| (source, edit)));
        }

        Ok(lost)
    }

    /// Returns the edits that replacing a file with that of `staged` would lose, and that the drift check does not
    /// report as differences.
    ///
    /// # Errors
    /// Fails if one of the files cannot be read or parsed.
    pub fn unreported_edits(&self, source: Source, staged: &Self) -> Result<Vec<Edit>> {
        let mut edits = self.edited_pod_fields(source, Some(staged), false)?;
        if source == Source::KubeletConfig || source == Source::Etcd {
            let written =
                Baseline::load(self)?.and_then(|mut baseline| baseline.observed_settings.remove(&source));
            let known = [written, staged.read_rewritten(source)?];
            for (name, value) in self.read_rewritten(source)?.unwrap_or_default() {
                let is_own = name.starts_with("env ") || !is_written_unasked(source, &name, &value);
                let is_known = known.iter().flatten().any(|known| known.get(&name) == Some(&value));
                if is_own && !is_known && is_incidental(source, &name, &value) {
                    edits.push(Edit::new(&name, Some(&value)));
                }
            }
        }

        Ok(edits)
    }

    fn edited_pod_fields(
        &self,
        source: Source,
        staged: Option<&Self>,
        is_same_version: bool,
    ) -> Result<Vec<Edit>> {
        if !Source::STATIC_PODS.contains(&source) {
            return Ok(Vec::new());
        }
        let rendered = staged.map(|staged| staged.other_pod_fields(source)).transpose()?;
        let stock = stock_fields(&["static-pod", source.check_name()]);
        Ok(edited_fields(&self.other_pod_fields(source)?, rendered.as_ref(), &stock, is_same_version))
    }

    /// Returns the fields of a manifest that [`read_static_pod`] leaves out.
    fn other_pod_fields(&self, source: Source) -> Result<Settings> {
        let pod = self.read_yaml(&source.file().unwrap_or_default())?.unwrap_or_default();
        let main = source.check_name();
        let mut fields = object_fields(&pod, main);
        let container =
            array_items(&pod["spec"]["containers"]).iter().find(|container| container["name"] == main);
        for mount in container.into_iter().flat_map(|container| array_items(&container["volumeMounts"])) {
            let name = mount["name"].as_str().unwrap_or_default();
            for field in ["name", "mountPath", "readOnly", "hostPath.path", "hostPath.type"] {
                fields.remove(&format!("container.volumeMounts[{name}].{field}"));
                fields.remove(&format!("spec.volumes[{name}].{field}"));
            }
        }

        // Flags, variables, and the image's repository and tag are compared elsewhere. Of the command and the image
        // only the name remains, and only if it is not the component's usual one.
        fields.retain(|name, value| {
            match name.as_str() {
                "container.command" => value.truncate(value.find(" -").unwrap_or(value.len())),
                "container.image" => {
                    without_tag(value).rsplit('/').next().unwrap_or_default().clone_into(value);
                }
                _ => return name != "container.args" && !name.starts_with("container.env["),
            }
            value != main
        });
        Ok(fields)
    }

    /// Returns the names of the patches that the node was set up with; `None` without a baseline.
    ///
    /// # Errors
    /// Fails if the baseline cannot be read.
    pub fn recorded_patches(&self) -> Result<Option<Vec<String>>> {
        Ok(Baseline::load(self)?.map(|baseline| {
            let names = baseline
                .desired_settings
                .get(&Source::Options)
                .into_iter()
                .flat_map(|options| options.explicit.keys());
            names.filter_map(|name| name.strip_prefix("patch ")).map(str::to_owned).collect()
        }))
    }

    /// Updates the baseline with what `kubeadm upgrade` has just written, so that the defaults of the new
    /// version do not count as changes by hand.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn record_upgrade(&self, version: &str) -> Result<()> {
        let Some(mut baseline) = Baseline::load(self)? else { return Ok(()) };
        for source in Source::STATIC_PODS {
            baseline
                .observed_settings
                .extend(self.read_rewritten(source)?.map(|settings| (source, settings)));
        }

        // The recorded values stay: they include the flags that override the file.
        let recorded = baseline.observed_settings.entry(Source::KubeletConfig).or_default();
        for (name, value) in self.read_rewritten(Source::KubeletConfig)?.unwrap_or_default() {
            recorded.entry(name).or_insert(value);
        }

        baseline
            .desired_settings
            .entry(Source::Version)
            .or_default()
            .explicit
            .insert("version".into(), version.into());
        baseline.store(self)
    }

    /// Reads the settings of a file that an upgrade writes again: a manifest, or the kubelet's configuration.
    fn read_rewritten(&self, source: Source) -> Result<Option<Settings>> {
        if source == Source::KubeletConfig {
            Ok(self.read_yaml(&source.file().unwrap_or_default())?.as_ref().map(flatten))
        } else {
            read_static_pod(self, source)
        }
    }
}

/// The references for the flags, volumes and variables of a static pod, or the fields of the kubelet.
struct Comparison<'a> {
    source: Source,
    rewrite: &'a Rewrite<'a>,
    explicit: &'a Settings,
    implied: &'a Settings,
    rendered: Option<&'a Settings>,
    /// The settings that kubeadm has last written, according to the baseline.
    written: Option<&'a Settings>,
}

impl Comparison<'_> {
    /// Returns the settings whose value an upgrade would not keep, and the expected ones that were removed.
    fn edits(&self, current: &Settings) -> Vec<Edit> {
        let changed = current.iter().filter(|(name, value)| !self.is_kept(name, value));
        let mut edits: Vec<_> = changed.map(|(name, value)| Edit::new(name, Some(value))).collect();
        let mut expected = self.implied.clone();
        expected.extend(self.explicit.clone());

        for (name, value) in expected.iter().filter(|(name, _)| !current.contains_key(*name)) {
            let has = |settings: Option<&Settings>| settings.map(|settings| settings.contains_key(name));
            if has(self.rendered) == Some(false) || is_written_unasked(self.source, name, value) {
                continue;
            }
            // A setting that only the cluster's configuration has may be new there.
            let is_explicit = self.explicit.contains_key(name);
            let is_certain = has(self.written).unwrap_or(self.rendered.is_some() && !is_explicit);
            if is_certain
                || (is_explicit && (self.rendered.is_some() || self.source == Source::KubeletConfig))
            {
                edits.push(Edit { is_certain, ..Edit::new(name, None) });
            }
        }

        edits
    }

    fn is_kept(&self, name: &str, value: &str) -> bool {
        if name.starts_with(SECOND_MANIFEST) {
            return false;
        }

        let configured = self.explicit.get(name).or(self.implied.get(name));
        let [rendered, written] = [self.rendered, self.written].map(|settings| settings?.get(name));
        let is_default = configured.is_none()
            && rendered.is_none()
            && self.rewrite.is_unconfigured_default(self.source, name, value);

        // Until 1.33 the kubelet gets the runtime's socket as a flag, which overrides the field.
        let is_overridden = name == "containerRuntimeEndpoint" && configured.is_none_or(String::is_empty);
        is_default
            || is_overridden
            || IGNORED_SETTINGS.contains(&name)
            || [configured, rendered, written].into_iter().flatten().any(|known| is_equivalent(known, value))
    }
}
