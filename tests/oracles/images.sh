# shellcheck shell=bash
# Builds small images without downloads:
#
#   need_images                    installs Debian's skopeo, umoci, buildah and a static busybox
#   image_layer LAYOUT COMPRESSION DIR
#                                  adds a layer (gzip, zstd or none), and prints its descriptor for image_make
#   image_make LAYOUT NAME [LAYER…]
#                                  creates an image from layers, for IMAGE_PLATFORM (linux/amd64),
#                                  with IMAGE_LABELS ({})
#   image_index LAYOUT NAME PART…  creates a multi-platform index of the named images
#   busybox_root DIR               creates a root file system with a shell
#   debian_recipe DIR VERSION      writes a build context whose image lists that version of Debian 12's OpenSSL
#   openssl_history FILE [ROOT]    writes the CVEs in Debian's OpenSSL changelog as input for vulndb-build
#   skopeo_local ARG…              runs skopeo without signature checks

need_images() { need skopeo=skopeo umoci=umoci buildah=buildah busybox=busybox-static zstd=zstd jq=jq; }

# Puts standard input into a layout, and prints its descriptor.
image_blob() {
  local blob digest
  mkdir -p "$1/blobs/sha256"
  blob=$(mktemp "$1/blobs/sha256/.new.XXXXXX")
  cat >"$blob"
  digest=$(sha256sum <"$blob" | cut -c1-64)
  jq -nc --arg type "$2" --arg digest "sha256:$digest" --argjson size "$(stat -c %s "$blob")" \
    '{mediaType: $type, digest: $digest, size: $size}'
  chmod 644 "$blob"
  mv "$blob" "$1/blobs/sha256/$digest"
}

image_tar() {
  tar --format=gnu --sort=name --numeric-owner --owner=0 --group=0 --mtime=@0 --no-same-permissions -C "$1" -cf - .
}

image_layer() {
  local type=application/vnd.oci.image.layer.v1.tar diff_id
  diff_id=$(image_tar "$3" | sha256sum | cut -c1-64)
  case $2 in
    gzip) image_tar "$3" | gzip -n | image_blob "$1" $type+gzip ;;
    zstd) image_tar "$3" | zstd -q | image_blob "$1" $type+zstd ;;
    none) image_tar "$3" | image_blob "$1" $type ;;
  esac | jq -c --arg diff_id "sha256:$diff_id" '. + {diff_id: $diff_id}'
}

image_make() {
  local layout=$1 name=$2 platform=${IMAGE_PLATFORM:-linux/amd64} layers config manifest
  shift 2
  layers=$(printf '%s\n' "$@" | jq -sc .)
  config=$(jq -nc --arg os "${platform%/*}" --arg arch "${platform#*/}" --argjson layers "$layers" \
    --argjson labels "${IMAGE_LABELS:-{\}}" '{
      created: "2026-11-30T12:00:00Z", architecture: $arch, os: $os, config: {Cmd: ["/bin/sh"], Labels: $labels},
      rootfs: {type: "layers", diff_ids: [$layers[].diff_id]},
      history: [$layers[] | {created: "2026-11-30T12:00:00Z", created_by: "COPY"}]
    }' | tr -d '\n' | image_blob "$layout" application/vnd.oci.image.config.v1+json)
  manifest=$(jq -nc --argjson config "$config" --argjson layers "$layers" '{
      schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", config: $config,
      layers: [$layers[] | del(.diff_id)]
    }' | tr -d '\n' | image_blob "$layout" application/vnd.oci.image.manifest.v1+json)
  image_name "$layout" "$name" "$manifest"
}

image_index() {
  local layout=$1 name=$2 index part parts=()
  shift 2
  for part in "$@"; do
    parts+=("$(jq -c --arg name "$part" '.manifests[] | select(.annotations["org.opencontainers.image.ref.name"] == $name) |
      del(.annotations)' "$layout/index.json" | while read -r manifest; do
      config=$(jq -r .digest <<<"$manifest" | tr : /)
      config=$(jq -r .config.digest "$layout/blobs/$config" | tr : /)
      jq -c --argjson manifest "$manifest" '$manifest + {platform: {os, architecture}}' "$layout/blobs/$config"
    done)")
  done
  index=$(printf '%s\n' "${parts[@]}" | jq -sc '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: .}' |
    tr -d '\n' | image_blob "$layout" application/vnd.oci.image.index.v1+json)
  image_name "$layout" "$name" "$index"
}

image_name() {
  [ -e "$1/oci-layout" ] || printf '{"imageLayoutVersion":"1.0.0"}' >"$1/oci-layout"
  [ -e "$1/index.json" ] || echo '{"schemaVersion":2,"manifests":[]}' >"$1/index.json"
  jq -c --arg name "$2" --argjson image "$3" \
    '.manifests += [$image + {annotations: {"org.opencontainers.image.ref.name": $name}}]' "$1/index.json" >"$1/index.new"
  mv "$1/index.new" "$1/index.json"
}

busybox_root() {
  mkdir -p "$1"/{bin,etc,tmp}
  cp "$(command -v busybox)" "$1/bin/busybox"
  ln -s busybox "$1/bin/sh"
  echo 'root:x:0:0::/:/bin/sh' >"$1/etc/passwd"
}

skopeo_local() { skopeo --insecure-policy "$@"; }

debian_recipe() {
  mkdir -p "$1/root/etc" "$1/root/var/lib/dpkg"
  printf 'ID=debian\nVERSION_ID="12"\n' >"$1/root/etc/os-release"
  printf 'Package: libssl3\nStatus: install ok installed\nArchitecture: amd64\nSource: openssl\nVersion: %s\n\n' "$2" \
    >"$1/root/var/lib/dpkg/status"
  printf 'FROM scratch\nCOPY root /\n' >"$1/Dockerfile"
}

# Writes an OSV entry for each CVE in the changelog, fixed in the earliest version that mentions it.
openssl_history() {
  zcat "${2:-}/usr/share/doc/libssl3/changelog.Debian.gz" | awk '
    /^openssl \(/ { version = substr($2, 2, length($2) - 2) }
    { while (match($0, /CVE-[0-9]+-[0-9]+/)) { fixed_in[substr($0, RSTART, RLENGTH)] = version; $0 = substr($0, RSTART + RLENGTH) } }
    END { for (cve in fixed_in) print cve, fixed_in[cve] }' | sort |
    jq -cR --arg now "$(date -u +%FT%TZ)" 'split(" ") | {id: .[0], modified: $now, affected: [{package: {ecosystem: "Debian:12", name: "openssl"},
      ranges: [{type: "ECOSYSTEM", events: [{introduced: "0"}, {fixed: .[1]}]}]}]}' >"$1"
}

# The tests' images are Debian 12, whose advisories img-scan rightly calls stale after its end of life in June 2028.
# write_lenient_scanner FILE IMG_SCAN: writes a launcher of that img-scan which accepts them on any date.
write_lenient_scanner() { printf '#!/bin/sh\nexec "%s" --max-db-age 36500d "$@"\n' "$2" | install -D /dev/stdin "$1"; }

# Makes it the img-scan of BAREPLANE_BIN and the PATH.
use_lenient_scanner() {
  write_lenient_scanner "$WORK/lenient/img-scan" "$BAREPLANE_BIN/img-scan"
  find "$(realpath "$BAREPLANE_BIN")" -mindepth 1 -maxdepth 1 ! -name img-scan -exec ln -st "$WORK/lenient" {} +
  export BAREPLANE_BIN=$WORK/lenient PATH=$WORK/lenient:$PATH
}
