//! Reads the extension manifests of a NiFi release.
//!
//! Each archive (NAR) contains `META-INF/docs/extension-manifest.xml`. The input can be an archive, a
//! directory of archives such as NiFi's `lib`, the zip of all manifests that comes with a release, or a
//! single manifest.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read, Seek};
use std::path::Path;

use roxmltree::{Document, Node, ParsingOptions};

use crate::{Error, Result};

/// The size limit for one manifest. That of the standard processors has 1.2 MB.
const MAX_MANIFEST_BYTES: u64 = 16 << 20;
/// The size limit for all manifests together.
const MAX_TOTAL_BYTES: u64 = 256 << 20;
const MAX_ZIP_ENTRIES: usize = 100_000;

/// An extension: one class in one archive.
#[derive(Clone, Debug, Default)]
pub struct Extension {
    /// The archive's artifact ID and version.
    pub bundle: (String, String),
    /// The property descriptors by name.
    pub properties: BTreeMap<String, Property>,
    /// The names of the fixed relationships.
    pub relationships: Vec<String>,
    /// Whether the extension accepts dynamic (user-defined) properties.
    pub has_dynamic_properties: bool,
    /// Whether each dynamic property also defines a relationship.
    pub has_dynamic_relationships: bool,
}

/// The descriptor of an extension's property.
#[derive(Clone, Debug, Default)]
pub struct Property {
    /// The allowable values; empty if any value is allowed.
    pub allowable_values: Vec<String>,
    /// The default value, if there is one.
    pub default: Option<String>,
    /// Whether the property must have a value.
    pub required: bool,
    /// Whether the value is a secret, which NiFi does not reveal.
    pub sensitive: bool,
    /// Whether the value identifies a controller service.
    pub identifies_service: bool,
    /// The property applies only if each of these properties has one of the listed values. An empty list
    /// matches any value.
    pub dependencies: Vec<(String, Vec<String>)>,
}

/// The extensions of a NiFi release, by class name.
#[derive(Clone, Debug, Default)]
pub struct Catalogue {
    extensions: BTreeMap<String, Vec<Extension>>,
    read_bytes: u64,
}

impl Catalogue {
    /// Reads a manifest, an archive, a zip of manifests, or a directory of `.nar` and `.xml` files.
    ///
    /// # Errors
    /// Fails if the path cannot be read or contains no manifest.
    pub fn read(path: &Path) -> Result<Self> {
        let mut catalogue = Self::default();
        if path.is_dir() {
            let entries = std::fs::read_dir(path).map_err(|error| Error::File(path.to_owned(), error))?;
            let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
            files.retain(|file| file.extension().is_some_and(|suffix| suffix == "nar" || suffix == "xml"));
            files.sort();
            for file in &files {
                catalogue.add_file(file).map_err(|error| match error {
                    Error::Manifest(message) => Error::Manifest(format!("{}: {message}", file.display())),
                    error => error,
                })?;
            }
        } else {
            catalogue.add_file(path)?;
        }

        if catalogue.extensions.is_empty() {
            return Err(Error::Manifest("no extension-manifest.xml is in it".into()));
        }
        Ok(catalogue)
    }

    /// Returns the extensions with this class name, one per archive.
    pub fn get(&self, class: &str) -> &[Extension] {
        self.extensions.get(class).map_or(&[], Vec::as_slice)
    }

    fn add_file(&mut self, path: &Path) -> Result<()> {
        let file_error = |error| Error::File(path.to_owned(), error);
        let mut file = File::open(path).map_err(file_error)?;
        let mut magic = [0; 4];
        let length = file.read(&mut magic).map_err(file_error)?;
        file.rewind().map_err(file_error)?;

        if length == 4 && magic == *b"PK\x03\x04" {
            self.add_archive(file)
        } else {
            let manifest_xml = self.read_limited(file)?;
            self.add_manifest(&manifest_xml)
        }
    }

    /// Adds the manifests in a zip file. Nested archives are not opened.
    fn add_archive(&mut self, zip: impl Read + Seek) -> Result<()> {
        let zip_error = |error: zip::result::ZipError| Error::Manifest(error.to_string());
        let mut zip = zip::ZipArchive::new(zip).map_err(zip_error)?;
        if zip.len() > MAX_ZIP_ENTRIES {
            return Err(Error::Manifest(format!("more than {MAX_ZIP_ENTRIES} files")));
        }
        for index in 0..zip.len() {
            let file = zip.by_index(index).map_err(zip_error)?;
            if file.name().map_err(zip_error)?.ends_with("extension-manifest.xml") {
                let manifest_xml = self.read_limited(file)?;
                self.add_manifest(&manifest_xml)?;
            }
        }

        Ok(())
    }

    fn read_limited(&mut self, reader: impl Read) -> Result<String> {
        let mut manifest_xml = String::new();
        reader
            .take(MAX_MANIFEST_BYTES + 1)
            .read_to_string(&mut manifest_xml)
            .map_err(|error| Error::Manifest(error.to_string()))?;
        self.read_bytes += manifest_xml.len() as u64;
        if manifest_xml.len() as u64 > MAX_MANIFEST_BYTES || self.read_bytes > MAX_TOTAL_BYTES {
            return Err(Error::Manifest("too long for a manifest".into()));
        }
        Ok(manifest_xml)
    }

