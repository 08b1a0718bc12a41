# shellcheck shell=bash
# The shop's basket service, from its Git repositories to a Deployment in a real API server. The functions work in
# $WORK, and require registry.sh, maven.sh, helm and kubectl:
#
#   create_repository NAME          creates git/NAME.git, and a clone named after NAME's last component
#   commit_and_push CLONE MESSAGE
#   create_charts                   the repository `charts`, with the basket's chart and another service's values
#   copy_basket CLONE               the Java application, with a failing test and linter findings
#   fix_basket CLONE                fixes both
#   simulate_cluster                does the work of Argo CD and a kubelet, until it is stopped

commit_and_push() { git -C "$1" add -A && git -C "$1" commit -qm "$2" && git -C "$1" push -q origin main 2>/dev/null; }
create_repository() { git init -q --bare "git/$1.git" && git clone -q "git/$1.git" "${1##*/}" 2>/dev/null; }

create_charts() {
  create_repository charts
  mkdir -p charts/shop/basket/templates charts/shop/other
  cat >charts/shop/basket/Chart.yaml <<'END'
apiVersion: v2
name: basket
version: 0.1.0
appVersion: "1.0.0"
END
  cat >charts/shop/basket/values.yaml <<END
# One line of this file changes with a release.
image:
  repository: $REGISTRY/shop/basket
  tag: "1.0.0"  # set by the pipeline
END
  cat >charts/shop/basket/templates/deployment.yaml <<'END'
apiVersion: apps/v1
kind: Deployment
metadata: {name: basket, namespace: shop}
spec:
  selector: {matchLabels: {app: basket}}
  template:
    metadata: {labels: {app: basket}}
    spec: {containers: [{name: basket, image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"}]}
END
  echo "image: {repository: $REGISTRY/shop/other, tag: 0.0.0}" >charts/shop/other/values.yaml
  commit_and_push charts "the charts"
}

copy_basket() {
  cp -r "$JAVA_APP/." "$1"
  printf 'FROM scratch\nCOPY target/basket-1.0.jar /app.jar\n' >"$1/Dockerfile"
  echo target >"$1/.gitignore"
}

fix_basket() {
  python3 - "$1/src" <<'END'
import pathlib, re, sys
test, main = (pathlib.Path(sys.argv[1], kind, "java/shop", name) for kind, name in (("test", "BasketTest.java"), ("main", "Basket.java")))
test.write_text(re.sub(r"\n    @Test\n    void neverWorks.*?\n    }\n", "", test.read_text(), flags=re.S))
text = main.read_text().replace("import java.util.Map;\n", "").replace('currency == new String("EUR")', '"EUR".equals(currency)')
main.write_text(re.sub(r"(if \(price < 0\)) (throw .*;)", r"\1 { \2 }", text))
END
}

# Applies the chart once it has a release, and reports each pod's image with the digest that the registry has.
simulate_cluster() {
  local pods pod image digest
  while sleep 1; do
    rm -rf synced && git clone -q --depth 1 "file://$WORK/git/charts.git" synced
    [ "$(helm show values synced/shop/basket | grep -cF 1.0.0)" = 1 ] || helm template synced/shop/basket | kubectl apply -f - >/dev/null
    pods=$(kubectl -n shop get pods --field-selector status.phase=Pending -o json | jq -r '.items[] | "\(.metadata.name) \(.spec.containers[0].image)"')
    [ -z "$pods" ] ||
      while read -r pod image <&3; do
        digest=${image#*@} image=${image%@*}
        [[ $digest == sha256:* ]] || digest=$(skopeo_do "$WORK" inspect --format '{{.Digest}}' "docker://$image")
        jq -nc --arg image "$image" --arg id "${image%:*}@$digest" --arg now "$(date -u +%FT%TZ)" '{status: {phase: "Running",
          conditions: [{type: "Ready", status: "True"}, {type: "ContainersReady", status: "True"}],
          containerStatuses: [{name: "basket", $image, imageID: $id, ready: true, started: true, restartCount: 0, state: {running: {startedAt: $now}}}]}}' |
          kubectl -n shop patch pod "$pod" --subresource status --type merge --patch-file /dev/stdin >/dev/null
      done 3<<<"$pods"
  done
}
