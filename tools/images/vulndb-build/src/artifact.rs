//! Pushes the database to a registry as a signed OCI artifact, and pulls it.
//!
//! The artifact's config is the `database` record, and its only layer the file, compressed by gzip.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use advisories::Database;
use cli::{Context, Error, Result};
use delivery_records::VulnerabilityDatabase;
use files::{AtomicFile, Attributes};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use image_signatures::{PrivateKey, SignatureStatus, Signatures, TrustedKeys};
use oci::{Descriptor, Manifest, Reference, VerifyingReader, media_type, to_json};
use registry::{Permission, Registries};

const CONFIG_MEDIA_TYPE: &str = "application/vnd.bareplane.vulndb.config.v1+json";
const LAYER_MEDIA_TYPE: &str = "application/vnd.bareplane.vulndb.layer.v1+gzip";
/// The types for a registry that accepts only known ones, as GitLab's does.
const GENERIC_CONFIG_MEDIA_TYPE: &str = "application/vnd.unknown.config.v1+json";
const GENERIC_LAYER_MEDIA_TYPE: &str = "application/octet-stream";

/// Pushes a database, signs it, and then sets the tag. Returns its reference by digest.
pub(crate) fn push(
    registries: &Registries,
    reference: &Reference,
    record: &VulnerabilityDatabase,
    database: &[u8],
    key: Option<&PrivateKey>,
) -> Result<String> {
    let context = format!("pushing to {reference}");
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let layer_bytes = encoder.write_all(database).and_then(|()| encoder.finish()).context(&context)?;
    let push_artifact = |config_type, layer_type| -> registry::Result<String> {
        // The path on this machine means nothing to those who pull.
        let config_bytes = to_json(&VulnerabilityDatabase { path: String::new(), ..record.clone() })?;
        let repository = registries.repository(reference, Permission::Push)?;
        let config = Descriptor::from_content(config_type, &config_bytes);
        let layer = Descriptor::from_content(layer_type, &layer_bytes);
        repository.push_bytes(&config, &config_bytes)?;
        repository.push_bytes(&layer, &layer_bytes)?;

        let manifest_bytes = to_json(&Manifest {
            schema_version: 2,
            media_type: Some(media_type::MANIFEST.to_owned()),
            artifact_type: None,
            config,
            layers: vec![layer],
            subject: None,
            annotations: BTreeMap::new(),
        })?;

        let manifest = Descriptor::from_content(media_type::MANIFEST, &manifest_bytes);
        if let Some(key) = key {
            repository.push_manifest(&manifest, &manifest_bytes, manifest.digest.as_str(), None)?;
            Signatures::new(repository.clone(), reference, &manifest.digest).add_to(&manifest, key)?;
        }

        repository.push_manifest(&manifest, &manifest_bytes, reference.digest_or_tag(), None)?;
        Ok(reference.with_digest(manifest.digest).to_string())
    };

    let pushed = match push_artifact(CONFIG_MEDIA_TYPE, LAYER_MEDIA_TYPE) {
        Err(error) if error.is_rejected() && error.code() != "denied" => {
            push_artifact(GENERIC_CONFIG_MEDIA_TYPE, GENERIC_LAYER_MEDIA_TYPE)
        }
        pushed => pushed,
    };
    pushed.map_err(|error| registry_options::registry_error(context, error.code(), error))
}

/// Replaces the database at `path` with the one in the registry. Returns `None`, after a warning, if `key` has
/// not signed it, or it is older.
pub(crate) fn pull(
    registries: &Registries,
    reference: &Reference,
    path: &Path,
    key: Option<&TrustedKeys>,
) -> Result<Option<VulnerabilityDatabase>> {
    let context = format!("pulling {reference}");
    let to_error = |error: registry::Error| registry_options::registry_error(&context, error.code(), error);
    let repository = registries.repository(reference, Permission::Pull).map_err(to_error)?;
    let source = repository.source(reference.digest_or_tag()).map_err(to_error)?;
    let source = source.ok_or_else(|| Error::invalid(&context, "there is no such tag or digest"))?;
    let digest = &source.root.digest;
    if let Some(key) = key {
        let (status, _) =
            Signatures::new(repository.clone(), reference, digest).verify_trusted(key).map_err(to_error)?;
        if !matches!(status, SignatureStatus::Signed(_)) {
            cli::warn(format!("{context}: this key has not signed it: {} is unchanged", path.display()));
            return Ok(None);
        }
    }

    let manifest = Manifest::parse(&source.read_document(&source.root).context(&context)?).ok();
    let manifest = manifest.filter(|manifest| {
        [CONFIG_MEDIA_TYPE, GENERIC_CONFIG_MEDIA_TYPE].contains(&&*manifest.config.media_type)
            && manifest.layers.len() == 1
    });
    let manifest = manifest.ok_or_else(|| Error::invalid(&context, "it was not pushed by vulndb-build"))?;
    let config = source.read_document(&manifest.config).context(&context)?;
    let record: VulnerabilityDatabase = serde_json::from_slice(&config).invalid(&context)?;

    let is_installed =
        File::open(path).and_then(files::sha256_hex_reader).is_ok_and(|sha256| sha256 == record.sha256);
    if !is_installed {
        if let Ok(current) = Database::open(path)
            && is_older(&record, &current)
        {
            cli::warn_with_hint(
                format!("{context}: it is older than {}, which is unchanged", path.display()),
                "to go back to it, remove that file",
            );
            return Ok(None);
        }
        let layer = &manifest.layers[0];
        let blob = VerifyingReader::new(repository.blob(layer, 0).map_err(to_error)?, layer);
        install(blob, &record, path, &context)?;
    }

    let reference = Some(reference.with_digest(digest.clone()).to_string());
    Ok(Some(VulnerabilityDatabase { path: path.display().to_string(), reference, ..record }))
}

/// Whether a database's newest feed is older than that of the current one. A signature stays valid, so it
/// alone does not keep a tag from being moved back.
fn is_older(record: &VulnerabilityDatabase, current: &Database) -> bool {
    let [pulled, current] = [&record.feeds[..], current.feeds()]
        .map(|feeds| feeds.iter().filter_map(|feed| feed.date.as_ref()).max());
    pulled < current
}

/// Unpacks a layer, and replaces `path` if the result is the file that `record` describes.
fn install(layer: impl Read, record: &VulnerabilityDatabase, path: &Path, context: &str) -> Result<()> {
    let draft = AtomicFile::create(path, &Attributes::mode(0o644)).context(context)?;
    let mut file = draft.file();
    let mut content = GzDecoder::new(layer).take(record.size_bytes.saturating_add(1));
    io::copy(&mut content, &mut file).map_err(oci::Error::from).context(context)?;
    file.rewind().context(context)?;
    if files::sha256_hex_reader(file).context(context)? != record.sha256 {
        return Err(Error::invalid(context, "the file does not have the checksum that its config states"));
    }
    draft.commit().context(context)
}
