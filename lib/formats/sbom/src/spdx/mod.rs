//! SPDX: writes version 2.3 as JSON, and reads version 2 (JSON or tag-value) and version 3.
#![expect(clippy::struct_field_names, reason = "the fields have the names of the specification")]

mod graph;
mod tag_value;

use delivery_records::{PackageList, PackageType, UnreadableFile};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::component::{self, DeclaredPackage, Property};
use crate::{Bom, Error, Purl, release, release_id};

pub(crate) use graph::matches_format as is_graph;
pub(crate) use tag_value::matches_format as is_tag_value;

/// The creation time written when the caller gives none. No real SPDX document is this old.
const DEFAULT_CREATED: &str = "1970-01-01T00:00:00Z";
const SOURCE_INFO_PREFIX: &str = "built package from: ";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OutputDocument {
    spdx_version: &'static str,
    data_license: &'static str,
    #[serde(rename = "SPDXID")]
    id: &'static str,
    name: String,
    document_namespace: String,
    creation_info: Value,
    packages: Vec<Package>,
    relationships: Vec<Relationship>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Package {
    #[serde(rename = "SPDXID")]
    id: String,
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    version_info: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    package_file_name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    primary_package_purpose: String,
    download_location: String,
    #[serde(skip_deserializing)]
    files_analyzed: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    source_info: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    external_refs: Vec<ExternalRef>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    annotations: Vec<Annotation>,
    #[serde(skip_serializing)]
    attribution_texts: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ExternalRef {
    reference_category: String,
    reference_type: String,
    reference_locator: String,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Annotation {
    annotation_date: String,
    annotation_type: String,
    annotator: String,
    comment: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Relationship {
    spdx_element_id: String,
    relationship_type: &'static str,
    related_spdx_element: String,
}

/// Serializes an SBOM as SPDX 2.3 JSON, with one SPDX package per package.
///
/// `created` is an RFC 3339 timestamp. SPDX requires one, so `None` is written as the Unix epoch.
pub fn write(bom: &Bom, created: Option<&str>) -> Vec<u8> {
    let created = created.unwrap_or(DEFAULT_CREATED);
    let tool = concat!("Tool: bareplane-", env!("CARGO_PKG_VERSION"));
    let annotations = |properties: Vec<Property>| {
        let to_annotation = |property: Property| Annotation {
            annotation_date: created.to_owned(),
            annotation_type: "OTHER".to_owned(),
            annotator: tool.to_owned(),
            comment: format!("{}: {}", property.name, property.value),
        };
        properties.into_iter().map(to_annotation).collect()
    };

    let package_list = &bom.list;
    let target = Package {
        id: "SPDXRef-Target".to_owned(),
        name: package_list.target.clone(),
        version_info: package_list.digest.clone().unwrap_or_default(),
        primary_package_purpose: if package_list.digest.is_some() { "CONTAINER" } else { "FILE" }.to_owned(),
        annotations: annotations(component::image_properties(bom)),
        ..base_package()
    };

    let os = package_list.distro.as_deref().map(|distro| {
        let (name, version) = release::split_release(distro);
        Package {
            id: "SPDXRef-Distro".to_owned(),
            name: name.to_owned(),
            version_info: version.to_owned(),
            primary_package_purpose: "OPERATING-SYSTEM".to_owned(),
            ..base_package()
        }
    });

    let packages = bom.packages.iter().enumerate().map(|(index, package)| Package {
        id: format!("SPDXRef-Package-{index}"),
        name: package.name.clone(),
        version_info: package.version.clone(),
        package_file_name: package.location.clone(),
        source_info: match (&package.source_name, &package.source_version) {
            (Some(name), Some(version)) => format!("{SOURCE_INFO_PREFIX}{name} {version}"),
            _ => String::new(),
        },
        external_refs: vec![ExternalRef {
            reference_category: "PACKAGE-MANAGER".to_owned(),
            reference_type: "purl".to_owned(),
            reference_locator: package.purl.clone(),
        }],
        annotations: annotations(component::package_properties(package)),
        ..base_package()
    });

    let packages: Vec<_> = std::iter::once(target).chain(os).chain(packages).collect();
    let relationships = packages.iter().enumerate().map(|(index, package)| Relationship {
        spdx_element_id: if index == 0 { "SPDXRef-DOCUMENT" } else { "SPDXRef-Target" }.to_owned(),
        relationship_type: if index == 0 { "DESCRIBES" } else { "CONTAINS" },
        related_spdx_element: package.id.clone(),
    });
    crate::to_pretty_json(&OutputDocument {
        spdx_version: "SPDX-2.3",
        data_license: "CC0-1.0",
        id: "SPDXRef-DOCUMENT",
        name: package_list.target.clone(),
        document_namespace: format!("urn:uuid:{}", bom.uuid()),
        creation_info: serde_json::json!({"created": created, "creators": [tool]}),
        relationships: relationships.collect(),
        packages,
    })
}

fn base_package() -> Package {
    Package { download_location: "NOASSERTION".to_owned(), ..Package::default() }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct InputDocument {
    name: String,
    creation_info: CreationInfo,
    packages: Vec<Package>,
    /// The SPDX IDs of the elements that the document describes.
    document_describes: Vec<String>,
    relationships: Vec<InputRelationship>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CreationInfo {
    creators: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct InputRelationship {
    relationship_type: String,
    related_spdx_element: String,
}

/// Parses an SPDX 2.x JSON document.
pub(crate) fn read(document: Value) -> Result<Bom, Error> {
    Ok(build_bom(serde_json::from_value(document)?))
}

/// Parses an SPDX 2.x document in tag-value format.
pub(crate) fn read_tag_value(text: &str) -> Bom {
    build_bom(tag_value::read(text))
}

/// Parses an SPDX 3 document.
pub(crate) fn read_graph(document: &Value) -> Bom {
    build_bom(graph::read(document))
}

fn build_bom(input: InputDocument) -> Bom {
    let InputDocument { name, creation_info, packages, document_describes, relationships } = input;
    let mut described_ids = document_describes;
    described_ids.extend(
        relationships
            .into_iter()
            .filter(|relationship| relationship.relationship_type == "DESCRIBES")
            .map(|relationship| relationship.related_spdx_element),
    );

    described_ids.dedup();
    // A document that describes several packages has no single subject.
    let subject = match described_ids.as_slice() {
        [subject] => subject.as_str(),
        _ => "",
    };
    let is_target = |package: &&Package| package.is_target() || !subject.is_empty() && package.id == subject;
    let target = packages.iter().find(is_target);
    let (layers, unread_files, harmless_files) =
        component::parse_image_properties(&target.map_or_default(Package::properties));

    let os = packages.iter().find(|package| package.is_operating_system());
    let digest = target.map(|target| target.version_info.clone()).filter(|digest| digest.starts_with("sha"));
    let mut package_list = PackageList {
        target: target.map_or(name, |target| target.name.clone()),
        digest,
        distro: os.map(|os| release_id(&os.name, &os.version_info)),
        unread: unread_files,
        harmless: harmless_files,
        ..PackageList::default()
    };

    let mut package_records = Vec::new();
    for package in &packages {
        let Some(url) = package.purl() else {
            // Trivy's application entries have no URL either; their packages are listed separately.
            if !package.is_operating_system() && !is_target(&package) && !package.is_unversioned_file() {
                package_list.unread.push(UnreadableFile {
                    location: package.name_and_version(),
                    why: "not a package URL".to_owned(),
                });
            }
            continue;
        };

        let declared_package = DeclaredPackage {
            purl: &url,
            name: package.name.clone(),
            location: package.location(),
            source: package.source(),
            properties: &package.properties(),
            distro: package_list.distro.as_deref(),
            layers: &layers,
        };

        match declared_package.to_package() {
            Ok(package) => package_records.push(package),
            // Other tools list the image or project itself as a package.
            Err(_) if is_target(&package) || declared_package.is_github_action() => {}
            Err(reason) => {
                package_list.unread.push(UnreadableFile { location: package.name.clone(), why: reason });
            }
        }
    }

    component::fill_implicit_fields(&mut package_records, &creation_info.creators.join(" "));
    let mut bom = Bom { packages: package_records, list: package_list };
    bom.sort_and_count();
    bom
}

impl ExternalRef {
    fn from_purl(url: String) -> Self {
        Self {
            reference_category: "PACKAGE-MANAGER".to_owned(),
            reference_type: "purl".to_owned(),
            reference_locator: url,
        }
    }

    /// Returns the package URL. Converts the registry-specific reference types that SPDX had before package
    /// URLs.
    fn purl(&self) -> Option<String> {
        let locator = self.reference_locator.as_str();
        let (kind, parts) = match self.reference_type.rsplit('/').next()? {
            "purl" => return Some(locator.to_owned()),
            "maven-central" => (PackageType::Maven, locator.rsplit_once(':')?),
            "npm" => (PackageType::Npm, locator.rsplit_once('@')?),
            "nuget" => (PackageType::Nuget, locator.rsplit_once('/')?),
            _ => return None,
        };
        Some(Purl::new(kind, parts.0, parts.1).to_string())
    }
}

impl Package {
    fn is_target(&self) -> bool {
        self.id == "SPDXRef-Target"
            || self.id.starts_with("SPDXRef-ContainerImage")
            || self.id.starts_with("SPDXRef-DocumentRoot")
            || self.primary_package_purpose == "CONTAINER"
    }

    fn purl(&self) -> Option<String> {
        self.external_refs.iter().find_map(ExternalRef::purl)
    }

    /// Returns whether the entry is an unversioned file or application, such as a lock file or one of the
    /// image's own programs.
    fn is_unversioned_file(&self) -> bool {
        let is_file = ["APPLICATION", "FILE"].contains(&self.primary_package_purpose.as_str());
        is_file && self.version_info.is_empty()
    }

    fn name_and_version(&self) -> String {
        format!("{} {}", self.name, self.version_info).trim_end().to_owned()
    }

    fn is_operating_system(&self) -> bool {
        self.id.starts_with("SPDXRef-OperatingSystem") || self.primary_package_purpose == "OPERATING-SYSTEM"
    }

    /// Parses `NAME: VALUE` annotations and attribution texts. Names without a namespace are Trivy's, and get
    /// the prefix that Trivy uses in `CycloneDX`.
    fn properties(&self) -> Vec<Property> {
        let comments = self.annotations.iter().map(|note| &note.comment).chain(&self.attribution_texts);
        let pairs = comments.filter_map(|note| note.split_once(": "));
        let property = |(name, value): (&str, &str)| Property {
            name: if name.contains(':') { name.to_owned() } else { format!("aquasecurity:trivy:{name}") },
            value: value.to_owned(),
        };
        pairs.map(property).collect()
    }

    /// Returns `packageFileName`, or else the first file that Syft lists in `sourceInfo`.
    fn location(&self) -> String {
        if !self.package_file_name.is_empty() {
            return self.package_file_name.clone();
        }
        let files = self
            .source_info
            .strip_prefix("acquired package info from ")
            .and_then(|info| info.split_once(": "));
        let first_file = files.and_then(|(_, files)| files.split(", ").next());
        first_file.unwrap_or_default().trim_start_matches('/').to_owned()
    }

    fn source(&self) -> Option<(String, String)> {
        let (name, version) = self.source_info.strip_prefix(SOURCE_INFO_PREFIX)?.split_once(' ')?;
        Some((name.to_owned(), version.to_owned()))
    }
}
