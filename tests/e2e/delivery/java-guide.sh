#!/bin/bash
# The pipeline of docs/delivery.md takes a Java repository to a running digest, in gitlab-ci-local and in the model of
# Jenkins. Git, Maven, buildah, the registry and the API server are real; the stages run without their images.
# Weight: 1.5
# Needs: root, need_ci_systems, need_registry, need_maven, need_kubernetes, need etcd=etcd-server, need_forge HELM kubernetes-helm
. "$(dirname "$0")/../lib.sh"
uses oracles ci_systems registry images maven controlplane basket
is_root || skip "buildah needs root"
{ need_ci_systems && need_registry && need_maven && need_kubernetes && need etcd=etcd-server && need_forge HELM kubernetes-helm; } ||
  skip "a component is missing"
trap 'status=$?; [ -z "${simulator:-}" ] || end_job "$simulator"; control_plane_down "$WORK/cluster"; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
export PATH=$BAREPLANE_BIN:$ROOT/scripts:$HELM/bin:$KUBERNETES/bin:$PATH SSL_CERT_FILE=$WORK/ca.crt
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan
git config --global init.defaultBranch main

registry_up "$WORK"
# The pipeline must get its secrets from the CI system.
export -n REGISTRY_PASSWORD KUBECONFIG
store_up "$WORK"
control_plane_up "$WORK/cluster" || fail "the API server does not come up"
kubectl() { command kubectl --kubeconfig "$WORK/cluster/admin.conf" "$@"; }
kubectl create namespace shop >/dev/null
create_charts
job simulate_cluster 2>simulator.log
simulator=$JOB

jq -nc --arg now "$(date -u +%FT%TZ)" '{id: "GHSA-jfh8-c2jp-5v3q", modified: $now, affected: [{package: {ecosystem: "Maven",
  name: "org.apache.logging.log4j:log4j-core"}, ranges: [{type: "ECOSYSTEM", events: [{introduced: "2.0"}, {fixed: "2.15.0"}]}]}]}' >feed.ndjson
expect 0 vulndb-build -o vulns.db --osv feed.ndjson
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -quiet -out cosign.key
jq -n --rawfile key cosign.key --rawfile kubeconfig cluster/admin.conf --arg user "$REGISTRY_USER" --arg password "$REGISTRY_PASSWORD" '
  def file($text): {type: "file", values: {"*": $text}};
  {jenkins: {"signing-key": $key, "registry-push": "\($user)\n\($password)", "charts-token": "token", "kube-live": $kubeconfig},
   gitlab: {SIGNING_KEY: file($key), REGISTRY_USER: $user, REGISTRY_PASSWORD: $password, CHARTS_TOKEN: "token", KUBECONFIG: file($kubeconfig)}}' >secrets.json

create_repository shop/basket
copy_basket basket
echo 'version: 1' >basket/scan-policy.yaml
mkdir basket/.mvn && printf '%s\n' -o -Dspotbugs.skip "-Dmaven.repo.local=$MAVEN_REPOSITORY" >basket/.mvn/maven.config
# shellcheck disable=SC2016 # Markdown's fences
sed -n '/^## From a Java/,/^## /{/^```yaml/,/^```$/{/^```/!p}}' "$ROOT/docs/delivery.md" |
  sed "s|registry.lan|$REGISTRY|g; s|https://git.lan/shop/|$WORK/git/|; s|/cache/|$WORK/|" >basket/ci.yaml
(cd basket && ci-render --target gitlab --out .gitlab-ci.yml ci.yaml && ci-render --target jenkins --out Jenkinsfile ci.yaml) >/dev/null

commit_and_push basket "a test fails"
for system in gitlab jenkins; do
  expect 1 run_pipeline $system basket branch:main secrets.json state
  grep -q 'junit-gate: 1 failed' "$OUT" || fail "$system: the gate did not stop the pipeline"
done
[ "$(git -C git/charts.git rev-list --count main)" = 1 ] || fail "a commit with a failing test was released"
proved "a failing test stops both pipelines"

fix_basket basket
for system in gitlab jenkins; do
  echo "LABEL built-by=$system" >>basket/Dockerfile
  commit_and_push basket "a release for $system"
  expect 0 run_pipeline $system basket branch:main secrets.json state
  digest=$(skopeo_do "$WORK" inspect --format '{{.Digest}}' "docker://$REGISTRY/shop/basket:git-$(git -C basket rev-parse --short=8 HEAD)")
  kubectl -n shop get pods -o json | jq -e --arg id "$REGISTRY/shop/basket@$digest" \
    '[.items[] | select(.metadata.deletionTimestamp | not).status.containerStatuses[].imageID] == [$id]' >/dev/null || fail "$system: another image runs"
  proved "$system: the pushed commit runs as $digest"
done
