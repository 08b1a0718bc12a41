#!/bin/bash
# k8s-label and pull-policy pass the conformance suite for mutating commands, and leave files usable by SOPS and Helm.
# Weight: 0.75
# Needs: need_registry, need_forge HELM kubernetes-helm, need_forge SOPS go-sops age
. "$(dirname "$0")/../lib.sh"
uses oracles registry
need_forge HELM kubernetes-helm || skip "helm is missing"
need_forge SOPS go-sops age || skip "sops is missing"
requires docker-registry skopeo
PATH=$BAREPLANE_BIN:$HELM/bin:$SOPS/bin:$PATH
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
registry_plain "$WORK"
export REGISTRY=$PLAIN_REGISTRY
head -c 1024 /dev/zero >layer
. "$ROOT/tests/e2e/image.sh"
LAYER=$(blob layer)
for name in worker api; do
  image "$name" none
  skopeo_do "$WORK" copy -q --all --dest-tls-verify=false oci:layout "docker://$REGISTRY/shop/$name:1.4"
done
digest=sha256:$(skopeo_do "$WORK" inspect --raw --tls-verify=false "docker://$REGISTRY/shop/api:1.4" | sha256sum | cut -c1-64)

conformance k8s-label pull-policy

export SOPS_AGE_KEY_FILE=$WORK/age.key SOPS_DISABLE_VERSION_CHECK=1
age-keygen -o age.key 2>/dev/null
mkdir deploy
printf 'apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: "a:1", args: [secret]}]}\n' >deploy/plain.yaml
encrypt() { sops encrypt --age "$(age-keygen -y age.key)" "${@:2}" deploy/plain.yaml >"deploy/$1"; }
encrypt whole.yaml
encrypt part.yaml --encrypted-regex '^args$'
encrypt part.json --encrypted-regex '^args$' --output-type json
expect 1 k8s-label apply --set team=shop deploy
assert_records 'map(select(.check == "refused").file) == ["deploy/part.json", "deploy/part.yaml", "deploy/whole.yaml"]'
expect 1 pull-policy apply --policy Always deploy
assert_records 'map(select(.check == "refused").file) == ["deploy/part.json", "deploy/part.yaml"]'
for file in whole.yaml part.yaml part.json; do expect 0 sops decrypt "deploy/$file"; done
{ grep -q 'team: shop' deploy/plain.yaml && grep -q Always deploy/plain.yaml; } || fail "the plain file is not edited"
proved "both commands report and skip encrypted files, which SOPS still decrypts, and edit the plain file"

# pin STATUS KEY LABEL SUFFIX: writes a chart and pins its image, expecting exit STATUS. KEY is an extra entry next to
# the tag in values.yaml, LABEL the template of the version label, and SUFFIX the template text after the tag.
pin() {
  mkdir -p chart/templates
  printf 'apiVersion: v2\nname: api\nversion: 1.0.0\n' >chart/Chart.yaml
  printf 'api:\n  image: {repository: "%s/shop/api", tag: "1.4", %s}\n' "$REGISTRY" "$2" >chart/values.yaml
  cat >chart/templates/pod.yaml <<END
{{- with .Values.api.image }}
apiVersion: v1
kind: Pod
metadata: {name: api, labels: {version: {{ $3 | quote }} }}
spec:
  containers:
    - name: api
      image: {{ .repository }}:{{ .tag }}$4
{{- end }}
END
  expect "$1" pull-policy apply --pin --plain-http "$REGISTRY" chart/values.yaml
  helm template api chart >rendered
  expect 0 k8s-label check --require version rendered
  expect "$1" pull-policy check --require-digest chart/values.yaml
  expect "$1" pull-policy check --require-digest rendered
}
assert_rendered_suffix() { grep -qx "      image: $REGISTRY/shop/api:1.4$1" rendered || fail "Helm renders $(grep image: rendered)"; }
pin 0 'sha: ""' .tag '{{ if .sha }}@sha256:{{ .sha }}{{ end }}'
assert_rendered_suffix "@$digest"
pin 0 'sha: ""' .tag '{{ if .sha }}@{{ .sha }}{{ end }}'
assert_rendered_suffix "@$digest"
existing_sha=$(printf '7c%.0s' {1..32})
pin 0 "sha: $existing_sha" .tag '@sha256:{{ .sha }}'
assert_rendered_suffix "@sha256:$existing_sha"
pin 0 '' '"fixed"' ''
assert_rendered_suffix "@$digest"
pin 1 'checksum: ""' '"fixed"' '{{ with .checksum }}@{{ . }}{{ end }}'
assert_rendered_suffix ""
pin 1 '' .tag ''
assert_rendered_suffix ""
proved "Helm renders one digest and valid labels, whichever key the chart has and wherever it uses the tag"
