#!/bin/bash
# pull-policy and k8s-label agree with a real API server on default pull policies and invalid labels. Edits of real
# manifests and charts change only the intended lines, and Helm renders the result.
# Weight: 0.75
# Needs: need_registry, need_forge HELM kubernetes-helm, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects registry
need_kubernetes || skip "Kubernetes is missing"
need etcd=etcd-server jq=jq curl=curl openssl=openssl || skip "etcd is missing"
need_forge HELM kubernetes-helm || skip "helm is missing"
requires docker-registry skopeo
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$HELM/bin:$PATH
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; control_plane_down "$API_DIR"; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
mkdir -m 0700 "$API_DIR"
control_plane_files "$API_DIR" "$API_PORT"
control_plane_etcd "$API_DIR" "$API_PORT"
control_plane_api "$API_DIR" "$API_PORT"

# Real manifests and values files, plus copies with a byte order mark and CRLF line endings.
mkdir before windows
cp "$ROOT"/tests/fixtures/examples/{shop,values,calico,canal}.yaml before
if is_supplied BAREPLANE_CORPUS public-manifests; then
  cp "$BAREPLANE_CORPUS"/values/*.yaml before
  for file in "$BAREPLANE_CORPUS"/calico/*/calico.yaml; do cp "$file" "before/$(basename "$(dirname "$file")").yaml"; done
fi
for file in before/{shop,values,calico}.yaml; do { printf '\xef\xbb\xbf' && sed 's/$/\r/' "$file"; } >"windows/${file##*/}"; done
# assert_policy_applied DIR POLICY: apply sets POLICY in a copy of DIR, and a second apply changes nothing.
assert_policy_applied() {
  rm -rf after && cp -r "$1" after
  expect 0 pull-policy apply --policy "$2" after
  python3 "$ROOT/tests/oracles/check_pull_policies.py" "$2" "$1" after || fail "an edit did more or less than it should"
  expect 0 pull-policy apply --policy "$2" after
  assert_records 'length == 0'
}
assert_policy_applied before Always
assert_policy_applied windows IfNotPresent
proved "in real manifests and values files only the pull policies change, one line each"

mkdir -p chart/templates
printf 'apiVersion: v2\nname: shop\nversion: 1.0.0\n' >chart/Chart.yaml
printf 'image:\n  repository: registry.lan/shop/api\n  tag: "1.4"   # runs\n  pullPolicy: IfNotPresent\n' >chart/values.yaml
cat >chart/templates/pod.yaml <<'END'
{{- with .Values.image }}
apiVersion: v1
kind: Pod
metadata: {name: api}
spec: {containers: [{name: api, image: "{{ .repository }}:{{ .tag }}", imagePullPolicy: {{ .pullPolicy }}}]}
{{- end }}
END
helm template shop chart >old
expect 1 pull-policy check chart
assert_records 'map(select(.check == "read")) | length == 1 and .[0].status == "unknown" and (.[0].file | endswith("pod.yaml"))'
expect 1 pull-policy apply --policy Always chart
assert_stderr 'pod.yaml line 1: a template'
helm template shop chart >new
diff old new >difference && fail "Helm renders the same"
[ "$(grep -c '^>' difference)" = 1 ] || fail "Helm renders more than another policy: $(cat difference)"
expect 0 pull-policy check --policy Always new
# Helm is the oracle for how an unquoted tag is rendered.
for tag in 1.20 1.2 20240101 123456 012 1e5 0812 1234e5 1.10.0 2024-01-01 0x1F; do
  printf 'image:\n  repository: a\n  tag: %s\n  pullPolicy: Always\n' "$tag" >tag.yaml
  rendered_tag=$(helm template shop chart -f tag.yaml | sed -n 's/.*image: "a:\([^"]*\)".*/\1/p')
  predicted_tag=$(pull-policy check tag.yaml | sed -n 's/.*templates make \([^ ]*\) of it.*/\1/p' || true)
  [ "${predicted_tag:-$tag}" = "$rendered_tag" ] || fail "Helm renders the tag $tag as $rendered_tag, not ${predicted_tag:-$tag}"
done
proved "only the policy changes in Helm's output; templates and tags that YAML reads as numbers are reported"

