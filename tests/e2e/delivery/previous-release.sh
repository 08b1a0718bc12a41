#!/bin/bash
# The releases of docs/delivery.md begin with the previous release's commands, and continue with today's. Round by
# round, the repository of charts equals that of a twin that stays on that release.
# Weight: 0.5
# Needs: need_previous_release, need_registry, need git=git
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses previous-release registry basket
{ need_previous_release && need_registry && need git=git; } || skip "a component is missing"
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan
git config --global init.defaultBranch main
registry_plain "$WORK"
image=$PLAIN_REGISTRY/shop/basket
signing_keys own
mkdir app && printf 'FROM scratch\nCOPY Dockerfile /\n' >app/Dockerfile
# publish TAG [PUSH_OPTION…]
publish() {
  expect 0 "$BAREPLANE_BIN/img-build" --label "tag=$1" -o oci:image:1 app
  expect 0 "$BAREPLANE_BIN/img-push" "${@:2}" oci:image:1 "$image:$1"
}
release() { publish "$1" --sign-key own.key; }

create_environments() {
  create_repository charts && mkdir charts/basket
  printf 'image:\n  repository: %s\n  tag: 1.3.0 # runs\n' "$image" | tee charts/basket/values.yaml >charts/basket/values-live.yaml
  commit_and_push charts start
  jq -n --arg name "$image" --arg here "$PWD" --arg key "$WORK/own.pub" '{endpoints: {charts: "\($here)/git/charts.git"},
    image_updates: {images: [{$name, file: "basket/values.yaml", public_key: $key}]}}' >settings.json
}
update() {
  # In the previous release it is a script, which today's program must not hide.
  local program=$RELEASE/scripts/image-update
  [ -e "$program" ] || program='image-update'
  "$program" --settings settings.json >&2
}
guide() {
  bash -c "$(grep "^chart-push.* helm-bump $1" "$RELEASE/docs/delivery.md" | sed "s|registry.lan|$PLAIN_REGISTRY|; s|--branch|--repo git/charts.git &|")" >&2
}
revert() { git -C charts pull -q origin main && git -C charts revert --no-commit HEAD && commit_and_push charts revert; }
repository() { git -C charts pull -q origin main && git -C charts log --format=%s && cat charts/basket/values{,-live}.yaml; }
# round STATUS STAGING LIVE COMMAND…: runs the command twice, and asserts the tags afterwards.
round() {
  for _ in 1 2; do both "$1" "${@:4}"; done
  both 0 repository
  [ "$(sed -n 's/^  tag: "\?\([0-9.]*\).*/\1/p' "$OUT" | xargs)" = "$2 $3" ] || fail "the tags are not $2 and $3"
}

both 0 create_environments
release 1.4.0
round 0 1.4.0 1.3.0 update
round 0 1.4.0 1.4.0 guide promote
release 1.5.0
round 0 1.5.0 1.4.0 update
round 0 1.5.0 1.5.0 guide promote
both 0 revert
round 0 1.5.0 1.4.0 guide rollback
release 1.6.0
round 0 1.6.0 1.4.0 update
both 0 revert
proved "both twins have promoted, rolled back and reverted with the previous release"

upgrade_twin
round 0 1.5.0 1.4.0 update
expect 1 as_twin new guide promote
assert_stderr 'is withdrawn'
both 0 guide allow
round 0 1.5.0 1.5.0 guide promote
round 0 1.5.0 1.4.0 guide rollback
proved "today's commands keep the previous release's revert, and roll back in its history"

publish 1.7.0
round 1 1.5.0 1.4.0 update
release 1.7.1
round 0 1.7.1 1.4.0 update
round 0 1.7.1 1.7.1 guide promote
proved "they pass over an unsigned image, and take the next release"
