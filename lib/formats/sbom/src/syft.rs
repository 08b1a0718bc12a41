//! Parses Syft's native JSON format.

use delivery_records::{PackageLayer, PackageList, UnreadableFile};
use serde::Deserialize;
use serde_json::Value;

use crate::component::{self, DeclaredPackage, Property};
use crate::{Bom, Error, release_id};

#[derive(Deserialize)]
struct InputDocument {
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
    /// For an image: the requested reference, the digest and the layers.
    metadata: Value,
    /// Used by older Syft versions instead of `name` and `metadata`.
    target: Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Distro {
    id: String,
    #[serde(rename = "versionID")]
    version_id: String,
}

pub(crate) fn matches_format(document: &Value) -> bool {
    document["artifacts"].is_array() && document.get("matches").is_none()
}

pub(crate) fn read(document: Value) -> Result<Bom, Error> {
    let InputDocument { artifacts, source, distro } = serde_json::from_value(document)?;
    let image = if source.metadata.is_object() { &source.metadata } else { &source.target };
    let non_empty_text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    let layers =
        image["layers"].as_array().into_iter().flatten().filter_map(|layer| non_empty_text(&layer["digest"]));
    let layers: Vec<_> =
        (0..).zip(layers).map(|(index, diff_id)| PackageLayer { index, diff_id, created_by: None }).collect();

    let mut bom = Bom {
        packages: Vec::new(),
        list: PackageList {
            target: non_empty_text(&image["userInput"])
                .or_else(|| non_empty_text(&source.target))
                .unwrap_or(source.name),
            digest: non_empty_text(&image["manifestDigest"]),
            distro: if distro.id.is_empty() {
                None
            } else {
                Some(release_id(&distro.id, &distro.version_id))
            },
            ..PackageList::default()
        },
    };

    for artifact in &artifacts {
        let first_location = artifact.locations.first();
        let layer = first_location.map_or_default(|location| location.layer_id.clone());
        let property = |name: &str, value: String| Property { name: name.to_owned(), value };
        let declared_package = DeclaredPackage {
            purl: &artifact.purl,
            name: artifact.name.clone(),
            location: first_location
                .map_or_default(|location| location.path.trim_start_matches('/').to_owned()),
            source: None,
            properties: &[
                property("syft:package:type", artifact.kind.clone()),
                property("aquasecurity:trivy:LayerDiffID", layer),
            ],
            distro: bom.list.distro.as_deref(),
            layers: &layers,
        };

        match declared_package.to_package() {
            Ok(package) => bom.packages.push(package),
            Err(_) if declared_package.is_github_action() => {}
            Err(_) if artifact.purl.is_empty() => {
                let location = format!("{} {}", artifact.name, artifact.version).trim_end().to_owned();
                bom.list.unread.push(UnreadableFile { location, why: "not a package URL".to_owned() });
            }
            Err(reason) => {
                bom.list.unread.push(UnreadableFile { location: artifact.name.clone(), why: reason });
            }
        }
    }

    component::fill_implicit_fields(&mut bom.packages, "syft");
    bom.sort_and_count();
    Ok(bom)
}
