#!/bin/bash
# Only a signed release is committed, by digest. It is promoted and rolled back, and a rollback stays.
# Weight: 0.75
# Needs: need_registry, need git=git, need_forge HELM kubernetes-helm
# shellcheck disable=SC2016 # Markdown's fences
. "$(dirname "$0")/../lib.sh"
uses oracles registry basket
{ need_registry && need git=git && need_forge HELM kubernetes-helm; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
: tag-watch helm-bump
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan
git config --global init.defaultBranch main
registry_plain "$WORK"
image=$PLAIN_REGISTRY/shop/basket values=basket/values.yaml
for name in own other; do signing_keys $name; done
mkdir app && printf 'FROM scratch\nCOPY Dockerfile /\n' >app/Dockerfile
declare -A digests
# publish TAG [KEY]: each image is new, but all have the date of one old commit.
publish() {
  expect 0 img-build --source-date-epoch 1700000000 --label "build=$((++builds))" -o oci:image:1 app
  expect 0 img-push ${2:+--sign-key "$2.key"} oci:image:1 "$image:$1"
  digests[$1]=$(jq -rs '.[0].digest' "$OUT")
}
builds=0
# update STATUS [SETTINGS]
update() {
  jq -n --arg name "$image" --arg file $values --arg work "$WORK" '{endpoints: {charts: "\($work)/git/charts.git"},
    image_updates: {images: [{$name, $file, public_key: "\($work)/own.pub", '"${2:-}"'}]}}' >settings.json
  expect "$1" image-update --settings settings.json
}
# assert_runs TAG [FILE]: by what Helm renders.
assert_runs() {
  git -C charts pull -q origin main
  "$HELM/bin/helm" template charts/basket -f "charts/${2:-$values}" | grep "$image" >rendered
  grep -qF "$image:$1@${digests[$1]}" rendered || fail "not $1: $(cat rendered)"
}
edit() { chart-push --repo git/charts.git --branch main -m '{changes}' "$@"; }
guide() { bash -c "$(grep "^chart-push.* helm-bump $1" "$ROOT/docs/delivery.md" | sed "s|registry.lan|$PLAIN_REGISTRY|; s|--branch|--repo git/charts.git &|")"; }

create_repository charts
"$HELM/bin/helm" create charts/basket >/dev/null
sed -i "s|repository: nginx|repository: $image|" charts/$values
sed -i 's/^appVersion.*/appVersion: "1.3.0"/' charts/basket/Chart.yaml
echo 'image: {tag: 1.3.0}' >charts/basket/values-live.yaml
{ echo "repositories: $image" && cat own.pub; } >charts/trusted-keys.pem
commit_and_push charts start
publish 1.3.0 own
expect 2 guide promote
assert_stderr 'no digest'
publish 1.4.0 own
update 0 'min_age: "3d"' && assert_runs 1.3.0
update 0 && assert_runs 1.4.0
proved "the chart of helm create is followed; a new build of an old commit waits for its age"

PATH=$PATH:$HELM/bin
publish 1.4.1 && publish 1.4.2 other
update 1 && assert_runs 1.4.0
assert_stderr '1.4.2: the key has not signed it'
good=${digests[1.4.0]}
publish 1.4.0 && digests[1.4.0]=$good
update 1 && assert_runs 1.4.0
publish 1.4.0 own
update 1 && assert_runs 1.4.0
proved "no unsigned or foreign image is committed, not even under the running tag; a signed rebuild is"

expect 0 guide promote
expect 2 edit --history -- helm-bump release --image "$image:1.4.2" basket/values-live.yaml
assert_stderr 'no key that is trusted'
publish 1.4.3 own && publish 1.5.0 own
update 0 && assert_runs 1.5.0 && assert_runs 1.4.0 basket/values-live.yaml
expect 0 guide promote && assert_runs 1.5.0 basket/values-live.yaml
for _ in 1 2; do expect 0 guide rollback && assert_runs 1.4.0 basket/values-live.yaml; done
expect 2 edit -- env helm-bump release --image "$image:1.4.3" $values
assert_stderr --history
expect 2 edit --history -- helm-bump rollback --image "$image:9.9.9" $values
proved "the guide's commands promote and roll back by digest, and can be repeated"

expect 0 edit -- helm-bump rollback --image "$image" $values
expect 0 img-push "$image:1.5.0" "$image:1.5.1"
for _ in 1 2 3; do
  update 0 && assert_runs 1.4.0
  assert_stderr '1.5.1 is held back: 1.5.0 is withdrawn'
  assert_stderr '1.4.3 is held back: it is older than the withdrawn 1.5.0'
done
publish 1.4.4 own
update 0 && assert_runs 1.4.4
proved "neither the bad image nor the build before it comes back; a later fix is taken"

publish 1.6.0 own
update 0 && assert_runs 1.6.0
git -C charts revert --no-commit HEAD && commit_and_push charts revert
update 0 && assert_runs 1.4.4
for tag in 1.4.0 old; do
  name=$image
  [ $tag != old ] || { name=$image@${digests[1.4.0]} && digests[1.4.0]=$good; }
  expect 0 edit --history -- helm-bump rollback --image "$name" $values
  assert_runs 1.4.0
