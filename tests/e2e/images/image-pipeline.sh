#!/bin/bash
# scripts/image-pipeline builds, scans, pushes and signs an image in a real registry, and does not push an image with a
# known vulnerability.
# Weight: 0.75
# Needs: root, need_registry
# Suite: smoke
# shellcheck source=tests/e2e/lib.sh
. "$(dirname "$0")/../lib.sh"
uses oracles registry images
PATH=$BAREPLANE_BIN:$PATH
need_registry || skip "no registry, buildah or skopeo"
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT

use_lenient_scanner
registry_up "$WORK"
store_up "$WORK"
reference=$REGISTRY/shop/api:1.4
access=(--auth-file "$WORK/config.json" --ca-file "$WORK/ca.crt")
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -quiet -out "$WORK/key.pem"
openssl pkey -in "$WORK/key.pem" -pubout -out "$WORK/key.pub"

# An advisory for Debian 12's OpenSSL, and a policy that allows no high, critical or unrated finding.
mkdir -p "$WORK/feed"
cat >"$WORK/feed/CVE-2024-0727.json" <<'END'
{"id":"DEBIAN-CVE-2024-0727","upstream":["CVE-2024-0727"],"aliases":["CVE-2024-0727"],"published":"2024-01-26T09:15:00Z","modified":"2026-12-01T00:00:00Z",
 "summary":"a broken PKCS12 file ends the reader","severity":[{"type":"CVSS_V3","score":"CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:N/A:H"}],
 "affected":[{"package":{"ecosystem":"Debian:12","name":"openssl"},"ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"3.0.13-1~deb12u1"}]}]}]}
END
vulndb-build -o "$WORK/vulns.db" --osv "$WORK/feed" --as-of "$(date -u +%F)" >"$OUT"
printf 'version: 1\nmax: {critical: 0, high: 0, unknown: 0}\n' >"$WORK/policy.yaml"

pipeline() {
  "$ROOT/scripts/image-pipeline" --db "$WORK/vulns.db" --policy "$WORK/policy.yaml" --key "$WORK/key.pem" --reports "$WORK/reports" \
    --set org.opencontainers.image.version=1.4 "$@" "$WORK/context" "$reference" -- "${access[@]}"
}
status_of() { curl -s -o /dev/null -w '%{http_code}' --cacert "$WORK/ca.crt" -u "$REGISTRY_USER:$REGISTRY_PASSWORD" "https://$REGISTRY/v2/$1"; }

debian_recipe "$WORK/context" 3.0.11-1~deb12u2
expect 1 pipeline
assert_records 'any(.record == "verdict" and .pass == false and .violations[0].check == "CVE-2024-0727")'
assert_records 'all(.record != "push")'
[ "$(status_of shop/api/manifests/1.4)" = 404 ] || fail "the registry has an image that did not pass"
proved "an image with a known vulnerability does not reach the registry"

debian_recipe "$WORK/context" 3.0.13-1~deb12u1
expect 0 pipeline
digest=$(jq -r 'select(.record == "push").digest' "$OUT")
assert_records 'any(.record == "signature" and .valid)'
[ "$(skopeo_do "$WORK" inspect --format '{{.Digest}}' "docker://$reference")" = "$digest" ] || fail "skopeo sees another image than $digest"
[ "$(skopeo_do "$WORK" inspect --format '{{index .Labels "org.opencontainers.image.version"}}' "docker://$reference")" = 1.4 ] || fail "the label is missing"
expect 0 img-sign verify --key "$WORK/key.pub" "${access[@]}" "$REGISTRY/shop/api@$digest"
proved "a fixed image is pushed with its label, and signed"

# The SBOM contains everything that a scan needs.
expect 0 img-scan --db "$WORK/vulns.db" "${access[@]}" "$reference"
cp "$OUT" "$WORK/direct"
img-sbom "${access[@]}" "$reference" >"$WORK/packages"
expect 0 img-scan --db "$WORK/vulns.db" --sbom "$WORK/packages"
cmp "$OUT" "$WORK/direct" || fail "the image and its SBOM give different findings"
proved "the image in the registry and its SBOM give the same findings"

debian_recipe "$WORK/context" 3.0.11-1~deb12u2
expect 0 img-build "${access[@]}" -o "$REGISTRY/base:1" "$WORK/context"
printf 'ARG BASE\nFROM $%s\nUSER 1\n' BASE >"$WORK/Dockerfile.app"
expect 1 pipeline --file "$WORK/Dockerfile.app" --build-arg "BASE=$REGISTRY/base:1"
printf '%s\n' 'base: {max: {high: 1}}' 'exploited: as_others' >>"$WORK/policy.yaml"
expect 0 pipeline --file "$WORK/Dockerfile.app" --build-arg="BASE=$REGISTRY/base:1"
proved "the build's options and the policy's rules for the base apply"
