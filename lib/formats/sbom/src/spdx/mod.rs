//! SPDX: 2.3 is written as JSON; 2 is read as JSON or as tags, and 3.
#![expect(clippy::struct_field_names, reason = "the fields have the names of the specification")]

mod graph;
mod tags;

use image_records::{PackageList, UnreadableFile};
use records::PackageType;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::told::{self, Property, Told};
use crate::{Bom, Error, Purl, release};

pub(crate) use graph::is_it as is_graph;
pub(crate) use tags::is_it as is_tags;

/// Before it, nobody made such documents: the time of one that was made at no time.
const NO_TIME: &str = "1970-01-01T00:00:00Z";
const BUILT_FROM: &str = "built package from: ";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document {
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
    external_refs: Vec<Reference>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    annotations: Vec<Annotation>,
    #[serde(skip_serializing)]
    attribution_texts: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Reference {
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

/// Writes SPDX 2.3: a package for each record. SPDX demands the time of its
/// making, RFC 3339; without one it is that of the beginning.
pub fn write(bom: &Bom, created: Option<&str>) -> Vec<u8> {
    let created = created.unwrap_or(NO_TIME);
    let tool = concat!("Tool: bareplane-", env!("CARGO_PKG_VERSION"));
    let annotations = |properties: Vec<Property>| {
        let note = |property: Property| Annotation {
            annotation_date: created.to_owned(),
            annotation_type: "OTHER".to_owned(),
            annotator: tool.to_owned(),
            comment: format!("{}: {}", property.name, property.value),
        };
        properties.into_iter().map(note).collect()
    };
    let list = &bom.list;
    let target = Package {
        id: "SPDXRef-Target".to_owned(),
        name: list.target.clone(),
        version_info: list.digest.clone().unwrap_or_default(),
        primary_package_purpose: if list.digest.is_some() { "CONTAINER" } else { "FILE" }.to_owned(),
        annotations: annotations(told::shared(bom)),
        ..unlocated()
    };
    let system = list.distro.as_deref().map(|distro| {
        let (name, version) = release::parts(distro);
        Package {
            id: "SPDXRef-Distro".to_owned(),
            name: name.to_owned(),
            version_info: version.to_owned(),
            primary_package_purpose: "OPERATING-SYSTEM".to_owned(),
            ..unlocated()
        }
    });
    let packages = bom.packages.iter().enumerate().map(|(number, package)| Package {
        id: format!("SPDXRef-Package-{number}"),
        name: package.name.clone(),
        version_info: package.version.clone(),
        package_file_name: package.location.clone(),
        source_info: match (&package.source_name, &package.source_version) {
            (Some(name), Some(version)) => format!("{BUILT_FROM}{name} {version}"),
            _ => String::new(),
        },
        external_refs: vec![Reference {
            reference_category: "PACKAGE-MANAGER".to_owned(),
            reference_type: "purl".to_owned(),
            reference_locator: package.purl.clone(),
        }],
        annotations: annotations(told::properties(package)),
        ..unlocated()
    });
    let packages: Vec<_> = std::iter::once(target).chain(system).chain(packages).collect();
    let relationships = packages.iter().enumerate().map(|(place, package)| Relationship {
        spdx_element_id: if place == 0 { "SPDXRef-DOCUMENT" } else { "SPDXRef-Target" }.to_owned(),
        relationship_type: if place == 0 { "DESCRIBES" } else { "CONTAINS" },
        related_spdx_element: package.id.clone(),
    });
    crate::pretty(&Document {
        spdx_version: "SPDX-2.3",
        data_license: "CC0-1.0",
        id: "SPDXRef-DOCUMENT",
        name: list.target.clone(),
        document_namespace: format!("urn:uuid:{}", bom.uuid()),
        creation_info: serde_json::json!({"created": created, "creators": [tool]}),
        relationships: relationships.collect(),
        packages,
    })
}

fn unlocated() -> Package {
    Package { download_location: "NOASSERTION".to_owned(), ..Package::default() }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Read {
    name: String,
    creation_info: Creation,
    packages: Vec<Package>,
    /// What the document is about.
    document_describes: Vec<String>,
    relationships: Vec<Described>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Creation {
    creators: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Described {
    relationship_type: String,
    related_spdx_element: String,
}

/// Reads a document of any version 2.
pub(crate) fn read(document: Value) -> Result<Bom, Error> {
    Ok(bom(serde_json::from_value(document)?))
}

/// Reads one of version 2 that is written as tags and values.
pub(crate) fn read_tags(text: &str) -> Bom {
    bom(tags::read(text))
}

/// Reads one of version 3.
pub(crate) fn read_graph(document: &Value) -> Bom {
    bom(graph::read(document))
}

fn bom(read: Read) -> Bom {
    let Read { name, creation_info, packages, document_describes, relationships } = read;
    let mut described = document_describes;
    described.extend(
        relationships
            .into_iter()
            .filter(|relationship| relationship.relationship_type == "DESCRIBES")
            .map(|relationship| relationship.related_spdx_element),
    );
    described.dedup();
    // One that is said to be about each of its packages is about none of them.
    let subject = match described.as_slice() {
        [subject] => subject.as_str(),
        _ => "",
    };
    let is_target = |package: &&Package| package.is_target() || !subject.is_empty() && package.id == subject;
    let target = packages.iter().find(is_target);
    let (layers, unread, harmless) = told::unshared(&target.map(Package::properties).unwrap_or_default());
    let system = packages.iter().find(|package| package.is_system());
    let digest = target.map(|target| target.version_info.clone()).filter(|digest| digest.starts_with("sha"));
    let mut list = PackageList {
        target: target.map_or(name, |target| target.name.clone()),
        digest,
        distro: system.map(|system| release(&system.name, &system.version_info)),
        unread,
        harmless,
        ..PackageList::default()
    };
    let mut found = Vec::new();
    for package in &packages {
        let Some(url) = package.url() else {
            // Trivy's applications have none either: packages are listed beside them.
            if !package.is_system() && !is_target(&package) && !package.is_heading() {
                list.unread
                    .push(UnreadableFile { location: package.named(), why: "not a package URL".to_owned() });
            }
            continue;
        };
        let told = Told {
            purl: &url,
            name: package.name.clone(),
            location: package.location(),
            source: package.source(),
            properties: &package.properties(),
            distro: list.distro.as_deref(),
            layers: &layers,
        };
        match told.package() {
            Ok(package) => found.push(package),
            // The image or project itself, as others write it.
            Err(_) if is_target(&package) || told.is_beside() => {}
            Err(why) => list.unread.push(UnreadableFile { location: package.name.clone(), why }),
        }
    }
    told::same_sources(&mut found, &creation_info.creators.join(" "));
    let mut bom = Bom { packages: found, list };
    bom.count();
    bom
}

impl Reference {
    fn url(url: String) -> Self {
        Self {
            reference_category: "PACKAGE-MANAGER".to_owned(),
            reference_type: "purl".to_owned(),
            reference_locator: url,
        }
    }

    /// The package URL: itself, or from what SPDX had for registries before there were any.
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

    fn url(&self) -> Option<String> {
        self.external_refs.iter().find_map(Reference::purl)
    }

    /// Whether it is a file that lists packages, or a program of the image's own.
    fn is_heading(&self) -> bool {
        let is_file = ["APPLICATION", "FILE"].contains(&self.primary_package_purpose.as_str());
        is_file && self.version_info.is_empty()
    }

    fn named(&self) -> String {
        format!("{} {}", self.name, self.version_info).trim_end().to_owned()
    }

    fn is_system(&self) -> bool {
        self.id.starts_with("SPDXRef-OperatingSystem") || self.primary_package_purpose == "OPERATING-SYSTEM"
    }

    /// Ours have their name before the first `: `, Trivy's lack what it calls them elsewhere.
    fn properties(&self) -> Vec<Property> {
        let notes = self.annotations.iter().map(|note| &note.comment).chain(&self.attribution_texts);
        let pairs = notes.filter_map(|note| note.split_once(": "));
        let property = |(name, value): (&str, &str)| Property {
            name: if name.contains(':') { name.to_owned() } else { format!("aquasecurity:trivy:{name}") },
            value: value.to_owned(),
        };
        pairs.map(property).collect()
    }

    /// Syft lists the files it looked into in a sentence.
    fn location(&self) -> String {
        if !self.package_file_name.is_empty() {
            return self.package_file_name.clone();
        }
        let files = self
            .source_info
            .strip_prefix("acquired package info from ")
            .and_then(|info| info.split_once(": "));
        let first = files.and_then(|(_, files)| files.split(", ").next());
        first.unwrap_or_default().trim_start_matches('/').to_owned()
    }

    fn source(&self) -> Option<(String, String)> {
        let (name, version) = self.source_info.strip_prefix(BUILT_FROM)?.split_once(' ')?;
        Some((name.to_owned(), version.to_owned()))
    }
}
