//! Fuzzes Iceberg's table metadata, manifest lists and manifests: what is read can be used and written again.
#![no_main]

use lake::iceberg_spec::{ManifestFile, Snapshot, TableMetadata};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some(metadata) =
        serde_json::from_slice(bytes).ok().and_then(|json| TableMetadata::from_json(json).ok())
    {
        let expired = metadata.updated(&metadata.expiry(Some(0), i64::MAX).updates(), "previous", 0);
        let json = serde_json::to_value(&expired).expect("JSON");
        assert_eq!(TableMetadata::from_json(json).expect("valid metadata").schema(), metadata.schema());
    }
    if let Ok(manifests) = lake::iceberg_spec::read_manifest_list(bytes) {
        let written =
            lake::iceberg_spec::write_manifest_list(&manifests, &Snapshot::default(), &[]).expect("a file");
        assert_eq!(
            lake::iceberg_spec::read_manifest_list(&written).expect("manifests").len(),
            manifests.len()
        );
    }
    let _ = lake::iceberg_spec::read_manifest(bytes, &ManifestFile::default());
});
