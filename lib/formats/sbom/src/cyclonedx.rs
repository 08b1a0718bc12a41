//! `CycloneDX`: 1.6 is written as JSON; all versions are read, as JSON or XML.

use image_records::{Package, PackageList, UnreadableFile};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::told::{self, Property, Told};
use crate::{Bom, Error, Purl, release};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    #[serde(rename = "$schema")]
    schema: &'static str,
    bom_format: &'static str,
    spec_version: &'static str,
    serial_number: String,
    version: u32,
    metadata: Metadata,
    components: Vec<Component>,
}

#[derive(Serialize)]
struct Metadata {
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<String>,
    tools: Value,
    component: Component,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Component {
    #[serde(rename = "type")]
    kind: String,
    #[serde(rename = "bom-ref")]
    reference: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    group: String,
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    version: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    purl: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    properties: Vec<Property>,
    #[serde(skip_serializing_if = "Option::is_none")]
    evidence: Option<Evidence>,
    #[serde(skip_serializing)]
    components: Vec<Component>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Evidence {
    occurrences: Vec<Occurrence>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Occurrence {
    location: String,
}

/// Writes `CycloneDX` 1.6: a component for each record. The time of its making,
/// RFC 3339, is left out if there is none.
pub fn write(bom: &Bom, created: Option<&str>) -> Vec<u8> {
    let list = &bom.list;
    let target = Component {
        kind: if list.digest.is_some() { "container" } else { "file" }.to_owned(),
        reference: Some("target".to_owned()),
        name: list.target.clone(),
        version: list.digest.clone().unwrap_or_default(),
        properties: told::shared(bom),
        ..Component::default()
    };
    let system = list.distro.as_deref().map(|distro| {
        let (name, version) = release::parts(distro);
        Component {
            kind: "operating-system".to_owned(),
            reference: Some("distro".to_owned()),
            name: name.to_owned(),
            version: version.to_owned(),
            ..Component::default()
        }
    });
    let packages = bom.packages.iter().enumerate().map(|(number, package)| component(number, package));
    let document = Document {
        schema: "http://cyclonedx.org/schema/bom-1.6.schema.json",
        bom_format: "CycloneDX",
        spec_version: "1.6",
        serial_number: format!("urn:uuid:{}", bom.uuid()),
        version: 1,
        metadata: Metadata {
            timestamp: created.map(str::to_owned),
            tools: serde_json::json!({"components": [
                {"type": "application", "name": "bareplane", "version": env!("CARGO_PKG_VERSION")}
            ]}),
            component: target,
        },
        components: system.into_iter().chain(packages).collect(),
    };
    crate::pretty(&document)
}

fn component(number: usize, package: &Package) -> Component {
    let (group, name) = package.name.split_once(':').unwrap_or(("", &package.name));
    let mut properties = told::trivy_source(package);
    properties.extend(told::properties(package));
    Component {
        kind: "library".to_owned(),
        reference: Some(format!("package-{number}")),
        group: group.to_owned(),
        name: name.to_owned(),
        version: package.version.clone(),
        purl: package.purl.clone(),
        properties,
        evidence: Some(Evidence { occurrences: vec![Occurrence { location: package.location.clone() }] }),
        components: Vec::new(),
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Read {
    metadata: ReadMetadata,
    components: Vec<Component>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReadMetadata {
    component: Component,
    /// Who made it, in one of two shapes.
    tools: Value,
}

/// Reads a document of any version.
pub(crate) fn read(document: Value) -> Result<Bom, Error> {
    Ok(bom(serde_json::from_value(document)?))
}

/// Reads one that is XML.
pub(crate) fn read_xml(text: &str) -> Result<Bom, Error> {
    let document = xml::parse(text)?;
    let root = document.root_element();
    let space = root.tag_name().namespace().unwrap_or_default();
    if root.tag_name().name() != "bom" || !space.contains("cyclonedx.org") {
        let other = if text.contains("spdx.org/rdf") { "SPDX as RDF" } else { "XML, but not CycloneDX" };
        return Err(Error::Other(other));
    }
    let inside = |name| xml::children(root, name).next();
    let mut read = Read::default();
    if let Some(metadata) = inside("metadata") {
        read.metadata.component =
            xml::children(metadata, "component").next().map(Component::of_xml).unwrap_or_default();
        let tools = xml::children(metadata, "tools").flat_map(|tools| tools.descendants());
        let names =
            tools.filter(|node| node.tag_name().name() == "name").map(|name| Value::String(xml::text(name)));
        read.metadata.tools = Value::Array(names.collect());
    }
    read.components = inside("components").map(components_of_xml).unwrap_or_default();
    Ok(bom(read))
}

fn components_of_xml(list: xml::Node) -> Vec<Component> {
    xml::children(list, "component").map(Component::of_xml).collect()
}

fn bom(read: Read) -> Bom {
    let Read { metadata, components } = read;
    let target = metadata.component;
    let mut all = Vec::new();
    flatten(components, &mut all);
    flatten(target.components, &mut all);
    let (layers, unread, harmless) = told::unshared(&target.properties);
    let system = all.iter().find(|component| component.kind == "operating-system");
    let distro = system.map(|system| release(&system.name, &system.version));
    let digest = Some(target.version).filter(|version| version.starts_with("sha"));
    let mut bom = Bom {
        packages: Vec::new(),
        list: PackageList { target: target.name, digest, distro, unread, harmless, ..PackageList::default() },
    };
    for component in &all {
        if component.purl.is_empty() {
            if component.is_package() {
                let unread =
                    UnreadableFile { location: component.full_name(), why: "not a package URL".to_owned() };
                bom.list.unread.push(unread);
            }
            continue;
        }
        let places = component.places();
        for location in places {
            let told = Told {
                purl: &component.purl,
                name: component.full_name(),
                location: location.clone(),
                source: None,
                properties: &component.properties,
                distro: bom.list.distro.as_deref(),
                layers: &layers,
            };
            match told.package() {
                Ok(package) => bom.packages.push(package),
                Err(_) if told.is_beside() => {}
                Err(why) => bom.list.unread.push(UnreadableFile { location: component.full_name(), why }),
            }
        }
    }
    told::same_sources(&mut bom.packages, &metadata.tools.to_string());
    bom.count();
    bom
}

fn flatten(components: Vec<Component>, all: &mut Vec<Component>) {
    for mut component in components {
        let inner = std::mem::take(&mut component.components);
        all.push(component);
        flatten(inner, all);
    }
}

impl Component {
    fn of_xml(node: xml::Node) -> Self {
        let text = |name| xml::children(node, name).next().map(xml::text).unwrap_or_default();
        let properties = xml::children(node, "properties").flat_map(|list| xml::children(list, "property"));
        let places = node.children().filter(|child| child.tag_name().name() == "evidence");
        let places = places.flat_map(|evidence| evidence.descendants());
        Self {
            kind: node.attribute("type").unwrap_or_default().to_owned(),
            group: text("group"),
            name: text("name"),
            version: text("version"),
            purl: text("purl"),
            properties: properties
                .map(|property| Property {
                    name: property.attribute("name").unwrap_or_default().to_owned(),
                    value: xml::text(property),
                })
                .collect(),
            evidence: Some(Evidence {
                occurrences: places
                    .filter(|place| place.tag_name().name() == "location")
                    .map(|place| Occurrence { location: xml::text(place) })
                    .collect(),
            }),
            components: xml::children(node, "components").flat_map(components_of_xml).collect(),
            ..Self::default()
        }
    }

    /// Whether it should have a URL. Files, systems and applications without a version have none:
    /// packages are listed beside them.
    fn is_package(&self) -> bool {
        match self.kind.as_str() {
            "library" | "framework" | "" => true,
            "application" | "platform" => !self.version.is_empty(),
            _ => false,
        }
    }

    fn full_name(&self) -> String {
        if self.group.is_empty() {
            return self.name.clone();
        }
        let maven = self.purl.parse::<Purl>().is_ok_and(|purl| purl.kind == "maven");
        format!("{}{}{}", self.group, if maven { ':' } else { '/' }, self.name)
    }

    /// Where it is, at least one; empty if it does not say.
    fn places(&self) -> Vec<String> {
        let seen = self.evidence.iter().flat_map(|evidence| &evidence.occurrences);
        let mut places: Vec<_> =
            seen.map(|place| place.location.clone()).filter(|place| !place.is_empty()).collect();
        if places.is_empty() {
            // Trivy's and Syft's own; of Syft's many, the first stands for the package.
            let names = ["aquasecurity:trivy:FilePath", "syft:location:0:path"];
            let found = self.properties.iter().find(|property| names.contains(&property.name.as_str()));
            places
                .push(found.map(|place| place.value.trim_start_matches('/').to_owned()).unwrap_or_default());
        }
        places
    }
}
