//! The JSON documents of an image: index, manifest and config.
//!
//! The types accept both OCI and Docker documents, and have only the fields that the tools need. To rewrite a
//! document, edit its JSON value instead, so that unknown fields are preserved.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::{Digest, Error, Platform, Result};

/// The maximum size of a manifest, index or config: 4 MiB, the limit that registries use.
pub const MAX_DOCUMENT_BYTES: u64 = 4 << 20;

/// The field names that are read from manifests, indexes and their descriptors.
const MANIFEST_FIELDS: [&str; 15] = [
    "schemaVersion",
    "mediaType",
    "artifactType",
    "config",
    "layers",
    "manifests",
    "subject",
    "annotations",
    "digest",
    "size",
    "platform",
    "architecture",
    "os",
    "os.version",
    "variant",
];
const CONFIG_FIELDS: [&str; 13] = [
    "created",
    "architecture",
    "os",
    "os.version",
    "variant",
    "config",
    "Labels",
    "User",
    "rootfs",
    "diff_ids",
    "history",
    "created_by",
    "empty_layer",
];

/// The media types of documents and layers.
pub mod media_type {
    /// The media type of an OCI image index.
    pub const INDEX: &str = "application/vnd.oci.image.index.v1+json";
    /// The media type of an OCI image manifest.
    pub const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
    /// The media type of an OCI image configuration.
    pub const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
    /// The media type of an uncompressed OCI layer; those of compressed layers end in `+gzip` or `+zstd`.
    pub const LAYER: &str = "application/vnd.oci.image.layer.v1.tar";
    /// The media type of a Docker manifest list, the equivalent of an OCI index.
    pub const DOCKER_INDEX: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
    /// The media type of a Docker image manifest, version 2, schema 2.
    pub const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
    /// The media type of a Docker image configuration.
    pub const DOCKER_CONFIG: &str = "application/vnd.docker.container.image.v1+json";
    /// The media type of the empty JSON object, which artifacts use as their config.
    pub const EMPTY: &str = "application/vnd.oci.empty.v1+json";
}

/// An OCI content descriptor: the media type, digest and size of a blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    /// The media type of the content.
    pub media_type: String,
    /// The digest of the content.
    pub digest: Digest,
    /// The size of the content in bytes.
    pub size: u64,
    /// The OCI annotations of the content.
    #[serde(default, deserialize_with = "null_as_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// The artifact type, if the content is not an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact_type: Option<String>,
    /// The platform of the image; set in index entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<Platform>,
}

impl Descriptor {
    /// Creates the descriptor of `content`, with its SHA-256 digest.
    pub fn from_content(media_type: &str, content: &[u8]) -> Self {
        Self::new(media_type, Digest::sha256(content), content.len() as u64)
    }

    /// Creates a descriptor from a known digest and size.
    pub fn new(media_type: &str, digest: Digest, size: u64) -> Self {
        Self {
            media_type: media_type.to_owned(),
            digest,
            size,
            annotations: BTreeMap::new(),
            artifact_type: None,
            platform: None,
        }
    }

    /// Returns whether the content is an OCI index or a Docker manifest list.
    pub fn is_index(&self) -> bool {
        [media_type::INDEX, media_type::DOCKER_INDEX].contains(&self.media_type.as_str())
    }

    /// Returns whether the content is an OCI or Docker manifest.
    pub fn is_manifest(&self) -> bool {
        [media_type::MANIFEST, media_type::DOCKER_MANIFEST].contains(&self.media_type.as_str())
    }

    /// Returns whether the content is a non-distributable layer (Windows), which is fetched only from its
    /// vendor and never pushed.
    pub fn is_foreign(&self) -> bool {
        self.media_type.contains(".foreign.") || self.media_type.contains(".nondistributable.")
    }
}

/// The manifest of one image, or of an artifact such as a signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The version of the manifest schema, which is always 2.
    pub schema_version: u32,
    /// The media type of the manifest; optional in OCI.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
    /// The artifact type, if this is not an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact_type: Option<String>,
    /// The descriptor of the blob that holds the image configuration.
    pub config: Descriptor,
    /// The descriptors of the layer blobs, the lowest layer first.
    #[serde(default, deserialize_with = "null_as_default")]
    pub layers: Vec<Descriptor>,
    /// The manifest that this one refers to, such as the image of a signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Descriptor>,
    /// The OCI annotations of the manifest.
    #[serde(default, deserialize_with = "null_as_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Manifest {
    /// Parses a manifest.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if it is malformed, or could also be parsed as an index.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        parse_document("manifest", bytes, &MANIFEST_FIELDS, &["manifests"])
    }

    /// Returns the size in bytes of the config and layers, without the manifest itself.
    pub fn size(&self) -> u64 {
        self.layers.iter().fold(self.config.size, |sum, layer| sum.saturating_add(layer.size))
    }
}