done
update 0 && assert_runs 1.4.0
proved "a git revert stays; further rollbacks pass over bad releases, and undo a rebuild that they name"

git -C charts mv basket/values-{live,prod}.yaml && commit_and_push charts rename
expect 0 helm-bump history --image "$image" charts/basket/values-prod.yaml
assert_records 'map([.tag, .rolled_back]) == [["1.3.0", false], ["1.4.0", false], ["1.5.0", true], ["1.4.0", false]]'
publish build-9 own && publish build-10 own
expect 0 tag-watch --strategy newest --allow build "$image:build-9"
assert_records '.[0].selected == "build-10"'
for tag in build-10 build-9; do expect 0 img-sign sign --key other.key "$image@${digests[$tag]}"; done
expect 0 tag-watch --strategy newest --allow build "$image:build-10"
assert_records '.[0].selected == "build-10"'
proved "the history survives a rename; of two builds of a commit, the later one is the newest, also after a new signature"

publish 2.1.0 own
update 0 && assert_runs 2.1.0
expect 0 edit -- helm-bump rollback --image "$image:2.1.0" $values
expect 0 img-build --source-date-epoch 1600000000 -o oci:image:1 app
expect 0 img-push --sign-key own.key oci:image:1 "$image:2.0.1"
digests[2.0.1]=$(jq -rs '.[0].digest' "$OUT")
update 0 && assert_runs 2.0.1
proved "a fix that is published after a rollback is taken, although its commit is older"

# tags_of_releases: prints their number.
tags_of_releases() { curl -fs "http://$PLAIN_REGISTRY/v2/shop/basket/tags/list" | jq '[.tags[] | select(endswith(".release"))] | length'; }
publish 2.2.0 own
count=$(tags_of_releases)
expect 1 image-update plan --settings settings.json
[ "$(tags_of_releases)" = "$count" ] || fail "a plan has written to the registry"
mkdir charts/apps charts/eu
echo 'image: {repository: '"$image"'}' >charts/eu/values.yaml
echo 'spec: {source: {path: basket, helm: {valueFiles: [../eu/values.yaml]}}}' >charts/apps/eu.yaml
commit_and_push charts "an environment outside the chart"
update 2 && assert_runs 2.0.1 eu/values.yaml
assert_stderr 'eu/values.yaml would change too.*no version of its own'
expect 2 edit -- helm-bump apply --image "$image:2.2.0" $values
assert_stderr 'eu/values.yaml would change too'
echo '# helm-bump: follow' >>charts/eu/values.yaml
echo 'replicaCount: 5' >charts/basket/values-new.yaml
commit_and_push charts "one environment follows, and another is new"
update 2 && assert_runs 2.0.1 basket/values-new.yaml
assert_stderr 'values-new.yaml would change too'
expect 0 edit -- helm-bump promote --image "$image" --from $values basket/values-new.yaml
update 0 && assert_runs 2.2.0 && assert_runs 2.2.0 eu/values.yaml && assert_runs 2.0.1 basket/values-new.yaml
[ "$(tags_of_releases)" = $((count + 1)) ] || fail "the release has no tag of its own"
proved "a plan tags nothing, a release does; it reaches an environment without a version only if that asks for it"

echo 'replicaCount: 2' | tee charts/eu/{us,tuning}.yaml >/dev/null
echo 'spec: {source: {path: basket, helm: {valueFiles: [../eu/us.yaml, ../eu/tuning.yaml]}}}' >charts/apps/us.yaml
commit_and_push charts "an application with two files"
expect 0 edit -- helm-bump release --chart basket --image "$image:2.0.1" eu/us.yaml && assert_runs 2.0.1 eu/us.yaml
echo 'replicaCount: 6' >charts/basket/values-late.yaml
commit_and_push charts "an environment that does not hold up the rollback below"
proved "a release may go to the lower file of one application"

# The guide allows 1.5.0 in production, which was renamed above.
git -C charts mv basket/values-{prod,live}.yaml && commit_and_push charts "the former name"
release_bad=(edit --history -- helm-bump release --image "$image:1.5.0@${digests[1.5.0]}" basket/values-live.yaml)
expect 1 "${release_bad[@]}"
expect 0 guide allow
expect 0 "${release_bad[@]}" && assert_runs 1.5.0 basket/values-live.yaml
signing_keys charts/new
expect 0 env -C charts bash -eo pipefail -c "$(grep -A 1 '^helm-bump status' "$ROOT/docs/delivery.md" | sed "s|registry.lan|$PLAIN_REGISTRY|")"
{ echo "repositories: $image" && cat charts/new.pub; } >charts/trusted-keys.pem && rm charts/new.{key,pub}
commit_and_push charts "only the new key"
expect 0 edit -- helm-bump rollback --image "$image:2.2.0" $values && assert_runs 2.0.1
assert_runs 2.0.1 basket/values-late.yaml
proved "the guide's commands allow a withdrawn release, and sign with a new key what a rollback needs"
