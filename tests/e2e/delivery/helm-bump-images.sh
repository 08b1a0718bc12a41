#!/bin/bash
# helm-bump --image on charts with different layouts: Helm renders the requested image and no other change, or the edit
# is refused and the file stays as it was.
# Weight: 1
# Needs: need_forge HELM kubernetes-helm
# shellcheck disable=SC2016 # Helm's variables
. "$(dirname "$0")/../lib.sh"
uses oracles
need_forge HELM kubernetes-helm || skip "helm is missing"
PATH=$BAREPLANE_BIN:$HELM/bin:$PATH
cd "$WORK"
api=registry.lan/shop/api web=registry.lan/shop/web
old=$(printf 'a%.0s' {1..64}) new=$(printf 'b%.0s' {1..64})

# chart DIR VALUES IMAGE…: writes a chart with one container for each image template.
chart() {
  rm -rf "$1" && mkdir -p "$1/templates"
  printf 'apiVersion: v2\nname: %s\nversion: 0.1.0\nappVersion: "1.0"\n' "${1##*/}" >"$1/Chart.yaml"
  printf '%b\n' "$2" >"$1/values.yaml"
  {
    printf 'apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec:\n  containers:\n' "${1##*/}"
    printf '    - image: "%s"\n' "${@:3}"
  } >"$1/templates/pod.yaml"
}
# assert_images IMAGES [HELM_ARG…]: checks the images that Helm renders for the chart c.
assert_images() {
  local images
  images=$(helm template r c "${@:2}" | sed -n 's/.*- image: "\(.*\)"/\1/p' | sort | xargs)
  [ "$images" = "$1" ] || fail "Helm renders $images, not $1"
}
# bump ARG…: applies an edit that must be verified, and that a second run must find done.
bump() {
  expect 0 helm-bump apply "$@"
  assert_records 'map(select(.record == "chart-value") | .verified) | length > 0 and all'
  expect 0 helm-bump apply "$@"
  assert_records 'length == 0'
}
# refuse MESSAGE ARG…: checks that an edit of c/values.yaml is refused.
refuse() {
  cp c/values.yaml unchanged
  expect 2 helm-bump apply "${@:2}" c/values.yaml
  assert_stderr "$1"
  cmp unchanged c/values.yaml || fail "a refused edit changed the file"
}
plain='{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}'