/// A list of manifests: a multi-platform image, or the content of a layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Index {
    /// The version of the index schema, which is always 2.
    pub schema_version: u32,
    /// The media type of the index; optional in OCI.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
    /// The artifact type, if this is not an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact_type: Option<String>,
    /// The descriptors of the listed manifests or nested indexes, typically one per platform.
    #[serde(default, deserialize_with = "null_as_default")]
    pub manifests: Vec<Descriptor>,
    /// The manifest that this index refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Descriptor>,
    /// The OCI annotations of the index.
    #[serde(default, deserialize_with = "null_as_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Index {
    /// Creates an OCI index of these manifests.
    pub fn new(manifests: Vec<Descriptor>) -> Self {
        Self {
            schema_version: 2,
            media_type: Some(media_type::INDEX.to_owned()),
            artifact_type: None,
            manifests,
            subject: None,
            annotations: BTreeMap::new(),
        }
    }

    /// Parses an index.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if it is malformed, or could also be parsed as a manifest.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        parse_document("index", bytes, &MANIFEST_FIELDS, &["config", "layers"])
    }
}

/// An image config: the platform, runtime settings, layer diff IDs and build history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Config {
    /// The creation time, in RFC 3339 format.
    #[serde(default)]
    pub created: Option<String>,
    /// The platform that the image runs on.
    #[serde(flatten)]
    pub platform: Platform,
    /// The settings for containers that are started from the image, such as the user.
    #[serde(default, deserialize_with = "null_as_default")]
    pub config: RuntimeConfig,
    /// The diff IDs of the layers.
    pub rootfs: RootFs,
    /// The build steps, oldest first.
    #[serde(default, deserialize_with = "null_as_default")]
    pub history: Vec<History>,
}

/// The subset of an image's runtime settings that the tools need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RuntimeConfig {
    /// The key-value metadata of the image, as set by `LABEL` in a Dockerfile.
    #[serde(default, deserialize_with = "null_as_default")]
    pub labels: BTreeMap<String, String>,
    /// The user that the container runs as.
    #[serde(default, deserialize_with = "null_as_default")]
    pub user: String,
}

/// The `rootfs` section of a config, which identifies the layers by their uncompressed content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct RootFs {
    /// The digests of the uncompressed tar files, the lowest first.
    #[serde(default, deserialize_with = "null_as_default")]
    pub diff_ids: Vec<Digest>,
}

/// One build step in the history of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct History {
    /// The time of the step, in RFC 3339 format.
    #[serde(default)]
    pub created: Option<String>,
    /// The command that the build step ran, such as a Dockerfile instruction.
    #[serde(default)]
    pub created_by: Option<String>,
    /// Whether the step created no layer.
    #[serde(default)]
    pub empty_layer: bool,
}

impl Config {
    /// Parses a config.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if it is malformed.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        parse_document("config", bytes, &CONFIG_FIELDS, &[])
    }

    /// Returns the build command of each layer. All are `None` if the history does not match the layer count.
    pub fn layer_commands(&self) -> Vec<Option<&str>> {
        let commands: Vec<_> = self
            .history
            .iter()
            .filter(|step| !step.empty_layer)
            .map(|step| step.created_by.as_deref())
            .collect();
        if commands.len() == self.rootfs.diff_ids.len() {
            commands
        } else {
            vec![None; self.rootfs.diff_ids.len()]
        }
    }
}

/// Parses a document, rejecting the fields of other document types: different tools could otherwise read it
/// as different types (CVE-2021-41190).
fn parse_document<T: DeserializeOwned>(
    kind: &str,
    bytes: &[u8],
    known_fields: &[&str],
    forbidden_fields: &[&str],
) -> Result<T> {
    if bytes.len() as u64 > MAX_DOCUMENT_BYTES {
        return Err(Error::TooLarge { subject: kind.to_owned(), limit: "4 MiB".to_owned() });
    }

    let invalid_document_error = |error: serde_json::Error| Error::Unreadable(format!("not {kind}: {error}"));
    // A map accepts duplicate fields, as Go does.
    let document_fields: Map<String, Value> =
        serde_json::from_slice(bytes).map_err(invalid_document_error)?;
    if forbidden_fields.iter().any(|name| document_fields.get(*name).is_some_and(|field| !field.is_null())) {
        return Err(Error::Unreadable(format!("not {kind}: it also has fields of another document")));
    }

    reject_case_variants(&Value::Object(document_fields), known_fields)?;
    serde_json::from_slice(bytes).map_err(invalid_document_error)
}

