//! Reads `docker save` archives: tar files with `manifest.json`, configs and layers.
//!
//! This format has neither a registry manifest nor blob digests, so an OCI manifest of the uncompressed
//! layers is synthesized. Its digest is deterministic, but no other tool or registry knows it.

use std::collections::HashMap;
use std::io::{self, BufReader, Read};

use serde::Deserialize;

use crate::archive::Archive;
use crate::compression::{Compression, map_decoder_error};
use crate::image_names::{NamedImage, select_image};
use crate::manifest::reject_case_variants;
use crate::walk::too_large;
use crate::{
    BlobStore, Config, Descriptor, Digest, Error, ImageSource, Limits, Manifest, Result, media_type,
    parse_json, to_json,
};

/// An entry of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: String,
    #[serde(default)]
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

#[derive(Debug)]
struct DockerArchive {
    archive: Archive,
    documents: HashMap<Digest, Vec<u8>>,
    layers: HashMap<Digest, (String, Compression)>,
}

/// Opens the image with this name in a `docker save` archive.
pub(crate) fn open_source(archive: Archive, name: Option<&str>) -> Result<ImageSource> {
    let invalid_manifest_error =
        |error: serde_json::Error| Error::Unreadable(format!("manifest.json: {error}"));
    let bytes = archive.read_document("manifest.json")?;
    let saved_images: Vec<SavedImage> = serde_json::from_slice(&bytes).map_err(invalid_manifest_error)?;
    reject_case_variants(&parse_json(&bytes)?, &["Config", "RepoTags", "Layers"])?;

    let candidates = saved_images
        .into_iter()
        .map(|image| NamedImage { names: image.repo_tags.clone().unwrap_or_default(), image });
    let NamedImage { names, image: saved_image } = select_image(candidates.collect(), name)?;

    let config_bytes = archive.read_document(&saved_image.config)?;
    let config = Config::parse(&config_bytes)?;
    let diff_ids = config.rootfs.diff_ids;
    if diff_ids.len() != saved_image.layers.len() {
        let reason = format!("{} layers, but {} in its config", saved_image.layers.len(), diff_ids.len());
        return Err(Error::Unreadable(reason));
    }

    let mut layers = HashMap::new();
    let mut blobs = Vec::new();
    for (diff_id, name) in diff_ids.into_iter().zip(saved_image.layers) {
        let (compression, stream) = Compression::peek(archive.open_file(&name, 0)?)?;
        let mut size = archive.size(&name)?;

        // Compressed layers are rare here. Their uncompressed size is not recorded, so measure it.
        if compression != Compression::Uncompressed {
            let max_bytes = Limits::default().max_uncompressed_bytes(size);
            let mut decoder = compression.decoder(BufReader::new(stream))?.take(max_bytes + 1);
            size =
                io::copy(&mut decoder, &mut io::sink()).map_err(|error| map_decoder_error(error, &name))?;
            if size > max_bytes {
                return Err(too_large(&name, format!("{max_bytes} bytes, unpacked")));
            }
        }

        blobs.push(Descriptor::new(media_type::LAYER, diff_id.clone(), size));
        layers.insert(diff_id, (name, compression));
    }

    let manifest = Manifest {
        schema_version: 2,
        media_type: Some(media_type::MANIFEST.to_owned()),
        artifact_type: None,
        config: Descriptor::from_content(media_type::CONFIG, &config_bytes),
        layers: blobs,
        subject: None,
        annotations: std::collections::BTreeMap::new(),
    };

    let bytes = to_json(&manifest)?;
    let root = Descriptor::from_content(media_type::MANIFEST, &bytes);
    let documents = HashMap::from([(root.digest.clone(), bytes), (manifest.config.digest, config_bytes)]);
    let store = std::sync::Arc::new(DockerArchive { archive, documents, layers });
    Ok(ImageSource { store, root, names, is_synthesized: true })
}

impl BlobStore for DockerArchive {
    fn position(&self, blob: &Descriptor) -> u64 {
        self.layers.get(&blob.digest).map_or(0, |(name, _)| self.archive.position_of(name))
    }

    fn open_blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>> {
        if let Some(document) = self.documents.get(&blob.digest) {
            let start = usize::try_from(offset).unwrap_or(usize::MAX).min(document.len());
            return Ok(Box::new(io::Cursor::new(document[start..].to_vec())));
        }

        let missing_blob_error = || Error::Unreadable(format!("{}: not in the archive", blob.digest));
        let (name, compression) = self.layers.get(&blob.digest).ok_or_else(missing_blob_error)?;
        if *compression == Compression::Uncompressed {
            return self.archive.open_file(name, offset);
        }

        let mut stream = compression.decoder(BufReader::new(self.archive.open_file(name, 0)?))?;
        io::copy(&mut stream.by_ref().take(offset), &mut io::sink())?;
        Ok(stream)
    }
}
