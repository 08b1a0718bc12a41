//! Asks the node's own kubeadm for its defaults.

use std::fs;
use std::process::Command;
use std::time::Duration;

use process::RunOptions;
use records::host_files::RUN_DIR;
use serde_json::Value;

use super::observed::read_static_pod;
use super::settings::{flatten, is_equivalent, split_cluster_configuration, uploaded_kubelet_settings};
use super::{DesiredSettings, Difference, Settings, Source};
use crate::{NodeRoot, to_yaml_documents};

const TIMEOUT: Duration = Duration::from_mins(1);

impl DesiredSettings {
    /// Removes the differences in which the documents specify nothing, and the node has what its kubeadm would write.
    /// kubeadm runs only if there is such a candidate. If it fails, all differences stay.
    pub(super) fn drop_kubeadm_defaults(
        &self,
        node: &NodeRoot,
        source: Source,
        differences: &mut Vec<Difference>,
    ) {
        let is_candidate = |difference: &Difference| self.explicit(source, &difference.name).is_none();
        if differences.iter().any(is_candidate)
            && let Some(defaults) = self.ask_kubeadm(node, source)
        {
            differences
                .retain(|difference| !is_candidate(difference) || !is_default(source, difference, &defaults));
        }
    }

    fn ask_kubeadm(&self, node: &NodeRoot, source: Source) -> Option<Settings> {
        let phase = match source {
            Source::ApiServer => ["control-plane", "apiserver"],
            Source::ControllerManager => ["control-plane", "controller-manager"],
            Source::Scheduler => ["control-plane", "scheduler"],
            Source::Etcd => ["etcd", "local"],
            Source::KubeletConfig | Source::KubeProxy | Source::ClusterConfig | Source::UploadedConfig => {
                return printed_defaults(&print_init_defaults()?, source);
            }
            _ => return None,
        };

        // A plan writes nothing outside /run/bareplane.
        let scratch = format!("{RUN_DIR}/kubeadm-{}-defaults", std::process::id());
        fs::create_dir_all(&scratch).ok()?;
        let mut command = Command::new("kubeadm");
        command.args(["init", "phase"]).args(phase).args(["--dry-run", "--config=/dev/stdin"]);
        command.env("KUBEADM_INIT_DRYRUN_DIR", &scratch);

        let input = to_yaml_documents(self.documents()).into();
        let output = process::run(&mut command, &RunOptions { input, ..RunOptions::with_timeout(TIMEOUT) });
        let manifest = if output.is_ok_and(|output| output.exit.success()) {
            fs::read_to_string(format!("{scratch}/{}.yaml", source.check_name())).ok()
        } else {
            None
        };
        let _ = fs::remove_dir_all(scratch);
        let mut settings =
            read_static_pod(&node.with_files([(source.file()?, Some(manifest?))]), source).ok()??;

        // The other settings describe further files of the node.
        settings.retain(|name, _| name.starts_with("--") || name.starts_with("volume "));
        Some(settings)
    }
}

fn print_init_defaults() -> Option<String> {
    let components = "--component-configs=KubeletConfiguration,KubeProxyConfiguration";
    let mut command = Command::new("kubeadm");
    command.args(["config", "print", "init-defaults", components]);

    let output = node::version_query::run(&mut command, TIMEOUT).ok()?;
    if !output.exit.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Extracts a source's settings from the output of `kubeadm config print init-defaults`.
fn printed_defaults(text: &str, source: Source) -> Option<Settings> {
    let documents: Vec<Value> =
        yaml::parse_all(text).ok()?.iter().map(|document| document.value.to_json()).collect();
    let find = |kind: &str| documents.iter().find(|document| document["kind"] == kind);
    Some(match source {
        Source::KubeProxy => flatten(find("KubeProxyConfiguration")?),
        Source::ClusterConfig => split_cluster_configuration(find("ClusterConfiguration")?).1,
        Source::UploadedConfig => uploaded_kubelet_settings(&flatten(find("KubeletConfiguration")?)),
        _ => flatten(find("KubeletConfiguration")?),
    })
}

fn is_default(source: Source, difference: &Difference, defaults: &Settings) -> bool {
    // Only the static pods are rendered from the documents. A printed default, such as the address of the cluster's
    // DNS, must not excuse a value that the documents imply otherwise.
    let is_rendered = Source::STATIC_PODS.contains(&source);
    match (&difference.current_value, defaults.get(&difference.name)) {
        (Some(current), Some(default)) => {
            is_equivalent(current, default) && (is_rendered || difference.expected_value.is_none())
        }
        (None, None) => is_rendered,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(name: &str, current: Option<&str>, expected: Option<&str>) -> Difference {
        let [current_value, expected_value] = [current, expected].map(|value| value.map(str::to_owned));
        Difference { name: name.into(), current_value, expected_value, is_certain: true, is_manual: true }
    }

    #[test]
    fn a_printed_default_excuses_only_a_field_that_the_documents_do_not_imply() {
        let text = "kind: KubeProxyConfiguration\n---\nkind: KubeletConfiguration\nclusterDomain: cluster.local\nnewField: 5\n";
        let defaults = printed_defaults(text, Source::KubeletConfig).unwrap();
        let judge = |name, current, expected| {
            is_default(Source::KubeletConfig, &difference(name, current, expected), &defaults)
        };
        assert!(judge("newField", Some("5"), None));
        assert!(!judge("newField", Some("6"), None));
        assert!(!judge("clusterDomain", Some("cluster.local"), Some("shop.local")));
    }

    #[test]
    fn a_rendered_manifest_excuses_flags_that_kubeadm_has_changed_or_dropped() {
        let defaults = Settings::from([("--snapshot-count".into(), "5000".into())]);
        let judge =
            |name, current| is_default(Source::Etcd, &difference(name, current, Some("10000")), &defaults);
        assert!(judge("--snapshot-count", Some("5000")) && judge("--dropped", None));
        assert!(!judge("--snapshot-count", None));
    }
}
