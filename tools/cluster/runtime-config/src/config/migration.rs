//! Moves the CRI's settings from the one plugin of config version 2 to the three of version 3, as the
//! `configMigration` functions in containerd's `plugins/cri` do.

use toml_edit::Array;

use super::{GRPC_PLUGIN, IMAGES_PLUGIN, Node, RUNTIME_PLUGIN};
use crate::release::Release;

/// The keys that stay in the gRPC plugin.
pub(crate) const SERVER_KEYS: [&str; 6] = [
    "disable_tcp_service",
    "stream_server_address",
    "stream_server_port",
    "stream_idle_timeout",
    "enable_tls_streaming",
    "x509_key_pair_streaming",
];
const IMAGE_KEYS: [&str; 6] = [
    "registry",
    "image_decryption",
    "max_concurrent_downloads",
    "image_pull_progress_timeout",
    "image_pull_with_sync_fs",
    "stats_collect_period",
];
/// The keys that move from the `containerd` table to the images plugin.
const SNAPSHOT_KEYS: [&str; 3] = ["snapshotter", "disable_snapshot_annotations", "discard_unpacked_layers"];

/// Migrates a `plugins` table. If both places have a setting, the old one wins in the images plugin, and the
/// new one in the runtime plugin.
pub(super) fn migrate(plugins: &mut Node, release: Release) {
    let Some(mut source) = plugins.remove(GRPC_PLUGIN) else { return };
    let mut containerd = source.remove("containerd");
    let cni = source.remove("cni");

    let images = plugins.table(IMAGES_PLUGIN, &source);
    if let Some(image) = source.remove("sandbox_image") {
        images.table("pinned_images", &image).insert("sandbox", image);
    }
    for key in IMAGE_KEYS {
        if let Some(node) = source.remove(key) {
            images.insert(key, node);
        }
    }

    for key in SNAPSHOT_KEYS {
        if let Some(node) = containerd.as_mut().and_then(|table| table.remove(key)) {
            images.insert(key, node);
        }
    }

    let runtime = plugins.table(RUNTIME_PLUGIN, &source);
    if let Some(containerd) = containerd {
        runtime.table("containerd", &containerd).fill(containerd.entries);
    }

    if let Some(mut cni) = cni {
        let table = runtime.table("cni", &cni);
        if release.has_cni_bin_dirs()
            && let Some(mut directory) = cni.remove("bin_dir")
        {
            directory.value = Some(directory.value.take().into_iter().collect::<Array>().into());
            table.insert("bin_dirs", directory);
        }
        table.fill(cni.entries);
    }

    let (server_entries, runtime_entries) = std::mem::take(&mut source.entries)
        .into_iter()
        .partition(|(key, _)| SERVER_KEYS.contains(&key.as_str()));
    runtime.fill(runtime_entries);
    plugins.insert(GRPC_PLUGIN, Node { entries: server_entries, ..source });
}