    /// Adds the extensions of a manifest. Rejects a DTD, since real manifests define no entities.
    fn add_manifest(&mut self, text: &str) -> Result<()> {
        let options =
            ParsingOptions { allow_dtd: false, nodes_limit: 4_000_000, ..ParsingOptions::default() };
        let document = Document::parse_with_options(text, options)
            .map_err(|error| Error::Manifest(error.to_string()))?;
        let root = document.root_element();
        let bundle = (
            child_text(root, "artifactId").unwrap_or_default(),
            child_text(root, "version").unwrap_or_default(),
        );

        for node in list_items(root, "extensions", "extension") {
            if let Some(class) = child_text(node, "name") {
                self.extensions.entry(class).or_default().push(parse_extension(node, bundle.clone()));
            }
        }
        Ok(())
    }
}

/// The fuzzing entry point: arbitrary bytes may cause an error but never a panic.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let _ = Catalogue::default().add_archive(Cursor::new(bytes));
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = Catalogue::default().add_manifest(text);
    }
}

fn parse_extension(node: Node, bundle: (String, String)) -> Extension {
    let properties = list_items(node, "properties", "property")
        .filter_map(|property| Some((child_text(property, "name")?, self::parse_property(property))));
    Extension {
        bundle,
        properties: properties.collect(),
        relationships: list_items(node, "relationships", "relationship")
            .filter_map(|relationship| child_text(relationship, "name"))
            .collect(),
        has_dynamic_properties: list_items(node, "dynamicProperties", "dynamicProperty").next().is_some(),
        has_dynamic_relationships: child(node, "dynamicRelationship").is_some(),
    }
}

fn parse_property(node: Node) -> Property {
    Property {
        allowable_values: list_items(node, "allowableValues", "allowableValue")
            .filter_map(|value| child_text(value, "value"))
            .collect(),
        default: child_text(node, "defaultValue"),
        required: child_text(node, "required").as_deref() == Some("true"),
        sensitive: child_text(node, "sensitive").as_deref() == Some("true"),
        identifies_service: child(node, "controllerServiceDefinition").is_some(),
        dependencies: list_items(node, "dependencies", "dependency")
            .filter_map(|dependency| {
                let dependent_values =
                    list_items(dependency, "dependentValues", "dependentValue").filter_map(|v| v.text());
                Some((child_text(dependency, "propertyName")?, dependent_values.map(str::to_owned).collect()))
            })
            .collect(),
    }
}

fn child<'a, 'b>(node: Node<'a, 'b>, name: &str) -> Option<Node<'a, 'b>> {
    node.children().find(|child| child.has_tag_name(name))
}

fn list_items<'a, 'b: 'a>(
    node: Node<'a, 'b>,
    list: &str,
    name: &'static str,
) -> impl Iterator<Item = Node<'a, 'b>> {
    let list_element = child(node, list);
    list_element
        .into_iter()
        .flat_map(|list_element| list_element.children())
        .filter(move |child| child.has_tag_name(name))
}

fn child_text(node: Node, name: &str) -> Option<String> {
    child(node, name)?.text().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const MANIFEST: &str = "<extensionManifest><groupId>g</groupId><artifactId>a-nar</artifactId><version>2.3.0</version>\
        <extensions><extension><name>x.Y</name><type>PROCESSOR</type><properties>\
        <property><name>Mode</name><defaultValue>one</defaultValue><required>true</required><allowableValues>\
        <allowableValue><value>one</value></allowableValue><allowableValue><value>two</value></allowableValue></allowableValues></property>\
        <property><name>More</name><dependencies><dependency><propertyName>Mode</propertyName><dependentValues>\
        <dependentValue>two</dependentValue></dependentValues></dependency></dependencies></property></properties>\
        <relationships><relationship><name>success</name></relationship></relationships></extension></extensions></extensionManifest>";

    #[test]
    fn reads_an_archive_directly_or_from_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.nar");
        let mut zip = zip::ZipWriter::new(File::create(&path).unwrap());
        let options = zip::write::SimpleFileOptions::default();
        zip.start_file("META-INF/docs/extension-manifest.xml", options).unwrap();
        zip.write_all(MANIFEST.as_bytes()).unwrap();
        zip.finish().unwrap();

        for path in [path.as_path(), dir.path()] {
            let catalogue = Catalogue::read(path).unwrap();
            let [extension] = catalogue.get("x.Y") else { panic!("{catalogue:?}") };
            assert_eq!(extension.bundle, ("a-nar".into(), "2.3.0".into()));
            assert_eq!(extension.properties["Mode"].allowable_values, ["one", "two"]);
            assert!(extension.properties["Mode"].required && !extension.has_dynamic_properties);
            assert_eq!(extension.properties["More"].dependencies, [("Mode".into(), vec!["two".into()])]);
            assert_eq!(extension.relationships, ["success"]);
        }
    }

    #[test]
    fn rejects_dtds_and_invalid_manifests() {
        let dtd = "<!DOCTYPE e [<!ENTITY a \"b\">]><extensionManifest>&a;</extensionManifest>";
        for text in [dtd, "", "<a", "<a/>", "PK\u{3}\u{4}", "{}"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), text).unwrap();
            assert!(Catalogue::read(file.path()).is_err(), "{text}");
        }
        fuzz(b"PK\x03\x04");
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("cut.nar"), "PK\u{3}\u{4}").unwrap();
        assert!(Catalogue::read(dir.path()).unwrap_err().to_string().contains("cut.nar: "));
    }
}
