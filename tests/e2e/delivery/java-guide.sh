#!/bin/bash
# docs/delivery.md, unchanged, takes a Java repository to a running digest. gitlab-ci-local and the model of Jenkins run
# each stage in its image, in Docker with its default capabilities and seccomp profile, and Jenkins as an unknown user.
# Weight: 2
# Needs: root, need_ci_systems, need_ci_site, need dpkg-shlibdeps=dpkg-dev, need_kubernetes, need etcd=etcd-server, need_forge HELM kubernetes-helm
# shellcheck disable=SC2016 # Markdown's fences
if [ "$(id -u)" = 0 ] && [ -n "${IS_INSTALLED:-}" ]; then ip link set lo up; fi
. "$(dirname "$0")/../lib.sh"
uses oracles ci_systems registry images maven packages ci_site feeds controlplane basket
is_root || skip "Docker needs root"
{ need_ci_systems && need_ci_site && need dpkg-shlibdeps=dpkg-dev && need_kubernetes && need etcd=etcd-server && need_forge HELM kubernetes-helm; } ||
  skip "a component is missing"
[ -n "${IS_INSTALLED:-}" ] || { rmdir "$WORK" && IS_INSTALLED=yes exec unshare --mount --net "$0"; }
trap 'status=$?; control_plane_down "$WORK/cluster"; ci_site_down; end_test $status' EXIT
cd "$WORK" && chmod 755 .
unset {http,https}_proxy {HTTP,HTTPS}_PROXY
export PATH=$BAREPLANE_BIN:$HELM/bin:$KUBERNETES/bin:$PATH:$ROOT/scripts XDG_CONFIG_HOME=$WORK
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan
git config --global init.defaultBranch main
git config --global safe.directory '*'
# guide HEADING LANGUAGE: prints the first such code block of a section.
guide() { sed -n "/^#* $1/,\$p" "$ROOT/docs/delivery.md" | sed -n '/^```'"$2"'$/,/^```$/{/^```$/q;/^```/!p}'; }

ci_site_up
expect 0 publish_bases
store_up "$WORK"
expect 0 sh -ec "$(guide 'The signing key' sh)"
publish_feeds
publish_java_feeds
site_job python3 "$ROOT/tests/servers/feed-mirror.py" 8003 mirror requests
within 20 is_listening 8003
DOCKER_CONFIG=$WORK expect 0 sh -c "$(guide 'The vulnerability database' text | cut -d ' ' -f 6-) --feed-mirror http://127.0.0.1:8003"
printf 'version: 1\nincomplete_scan: warn\n' >scan-policy.yaml
DPKG_DEB_COMPRESSOR_TYPE=none expect 0 "$ROOT/scripts/deb" "$WORK/packages" bareplane-{common,delivery,images}
use_lenient_scanner
read -r _ _ arguments < <(guide 'The CI image' sh)
# shellcheck disable=SC2086 # as just passes them
DOCKER_CONFIG=$WORK PACKAGES=$WORK/packages expect 0 "$ROOT/scripts/image" --ci $arguments
proved "the database and the CI image are in the registry"

control_plane_up "$WORK/cluster" || fail "the API server does not come up"
kubectl() { command kubectl --kubeconfig "$WORK/cluster/admin.conf" "$@"; }
kubectl create namespace shop >/dev/null
KUBECONFIG=cluster/admin.conf expect 0 bash -ec "$(guide 'From a Java' sh)"
create_charts
ln -s . git/shop
site_job simulate_cluster
jq -n --rawfile key cosign.key --rawfile kubeconfig ci.conf --rawfile logins config.json --arg user "$REGISTRY_USER" --arg password "$REGISTRY_PASSWORD" '
  def file($scope; $text): {type: "file", values: {($scope): $text}};
  def both($text): {values: {signing: $text, production: $text}};
  "\($user)\n\($password)" as $login |
  {jenkins: {"signing-key": $key, "registry-pull": $login, "registry-push": $login, "charts-token": "charts-secret", "kube-live": $kubeconfig},
   gitlab: {SIGNING_KEY: file("signing"; $key), DOCKER_AUTH_CONFIG: $logins, REGISTRY_USER: both($user), REGISTRY_PASSWORD: both($password),
     CHARTS_TOKEN: {values: {production: "charts-secret"}}, KUBECONFIG: file("production"; $kubeconfig)}}' >secrets.json
