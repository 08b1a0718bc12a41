#!/bin/bash
# image-update commits the newest allowed tags from a real registry, and one broken image does not hold up the others.
# Weight: 0.5
# Needs: need_registry, need git=git
. "$(dirname "$0")/../lib.sh"
uses registry
requires docker-registry git
PATH=$BAREPLANE_BIN:$PATH
: tag-watch helm-bump chart-push
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
export GIT_{AUTHOR,COMMITTER}_NAME=test GIT_{AUTHOR,COMMITTER}_EMAIL=test@example.org
registry_up "$WORK"
mkdir context && echo 'FROM scratch' >context/Containerfile && echo 'LABEL a=b' >>context/Containerfile
expect 0 img-build --output oci:image:1 context
for reference in api:1.4.1 api:1.10.0 api:2.0.0 web:1.0.0 web:1.0.1; do
  expect 0 img-push --auth-file config.json --ca-file ca.crt oci:image:1 "$REGISTRY/shop/$reference"
done
digest=$(jq -r .digest "$OUT")
git init -q --bare -b main charts.git
git clone -q charts.git charts 2>/dev/null
printf 'containers:\n- image: %s/shop/api:1.4.1  # runs\n' "$REGISTRY" >charts/api.yaml
printf 'image:\n  repository: %s/shop/web\n  tag: 1.0.0\n  digest: sha256:%064d\n' "$REGISTRY" 1 >charts/values.yaml
printf 'apiVersion: v2\nname: web\nversion: 0.1.0\n' >charts/Chart.yaml
git -C charts add . && git -C charts commit -qm first && git -C charts push -q origin HEAD:main
jq -n --arg registry "$REGISTRY" --arg work "$WORK" --arg user "$REGISTRY_USER" '{endpoints: {charts: "\($work)/charts.git"},
  logins: {registry: {$user, password: "env:REGISTRY_PASSWORD", ca_file: "\($work)/ca.crt"}},
  image_updates: {images: [{name: "\($registry)/shop/gone", file: "api.yaml"}, {name: "\($registry)/shop/api", file: "api.yaml", constraint: "^1"},
    {name: "\($registry)/shop/web", file: "values.yaml", chart: "Chart.yaml"}]}}' >settings.json
update() { image-update --settings settings.json "$@"; }
commits() { git -C charts.git rev-list --count main; }

expect 2 update
assert_stderr 'no key is trusted for it'
[ "$(commits)" = 1 ] || fail "an image without a key was released"
echo 'unsigned: *' >charts/trusted-keys.pem
git -C charts add . && git -C charts commit -q --amend -m first && git -C charts push -qf origin HEAD:main
proved "an image is released only with a key, or if it is declared unsigned"

expect 1 update --plan
[ "$(commits)" = 1 ] || fail "the plan has pushed"
expect 2 update
assert_stderr shop/gone
git -C charts pull -q origin main
grep -qxF -- "- image: $REGISTRY/shop/api:1.10.0@$digest  # runs" charts/api.yaml || fail "api: $(cat charts/api.yaml)"
{ grep -q 'tag: 1.0.1' charts/values.yaml && grep -q "$digest" charts/values.yaml && grep -q 0.1.1 charts/Chart.yaml; } || fail "web: $(cat charts/values.yaml)"
proved "tags, a digest and the chart's version are updated beside an image that is not in its file"

jq 'del(.image_updates.images[0])' settings.json >edited && mv edited settings.json
expect 0 update
[ "$(commits)" = 2 ] || fail "not one commit for all"
proved "the second run pushes nothing"

printf 'a: {repository: %s/shop/api, tag: 1.4.1@sha256:%064d}\nb: {repository: %s/shop/web, tag: 1.0.0}\n' "$REGISTRY" 1 "$REGISTRY" >charts/pins.yaml
git -C charts add . && git -C charts commit -qm pins && git -C charts push -q origin HEAD:main
jq '.image_updates.images |= [(.[0] | .file = "pins.yaml"), {name: .[1].name, file: "pins.yaml", strategy: "digest"}]' settings.json >edited && mv edited settings.json
expect 0 update
[ "$(git -C charts.git show main:pins.yaml | grep -o "[0-9.]*@$digest" | xargs)" = "1.10.0@$digest 1.0.0@$digest" ] || fail "$(git -C charts.git show main:pins.yaml)"
proved "a digest behind a tag is replaced, and the strategy digest adds one"

printf '%s: {image: "%s/shop/api:1.4.1@sha256:%064d"}\n' a "$REGISTRY" 1 b "$REGISTRY" 2 >charts/mixed.yaml
git -C charts pull -q origin main && git -C charts add . && git -C charts commit -qm mixed && git -C charts push -q origin HEAD:main
jq '.image_updates.images |= [.[0] | .file = "mixed.yaml"]' settings.json >mixed.json
expect 0 update --settings mixed.json
assert_stderr 'several digests'
[ "$(git -C charts.git show main:mixed.yaml | grep -c "1.10.0@$digest")" = 2 ] || fail "$(git -C charts.git show main:mixed.yaml)"
proved "one tag with two digests is updated, with a warning"

# Under another name the same server is another registry. It would accept the password if it got it.
other=localhost:${REGISTRY##*:}
printf 'a: {image: %s/shop/api:1.4.1}\nb: {image: %s/shop/web:1.0.0}\n' "$REGISTRY" "$other" >charts/two.yaml
git -C charts pull -q origin main && git -C charts add . && git -C charts commit -qm two && git -C charts push -q origin HEAD:main
tags() { git -C charts.git show main:two.yaml | grep -oE '(api|web):[0-9.]+' | xargs; }
jq --arg other "$other" '.image_updates.images |= [(.[0] | .file = "two.yaml"), {name: "\($other)/shop/web", file: "two.yaml"}]' settings.json >edited
cp edited settings.json
expect 2 update
assert_stderr 'logins.registry is not used'
for expected in "$REGISTRY api:1.10.0 web:1.0.0" "$other api:1.10.0 web:1.0.1"; do
  jq --arg image "${expected%% *}/tools/ci:1" '.image_updates += {$image}' edited >settings.json
  expect 2 update
  [ "$(tags)" = "${expected#* }" ] || fail "with the job's image in ${expected%% *}: $(tags)"
done
proved "of several registries, only that of the job's image gets the login"
