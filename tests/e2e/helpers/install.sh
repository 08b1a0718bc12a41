#!/bin/bash
# A bare Debian with nothing but our packages does what Getting started shows; removed, they leave nothing.
# They also become an image, by our own commands.
# Weight: 1
# Needs: root, need dpkg-shlibdeps=dpkg-dev lintian=lintian objdump=binutils systemd-analyze=systemd, need_registry, need_debian_tree
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
uses oracles registry images
need_registry || skip "no registry, buildah or skopeo"
requires dpkg-shlibdeps lintian objdump
trap 'ended=$?; registry_down "$WORK"; unmount_trees; end_test $ended' EXIT
TREE=$(tree host)

mkdir "$WORK/packages" "$TREE/packages"
# Packing takes longer than all else, and proves nothing.
DPKG_DEB_COMPRESSOR_TYPE=none expect 0 "$ROOT/scripts/deb" "$WORK/packages"
mount --bind "$WORK/packages" "$TREE/packages"
proved "packages are made"
expect 0 lintian --allow-root --suppress-tags uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball "$WORK"/packages/bareplane-ha_*
[ ! -s "$OUT" ] || fail "lintian: $(cat "$OUT")"
proved "lintian has nothing to say"

# All but apt's and dpkg's own notes.
everything() {
  find "$TREE" -regextype egrep -regex "$TREE/(packages|var/(log|cache|lib/(apt|dpkg)))" -prune -o \( -type d -printf '%p %m %U:%G\n' -o -printf '%p %y %m %U:%G %s %l\n' \) | LC_ALL=C sort
}
apt() { expect 0 in_tree "$TREE" env DEBIAN_FRONTEND=noninteractive apt-get -y --no-install-recommends "$@"; }
everything >"$WORK/before"
apt install "/$(cd "$TREE" && echo packages/bareplane-ha_*)"
expect 0 in_tree "$TREE" lb-render --node lb1 <"$ROOT/tests/fixtures/examples/platform.yaml"
assert_records 'any(.[]; .path == "/etc/systemd/system/bareplane-vipcheck.service" and (.content | contains("=/usr/bin/ha-vipcheck")))'
proved "a balancer has what it needs, and finds it"

apt install "/$(cd "$TREE" && echo packages/bareplane_*)"
# The examples of Getting started: each prompt, and what it prints.
awk '/^```console$/ {on = 1; next} /^```$/ {on = 0} on' "$ROOT/docs/getting-started.md" >"$WORK/readme"
[ "$(grep -c '^\$ ' "$WORK/readme")" -ge 3 ] || fail "Getting started has no examples"
sed -n 's/^\$ //p' "$WORK/readme" | expect 0 in_tree "$TREE" bash -c 'cp -r /usr/share/bareplane/examples /tmp/bareplane && cd /tmp/bareplane &&
  while IFS= read -r line; do printf "$ %s\n" "$line"; bash -c "$line" </dev/null 2>&1; done'
diff "$WORK/readme" "$OUT" >&2 || fail "the examples print something else"
proved "the examples of Getting started print what it shows"

expect 2 in_tree "$TREE" cluster-up
assert_stderr "cluster-up takes a platform document"
echo '{"record":"page-part","title":"Orders"}{"n":1}' | expect 0 in_tree "$TREE" stream-page Shop
grep -q '<title>Shop' "$OUT" || fail "stream-page makes no page"
expect 0 systemd-analyze verify --root="$TREE" --man=no bareplane-logs.service bareplane-bmc.timer
proved "flows and units find their parts"

apt remove bareplane bareplane-ha
everything >"$WORK/after"
diff "$WORK/before" "$WORK/after" >&2 || fail "something is left, or gone"
proved "removed, the packages leave nothing"

PATH=$BAREPLANE_BIN:$PATH
registry_up "$WORK"
store_up "$WORK"
access=(--auth-file "$WORK/config.json" --ca-file "$WORK/ca.crt")
# A Debian to stand on, without what is large and nobody here wants; and the smaller package alone.
mkdir "$WORK/base" "$WORK/small"
mv "$WORK"/packages/bareplane-ha_* "$WORK/small"
tar -C "$DEBIAN" --exclude=./usr/share/{doc,locale,man} --exclude=./usr/bin/{containerd,ctr,etcd}* --exclude=./usr/sbin/runc --exclude=./usr/lib/python3* \
  --exclude=./var/cache/apt -cf "$WORK/base/tree.tar" .
printf 'FROM scratch\nADD tree.tar /\n' >"$WORK/base/Containerfile"
expect 0 buildah build --quiet --tag localhost/debian:12 "$WORK/base"
openssl_history "$WORK/history" "$DEBIAN"
expect 0 vulndb-build -o "$WORK/vulns.db" --osv "$WORK/history"
printf 'version: 1\nunjudged: warn\n' >"$WORK/policy.yaml"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -quiet -out "$WORK/key.pem"
openssl pkey -in "$WORK/key.pem" -pubout -out "$WORK/key.pub"
PACKAGES=$WORK/small BASE=localhost/debian:12 expect 0 "$ROOT/scripts/image" --db "$WORK/vulns.db" --policy "$WORK/policy.yaml" --key "$WORK/key.pem" \
  --reports "$WORK/reports" "$REGISTRY/bareplane:1" -- "${access[@]}"
assert_records 'any(.record == "verdict" and .pass)'
digest=$(jq -r 'select(.record == "push").digest' "$OUT")
jq -es 'any(.name == "bareplane-ha")' "$WORK/reports/packages.ndjson" >/dev/null || fail "the list of the image's packages lacks ours"
expect 0 img-sign verify --key "$WORK/key.pub" "${access[@]}" "$REGISTRY/bareplane@$digest"
proved "an image of them is listed, scanned, pushed and signed"
