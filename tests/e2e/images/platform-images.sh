#!/bin/bash
# An ordinary user builds the platform's images, whose programs then run without anything of this machine.
# Weight: 1
# Needs: root, need_registry, need git=git
. "$(dirname "$0")/../lib.sh"
uses oracles registry
cd "$WORK"
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
registry_up "$WORK"
mkdir -p bin/lib && chmod a+x .
cp "$ROOT/scripts/platform-images" bin && cp "$ROOT/scripts/lib/common.sh" bin/lib
for name in inventory img-{build,push} log-{tail,parse} kube-enrich efk-ship image-update tag-watch chart-push helm-bump; do cp "$BAREPLANE_BIN/$name" bin; done
expect 0 bareplane init --full
[ -s scan-policy.yaml ] || fail "init has written no policy"
sed -i "/^    registry.lan:/d; s|registry.lan|$REGISTRY|; s|/etc/bareplane|$WORK|; s|^  registry: {|&user: ci, password: 'env:REGISTRY_PASSWORD', |" platform.yaml
build() { setpriv --reuid nobody --regid nogroup --clear-groups env -u TMPDIR HOME=/ PATH="$WORK/bin:/usr/bin" platform-images "$@"; }

expect 0 build platform.yaml
assert_records 'length == 2 and all(.uploaded > 0)'
# run_in NAME COMMAND…
run_in() {
  skopeo_do "$WORK" copy --quiet "docker://$REGISTRY/$1:$RELEASE" "dir:$1"
  mkdir -p "$1/root/dev" && mknod -m 0666 "$1/root/dev/null" c 1 3
  tar -xf "$1/$(jq -r '.layers[0].digest[7:]' "$1/manifest.json")" -C "$1/root"
  env -u LD_PRELOAD -u TMPDIR HOME=/tmp chroot --userspec 65534:65534 "$1/root" "${@:2}"
}
expect 0 run_in node-logs bash -c 'log-tail -V && efk-ship -V'
expect 128 run_in image-update sh -c "mktemp && image-update -V && git ls-remote https://$REGISTRY/"
assert_stderr certificate
expect 0 img-sbom --ca-file ca.crt --auth-file config.json "$REGISTRY/image-update:$RELEASE"
assert_records 'map(.name) | contains(["git", "libc6"])'
proved "the images run, speak TLS, and list their packages"

echo '# changed' >>bin/image-update
expect 1 build platform.yaml
assert_records 'map([.uploaded, .error != null]) == [[0, false], [0, true]]'
expect 2 build --pipeline "$REGISTRY/steps:1"
assert_stderr "area streaming"
proved "the same commands give the same image, and others do not overwrite its tag"
