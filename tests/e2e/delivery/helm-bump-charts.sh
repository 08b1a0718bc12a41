#!/bin/bash
# helm-bump on Chart.yaml: the versions of dependencies, and a repository with several charts.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
for name in api web; do
  mkdir $name
  printf 'apiVersion: v2\nname: %s\nversion: v0.3.7\nappVersion: "1.4.1"\n' $name >$name/Chart.yaml
  printf 'version: 1\nimage: {repository: registry.lan/shop/%s, tag: "1.4.1"}\n' $name >$name/values.yaml
done
# assert_versions TEXT: checks version and appVersion of api, then of web.
assert_versions() {
  local versions
  versions=$(sed -n 's/^\(version\|appVersion\): //p' api/Chart.yaml web/Chart.yaml | xargs)
  [ "$versions" = "$1" ] || fail "the versions are $versions, not $1"
}

for _ in first second; do
  expect 0 helm-bump apply --image registry.lan/shop/api:1.4.2 --app-version 1.4.2 --bump patch ./*/values.yaml ./*/Chart.yaml
  assert_versions 'v0.3.8 1.4.2 v0.3.7 1.4.1'
done
expect 2 helm-bump apply --image registry.lan/shop/web:1.4.2 --bump patch ./*/values.yaml api/Chart.yaml
assert_stderr 'belongs to none of the charts'
proved "only the chart whose values have the image gets new versions, once"

printf 'dependencies:\n- {name: db, version: 2.0.0}\n- {name: cache, version: 2.0.0}\n' >>web/Chart.yaml
touch web/Chart.lock
expect 0 helm-bump apply --set 'dependencies[name=cache].version=2.1.0' --bump minor ./*/values.yaml ./*/Chart.yaml
assert_stderr 'helm dependency update'
assert_versions 'v0.3.8 1.4.2 v0.4.0 1.4.1'
[ "$(grep -o '2\..\.0' web/Chart.yaml | xargs)" = '2.0.0 2.1.0' ] || fail "another dependency changed"
proved "a dependency's version is set, and raises its chart's"

expect 0 helm-bump apply --set version=2 --bump patch api/values.yaml api/Chart.yaml
assert_versions 'v0.3.9 1.4.2 v0.4.0 1.4.1'
expect 0 helm-bump apply --set version=1.0.0 --bump patch api/Chart.yaml
assert_versions '1.0.0 1.4.2 v0.4.0 1.4.1'
proved "--set prefers the values file, and a given version is not raised"
