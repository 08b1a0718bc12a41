#!/bin/bash
# A promoted image keeps its signatures and attestations, in registries with and without the referrers API, and a failed
# push leaves no digest file.
# Weight: 0.75
# Needs: need_registry, need_olareg, need_cosign
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT
cd "$WORK"
export DOCKER_CONFIG=$WORK COSIGN_PASSWORD=of-the-tests
{ need_olareg && need_cosign; } || skip "olareg or cosign is missing"
registry_plain "$WORK"
registry_modern "$WORK"
for name in build release; do
  openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$name.key" 2>/dev/null
  openssl pkey -in "$name.key" -pubout -out "$name.pub"
done
"$COSIGN" generate-key-pair 2>cosign.log
cosign() { "$COSIGN" "$1" --new-bundle-format=false "${@:2}"; }

dev=$PLAIN_REGISTRY/dev/app
expect 0 img-push --digest-file digest "$ROOT/tests/fixtures/examples/images/app" "$dev:1"
digest=$(cat digest)
expect 0 img-sign sign --key build.key "$dev@$digest"
echo '{"tests": "passed"}' >predicate.json
expect 0 cosign attest --use-signing-config=false --tlog-upload=false --key cosign.key --predicate predicate.json "$dev@$digest"

for prod in "$PLAIN_REGISTRY/prod/app" "$MODERN_REGISTRY/prod/app"; do
  expect 0 img-push --attachments never "$dev:1" "$prod:0"
  expect 1 img-sign verify --key build.pub "$prod@$digest"
  expect 0 img-sign sign --key release.key "$prod@$digest"
  for _ in first second; do
    expect 0 img-push "$dev:1" "$prod:1"
    assert_records '.[0].attachments == 3'
  done
  for key in build release; do
    expect 0 cosign verify --insecure-ignore-tlog --key "$key.pub" "$prod:1"
    expect 0 "$COSIGN" verify --insecure-ignore-tlog --key "$key.pub" "$prod:1"
  done
  expect 0 cosign verify-attestation --insecure-ignore-tlog --key cosign.pub "$prod:1"
done
proved "cosign verifies the promoted image in both formats, and the destination's own signature stays"

expect 0 img-push "$dev:1" oci:plain:1
assert_stderr 'signatures and attestations were left out'
expect 0 img-push --attachments always "$dev:1" oci:complete:1
expect 0 img-push oci:complete "$MODERN_REGISTRY/site/app:1"
expect 0 img-sign verify --key build.pub "$MODERN_REGISTRY/site/app@$digest"
proved "a layout carries the signatures on request, and otherwise a warning says that it does not"

expect 2 img-push --digest-file digest "$dev:missing" "$dev:2"
[ ! -e digest ] || fail "the digest of an earlier run is still there"
proved "a failed push leaves no digest file"
