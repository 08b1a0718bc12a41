//! The baseline of an init or join: the desired settings, and those that kubeadm wrote.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::desired::API_CERTIFICATE;
use super::observed::ObservedSettings;
use super::settings::{UPLOADED_KUBELET_PREFIX, UPLOADED_NAMES, uploaded_kubelet_settings};
use super::{DesiredSettings, InspectionScope, Settings, Source, SourceSettings};
use crate::{NodeChecker, NodeRoot, Operation, Result};

const BASELINE_PATH: &str = "/var/lib/bareplane/kubeadm/settings.json";
const PATCH_PREFIX: &str = "patch ";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Baseline {
    pub(super) is_init: bool,
    /// The pins of the cluster's CA. They invalidate the baseline after `kubeadm reset`.
    #[serde(rename = "ca")]
    ca_pins: Vec<String>,
    #[serde(rename = "desired")]
    pub(super) desired_settings: BTreeMap<Source, SourceSettings>,
    #[serde(rename = "observed")]
    pub(super) observed_settings: BTreeMap<Source, Settings>,
}

impl Baseline {
    pub(super) fn load(node: &NodeRoot) -> Result<Option<Self>> {
        let Some(mut baseline) = node.load_state::<Self>(BASELINE_PATH)? else { return Ok(None) };
        baseline.complete_uploaded_settings();
        let pins = node.ca_pins()?;
        Ok((baseline.ca_pins == pins || baseline.ca_pins.iter().any(|pin| pins.contains(pin)))
            .then_some(baseline))
    }

    /// Earlier releases recorded the kubelets' configuration and the certificate's names only for the node,
    /// although kubeadm uploaded them too.
    fn complete_uploaded_settings(&mut self) {
        let explicit = |source| self.desired_settings.get(&source).map(|section| section.explicit.clone());
        let kubelet = uploaded_kubelet_settings(&explicit(Source::KubeletConfig).unwrap_or_default());
        let names =
            explicit(Source::Certificates).unwrap_or_default().into_iter().filter_map(|(name, value)| {
                let name = name.strip_prefix(API_CERTIFICATE)?.strip_prefix(" name ")?;
                Some((format!("{UPLOADED_NAMES} name {name}"), value))
            });
        if let Some(uploaded) = self.desired_settings.get_mut(&Source::UploadedConfig)
            && !uploaded.explicit.keys().any(|name| name.starts_with(UPLOADED_KUBELET_PREFIX))
        {
            uploaded.explicit.extend(kubelet.into_iter().chain(names));
        }
    }

    pub(super) fn store(&self, node: &NodeRoot) -> Result<()> {
        node.store_state(BASELINE_PATH, self)
    }
}

impl NodeRoot {
    /// Returns whether this control plane joined a cluster, rather than created one.
    pub(super) fn was_joined(&self) -> Result<bool> {
        if !matches!(self.stage()?, crate::Stage::ControlPlane) {
            return Ok(false);
        }
        if let Some(baseline) = Baseline::load(self)? {
            return Ok(!baseline.is_init);
        }
        let etcd_manifest = self.read_text(&Source::Etcd.file().unwrap_or_default())?;
        Ok(etcd_manifest.is_some_and(|manifest| manifest.contains("--initial-cluster-state=existing")))
    }
}

impl DesiredSettings {
    /// Stores these settings, and those that kubeadm has just written, as the node's baseline.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn store_baseline(&self, checker: &NodeChecker, node: &NodeRoot) -> Result<()> {
        let baseline = Baseline {
            is_init: self.operation == Operation::Init,
            ca_pins: node.ca_pins()?,
            desired_settings: self
                .sections
                .clone()
                .into_iter()
                .chain(self.recorded_sections.clone())
                .collect(),
            observed_settings: ObservedSettings::read(checker, node, self, InspectionScope::Tree)?.sections,
        };
        baseline.store(node)
    }

    /// Returns the path and content of the node's baseline after a reconfiguration. kubeadm has regenerated
    /// the `rewritten` sources; the `settled` ones already matched the documents.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed.
    pub fn updated_baseline(
        &self,
        checker: &NodeChecker,
        node: &NodeRoot,
        rewritten: &[Source],
        settled: &[Source],
    ) -> Result<(String, String)> {
        let mut baseline = match Baseline::load(node)? {
            Some(baseline) => baseline,
            None => Baseline {
                is_init: self.operation == Operation::Init && !node.was_joined()?,
                ca_pins: node.ca_pins()?,
                desired_settings: BTreeMap::new(),
                observed_settings: BTreeMap::new(),
            },
        };

        let observed_settings = self.read_node(checker, node)?.into_iter();
        baseline.observed_settings.extend(observed_settings.filter(|(source, _)| rewritten.contains(source)));
        for (source, section) in &self.sections {
            if *source == Source::Options && rewritten.contains(source) {
                // Add-ons are neither installed nor removed, so the skipped phases stay as recorded.
                let recorded = &mut baseline.desired_settings.entry(*source).or_default().explicit;
                recorded.retain(|name, _| !name.starts_with(PATCH_PREFIX));
                recorded.extend(patches(Some(section)));
            } else if rewritten.contains(source) || (settled.contains(source) && *source != Source::Options) {
                baseline.desired_settings.insert(*source, section.clone());
            }
        }

        Ok((BASELINE_PATH.to_owned(), crate::state::encode(&baseline)?))
    }

    /// Returns the digests of the patches that the node's files were written with, and of the current ones;
    /// `None` if the documents name no directory of patches.
    ///
    /// # Errors
    /// Fails if the baseline cannot be read.
    pub fn recorded_and_current_patches(&self, node: &NodeRoot) -> Result<(Settings, Option<Settings>)> {
        let baseline = Baseline::load(node)?;
        let recorded =
            patches(baseline.as_ref().and_then(|baseline| baseline.desired_settings.get(&Source::Options)));
        Ok((recorded, self.has_patches.then(|| patches(self.sections.get(&Source::Options)))))
    }

    /// Updates the baseline to record that the settings which no file reflects were applied by hand.
    ///
    /// # Errors
    /// Fails if the baseline cannot be read or written.
    pub fn accept_unobservable(&self, node: &NodeRoot) -> Result<()> {
        let Some(mut baseline) = Baseline::load(node)? else { return Ok(()) };
        let mut is_changed = false;
        for (source, section) in &self.sections {
            if source.is_in_api() || *source == Source::Options {
                is_changed |=
                    baseline.desired_settings.insert(*source, section.clone()).as_ref() != Some(section);
            }
        }
        if is_changed { baseline.store(node) } else { Ok(()) }
    }
}

fn patches(options: Option<&SourceSettings>) -> Settings {
    let settings = options.into_iter().flat_map(|section| section.explicit.clone());
    settings.filter(|(name, _)| name.starts_with(PATCH_PREFIX)).collect()
}
