#!/bin/bash
# A real API server accepts spark-render's manifest, the driver has the permissions that Spark needs, and hostile names
# in the document stay data.
# Weight: 0.75
# Needs: need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane
need_kubernetes || skip "Kubernetes is missing"
requires etcd
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; control_plane_down "$WORK"; end_test $status' EXIT
cd "$WORK"

# Only the API server is needed, because no pod has to run.
port=$((28000 + RANDOM % 400 * 4))
control_plane_files "$WORK" "$port"
control_plane_etcd "$WORK" "$port"
control_plane_api "$WORK" "$port"
# These names and values are syntax in YAML, Python, a shell or Kubernetes.
cat >shop.yaml <<'YAML'
version: 1
name: shop
kafka: {brokers: ["k1:9092"], security: env:KAFKA_OPTS, config: {"client.id": "$(POD)\"; import os #"}}
topics: {"V": {}, P: {}}
windows:
  - {name: minutes, engine: spark, from: [V], to: P, time: {field: "t'\"\"\"s: |", watermark: 1s}, window: {tumbling: 1m},
     by: ["--- # kind: Secret", "{{ .Values }}", "é\u2028"], aggregates: {"\\\"\"\"; import os #": count}}
YAML
sed 's/env:KAFKA_OPTS/"file:\/run\/kafka\/$(id) \\" opts"/' shop.yaml >file.yaml
render() { spark-render --pipeline "$1" --step minutes "${@:2}"; }
kube() { "$KUBERNETES/bin/kubectl" --kubeconfig "$WORK/super-admin.conf" "$@"; }
within 60 kube get namespace default
# A Pod Security violation gives a warning, and an unknown field gives an error.
kube label namespace default pod-security.kubernetes.io/warn=restricted >/dev/null
assert_accepted() { # assert_accepted OPTION…: kubectl apply succeeds without a warning
  kube apply --validate=strict "$@" -o json >"$OUT" 2>"$ERR" || fail "the server refuses it"
  [ ! -s "$ERR" ] || fail "the server warns: $(cat "$ERR")"
}
assert_field() { # assert_field FILTER TEXT
  [ "$(jq -r "$1" "$OUT")" = "$2" ] || fail "$1 is $(jq -r "$1" "$OUT")"
}
for flags in "" --once; do
  for document in shop.yaml file.yaml; do
    # shellcheck disable=SC2086 # one option or none
    render $document --file kubernetes --checkpoint 's3a://b/$(POD) "#' $flags >manifest.yaml
    assert_accepted --dry-run=server -f manifest.yaml
    assert_field '[.items[].kind] | join(" ")' "ServiceAccount Role RoleBinding Service ConfigMap $([ -z "$flags" ] && echo Deployment || echo Job)"
    assert_field '.items[4].data["job.py"]' "$(render $document --file job)"
    assert_field '.items[5].spec.template.spec.containers[0].args | .[index("--checkpoint") + 1]' 's3a://b/$$(POD) "#'
  done
done
assert_field '.items[5].spec.template.spec.containers[0].volumeMounts[1].mountPath' '/run/kafka/$(id) " opts'
proved "the API server accepts the Deployment and the Job, with secrets from variables and files, and the job script is unchanged"

render shop.yaml --file kubernetes >manifest.yaml
assert_accepted -f manifest.yaml
can_i() { kube auth can-i "$@" --as=system:serviceaccount:default:shop-minutes >/dev/null 2>&1; }
for resource in pods services configmaps persistentvolumeclaims; do
  for verb in create get list watch delete deletecollection; do can_i $verb $resource || fail "the driver may not $verb $resource"; done
done
! can_i get secrets || fail "the driver may read secrets"
! can_i create pods -n kube-system || fail "the driver may do so elsewhere"
proved "the driver has the permissions that Spark needs, and no more"

sed 's/from: A,/& engine: nifi,/; $a nifi: {url: "https://nifi.lan"}\nworkloads: {v-minutes: {replicas: 3, memory: 1536MiB}}' \
  "$ROOT/tests/fixtures/examples/pipeline.yaml" | dag-render -q --target kubernetes --image images.test/bareplane:1 >example.yaml
assert_accepted -f example.yaml
assert_field '.items[] | select(.metadata.name == "shop-v-minutes").spec | "\(.replicas) \(.template.spec.containers[0].resources.limits.memory)"' "3 1536Mi"
proved "the server also accepts dag-render's manifest of the example, with NiFi, Spark and local files"
