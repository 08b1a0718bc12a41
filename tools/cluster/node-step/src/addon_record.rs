//! The `ConfigMap` kube-system/bareplane-addon-NAME, which records an installed add-on.

use std::collections::BTreeMap;
use std::fs;

use cli::Context;
use records::host_files::ADDON_MARKERS_DIR;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::objects::parse;
use crate::step::{Result, Step, with_retries};

const LABEL: &str = "bareplane-addon";
const KUBECTL: [&str; 3] = ["kubectl", "-n", "kube-system"];
/// The name under which the API server notes the fields that add-ons have written.
pub(crate) const FIELD_MANAGER: &str = "bareplane";

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    #[default]
    Manifest,
    Chart,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Record {
    pub(crate) kind: Kind,
    pub(crate) namespace: String,
    /// The digest of its files. It is written last, once the add-on is ready, so an interrupted run is repeated.
    pub(crate) digest: String,
    /// For a manifest, a line `KIND[.GROUP] NAMESPACE NAME` for each object.
    pub(crate) objects: String,
    /// For a chart, the digest of the release's manifest, by which an upgrade or rollback by hand shows.
    pub(crate) release: String,
}

#[derive(Deserialize)]
struct ConfigMap {
    #[serde(default)]
    metadata: Metadata,
    data: Record,
}

#[derive(Default, Deserialize)]
struct Metadata {
    name: String,
}

#[derive(Deserialize)]
struct List {
    items: Vec<ConfigMap>,
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Manifest => "manifest",
            Self::Chart => "chart",
        }
    }
}

impl Record {
    /// Asks the API once.
    pub(crate) fn read(step: &Step, addon: &str) -> cli::Result<Option<Self>> {
        let get = ["get", "configmap", &format!("{LABEL}-{addon}"), "--ignore-not-found", "-o", "json"];
        let reply = step.read(&[&KUBECTL[..], &get].concat())?;
        if reply.trim().is_empty() {
            return Ok(None);
        }
        Ok(Some(parse::<ConfigMap>(&reply)?.data))
    }

    /// Returns the records of all add-ons by their names.
    pub(crate) fn read_all(step: &Step) -> cli::Result<BTreeMap<String, Self>> {
        let get = [&KUBECTL[..], &["get", "configmap", "-l", LABEL, "-o", "json"]].concat();
        let reply = with_retries(|| step.read(&get))?;
        if reply.trim().is_empty() {
            return Ok(BTreeMap::new());
        }

        let prefix = format!("{LABEL}-");
        let maps = parse::<List>(&reply)?.items.into_iter();
        Ok(maps.map(|map| (map.metadata.name.replacen(&prefix, "", 1), map.data)).collect())
    }

    pub(crate) fn write(&self, step: &Step, addon: &str) -> Result {
        let metadata =
            json!({"name": format!("{LABEL}-{addon}"), "namespace": "kube-system", "labels": {LABEL: addon}});
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": self});
        let apply = [
            "kubectl",
            "apply",
            "--force-conflicts",
            "-f",
            "-",
            "--server-side",
            "--field-manager",
            FIELD_MANAGER,
        ];
        with_retries(|| step.feed(&apply, &map.to_string()))?;

        fs::create_dir_all(ADDON_MARKERS_DIR).unavailable(ADDON_MARKERS_DIR)?;
        Ok(fs::write(format!("{ADDON_MARKERS_DIR}/{addon}"), "").unavailable(ADDON_MARKERS_DIR)?)
    }

    pub(crate) fn delete(step: &Step, addon: &str) -> Result {
        step.call(&[&KUBECTL[..], &["delete", "configmap", &format!("{LABEL}-{addon}")]].concat())
    }

    pub(crate) fn remove_marker(addon: &str) {
        fs::remove_file(format!("{ADDON_MARKERS_DIR}/{addon}")).ok();
    }

    pub(crate) fn has_object(&self, line: &str) -> bool {
        self.objects.lines().any(|own| own == line)
    }
}
