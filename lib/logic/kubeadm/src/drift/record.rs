//! The record of an init or join: the settings that were asked for, and those that kubeadm wrote.

use std::collections::BTreeMap;

use files::Attributes;
use serde::{Deserialize, Serialize};

use super::observed::Observed;
use super::{Access, Desired, Section, Settings, Source};
use crate::{Error, Judge, Result, Site, Verb};

const PATH: &str = "/var/lib/bareplane/kubeadm/settings.json";
const LIMIT_BYTES: u64 = 4 << 20;
const VERSION: u64 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    version: u64,
    pub(super) is_init: bool,
    /// The pins of the cluster's CA: a record does not outlive `kubeadm reset`.
    ca: Vec<String>,
    pub(super) desired: BTreeMap<Source, Section>,
    pub(super) observed: BTreeMap<Source, Settings>,
}

impl Record {
    pub(super) fn load(site: &Site) -> Result<Option<Self>> {
        if !site.has(PATH)? {
            return Ok(None);
        }
        let text = files::read_versioned(&site.path(PATH), LIMIT_BYTES, VERSION)?;
        let record: Self =
            serde_json::from_slice(&text).map_err(|error| Error::Value(format!("{PATH}: {error}")))?;
        let pins = site.ca_pins()?;
        Ok((record.ca == pins || record.ca.iter().any(|pin| pins.contains(pin))).then_some(record))
    }

    fn store(&self, site: &Site) -> Result<()> {
        let text = serde_json::to_vec_pretty(self).map_err(|error| Error::Value(error.to_string()))?;
        Ok(files::replace(&site.path(PATH), &text, &Attributes::mode(0o600))?)
    }
}

impl Site {
    /// Whether this control plane joined a cluster, rather than started one.
    pub(super) fn was_joined(&self) -> Result<bool> {
        if !matches!(self.stage()?, crate::Stage::ControlPlane) {
            return Ok(false);
        }
        if let Some(record) = Record::load(self)? {
            return Ok(!record.is_init);
        }
        let etcd = self.read(&Source::Etcd.file().unwrap_or_default())?;
        Ok(etcd.is_some_and(|manifest| manifest.contains("--initial-cluster-state=existing")))
    }
}

impl Desired {
    /// Records these settings, and those that kubeadm has just written.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn record(&self, judge: &Judge, site: &Site) -> Result<()> {
        let record = Record {
            version: VERSION,
            is_init: self.verb == Verb::Init,
            ca: site.ca_pins()?,
            desired: self.sections.clone(),
            observed: Observed::read(judge, site, self, Access::Tree)?.sections,
        };
        record.store(site)
    }

    /// Records that the settings which no file shows were applied by hand.
    ///
    /// # Errors
    /// Fails if the record cannot be read or written.
    pub fn accept_untraceable(&self, site: &Site) -> Result<()> {
        let Some(mut record) = Record::load(site)? else { return Ok(()) };
        let mut is_changed = false;
        for (source, section) in &self.sections {
            if source.is_in_api() || *source == Source::Options {
                is_changed |= record.desired.insert(*source, section.clone()).as_ref() != Some(section);
            }
        }
        if is_changed { record.store(site) } else { Ok(()) }
    }
}