# Charts read the same key with and without the algorithm.
for algorithm in sha256: ''; do
  for sha in '""' "${algorithm:-sha256:}$old"; do
    [ -z "$algorithm" ] || sha=${sha#sha256:}
    chart c "image:\n  repository: $api\n  tag: v1\n  sha: $sha" "$plain{{ with .Values.image.sha }}@$algorithm{{ . }}{{ end }}"
    [ "$sha" = '""' ] || refuse 'image.sha pins the old image' --image $api:v2
    bump --image "$api:v2@sha256:$new" c/values.yaml
    assert_images "$api:v2@sha256:$new"
    grep -qx '  tag: v2' c/values.yaml || fail "the digest is not in its own key"
  done
done
chart c "image:\n  repository: $api\n  tag: v1\n  checksum: $old" "$plain@sha256:{{ .Values.image.checksum }}"
refuse 'image.checksum pins the old image' --image $api:v2
proved "a digest is written as the chart reads it, and an old one is never left in effect"

chart c "image:\n  repository: $api\n  # tag: 1.0.0\n  digest: ''" "$plain"
bump --image $api:1.10 c/values.yaml
assert_images $api:1.10
chart c "image: {}" "$api:{{ .Values.image.tag | default .Chart.AppVersion }}"
bump --image $api:2 c/values.yaml
assert_images $api:2
chart c "jobs: {replicas: 1}" "$api:{{ .Values.jobs.imageTag | default 1 }}"
bump --image $api:2 c/values.yaml
assert_images $api:2
proved "a tag that the chart reads is added"

chart c "image: {repository: $api, tag: unused}\nrelease: '1.0'" '{{ .Values.image.repository }}:v{{ .Values.release }}-slim'
bump --image $api:v2.0-slim c/values.yaml
assert_images $api:v2.0-slim
grep -q 'tag: unused' c/values.yaml || fail "a key without effect was changed"
refuse "would render $api:v3.0-slim" --image $api:3.0
chart c "tag: 1.0.0" "$api:{{ .Values.tag }}-web{{ if semverCompare \">=2\" .Values.tag }}{{ fail \"too new\" }}{{ end }}" "$api:{{ .Values.tag }}-jobs"
bump --image $api:1.1.0-web c/values.yaml
assert_images "$api:1.1.0-jobs $api:1.1.0-web"
refuse 'too new' --image $api:2.0.0-web
proved "the key in effect is found, with the text that the template puts around it"

shared='{{ .Values.api.tag | default .Values.tag }}'
chart c "tag: '1'\napi: {tag: ''}" "$api:$shared" "$web:{{ .Values.tag }}"
bump --image $api:2 c/values.yaml
assert_images "$api:2 $web:1"
chart c "image: {repository: $api, tag: '1'}" "$plain" "$web:{{ .Values.image.tag }}"
refuse "another image would change too: $web:2" --image $api:2
refuse 'would change too' --image $api:2 --image $web:3
bump --image $api:2 --image $web:2 c/values.yaml
assert_images "$api:2 $web:2"
proved "no other image changes unless it is requested"

chart c "image: {repository: $api, tag: '1'}" "$api:1"
refuse "would render $api:1" --image $api:2
chart c "replicas: 1" "$api:{{ .Chart.AppVersion }}"
refuse 'no key was found that sets its version' --image $api:2
expect 0 helm-bump apply --image $api:2 --app-version 2 c/values.yaml c/Chart.yaml
assert_images $api:2
proved "an edit without effect is refused"

chart c "image: {repository: $api, tag: '1'}" "$plain"
echo 'image: {tag: "0.9"}' >c/values-prod.yaml
echo 'replicas: 2' | tee outside.yaml >c/values-test.yaml
bump --image $api:2 c/values-*.yaml c/values.yaml
assert_images $api:2 --values c/values-prod.yaml
[ "$(cat c/values-test.yaml)" = 'replicas: 2' ] || fail "a file that inherits the tag was changed"
bump --image $api:3 --chart c outside.yaml
assert_images $api:3 --values outside.yaml
expect 0 helm-bump apply --render never --image $api:4 c/values-prod.yaml
assert_images $api:4 --values c/values-prod.yaml
proved "a file that overrides only the tag is edited"

chart c "image: {repository: $web, tag: '1'}" "$plain"
chart c/charts/api "image: {repository: $api, tag: '1'}" "$plain"
bump --image $api:2 c/values.yaml c/charts/api/values.yaml
! grep -q '^api:' c/values.yaml || fail "the edited dependency was also overridden"
helm package c/charts/api --destination c/charts >/dev/null && rm -r c/charts/api
printf 'dependencies: [{name: api, version: 0.1.0, alias: backend}]\n' >>c/Chart.yaml
bump --image $api:3 c/values.yaml
assert_images "$api:3 $web:1"
proved "the image of a dependency is set, also in a packed one with an alias"

chart c "image: {repository: $api, tag: '1'}" "$plain{{ if not .Values.host }}{{ fail \"host is required\" }}{{ end }}"
refuse 'host is required' --render always --image $api:2
expect 0 helm-bump apply --image $api:2 c/values.yaml
assert_stderr 'is not verified'
assert_records '.[0].verified == false'
echo 'host: shop.lan' >required.yaml
bump --values required.yaml --image $api:3 c/values.yaml
PATH=$BAREPLANE_BIN "$BAREPLANE_BIN/helm-bump" apply --image $api:4 c/values.yaml >"$OUT" || fail "helm is required"
assert_images $api:4 --values required.yaml
proved "without a rendering, the edit follows the layout and is not called verified"

chart c "counter: 87\nuser: 1000" "$api:{{ .Values.counter }}"
expect 0 helm-bump apply --set counter=20260131 --set user=1000660000 c/values.yaml
assert_images $api:20260131
grep -qx 'user: 1000660000' c/values.yaml || fail "a number that no template prints became a string"
proved "a long number is quoted if Helm would print it with an exponent"
