# Weight: 0.75
# Needs: need_registry, need_olareg, need_cosign
# shellcheck shell=bash
# img-sign's signatures interoperate with cosign and openssl, in real registries with and without the referrers API.
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry skopeo openssl jq
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT

cd "$WORK"
export DOCKER_CONFIG=$WORK COSIGN_PASSWORD=of-the-tests
registry_plain "$WORK"
registries=("$PLAIN_REGISTRY")
if need_olareg; then
  registry_modern "$WORK"
  registries+=("$MODERN_REGISTRY")
else
  note_missing_oracle olareg
fi
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out plain.key 2>/dev/null
openssl pkey -in plain.key -pubout -out plain.pub
need_cosign || note_missing_oracle cosign
# Runs cosign with the legacy signature format, without Sigstore's services.
cosign() { "$COSIGN" "$1" --new-bundle-format=false --key "${@:2}" >>cosign.log 2>&1; }
# Runs cosign with the default bundle format of cosign 3.
cosign3() { "$COSIGN" "$1" --key "${@:2}" >>cosign.log 2>&1; }
cosign_verify() { cosign verify "$1" --insecure-ignore-tlog "${@:2}"; }
[ ! -x "$COSIGN" ] || "$COSIGN" generate-key-pair 2>>cosign.log

for registry in "${registries[@]}"; do
  expect 0 img-push "$ROOT/tests/fixtures/examples/images/app" "$registry/team/app:1"
  digest=$(jq -r .digest "$OUT")
  image=$registry/team/app@$digest
  expect 1 img-sign verify --key plain.pub "$image"
  assert_records '.[0] | .valid == false and .error == "unsigned" and .signature_digest == null'
  expect 0 img-sign sign --key plain.key "$image"
  assert_records '.[0] | .valid and .error == null'
  first=$(jq -r .signature_digest "$OUT")
  expect 0 img-sign sign --key plain.key "$image"
  assert_records ".[0].signature_digest == \"$first\""
  expect 0 img-sign verify --key plain.pub "$image"

  # Verify the signature independently, with openssl and the published signature format.
  skopeo_do "$WORK" copy -q --src-tls-verify=false "docker://$registry/team/app:${digest/:/-}.sig" "dir:signature-$registry"
  layer=$(jq -c '.layers[0]' "signature-$registry/manifest.json")
  payload=signature-$registry/$(jq -r '.digest[7:]' <<<"$layer")
  jq -r '.annotations["dev.cosignproject.cosign/signature"]' <<<"$layer" | base64 -d >signature.der
  openssl dgst -sha256 -verify plain.pub -signature signature.der "$payload" >/dev/null || fail "openssl does not verify the signature"
  jq_check --arg digest "$digest" '.critical.image["docker-manifest-digest"] == $digest' "$payload" >/dev/null || fail "the payload is about another image"
  jq_check --arg digest "$digest" '.subject.digest == $digest' "signature-$registry/manifest.json" >/dev/null || fail "the signature does not refer to the image"
  proved "signed once, and openssl verifies it ($registry)"

  if [ -x "$COSIGN" ]; then
    cosign_verify plain.pub "$image" || fail "cosign does not verify our signature: $(tail -3 cosign.log)"
    cosign_verify plain.pub --experimental-oci11 "$image" || fail "cosign does not find it through the referrers API: $(tail -3 cosign.log)"
    ! cosign_verify cosign.pub "$image" || fail "cosign verifies a key that signed nothing"
    expect 1 img-sign verify --key cosign.pub "$image"
    assert_records '.[0] | .valid == false and .error == "invalid"'
    expect 0 img-sign sign --key cosign.key "$image"
    cosign_verify cosign.pub "$image" || fail "cosign does not verify its own key's signature: $(tail -3 cosign.log)"
    cosign_verify plain.pub "$image" || fail "the second signature replaced the first: $(tail -3 cosign.log)"
    expect 0 img-sign verify --key plain.pub "$image"
    proved "cosign verifies both signatures, by their tag and as referrers ($registry)"
    for public in plain.pub cosign.pub; do
      cosign3 verify "$public" --insecure-ignore-tlog "$image" || fail "cosign 3 does not verify our bundle: $(tail -3 cosign.log)"
    done
    expect 0 img-push "$ROOT/tests/fixtures/examples/images/app" "$registry/team/bundled:1"
    cosign3 sign cosign.key --use-signing-config=false --tlog-upload=false --yes "$registry/team/bundled@$digest" || fail "cosign 3 does not sign: $(tail -3 cosign.log)"
    expect 0 img-sign verify --key cosign.pub "$registry/team/bundled@$digest"
    expect 1 img-sign verify --key plain.pub "$registry/team/bundled@$digest"
    assert_records '.[0].error == "invalid"'
    proved "cosign 3 bundles verify in both directions ($registry)"

    expect 0 img-push "$ROOT/tests/fixtures/examples/images/app" "$registry/team/theirs:1"
    cosign sign cosign.key --use-signing-config=false --tlog-upload=false --yes "$registry/team/theirs@$digest" || fail "cosign does not sign: $(tail -3 cosign.log)"
    expect 0 img-sign verify --key cosign.pub "$registry/team/theirs@$digest"
    expect 0 img-sign sign --key plain.key "$registry/team/theirs@$digest"
    cosign_verify cosign.pub "$registry/team/theirs@$digest" || fail "our signature replaced cosign's: $(tail -3 cosign.log)"
    proved "img-sign verifies cosign's signature, and adds its own without replacing it ($registry)"
  fi
done

COSIGN_PASSWORD=wrong expect 2 img-sign sign --key "$ROOT/lib/logic/image-signatures/tests/keys/cosign.key" "$image"
assert_stderr 'wrong password'
expect 2 img-sign sign --key plain.key "$PLAIN_REGISTRY/team/app@sha256:$(printf '%064d' 0)"
assert_stderr 'no image'
# Copy a valid signature to the signature tag of another digest.
hex=$(printf other | sha256sum | cut -c1-64)
skopeo_do "$WORK" copy -q --src-tls-verify=false --dest-tls-verify=false "docker://$PLAIN_REGISTRY/team/app:${digest/:/-}.sig" "docker://$PLAIN_REGISTRY/team/app:sha256-$hex.sig"
expect 1 img-sign verify --key plain.pub "$PLAIN_REGISTRY/team/app@sha256:$hex"
assert_records '.[0].error == "invalid"'
proved "a wrong password, a missing image and another image's signature are rejected"