# The tag has two platforms, so the pin must be the digest of the image index.
registry_plain "$WORK"
head -c 1024 /dev/zero >layer
. "$ROOT/tests/e2e/image.sh"
LAYER=$(blob layer)
image one two
skopeo_do "$WORK" copy -q --all --dest-tls-verify=false oci:layout "docker://$PLAIN_REGISTRY/shop/api:1.4"
skopeo_do "$WORK" inspect --raw --tls-verify=false "docker://$PLAIN_REGISTRY/shop/api:1.4" >index
[ "$(jq '.manifests | length' index)" = 2 ] || fail "not two platforms"
index=sha256:$(sha256sum index | cut -c1-64)
printf 'apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec:\n  containers:\n  - name: a\n    image: %s/shop/api:1.4 # ours\n' "$PLAIN_REGISTRY" >pin.yaml
printf 'image: {registry: "%s", repository: shop/api, tag: "1.4", digest: ""}\n' "$PLAIN_REGISTRY" >pin-values.yaml
expect 1 pull-policy check --require-digest pin.yaml pin-values.yaml
expect 0 pull-policy apply --pin --plain-http "$PLAIN_REGISTRY" pin.yaml pin-values.yaml
grep -qx "    image: $PLAIN_REGISTRY/shop/api:1.4@$index # ours" pin.yaml || fail "not the digest of both platforms: $(cat pin.yaml)"
grep -q "tag: \"1.4\", digest: \"$index\"" pin-values.yaml || fail "not pinned: $(cat pin-values.yaml)"
expect 0 pull-policy check --require-digest pin.yaml pin-values.yaml
cp pin-values.yaml gone.yaml && sed -i 's/tag: "1.4", digest: "[^"]*"/tag: "9", digest: ""/' gone.yaml
sed "s/@.* # ours//" pin.yaml >again.yaml && cp again.yaml kept.yaml
expect 2 pull-policy apply --pin --plain-http "$PLAIN_REGISTRY" again.yaml gone.yaml
assert_stderr 'there is no such image'
cmp -s again.yaml kept.yaml || fail "a file was changed although the apply failed"
proved "a pin is the digest of the image index, and either all files are pinned or none"

within 60 control_plane_get "$API_DIR" "$API_PORT" /readyz
api_certificate
export KUBECONFIG=$API_DIR/super-admin.conf
has_namespace() { kubectl get namespace default; }
within 30 has_namespace >/dev/null
kubectl create serviceaccount default >/dev/null

# Every form of image reference, in every workload kind.
digest=sha256:$(printf 'a%.0s' {1..64})
python3 - "$digest" >kinds.json <<'END'
import json, sys
digest = sys.argv[1]
names = ["nginx", "nginx:latest", "nginx:1.27", "r.lan:5000/nginx", "r.lan:5000/nginx:1", "r.lan/a/b:latest", f"nginx@{digest}",
         f"nginx:latest@{digest}", f"nginx:1@{digest}", "Nginx", "Nginx:latest", "localhost/nginx", "nginx:latest-1", "a:b:c", "nginx@latest"]
containers = [{"name": f"c{number}", "image": name} for number, name in enumerate(names)]
containers.append({"name": "never", "image": "nginx", "imagePullPolicy": "Never"})
pod = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": containers, "initContainers": [{"name": "i", "image": "nginx"}]}}
once = {**pod, "spec": {**pod["spec"], "restartPolicy": "Never"}}
selector = {"matchLabels": {"app": "a"}}
kinds = [("v1", "Pod", pod), ("v1", "PodTemplate", {"template": pod}), ("v1", "ReplicationController", {"spec": {"selector": {"app": "a"}, "template": pod}}),
         *(("apps/v1", kind, {"spec": {"selector": selector, "template": pod}}) for kind in ("Deployment", "ReplicaSet", "DaemonSet")),
         ("apps/v1", "StatefulSet", {"spec": {"selector": selector, "serviceName": "a", "template": pod}}),
         ("batch/v1", "Job", {"spec": {"template": once}}), ("batch/v1", "CronJob", {"spec": {"schedule": "@daily", "jobTemplate": {"spec": {"template": once}}}})]
