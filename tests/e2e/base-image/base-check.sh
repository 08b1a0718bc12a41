#!/bin/bash
# base-check detects stale base images by their content, regardless of compression. Uses a real registry and buildah.
# Weight: 0.75
# Needs: root, need_registry, need zstd=zstd
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry buildah skopeo jq curl
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
registry_plain "$WORK"
store_up "$WORK"
R=$PLAIN_REGISTRY
# build NAME FILE CONTEXT ARG…: builds an image and pushes it as NAME, replacing any image of that name.
build() {
  BUILDS=$((${BUILDS:-0} + 1))
  buildah build -q --tls-verify=false --pull-always --manifest "build$BUILDS" -f "$2" "${@:4}" "$3" >/dev/null
  buildah manifest push -q --all --tls-verify=false "build$BUILDS" "docker://$R/$1" >/dev/null
}
check() { base-check --plain-http "$R" "$@"; }

# build_base VERSION DATE: builds a two-platform base image with this version of openssl.
build_base() {
  mkdir -p "base/var/lib/dpkg" base/etc
  printf 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n' >base/etc/os-release
  printf 'Package: openssl\nStatus: install ok installed\nArchitecture: all\nVersion: %s\n\nPackage: base-files\nStatus: install ok installed\nArchitecture: all\nVersion: 12.4\n\n' "$1" >base/var/lib/dpkg/status
  printf 'FROM scratch\nCOPY . /\n' >Base
  build base:12 Base base --timestamp "$(date -d "$2" +%s)" --platform linux/amd64,linux/arm64
}
# build_on NAME BASE ARG…: builds the image NAME:1 on top of BASE.
build_on() {
  mkdir -p ctx && echo "$1" >ctx/app && printf 'FROM %s\nCOPY app /app\n' "$2" >Image
  build "$1:1" Image ctx "${@:3}"
}

build_base 3.0.11-1 2026-01-01
build_on java "$R/base:12" --platform linux/amd64,linux/arm64
build_on app "$R/java:1" --platform linux/amd64
build_on squashed "$R/base:12" --platform linux/amd64 --squash
expect 0 check "$R/java:1"
assert_records 'length == 2 and (map(.platform) | sort) == ["linux/amd64", "linux/arm64"] and all(.state == "current" and .used_digest != null)'
proved "an image on the latest base is current, for each platform"

skopeo_do "$WORK" copy -q --all --src-tls-verify=false --dest-decompress "docker://$R/base:12" dir:plain
skopeo_do "$WORK" copy -q --all --dest-tls-verify=false --dest-compress-format zstd dir:plain "docker://$R/base:12"
expect 0 check "$R/java:1"
assert_records 'all(.state == "current") and all(.current_digest != .used_digest)'
proved "recompressed base layers still count as current"

build_base 3.0.17-1 2026-02-01
expect 1 check --packages "$R/squashed:1" "$R/app:1" "$R/java:1"
assert_records 'map(select(.image | contains("java"))) | length == 2 and all(.state == "stale" and .rebuild_rank == 1 and .behind_days == 31)'
assert_records 'map(select(.image | contains("java")).updates[]) | length == 2 and all(.name == "openssl" and .before == "3.0.11-1" and .after == "3.0.17-1")'
assert_records 'map(select(.image | contains("app"))) | length == 1 and all(.state == "stale" and .rebuild_rank == 2)'
assert_records '.[3:] | length == 1 and all(.state == "unknown" and (.image | contains("squashed")) and (.updates | length) == 1)'
proved "a new base makes derived images stale, in rebuild order; a squashed image is unknown, but its package updates are listed"

# Delete the old base from the registry, then override the base with --base.
used=$(jq -r 'select(.image | contains("java")).used_digest' "$OUT")
for digest in $used; do curl -fsS -X DELETE "http://$R/v2/base/manifests/$digest"; done
expect 1 check "$R/java:1"
assert_records 'all(.state == "stale" and (.why | contains("the same steps")))'
expect 1 check --base "$R/nothing:1" "$R/java:1"
assert_records 'all(.state == "unknown" and (.why | test("the base no longer exists")))'
expect 1 check "$R/java:1" "$R/gone:1"
assert_records 'map(.error) | sort == [null, null, "unreadable"]'
proved "a deleted image is never reported as current, and does not stop the other checks"

build_on java "$R/base:12" --platform linux/amd64
expect 0 check "$R/java:1"
proved "a rebuild makes the image current"

printf 'ARG BASE=%s/base\nFROM $BASE:12 AS one\nCOPY app /one\nFROM one\nCOPY app /two\n' "$R" >ctx/Dockerfile
expect 0 img-build -o oci:own:1 ctx -- --tls-verify=false
expect 0 check oci:own:1
assert_records 'all(.state == "current" and (.base | endswith("/base:12")))'
skopeo_do "$WORK" inspect --raw --tls-verify=false "docker://$R/base@$(jq -r .used_digest "$OUT")" >/dev/null || fail "the recorded base digest is not in the registry"
proved "img-build records the digest of the base that it pulled"

build_on java "$R/base:12" --platform linux/amd64
build_base 3.0.11-1 2026-01-01
expect 1 check "$R/java:1"
assert_records 'all(.state == "unknown" and .rebuild_rank == null and (.why | contains("newer than the current")))'
curl -fsS -X DELETE "http://$R/v2/base/manifests/$(jq -r .used_digest "$OUT")"
expect 1 check "$R/java:1"
assert_records 'all(.state == "unknown" and (.why | contains("newer than the current")))'
proved "an image on a newer base is not stale, also if that base is gone"
