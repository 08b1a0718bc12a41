#!/bin/bash
# tag-watch against a real registry: it stays in the series of the running tag, waits for the minimum age, and keeps a
# state for each series.
# Weight: 0.5
# Needs: need_registry
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry jq python3 curl
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
registry_plain "$WORK"
api=$PLAIN_REGISTRY/shop/api
# push DATE TAG…
push() { printf "%s ${1}T00:00:00Z linux/amd64\n" "${@:2}" | python3 "$ROOT/tests/oracles/push_empty_images.py" "$PLAIN_REGISTRY" shop/api; }
# assert_selected TAG ARG…
assert_selected() {
  expect 0 tag-watch "${@:2}"
  assert_records ".[0].selected == \"$1\""
}

push 2026-01-01 1.4.1 1.5.0 1.5 86 87 latest 1.4.1-fpm 1.4.9-fpm 1.4.1-jdk17 1.4.2-jdk17 1.5.0-jdk21 1.5.0-rc.1
assert_selected 1.5.0 "$api:1.4.1"
assert_selected 1.5.0 "$api"
assert_selected 87 "$api:86"
proved "a build number does not follow a release"

assert_selected 1.4.9-fpm "$api:1.4.1-fpm"
assert_selected 1.4.9-fpm --constraint '~1.4' "$api:1.4.1-fpm"
assert_selected 1.4.2-jdk17 "$api:1.4.1-jdk17"
assert_selected 1.5.0 "$api:1.5.0-rc.1"
assert_selected 1.5.0 --any-series "$api:1.4.1-fpm"
expect 1 tag-watch "$api:1.4.1-slim"
assert_records '.[0] | .selected == "1.4.1-slim" and (.changed | not)'
assert_stderr --any-series
expect 1 tag-watch "$api:main-87"
assert_records '.[0].error == "no_series"'
proved "a variant is followed by the same variant, and a pre-release by its release"

push 2026-02-01 1.6.0
assert_selected 1.5 "$api:1.5"
assert_stderr '1.6.0 is newer than 1.5'
assert_selected 1.6.0 --any-series "$api:1.5"
proved "a newer version with another count of numbers is named"

push 2026-02-03 1.7.0
assert_selected 1.5.0 --min-age 3d --at 2026-02-03T12:00:00Z "$api:1.5.0"
assert_records '.[0] | .skipped.too_new == 2 and (.changed | not)'
assert_selected 1.6.0 --min-age 3d --at 2026-02-04T00:00:00Z "$api:1.5.0"
assert_selected 1.7.0 --min-age 3d --at 2026-02-06T00:00:00Z "$api:1.5.0"
push 1970-01-01 1.8.0
expect 1 tag-watch --min-age 3d "$api:1.7.0"
assert_records '.[0].error == "no_date"'
assert_selected 1.7.0 --min-age 3d --state ages --at 2026-03-01T00:00:00Z "$api:1.7.0"
assert_selected 1.7.0 --min-age 3d --state ages --at 2026-03-03T00:00:00Z "$api:1.7.0"
assert_selected 1.8.0 --min-age 3d --state ages --at 2026-03-04T00:00:00Z "$api:1.7.0"
printf '%s linux/amd64\n' '1.0.0 2026-01-10T00:00:00Z' '1.1.0 2026-01-15T00:00:00Z' |
  python3 "$ROOT/tests/oracles/push_empty_images.py" "$PLAIN_REGISTRY" shop/web --reproducible
assert_selected 1.0.0 --min-age 3d --state ages --at 2026-03-05T00:00:00Z "$PLAIN_REGISTRY/shop/web:1.0.0"
assert_stderr '1.1.0 waits for --min-age.* counts from 2026-03-05'
proved "an image must be old enough; a reproducible one ages from the run that first saw it"

for status in 1 0; do
  expect $status tag-watch --check --state state --constraint '~1.4' "$api"
  assert_records '.[0].selected == "1.4.1"'
  expect $status tag-watch --check --state state --constraint '^1.5' "$api"
  assert_records '.[0].selected == "1.8.0"'
done
proved "two series of one image share a state file, and each is reported once"
