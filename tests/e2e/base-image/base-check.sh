#!/bin/bash
# base-check on a real registry, with images that buildah builds: what a base holds decides, not how it was compressed.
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
# build NAME FILE FOLDER WORD…: builds it, and puts it into the registry in the place of what has this name.
build() {
  BUILDS=$((${BUILDS:-0} + 1))
  buildah build -q --tls-verify=false --pull-always --manifest "build$BUILDS" -f "$2" "${@:4}" "$3" >/dev/null
  buildah manifest push -q --all --tls-verify=false "build$BUILDS" "docker://$R/$1" >/dev/null
}
check() { base-check --plain-http "$R" "$@"; }

# base VERSION DAY: a distribution for two platforms, with a package of this version.
base() {
  mkdir -p "base/var/lib/dpkg" base/etc
  printf 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n' >base/etc/os-release
  printf 'Package: openssl\nStatus: install ok installed\nArchitecture: all\nVersion: %s\n\nPackage: base-files\nStatus: install ok installed\nArchitecture: all\nVersion: 12.4\n\n' "$1" >base/var/lib/dpkg/status
  printf 'FROM scratch\nCOPY . /\n' >Base
  build base:12 Base base --timestamp "$(date -d "$2" +%s)" --platform linux/amd64,linux/arm64
}
# built NAME FROM WORD…: an image on it.
built() {
  mkdir -p ctx && echo "$1" >ctx/app && printf 'FROM %s\nCOPY app /app\n' "$2" >Image
  build "$1:1" Image ctx "${@:3}"
}

base 3.0.11-1 2026-01-01
built java "$R/base:12" --platform linux/amd64,linux/arm64
built app "$R/java:1" --platform linux/amd64
built squashed "$R/base:12" --platform linux/amd64 --squash
expect 0 check "$R/java:1"
assert_records 'length == 2 and (map(.platform) | sort) == ["linux/amd64", "linux/arm64"] and all(.state == "current" and .used_digest != null)'
proved "an image on its base is current, for each platform"

skopeo_do "$WORK" copy -q --all --src-tls-verify=false --dest-decompress "docker://$R/base:12" dir:plain
skopeo_do "$WORK" copy -q --all --dest-tls-verify=false --dest-compress-format zstd dir:plain "docker://$R/base:12"
expect 0 check "$R/java:1"
assert_records 'all(.state == "current") and all(.current_digest != .used_digest)'
proved "layers that were compressed anew hold the same"

base 3.0.17-1 2026-02-01
expect 1 check --packages "$R/squashed:1" "$R/app:1" "$R/java:1"
assert_records 'map(select(.image | contains("java"))) | length == 2 and all(.state == "stale" and .rebuild_rank == 1 and .behind_days == 31)'
assert_records 'map(select(.image | contains("java")).updates[]) | length == 2 and all(.name == "openssl" and .before == "3.0.11-1" and .after == "3.0.17-1")'
assert_records 'map(select(.image | contains("app"))) | length == 1 and all(.state == "stale" and .rebuild_rank == 2)'
assert_records '.[3:] | length == 1 and all(.state == "unknown" and (.image | contains("squashed")) and (.updates | length) == 1)'
proved "a new base makes what is built on it stale, the lowest first; nobody knows of a squashed image, but of its packages"

# The registry has thrown the old base away, and an image that does not name its base gets it named.
used=$(jq -r 'select(.image | contains("java")).used_digest' "$OUT")
for digest in $used; do curl -fsS -X DELETE "http://$R/v2/base/manifests/$digest"; done
expect 1 check "$R/java:1"
assert_records 'all(.state == "stale" and (.why | contains("the same steps")))'
expect 1 check --base "$R/nothing:1" "$R/java:1"
assert_records 'all(.state == "unknown" and (.why | test("the base no longer exists")))'
expect 1 check "$R/java:1" "$R/gone:1"
assert_records 'map(.error) | sort == [null, null, "unreadable"]'
proved "what is gone from a registry makes nothing current, and does not stop the rest"

built java "$R/base:12" --platform linux/amd64
expect 0 check "$R/java:1"
proved "a rebuild mends it"

printf 'ARG BASE=%s/base\nFROM $BASE:12 AS one\nCOPY app /one\nFROM one\nCOPY app /two\n' "$R" >ctx/Dockerfile
expect 0 img-build -o oci:own:1 ctx -- --tls-verify=false
expect 0 check oci:own:1
assert_records 'all(.state == "current" and (.base | endswith("/base:12")))'
skopeo_do "$WORK" inspect --raw --tls-verify=false "docker://$R/base@$(jq -r .used_digest "$OUT")" >/dev/null || fail "it names an image that nobody has fetched"
proved "what img-build makes names its base as it was fetched"