items = [{"apiVersion": version, "kind": kind, **rest, "metadata": {**rest.get("metadata", {}), "name": "a"}} for version, kind, rest in kinds]
json.dump({"apiVersion": "v1", "kind": "List", "items": items}, sys.stdout)
END
kubectl create --dry-run=server --output json --filename kinds.json >filled.json
policies() { jq -c '(.items // [.])[] | .kind as $kind | [.. | objects | select(has("initContainers")) | (.initContainers + .containers)[] | .imagePullPolicy] | [$kind, .]' "$1"; }
policies filled.json | sort >expected
pull-policy get kinds.json | jq -sc 'group_by(.object)[] | [(.[0].object | split(" ")[0]), map(.pull_policy)]' | sort >actual
diff expected actual || fail "the API server defaults to other policies"
[ "$(wc -l <actual)" = 9 ] || fail "a kind is missing"
proved "the API server defaults to the same policies, for each kind"

# Random label keys and values. Set SEED to reproduce a run.
SEED=${SEED:-$RANDOM}
echo "SEED=$SEED"
python3 - "$SEED" >objects <<'END'
import json, random, sys
rng = random.Random(int(sys.argv[1]))
parts = ["a", "b", "c", "1", "9", "Z", "-", "_", ".", "+", "/", "x" * 31, "x" * 32]
texts = ["".join(rng.choice(parts) for _ in range(rng.choice([1, 1, 2, 3, 4]))) for _ in range(20)]
labels = [label for text in texts for label in ({"key": text}, {text: "value"}, {f"{text}/name": "value"})]
for number, label in enumerate(labels):
    print(json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"c{number}", "labels": label}}))
END
while IFS= read -r object; do
  api POST '/api/v1/namespaces/default/configmaps?dryRun=All' "$object" >/dev/null 2>&1 || jq -r '"ConfigMap \(.metadata.name)"' <<<"$object"
done <objects >expected
sed 's/^/---\n/' objects | k8s-label check --require none - | jq -r 'select(.check == "label-value").target' >actual || true
diff expected actual >wrong || fail "SEED=$SEED: the API server refuses others: $(head -3 wrong)"
{ [ "$(wc -l <actual)" -gt 5 ] && [ "$(wc -l <actual)" -lt 55 ]; } || fail "the labels are nearly all valid or nearly all invalid"
for text in 1.4 1.4.2 1_000 0x1F on y null 2024-01-01 12e4567 .5; do
  printf 'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  labels:\n    version: %s\n' "$text" >typed.yaml
  server_rejects=0 tool_rejects=0
  kubectl create --dry-run=server --filename typed.yaml >/dev/null 2>&1 || server_rejects=1
  k8s-label check --require name typed.yaml >"$OUT" || true
  ! grep -q label-value "$OUT" || tool_rejects=1
  [ $server_rejects = $tool_rejects ] || echo "$text: $server_rejects, $tool_rejects"
done >wrong
[ ! -s wrong ] || fail "unquoted value, API server, k8s-label: $(cat wrong)"
proved "the API server rejects the same $(wc -l <actual) of 60 labels, and the same unquoted values"

# Existing workloads accept the edited manifest, because no immutable field was changed.
cat >runs.yaml <<'END'
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: default}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata:
      labels: {app: db}
    spec: {containers: [{name: db, image: "db:1"}]}
  volumeClaimTemplates:
    - metadata: {name: data, labels: {app: db}}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: once, namespace: default}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: "a:1"}]}}}
END
kubectl apply --filename runs.yaml >/dev/null
expect 1 k8s-label apply --template --set app.kubernetes.io/version=1.5 --set app=shop runs.yaml
assert_stderr "a Job's pods cannot be changed"
assert_stderr 'StatefulSet default/db selects the current app=db'
assert_stderr 'restarts the pods of: StatefulSet default/db'
expect 0 kubectl apply --dry-run=server --filename runs.yaml
expect 0 kubectl apply --filename runs.yaml
[ "$(kubectl get statefulset db --output jsonpath='{.spec.template.metadata.labels}')" = '{"app":"db","app.kubernetes.io/version":"1.5"}' ] || fail "the pod template has the wrong labels"
proved "existing workloads accept the new labels"
