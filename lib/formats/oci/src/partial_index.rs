//! Handles indexes whose platforms are only partly stored. Docker pulls one platform, but `docker save` still
//! writes the index that lists all of them.

use std::io::{Cursor, Read};
use std::sync::Arc;

use serde_json::Value;

use crate::layout::manifests_mut;
use crate::{BlobStore, Descriptor, ImageSource, Index, Result, parse_json, to_json};

impl ImageSource {
    /// Removes the platforms whose manifests are missing from the store, and returns their names too. If only
    /// one image remains, its manifest becomes the root, as in `docker push`. If none would remain, the
    /// source is returned unchanged.
    ///
    /// # Errors
    /// Fails if the index cannot be read.
    pub fn drop_missing_platforms(self) -> Result<(Self, Vec<String>)> {
        if !self.root.is_index() || self.store.is_known_missing(&self.root) {
            return Ok((self, Vec::new()));
        }

        let bytes = self.read_document(&self.root)?;
        let (present_manifests, missing_manifests): (Vec<_>, Vec<_>) = Index::parse(&bytes)?
            .manifests
            .into_iter()
            .partition(|manifest| !self.store.is_known_missing(manifest));

        // BuildKit lists attestations next to the image, with the platform `unknown`.
        let is_image =
            |image: &&Descriptor| image.platform.as_ref().is_none_or(|platform| platform.os != "unknown");
        let images: Vec<_> = present_manifests.iter().filter(is_image).collect();
        if missing_manifests.is_empty() || images.is_empty() {
            return Ok((self, Vec::new()));
        }

        let dropped_platforms = missing_manifests.iter().filter(is_image);
        let dropped_platforms = dropped_platforms
            .map(|image| image.platform.as_ref().map_or(image.digest.to_string(), ToString::to_string));
        let dropped_platforms = dropped_platforms.collect();
        if let [only_image] = images[..] {
            return Ok((Self { root: only_image.clone(), ..self }, dropped_platforms));
        }

        let mut index = parse_json(&bytes)?;
        let is_present =
            |entry: &Value| present_manifests.iter().any(|image| entry["digest"] == image.digest.as_str());
        manifests_mut(&mut index)?.retain(is_present);

        let bytes = to_json(&index)?;
        let root = Descriptor {
            annotations: self.root.annotations.clone(),
            ..Descriptor::from_content(&self.root.media_type, &bytes)
        };
        let store = Arc::new(StoreWithDocument { store: self.store, document: root.clone(), bytes });
        Ok((Self { store, root, ..self }, dropped_platforms))
    }
}

/// A store with one additional in-memory document: the filtered index.
#[derive(Debug)]
struct StoreWithDocument {
    store: Arc<dyn BlobStore>,
    document: Descriptor,
    bytes: Vec<u8>,
}

impl BlobStore for StoreWithDocument {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>> {
        if blob.digest != self.document.digest {
            return self.store.open_blob(blob, offset);
        }
        let mut document = Cursor::new(self.bytes.clone());
        document.set_position(offset);
        Ok(Box::new(document))
    }

    fn position(&self, blob: &Descriptor) -> u64 {
        self.store.position(blob)
    }

    fn is_known_missing(&self, blob: &Descriptor) -> bool {
        blob.digest != self.document.digest && self.store.is_known_missing(blob)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{ImageSink, Layout, media_type};

    /// Creates a layout whose index lists the architectures `listed`, of which only `stored` have blobs.
    fn partial_layout(listed: &[&str], stored: &[&str]) -> (tempfile::TempDir, ImageSource) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let put = |kind: &str, document: &Value, is_stored: bool| {
            let bytes = to_json(document).unwrap();
            let descriptor = Descriptor::from_content(kind, &bytes);
            if is_stored {
                layout.put(&descriptor, &mut &*bytes).unwrap();
            }
            descriptor
        };

        let entries: Vec<_> = listed
            .iter()
            .map(|name| {
                let is_stored = stored.contains(name);
                let config = json!({"os": "linux", "architecture": name, "rootfs": {"diff_ids": []}});
                let config = put(media_type::CONFIG, &config, is_stored);
                let manifest = json!({"schemaVersion": 2, "config": config, "layers": []});
                let mut entry = put(media_type::MANIFEST, &manifest, is_stored);
                entry.platform = format!("linux/{name}").parse().ok();
                entry
            })
            .collect();
        let root = put(media_type::INDEX, &json!({"schemaVersion": 2, "manifests": entries}), true);
        let source = ImageSource { store: Arc::new(layout), root, names: Vec::new(), is_synthesized: false };
        (dir, source)
    }

    #[test]
    fn drops_and_reports_platforms_that_were_not_pulled() {
        let (_first_dir, source) = partial_layout(&["amd64", "arm64", "s390x"], &["arm64"]);
        let (source, dropped_platforms) = source.drop_missing_platforms().unwrap();
        assert!(source.root.is_manifest());
        assert_eq!(dropped_platforms, ["linux/amd64", "linux/s390x"]);

        let (_second_dir, source) = partial_layout(&["amd64", "arm64", "s390x"], &["amd64", "arm64"]);
        let (source, dropped_platforms) = source.drop_missing_platforms().unwrap();
        let index = Index::parse(&source.read_document(&source.root).unwrap()).unwrap();
        assert_eq!((index.manifests.len(), dropped_platforms.len()), (2, 1));
    }

    #[test]
    fn keeps_an_index_with_all_or_none_of_its_platforms() {
        for stored in [&["amd64", "arm64"][..], &[]] {
            let (_dir, source) = partial_layout(&["amd64", "arm64"], stored);
            let original_root = source.root.clone();
            let (source, dropped_platforms) = source.drop_missing_platforms().unwrap();
            assert_eq!((source.root, dropped_platforms.len()), (original_root, 0));
        }
    }
}
