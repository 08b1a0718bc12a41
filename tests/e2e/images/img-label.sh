#!/bin/bash
# img-label edits layouts and archives written by skopeo, umoci and buildah, and skopeo and umoci read the result.
# Weight: 1
# Needs: need_images
# shellcheck source=tests/e2e/lib.sh
. "$(dirname "$0")/../lib.sh"
uses images
requires skopeo umoci buildah busybox zstd jq
cd "$WORK"
PATH=$BAREPLANE_BIN:$PATH
key=org.opencontainers.image.source
label_args=(--set "$key=https://git.example/app" --set team=payments --remove old)

# state PATH: prints the name, modification time and checksum of every file under PATH.
state() { find "$1" -type f -printf '%p %T@ ' -exec sha256sum {} \; | sort; }
# assert_inspect IMAGE FILTER: the jq FILTER is true for the output of `skopeo inspect`.
assert_inspect() { skopeo_local inspect "$1" | jq_check "$2" >/dev/null || fail "skopeo's output for $1 does not match: $2"; }

# relabel IMAGE PATH: checks that plan changes nothing, apply gives the planned digest, and a second apply is a no-op.
relabel() {
  local before digest
  before=$(state "$2")
  expect 1 img-label plan "$1" "${label_args[@]}"
  digest=$(jq -s 'map(select(.record == "image"))[-1].digest' "$OUT")
  [ "$(state "$2")" = "$before" ] || fail "plan has changed $2"
  expect 0 img-label apply "$1" "${label_args[@]}"
  assert_records ".[-1] | .record == \"image\" and .digest == $digest"
  before=$(state "$2")
  expect 0 img-label apply "$1" "${label_args[@]}"
  [ ! -s "$OUT" ] || fail "a second apply of $1 printed records"
  [ "$(state "$2")" = "$before" ] || fail "a second apply has changed $2"
}
labelled="(.Labels | .[\"$key\"] == \"https://git.example/app\" and .team == \"payments\" and (has(\"old\") | not))"

busybox_root base
mkdir -p more/app last/srv
echo 'echo it runs' >more/app/start
echo data >last/srv/data
export IMAGE_LABELS='{"old":"1","team":"none"}'
mapfile -t layers < <(image_layer mixed gzip base; image_layer mixed zstd more; image_layer mixed none last)
image_make mixed 1 "${layers[@]}"
blobs=$(jq -r .digest <<<"${layers[*]}" | sort)
relabel oci:mixed:1 mixed
assert_inspect oci:mixed:1 "$labelled and (.Layers | sort) == $(jq -Rs 'split("\n")[:-1]' <<<"$blobs")"
digest=$(jq -r '.manifests[0].digest' mixed/index.json)
[ "$(skopeo_local inspect --format '{{.Digest}}' oci:mixed:1)" = "$digest" ] || fail "skopeo has another digest"
proved "layers of gzip, zstd and plain tar stay as they are while the labels change, and skopeo reads it"

image_make gzipped 1 "$(image_layer gzipped gzip base)" "$(image_layer gzipped gzip more)"
relabel oci:gzipped:1 gzipped
umoci unpack --image gzipped:1 bundle >"$OUT" 2>"$ERR" || fail "umoci does not unpack it"
[ "$(chroot bundle/rootfs /bin/sh /app/start)" = "it runs" ] || fail "the unpacked image does not run"
proved "umoci unpacks it, and it runs"

umoci config --image gzipped:1 --tag 2 --config.label old=2 >"$OUT" 2>"$ERR"
relabel oci:gzipped:2 gzipped
assert_inspect oci:gzipped:2 "$labelled"
expect 2 img-label check gzipped
assert_stderr "several images in it, give one by name: 1, 2"
proved "in a layout with two images, only the named image is labelled"

skopeo_local copy -q oci:gzipped:2 oci-archive:app.oci.tar:app:2
label_args=(--set "$key=https://git.example/app" --set team=orders --annotation note=hello)
labelled=".Labels.team == \"orders\""
relabel oci-archive:app.oci.tar app.oci.tar
assert_inspect oci-archive:app.oci.tar "$labelled"
skopeo_local inspect --raw oci-archive:app.oci.tar | jq_check '.annotations.note == "hello"' >/dev/null || fail "the annotation is missing"
tar -tf app.oci.tar >/dev/null
old=$(skopeo_local inspect --raw oci:gzipped:2 | sha256sum | cut -c1-64)
members=$(tar -tf app.oci.tar)
[[ $members != *"$old"* ]] || fail "the old manifest is still in the archive"
proved "an OCI archive from skopeo is labelled, and keeps no unused manifest"

skopeo_local copy -q oci:gzipped:1 docker-archive:app.tar:example/app:1
label_args=(--set team=orders)
relabel docker-archive:app.tar app.tar
assert_inspect docker-archive:app.tar:example/app:1 "$labelled"
expect 2 img-label apply app.tar --annotation a=b
assert_stderr "Docker's archives have no annotations"
gzip -k app.tar
expect 2 img-label apply app.tar.gz --set team=other
assert_stderr "compressed as a whole"
proved "a Docker archive accepts labels, and rejects annotations with the reason"

IMAGE_PLATFORM=linux/amd64 image_make several a "$(image_layer several gzip more)"
IMAGE_PLATFORM=linux/arm64 image_make several b "$(image_layer several gzip last)"
image_index several all a b
relabel oci:several:all several
for arch in amd64 arm64; do
  skopeo_local --override-arch "$arch" inspect oci:several:all |
    jq_check --arg arch "$arch" '.Architecture == $arch and .Labels.team == "orders"' >/dev/null || fail "$arch is not labelled"
done
expect 0 img-label apply oci:several:all --platform linux/arm64 --set only=arm
[ "$(skopeo_local --override-arch amd64 inspect oci:several:all | jq .Labels.only)" = null ] || fail "amd64 is labelled as well"
proved "an image for two platforms is labelled for both, or for one"

cat >storage.conf <<END
[storage]
driver = "vfs"
graphroot = "$WORK/store/graph"
runroot = "$WORK/store/run"
END
export CONTAINERS_STORAGE_CONF=$WORK/storage.conf BUILDAH_ISOLATION=chroot
echo '{"default":[{"type":"insecureAcceptAnything"}]}' >policy.json
container=$(buildah from --signature-policy policy.json scratch)
buildah add -q "$container" base / >/dev/null
buildah config --label old=3 --created-by test "$container"
buildah commit -q --signature-policy policy.json "$container" oci:built:1 >/dev/null
buildah rm "$container" >/dev/null
relabel oci:built:1 built
assert_inspect oci:built:1 "$labelled"
expect 1 img-label check oci:built:1 --require team --require "$key"
assert_records 'map(select(.check == "label-required").status) == ["pass", "fail"]'
proved "an image built by buildah is labelled and checked"
