#!/bin/bash
# No tag names an unsigned image, wherever a push ends. Pushing and signing work under the rules of hosted registries.
# Weight: 0.5
# Needs: need_registry
. "$(dirname "$0")/../lib.sh"
uses registry
need_registry || skip "no registry"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK" && touch rules
registry_plain "$WORK"
ruled=127.0.0.1:$(free_port)
job python3 "$ROOT/tests/standins/registry_rules.py" "${ruled#*:}" "http://$PLAIN_REGISTRY"
trap 'status=$?; end_job $JOB; registry_down "$WORK"; end_test $status' EXIT
within 20 is_listening "${ruled#*:}"
for name in own other; do signing_keys $name; done
mkdir app && printf 'FROM scratch\nCOPY Dockerfile /\n' >app/Dockerfile
expect 0 img-build -o oci:image:1 app
digest=$(jq -r .digest "$OUT")
has_tag() { curl -s "http://$PLAIN_REGISTRY/v2/$1/tags/list" | grep -q '"1"'; }
# assert_released REPOSITORY [KEY]
assert_released() {
  has_tag "$1" || fail "$1 has no tag"
  expect 0 img-sign verify --key "${2:-own}.pub" "$PLAIN_REGISTRY/$1@$digest"
}
release() { img-push --tries 1 --jobs 1 --sign-key own.key oci:image:1 "$ruled/$1:1"; }

expect 2 img-push --sign-key own.pub oci:image:1 "$ruled/wrong:1"
[ ! -e open/docker ] || fail "something was pushed without a usable key"
for writes in {0..20}; do
  echo "writes=$writes" >rules
  ! release "cut$writes" >/dev/null 2>&1 || break
  ! has_tag "cut$writes" || fail "the tag is set after $writes writes"
  : >rules
  expect 0 release "cut$writes"
  assert_released "cut$writes"
done
assert_released "cut$writes"
[ "$writes" -gt 5 ] || fail "only $writes writes"
proved "the tag is the last of $writes writes, and a second run completes any interrupted one"

for rule in signed-only scanned-only known-types immutable; do
  echo $rule >rules
  for _ in 1 2; do expect 0 release $rule; done
  assert_released $rule
  expect 0 img-sign sign --key other.key "$ruled/$rule@$digest"
  assert_released $rule other
  expect 0 img-push oci:image:1 "$ruled/later/$rule:1"
  expect 0 img-sign sign --key own.key "$ruled/later/$rule@$digest"
  assert_released later/$rule
  expect 0 img-push "$PLAIN_REGISTRY/$rule:1" "$ruled/copy/$rule:1"
  assert_released copy/$rule
  expect 0 vulndb-build -o vulns.db --osv "$ROOT/tests/fixtures/examples/advisories" --push "$ruled/db/$rule:1" --key own.key
  expect 0 vulndb-build -o "$rule.db" --pull "$PLAIN_REGISTRY/db/$rule:1" --key own.pub
  cmp vulns.db "$rule.db" || fail "$rule: the database differs"
  proved "$rule: an image is released, signed later or by a second key, and copied; the database is shared"
done

echo signed-only >rules
expect 0 img-build --label a=b -o "$PLAIN_REGISTRY/signed-only:2" app
expect 0 tag-watch "$ruled/signed-only:1"
assert_records '.[0] | .selected == "1" and .skipped.withheld == 1'
proved "tag-watch passes over an image that the registry withholds"
