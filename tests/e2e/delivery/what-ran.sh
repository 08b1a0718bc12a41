#!/bin/bash
# A rollback returns to what the deployed branch has held, and a withdrawal lasts until it is allowed. Only `observe`
# says what runs: it renders the remote's branch with Helm.
# Weight: 0.5
# Needs: root, need_registry, need git=git, need_forge HELM kubernetes-helm
. "$(dirname "$0")/../lib.sh"
uses oracles registry basket
is_root || skip "a small disk needs root"
{ need_registry && need git=git && need_forge HELM kubernetes-helm; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; cd /; umount "$WORK/disk" 2>/dev/null; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan
git config --global init.defaultBranch main
registry_plain "$WORK"
image=$PLAIN_REGISTRY/shop/basket
signing_keys own
mkdir app && printf 'FROM scratch\nCOPY . /app/\n' >app/Dockerfile
declare -A digests
for tag in 1.{0..5}.0; do
  expect 0 img-build --label "version=$tag" -o oci:image:1 app
  expect 0 img-push --sign-key own.key oci:image:1 "$image:$tag"
  digests[$tag]=$(jq -rs '.[0].digest' "$OUT")
done

cp own.key app
expect 0 img-build -o oci:image:1 app
expect 2 img-push --sign-key own.key oci:image:1 "$image:leak"
assert_stderr '/app/own.key holds the signing key'
expect 0 img-push oci:image:1 "$image:unsigned"
proved "an image that holds the signing key is not signed"

# bump BRANCH VERB TAG
bump() { chart-push --repo git/charts.git --branch "$1" -m '{changes}' -- helm-bump "$2" --image "$image:$3" basket/values.yaml; }
observe() {
  rm -rf observed && git clone -q --branch "$1" git/charts.git observed
  "$HELM/bin/helm" template observed/basket | grep -o "$image:[^\"]*"
}
assert_runs() { [ "$(observe "$1")" = "$image:$2@${digests[$2]}" ] || fail "$1 runs $(observe "$1"), not $2"; }
# as_person BRANCH GIT-ARGUMENT…
as_person() {
  git -C charts fetch -q && git -C charts checkout -q -B "$1" "origin/$1"
  git -C charts "${@:2}" >/dev/null && git -C charts push -q origin "$1"
}

create_repository charts
"$HELM/bin/helm" create charts/basket >/dev/null
sed -i "s|repository: nginx|repository: $image|" charts/basket/values.yaml
{ echo "repositories: $image" && cat own.pub; } >charts/trusted-keys.pem
commit_and_push charts start
expect 0 bump main release 1.0.0 && assert_runs main 1.0.0
git -C git/charts.git branch live main && git -C git/charts.git branch squashed main
expect 0 bump main apply 1.1.0 && assert_runs main 1.1.0
expect 2 bump main apply unsigned
expect 0 bump main release 1.2.0
as_person live merge -q --no-ff --no-edit origin/main
as_person squashed merge -q --squash origin/main && git -C charts commit -qm squash && git -C charts push -q origin squashed
for branch in live squashed; do expect 0 bump $branch rollback 1.2.0 && assert_runs $branch 1.0.0; done
proved "a release that only passed through a merge or a squash is no target of a rollback"

expect 0 bump main release 1.1.0 && assert_runs main 1.1.0
for verb in release apply; do expect 1 bump main $verb 1.2.0; done
expect 0 bump main release 1.3.0
expect 0 bump main rollback 1.1.0 && assert_runs main 1.3.0
expect 0 bump main rollback 1.3.0 && assert_runs main 1.0.0
as_person main revert --no-edit HEAD
expect 0 bump main release 1.4.0
expect 0 bump main rollback 1.4.0 && assert_runs main 1.0.0
expect 0 bump main allow 1.2.0
expect 0 bump main release 1.2.0 && assert_runs main 1.2.0
proved "an old job withdraws the later release, a former release can be withdrawn, and only allow ends that"

mkdir disk && mount -t tmpfs -o size=2m disk disk
git clone -q --template= git/charts.git disk/charts && cd disk/charts
expect 0 helm-bump release --image "$image:1.5.0" basket/values.yaml
git commit -qam 'not pushed'
cat /dev/zero >../filler 2>/dev/null || true
expect 3 helm-bump rollback --image "$image" basket/values.yaml
rm ../filler
[ -z "$(git status --porcelain)" ] || fail "a full disk has left: $(git status --porcelain)"
for _ in first again; do expect 0 helm-bump rollback --image "$image" basket/values.yaml; done
git commit -qam rollback && git push -q && cd "$WORK"
assert_runs main 1.0.0
expect 0 bump main release 1.5.0
as_person main revert --no-edit HEAD
expect 1 bump main release 1.5.0
proved "a full disk changes nothing, a retry gives the same result, and a commit that was not pushed has not run"

expect 0 bump main rollback 1.5.0 && assert_runs main 1.0.0
git -C charts pull -q origin main
git -C charts push -q --force origin "$(git -C charts commit-tree -m 'start again' 'HEAD^{tree}'):refs/heads/main"
expect 1 bump main release 1.5.0
assert_stderr '1.5.0 is withdrawn'
proved "a rollback that names a reverted release withdraws it beyond a force push"
