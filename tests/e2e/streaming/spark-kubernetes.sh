#!/bin/bash
# spark-render's manifest before a real API server: it takes all of it, the driver may do what Spark needs, and names of the document stay names.
# Weight: 0.75
# Needs: need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane
need_kubernetes || skip "Kubernetes is missing"
requires etcd
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; control_plane_down "$WORK"; end_test $status' EXIT
cd "$WORK"

# The server alone: nothing has to run.
port=$((28000 + RANDOM % 400 * 4))
control_plane_files "$WORK" "$port"
control_plane_etcd "$WORK" "$port"
control_plane_api "$WORK" "$port"
# Names and values that are code to somebody: YAML, Python, a shell, Kubernetes itself.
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
# What violates its profile is a warning, and a field nobody knows an error.
kube label namespace default pod-security.kubernetes.io/warn=restricted >/dev/null
take() { # take FILE…: the server takes it, without a warning
  kube apply --validate=strict "$@" -o json >"$OUT" 2>"$ERR" || fail "the server refuses it"
  [ ! -s "$ERR" ] || fail "the server warns: $(cat "$ERR")"
}
same() { # same FILTER TEXT
  [ "$(jq -r "$1" "$OUT")" = "$2" ] || fail "$1 is $(jq -r "$1" "$OUT")"
}
for flags in "" --once; do
  for document in shop.yaml file.yaml; do
    # shellcheck disable=SC2086 # none or one word
    render $document --file kubernetes --checkpoint 's3a://b/$(POD) "#' $flags >manifest.yaml
    take --dry-run=server -f manifest.yaml
    same '[.items[].kind] | join(" ")' "ServiceAccount Role RoleBinding Service ConfigMap $([ -z "$flags" ] && echo Deployment || echo Job)"
    same '.items[4].data["job.py"]' "$(render $document --file job)"
    same '.items[5].spec.template.spec.containers[0].args | .[index("--checkpoint") + 1]' 's3a://b/$$(POD) "#'
  done
done
same '.items[5].spec.template.spec.containers[0].volumeMounts[1].mountPath' '/run/kafka/$(id) " opts'
proved "the API server takes Deployment and Job, with secrets from variables and files, and the job is the same bytes"

render shop.yaml --file kubernetes >manifest.yaml
take -f manifest.yaml
may() { kube auth can-i "$@" --as=system:serviceaccount:default:shop-minutes >/dev/null 2>&1; }
for what in pods services configmaps persistentvolumeclaims; do
  for verb in create get list watch delete deletecollection; do may $verb $what || fail "the driver may not $verb $what"; done
done
! may get secrets || fail "the driver may read secrets"
! may create pods -n kube-system || fail "the driver may do so elsewhere"
proved "the driver may do what Spark does there, and no more"
