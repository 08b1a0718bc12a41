# shellcheck shell=bash
# Builds multi-platform test images in the OCI layout `layout`, from the single layer LAYER.

# blob FILE: stores the file in the layout and prints its digest.
blob() {
  local hash
  hash=$(sha256sum "$1" | cut -c1-64)
  mkdir -p layout/blobs/sha256 && cp "$1" "layout/blobs/sha256/$hash"
  echo "sha256:$hash"
}

# blob_descriptor TYPE DIGEST: prints the blob's OCI descriptor.
blob_descriptor() { jq -nc --arg digest "$2" --arg type "application/vnd.oci.image.$1+json" --argjson size "$(stat -c %s "layout/blobs/sha256/${2#*:}")" '{mediaType: $type, digest: $digest, size: $size}'; }

# image LABEL NOTE: writes an image for two platforms. NOTE changes its manifests but not its configs.
image() {
  local architecture config manifest index
  for architecture in amd64 arm64; do
    jq -nc --arg architecture $architecture --arg text "$1" --arg layer "$LAYER" \
      '{architecture: $architecture, os: "linux", config: {Entrypoint: ["/pause"], Labels: {name: $text}}, rootfs: {type: "layers", diff_ids: [$layer]}}' >config
    config=$(blob config)
    jq -nc --argjson config "$(blob_descriptor config.v1 "$config")" --argjson layer "$(blob_descriptor layer.v1.tar "$LAYER")" --arg note "$2" \
      '{schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", config: $config,
        layers: [$layer | .mediaType |= rtrimstr("+json")], annotations: {note: $note}}' >manifest
    manifest=$(blob manifest)
    blob_descriptor manifest.v1 "$manifest" | jq -c --arg architecture $architecture '.platform = {architecture: $architecture, os: "linux"}'
  done >manifests
  jq -sc '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: .}' manifests >index
  index=$(blob index)
  jq -nc --argjson index "$(blob_descriptor index.v1 "$index")" '{schemaVersion: 2, manifests: [$index]}' >layout/index.json
  echo '{"imageLayoutVersion":"1.0.0"}' >layout/oci-layout
}