# The pipeline must get its secrets from the CI system.
export -n REGISTRY_PASSWORD KUBECONFIG
export HELPER_IMAGE=maven:3.10-eclipse-temurin-25 DOCKER_CONFIG=$WORK/no-logins
render() { ci-render --target gitlab --out "$1/.gitlab-ci.yml" "$1/ci.yaml" && ci-render --target jenkins --out "$1/Jenkinsfile" "$1/ci.yaml"; }

create_repository basket
copy_basket basket
cp cosign.pub scan-policy.yaml basket
mkdir basket/.mvn && echo -Dspotbugs.skip >basket/.mvn/maven.config
echo '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC' >basket/.mvn/jvm.config
rm basket/Dockerfile
cp "$ROOT/tests/fixtures/examples/basket/src/main/java/shop/Server.java" basket/src/main/java/shop
jar_plugin='<artifactId>maven-jar-plugin</artifactId><configuration><archive><manifest><mainClass>shop.Server</mainClass></manifest></archive></configuration>'
sed -i "s|<plugins>|&<plugin>$jar_plugin</plugin>|" basket/pom.xml
expect 0 env -C basket bareplane init ci
diff <(for kind in dockerfile yaml ini; do guide 'From a Java' $kind; done) <(grep -hv '^#' basket/{Dockerfile,ci.yaml,delivery.conf}) || fail "the guide shows other files"
helm template basket/chart | expect 0 kubectl create --dry-run=server -f -
render basket
commit_and_push basket "a test fails"
for system in jenkins gitlab; do
  expect 1 run_pipeline $system basket branch:main secrets.json state
  grep -q 'junit-gate: 1 failed' "$OUT" || fail "$system: the gate did not stop the pipeline"
done
[ "$(git -C git/charts.git rev-list --count main)" = 1 ] || fail "a commit with a failing test was released"
proved "a failing test stops both pipelines"

fix_basket basket
for system in jenkins gitlab; do
  echo "LABEL built-by=$system" >>basket/Dockerfile
  commit_and_push basket "a release for $system"
  expect 0 run_pipeline $system basket branch:main secrets.json state
  ! grep 'helm-bump: ' "$OUT" || fail "$system: helm did not verify the edit"
  ! grep -F -e "$REGISTRY_PASSWORD" -e charts-secret -e 'PRIVATE KEY' "$OUT" || fail "$system: the log has a secret"
  digest=$(skopeo_do "$WORK" inspect --format '{{.Digest}}' "docker://$REGISTRY/shop/basket:git-$(git -C basket rev-parse --short=8 HEAD)")
  kubectl -n shop get pods -o json | jq_check --arg id "$REGISTRY/shop/basket@$digest" \
    '[.items[] | select(.metadata.deletionTimestamp | not).status.containerStatuses[].imageID] == [$id]' >/dev/null || fail "$system: another image runs"
  proved "$system: the pushed commit runs as $digest"
done
DOCKER_CONFIG=$WORK expect 0 docker run --rm --network none --entrypoint java "$REGISTRY/shop/basket@$digest" --dry-run -jar /app/app.jar
expect 0 docker run --rm --network none --user 4242 --env HOME=/tmp registry.lan/bareplane-ci:0.4.0 ssh -G git.lan
proved "Docker runs the application's image, and ssh works without an account"

create_repository tool
printf 'FROM debian:12-slim\nRUN useradd app\n' >tool/Dockerfile
printf 'workspace: fresh\nstages:\n  - name: image\n    image: registry.lan/bareplane-ci:0.4.0\n    run: [git status, img-build -o oci:out:1 .]\n' >tool/ci.yaml
render tool && commit_and_push tool "it needs a builder"
for system in jenkins gitlab; do
  expect 1 run_pipeline $system tool branch:main secrets.json state-of-tool
  { grep -q 'buildah cannot run here' "$OUT" && grep -q container_options "$OUT"; } || fail "$system: no reason and no remedy"
done
guide 'A Dockerfile with RUN' yaml >>tool/ci.yaml
render tool && commit_and_push tool "the settings for a builder"
expect 0 run_pipeline jenkins tool branch:main secrets.json state-of-tool
[ -z "$(find state-of-tool/jenkins-agent/workspace@1 ! -user 4242)" ] || fail "the agent cannot clean its workspace"
proved "a runner that forbids RUN says what to set, and builds with these settings"
