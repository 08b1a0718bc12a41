#!/bin/bash
# pull-policy and k8s-label read and refuse the same YAML as kubectl, and report the templates that they leave out.
# Weight: 0.25
# Needs: need_kubernetes
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane
need_kubernetes || skip "Kubernetes is missing"
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
cd "$WORK"

# pod LINES: prints a pod whose container ends with these lines, in printf's escapes.
pod() { printf 'apiVersion: v1\nkind: Pod\nmetadata:\n  name: api\nspec:\n  containers:\n    - name: api\n      image: shop/api:1.4\n%b\n' "$1"; }
as_kubectl_reads() { kubectl annotate --local --filename "$1" read=yes --output json; }

while read -r -u 3 lines; do
  pod "      $lines" >pod.yaml
  as_kubectl_reads pod.yaml | jq -S '.metadata.labels.team = "shop" | .spec.containers[0].imagePullPolicy = "Always"' >expected
  expect 0 pull-policy apply --policy Always pod.yaml
  expect 0 k8s-label apply --set team=shop pod.yaml
  as_kubectl_reads pod.yaml | jq -S . | diff expected - || fail "kubectl reads something else after the edit of: $lines"
done 3<<'END'
args: [\n        "--port", "8080"\n      ]
args: [\n\t-f, -,\nlast\n]#end
resources: {\n    limits: {cpu: 1}\n    }
workingDir: "/a\nb"
workingDir:\tapp
imagePullPolicy: Always\n      <<: {imagePullPolicy: Never}
END
proved "after an edit of loosely written YAML, kubectl reads the same pod with the new values"

# merge_chain LENGTH: prints a pod with mappings that each merge the one before.
merge_chain() { pod 'a0: &a0 {b: c}' && seq "$1" | awk '{ printf "a%d: &a%d {<<: *a%d}\n", $1, $1, $1 - 1 }'; }
merge_chain 200 >short.yaml
merge_chain 30000 >long.yaml
expect 0 as_kubectl_reads short.yaml
expect 0 pull-policy check short.yaml
expect 1 as_kubectl_reads long.yaml
assert_stderr "excessive aliasing"
for command in pull-policy k8s-label; do
  expect 2 "$command" check long.yaml
  assert_stderr "nested too deeply"
done
proved "aliases have a limit where kubectl has one"

for template in '{{- include "common.deployment" . }}' '{{ include "common.deployment" . }}' 'apiVersion: {{ .Values.api }}\nkind: Job'; do
  pod '' >pod.yaml
  printf '%b\n' "$template" >template.yaml
  expect 1 pull-policy apply --policy Always pod.yaml template.yaml
  assert_stderr "a template cannot be edited"
  expect 1 k8s-label apply --set team=shop pod.yaml template.yaml
  assert_stderr "a template cannot be edited"
  [ "$(grep -c 'Always\|team: shop' pod.yaml)" = 2 ] || fail "the template kept the pod from being edited"
done
proved "a template that is left out gives status 1, and the other files are edited"
