//! Syft's own JSON.

use image_records::{PackageLayer, PackageList, UnreadableFile};
use serde::Deserialize;
use serde_json::Value;

use crate::told::{self, Property, Told};
use crate::{Bom, Error, release};

#[derive(Deserialize)]
struct Read {
    artifacts: Vec<Artifact>,
    #[serde(default)]
    source: Source,
    #[serde(default)]
    distro: Distro,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Artifact {
    name: String,
    version: String,
    #[serde(rename = "type")]
    kind: String,
    locations: Vec<Location>,
    purl: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Location {
    path: String,
    #[serde(rename = "layerID")]
    layer_id: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Source {
    name: String,
    /// Of an image, what was asked for, its digest and its layers.
    metadata: Value,
    /// What older versions had in place of name and metadata.
    target: Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Distro {
    id: String,
    #[serde(rename = "versionID")]
    version_id: String,
}

/// Whether it is such a document.
pub(crate) fn is_it(document: &Value) -> bool {
    document["artifacts"].is_array() && document.get("matches").is_none()
}

pub(crate) fn read(document: Value) -> Result<Bom, Error> {
    let Read { artifacts, source, distro } = serde_json::from_value(document)?;
    let image = if source.metadata.is_object() { &source.metadata } else { &source.target };
    let text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    let layers = image["layers"].as_array().into_iter().flatten().filter_map(|layer| text(&layer["digest"]));
    let layers: Vec<_> =
        (0..).zip(layers).map(|(index, diff_id)| PackageLayer { index, diff_id, created_by: None }).collect();
    let mut bom = Bom {
        packages: Vec::new(),
        list: PackageList {
            target: text(&image["userInput"]).or_else(|| text(&source.target)).unwrap_or(source.name),
            digest: text(&image["manifestDigest"]),
            distro: (!distro.id.is_empty()).then(|| release(&distro.id, &distro.version_id)),
            ..PackageList::default()
        },
    };
    for artifact in &artifacts {
        let first = artifact.locations.first();
        let layer = first.map(|place| place.layer_id.clone()).unwrap_or_default();
        let property = |name: &str, value: String| Property { name: name.to_owned(), value };
        let told = Told {
            purl: &artifact.purl,
            name: artifact.name.clone(),
            location: first.map(|place| place.path.trim_start_matches('/').to_owned()).unwrap_or_default(),
            source: None,
            properties: &[
                property("syft:package:type", artifact.kind.clone()),
                property("aquasecurity:trivy:LayerDiffID", layer),
            ],
            distro: bom.list.distro.as_deref(),
            layers: &layers,
        };
        match told.package() {
            Ok(package) => bom.packages.push(package),
            Err(_) if told.is_beside() => {}
            Err(_) if artifact.purl.is_empty() => {
                let location = format!("{} {}", artifact.name, artifact.version).trim_end().to_owned();
                bom.list.unread.push(UnreadableFile { location, why: "not a package URL".to_owned() });
            }
            Err(why) => bom.list.unread.push(UnreadableFile { location: artifact.name.clone(), why }),
        }
    }
    told::same_sources(&mut bom.packages, "syft");
    bom.count();
    Ok(bom)
}
