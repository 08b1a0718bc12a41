# shellcheck shell=bash
# Images for two platforms, made here: in the folder layout, of the one layer LAYER.

# blob FILE: puts it there; prints its digest.
blob() {
  local hash
  hash=$(sha256sum "$1" | cut -c1-64)
  mkdir -p layout/blobs/sha256 && cp "$1" "layout/blobs/sha256/$hash"
  echo "sha256:$hash"
}

# blob_descriptor TYPE DIGEST: what an index or a manifest says of a blob.
blob_descriptor() { jq -nc --arg digest "$2" --arg type "application/vnd.oci.image.$1+json" --argjson size "$(stat -c %s "layout/blobs/sha256/${2#*:}")" '{mediaType: $type, digest: $digest, size: $size}'; }

# image LABEL NOTE: a layout with an image for two platforms. A note changes its manifests, and no config.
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
