//! Fuzzes OCI layers and image documents: any bytes are read or rejected, within the configured limits.
#![no_main]

use std::io::{Cursor, Read};
use std::sync::Arc;

use libfuzzer_sys::fuzz_target;
use oci::{BlobStore, Descriptor, Digest, Image, ImageSource, LayerOutline, Limits, Overlay, media_type};

#[derive(Debug)]
struct Blobs(Vec<Vec<u8>>);

impl BlobStore for Blobs {
    fn open_blob(&self, blob: &Descriptor, _offset: u64) -> oci::Result<Box<dyn Read + Send>> {
        let content = self.0.iter().find(|bytes| Digest::sha256(bytes) == blob.digest).cloned();
        Ok(Box::new(Cursor::new(content.unwrap_or_default())))
    }
}

fuzz_target!(|bytes: &[u8]| {
    let _ = LayerOutline::from_bytes(bytes);
    let as_manifest = Descriptor::from_content(media_type::MANIFEST, bytes);
    let _ = open_image(as_manifest, vec![bytes.to_vec()]);

    let layer = Descriptor::from_content(media_type::LAYER, bytes);
    let config = format!(r#"{{"rootfs":{{"diff_ids":["{}"]}}}}"#, layer.digest).into_bytes();
    let config_descriptor = Descriptor::from_content(media_type::CONFIG, &config);
    let manifest =
        serde_json::json!({"schemaVersion": 2, "config": config_descriptor, "layers": [layer]}).to_string();
    let root = Descriptor::from_content(media_type::MANIFEST, manifest.as_bytes());
    let image =
        open_image(root, vec![bytes.to_vec(), config, manifest.into_bytes()]).expect("the image is valid");

    let limits = Limits { max_bytes: 1 << 20, max_entries: 1000, ..Limits::default() };
    let mut paths = Vec::new();
    let walk_result = image.layers[0].walk(&limits, |entry, content| {
        assert!(
            !entry.path.starts_with(b"/")
                && !entry.path.split(|&byte| byte == b'/').any(|part| part == b"..")
        );
        let mut buffer = Vec::new();
        content.read_to_end(&mut buffer)?;
        assert!(buffer.len() <= 1 << 20);
        paths.push(entry.path.to_vec());
        Ok(())
    });
    if let Ok(outline) = walk_result {
        assert_eq!(
            LayerOutline::from_bytes(&outline.to_bytes()).expect("a serialized outline parses"),
            outline
        );
        let overlay = Overlay::new([&outline, &outline]);
        for path in paths {
            let _ = (overlay.find(&path), overlay.is_visible(0, &path), overlay.resolve_hard_link(0, &path));
        }
    }
});

fn open_image(root: Descriptor, blobs: Vec<Vec<u8>>) -> oci::Result<Image> {
    let store = Arc::new(Blobs(blobs));
    Image::open(&ImageSource { store, root, names: Vec::new(), is_synthesized: false }, None)
}
