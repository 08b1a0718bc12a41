//! `CycloneDX`: writes version 1.6 as JSON, and reads all versions as JSON or XML.

use delivery_records::{Package, PackageList, UnreadableFile};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::component::{self, DeclaredPackage, Property};
use crate::{Bom, Error, Purl, release, release_id};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OutputDocument {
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
    bom_ref: Option<String>,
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
    /// Whether this is the document's subject or an application whose parts are listed. No vulnerability feed
    /// has such a component, so it is not reported as unread if it lacks a usable package URL.
    #[serde(skip)]
    is_assembly: bool,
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

/// Serializes an SBOM as `CycloneDX` 1.6 JSON, with one component per package.
///
/// `created` is an RFC 3339 timestamp; with `None` the document has no timestamp.
pub fn write(bom: &Bom, created: Option<&str>) -> Vec<u8> {
    let package_list = &bom.list;
    let target = Component {
        kind: if package_list.digest.is_some() { "container" } else { "file" }.to_owned(),
        bom_ref: Some("target".to_owned()),
        name: package_list.target.clone(),
        version: package_list.digest.clone().unwrap_or_default(),
        properties: component::image_properties(bom),
        ..Component::default()
    };

    let os = package_list.distro.as_deref().map(|distro| {
        let (name, version) = release::split_release(distro);
        Component {
            kind: "operating-system".to_owned(),
            bom_ref: Some("distro".to_owned()),
            name: name.to_owned(),
            version: version.to_owned(),
            ..Component::default()
        }
    });

    let packages = bom.packages.iter().enumerate().map(|(index, package)| package_component(index, package));
    let document = OutputDocument {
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
        components: os.into_iter().chain(packages).collect(),
    };
    crate::to_pretty_json(&document)
}

fn package_component(index: usize, package: &Package) -> Component {
    let (group, name) = package.name.split_once(':').unwrap_or(("", &package.name));
    let mut properties = component::trivy_source_properties(package);
    properties.extend(component::package_properties(package));

    Component {
        kind: "library".to_owned(),
        bom_ref: Some(format!("package-{index}")),
        group: group.to_owned(),
        name: name.to_owned(),
        version: package.version.clone(),
        purl: package.purl.clone(),
        properties,
        evidence: Some(Evidence { occurrences: vec![Occurrence { location: package.location.clone() }] }),
        ..Component::default()
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct InputDocument {
    metadata: InputMetadata,
    components: Vec<Component>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct InputMetadata {
    component: Component,
    /// The tools that generated the document. The schema has two shapes for this field.
    tools: Value,
}

/// Parses a JSON document of any `CycloneDX` version.
pub(crate) fn read(document: Value) -> Result<Bom, Error> {
    Ok(build_bom(serde_json::from_value(document)?))
}

/// Parses a `CycloneDX` XML document.
pub(crate) fn read_xml(text: &str) -> Result<Bom, Error> {
    let document = xml::parse(text)?;
    let root = document.root_element();
    let namespace = root.tag_name().namespace().unwrap_or_default();
    if root.tag_name().name() != "bom" || !namespace.contains("cyclonedx.org") {
        let format_name =
            if text.contains("spdx.org/rdf") { "SPDX as RDF" } else { "XML, but not CycloneDX" };
        return Err(Error::Unsupported(format_name));
    }

    let root_child = |name| xml::children(root, name).next();
    let mut input_document = InputDocument::default();
    if let Some(metadata) = root_child("metadata") {
        input_document.metadata.component =
            xml::children(metadata, "component").next().map_or_default(Component::from_xml);
        let tools = xml::children(metadata, "tools").flat_map(|tools| tools.descendants());
        let names =
            tools.filter(|node| node.tag_name().name() == "name").map(|name| Value::String(xml::text(name)));
        input_document.metadata.tools = Value::Array(names.collect());
    }

    input_document.components = root_child("components").map_or_default(components_from_xml);
    Ok(build_bom(input_document))
}

fn components_from_xml(list: xml::Node) -> Vec<Component> {
    xml::children(list, "component").map(Component::from_xml).collect()
}

fn build_bom(input: InputDocument) -> Bom {
    let InputDocument { metadata, components } = input;
    let target = metadata.component;
    let mut all_components = Vec::new();
    flatten(components, &mut all_components);
    flatten(target.components, &mut all_components);

    for component in &mut all_components {
        component.is_assembly |= !target.name.is_empty()
            && (&component.name, &component.version, &component.purl)
                == (&target.name, &target.version, &target.purl);
    }

    let (layers, unread_files, harmless_files) = component::parse_image_properties(&target.properties);
    let os = all_components.iter().find(|component| component.kind == "operating-system");
    let distro = os.map(|os| release_id(&os.name, &os.version));
    let digest = Some(target.version).filter(|version| version.starts_with("sha"));
    let mut bom = Bom {
        packages: Vec::new(),
        list: PackageList {
            target: target.name,
            digest,
            distro,
            unread: unread_files,
            harmless: harmless_files,
            ..PackageList::default()
        },
    };

    for component in &all_components {
        if component.purl.is_empty() {
            if component.is_package() && !component.is_assembly {
                let unread_file =
                    UnreadableFile { location: component.full_name(), why: "not a package URL".to_owned() };
                bom.list.unread.push(unread_file);
            }
            continue;
        }

        let locations = component.locations();
        for location in locations {
            let declared_package = DeclaredPackage {
                purl: &component.purl,
                name: component.full_name(),
                location: location.clone(),
                source: None,
                properties: &component.properties,
                distro: bom.list.distro.as_deref(),
                layers: &layers,
            };

            match declared_package.to_package() {
                Ok(package) => bom.packages.push(package),
                Err(_) if component.is_assembly || declared_package.is_github_action() => {}
                Err(reason) => {
                    bom.list.unread.push(UnreadableFile { location: component.full_name(), why: reason });
                }
            }
        }
    }

    component::fill_implicit_fields(&mut bom.packages, &metadata.tools.to_string());
    bom.sort_and_count();
    bom
}

fn flatten(components: Vec<Component>, out: &mut Vec<Component>) {
    for mut component in components {
        let children = std::mem::take(&mut component.components);
        component.is_assembly = component.kind == "application" && !children.is_empty();
        out.push(component);
        flatten(children, out);
    }
}

impl Component {
    fn from_xml(node: xml::Node) -> Self {
        let child_text = |name| xml::children(node, name).next().map_or_default(xml::text);
        let properties = xml::children(node, "properties").flat_map(|list| xml::children(list, "property"));
        let evidence_nodes = node.children().filter(|child| child.tag_name().name() == "evidence");
        let evidence_nodes = evidence_nodes.flat_map(|evidence| evidence.descendants());

        Self {
            kind: node.attribute("type").unwrap_or_default().to_owned(),
            group: child_text("group"),
            name: child_text("name"),
            version: child_text("version"),
            purl: child_text("purl"),
            properties: properties
                .map(|property| Property {
                    name: property.attribute("name").unwrap_or_default().to_owned(),
                    value: xml::text(property),
                })
                .collect(),
            evidence: Some(Evidence {
                occurrences: evidence_nodes
                    .filter(|node| node.tag_name().name() == "location")
                    .map(|node| Occurrence { location: xml::text(node) })
                    .collect(),
            }),
            components: xml::children(node, "components").flat_map(components_from_xml).collect(),
            ..Self::default()
        }
    }

    /// Returns whether the component is expected to have a package URL. Files, operating systems and
    /// unversioned applications have none; their packages are listed as separate components.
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
        let is_maven = self.purl.parse::<Purl>().is_ok_and(|purl| purl.kind == "maven");
        format!("{}{}{}", self.group, if is_maven { ':' } else { '/' }, self.name)
    }

    /// Returns the component's file locations: always at least one, which is empty if the document gives
    /// none.
    fn locations(&self) -> Vec<String> {
        let occurrences = self.evidence.iter().flat_map(|evidence| &evidence.occurrences);
        let mut locations: Vec<_> =
            occurrences.map(|entry| entry.location.clone()).filter(|entry| !entry.is_empty()).collect();
        if locations.is_empty() {
            // Fall back to the properties of Trivy and Syft. Syft lists several paths; use the first.
            let names = ["aquasecurity:trivy:FilePath", "syft:location:0:path"];
            let path_property =
                self.properties.iter().find(|property| names.contains(&property.name.as_str()));
            locations.push(
                path_property.map_or_default(|property| property.value.trim_start_matches('/').to_owned()),
            );
        }

        locations
    }
}