/// Rejects known fields that are written in a different letter case. Container runtimes are written in Go,
/// whose JSON parser ignores case: a `Layers` after `layers` would win there.
pub(crate) fn reject_case_variants(document: &Value, known_fields: &[&str]) -> Result<()> {
    match document {
        Value::Array(values) => values.iter().try_for_each(|value| reject_case_variants(value, known_fields)),
        Value::Object(fields) => fields.iter().try_for_each(|(name, value)| {
            // The keys of these maps are user-defined.
            if ["annotations", "Labels"].contains(&name.as_str()) {
                return Ok(());
            }
            if known_fields.contains(&name.as_str()) {
                return reject_case_variants(value, known_fields);
            }

            // Go's case folding also maps the long s to `s` and the Kelvin sign to `k`.
            let folded_name = name.replace('\u{17f}', "s").replace('\u{212a}', "k");
            if known_fields.iter().any(|field| field.eq_ignore_ascii_case(&folded_name)) {
                let reason = "a field with wrong upper or lower case: other tools may read another image";
                return Err(Error::Unreadable(format!("`{name}`: {reason}")));
            }
            Ok(())
        }),
        _ => Ok(()),
    }
}

/// Deserializes null as the default value, because Go writes null for a nil slice or map.
fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> std::result::Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Serializes a document as it is hashed and stored: compact, with the field order preserved.
///
/// # Errors
/// [`Error::Unreadable`] if it cannot be serialized as JSON.
pub fn to_json(document: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(document).map_err(|error| Error::Unreadable(error.to_string()))
}

/// Parses any document for editing, preserving all fields and their order.
///
/// # Errors
/// [`Error::Unreadable`] if it is not JSON.
pub fn parse_json(bytes: &[u8]) -> Result<Value> {
    serde_json::from_slice(bytes).map_err(|error| Error::Unreadable(format!("not JSON: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest_json(extra_fields: &str) -> String {
        let digest = Digest::sha256(b"");
        format!(
            r#"{{"schemaVersion":2,"config":{{"mediaType":"{}","digest":"{digest}","size":7}},"layers":null{extra_fields}}}"#,
            media_type::CONFIG
        )
    }

    #[test]
    fn accepts_null_for_empty_lists_and_maps() {
        let manifest = Manifest::parse(manifest_json(r#","annotations":null"#).as_bytes()).unwrap();
        assert_eq!((manifest.layers.len(), manifest.annotations.len(), manifest.size()), (0, 0, 7));
        let config = r#"{"architecture":"amd64","os":"linux","config":{"Labels":null},"rootfs":{"diff_ids":[]},"history":null}"#;
        assert!(Config::parse(config.as_bytes()).unwrap().config.labels.is_empty());
    }

    #[test]
    fn rejects_ambiguous_documents() {
        assert!(Manifest::parse(manifest_json(r#","manifests":[]"#).as_bytes()).is_err());
        assert!(Index::parse(br#"{"schemaVersion":2,"manifests":[],"layers":[]}"#).is_err());
        // serde would accept an array as the struct's fields in order.
        assert!(Index::parse(br"[2,null,null,[],null,{}]").is_err());
        assert!(Manifest::parse(manifest_json(r#","manifests":[],"manifests":[]"#).as_bytes()).is_err());
    }

    #[test]
    fn rejects_known_fields_in_another_letter_case() {
        for extra_fields in [r#","Layers":[]"#, r#","Manifests":[]"#, ",\"layer\u{17f}\":[]"] {
            assert!(Manifest::parse(manifest_json(extra_fields).as_bytes()).is_err(), "{extra_fields}");
        }
        assert!(Config::parse(br#"{"rootfs":{"diff_ids":[],"Diff_IDs":[]}}"#).is_err());
        // Label and annotation keys are user-defined, and a Docker config may have a `Size`.
        assert!(Manifest::parse(manifest_json(r#","annotations":{"Size":"1"}"#).as_bytes()).is_ok());
        let config = br#"{"Size":7,"config":{"Labels":{"OS":"a"}},"rootfs":{"diff_ids":[]}}"#;
        assert!(Config::parse(config).is_ok());
    }

    #[test]
    fn rejects_a_document_over_4_mib() {
        let oversized_manifest =
            manifest_json(&format!(r#","annotations":{{"a":"{}"}}"#, "x".repeat(4 << 20)));
        assert_eq!(Manifest::parse(oversized_manifest.as_bytes()).unwrap_err().code(), "too_large");
    }

    #[test]
    fn layer_commands_skip_empty_layers() {
        let digest = Digest::sha256(b"");
        let config = format!(
            r#"{{"rootfs":{{"diff_ids":["{digest}"]}},"history":[{{"created_by":"ENV a=b","empty_layer":true}},{{"created_by":"COPY"}}]}}"#
        );
        assert_eq!(Config::parse(config.as_bytes()).unwrap().layer_commands(), [Some("COPY")]);
    }
}
