#!/bin/bash
# What fluentd-render prints, given to a real API server: it takes every field, nodes get their pods, and our own shipper's commands bring each line there.
# Weight: 0.75
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
can_namespace || skip "a node's folders need mounts of their own"
need_kubernetes || skip "Kubernetes is missing"
need etcd=etcd-server jq=jq curl=curl openssl=openssl || skip "etcd is missing"
requires python3
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
API_DIR=$WORK/api API_PORT=26443
sink=""
trap 'status=$?; [ -z "$sink" ] || kill "$sink" 2>/dev/null || true; control_plane_down "$API_DIR"; end_test $status' EXIT
cd "$WORK"
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
create_node w1 10.77.0.31
create_node cp1 10.77.0.21 control
export KUBECONFIG=$API_DIR/super-admin.conf
port=$(free_port)
python3 "$ROOT/tests/oracles/bulk_sink.py" "$port" &
sink=$!
within 20 is_listening "$port"

PLATFORM=$ROOT/tests/fixtures/examples/platform.yaml
render() { fluentd-render --url "http://127.0.0.1:$port" "$@" "$PLATFORM"; }
kubectl create namespace logging >/dev/null
# Strictly: a field that the server does not know is an error.
for engine in bareplane fluentd fluent-bit; do
  for words in "" "--secret-name elasticsearch --ca-file $API_DIR/pki/ca.crt" "--namespace kube-system"; do
    # shellcheck disable=SC2086 # a word each
    render --engine $engine $words >manifests.yaml
    expect 0 kubectl apply --server-side --validate=strict --dry-run=server --filename manifests.yaml
    [ ! -s "$ERR" ] || fail "$engine $words: $(head -1 "$ERR")"
  done
done
proved "a real API server takes every field, for each engine, and warns of none"

render --engine bareplane --journal logs-node-default >manifests.yaml
kubectl apply --server-side --validate=strict --filename manifests.yaml >/dev/null
expect 0 kubectl diff --server-side --filename manifests.yaml
pods() { [ "$(kubectl get pods --namespace logging --output json | jq -c '[.items[].spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].values[0]] | sort')" = '["cp1","w1"]' ]; }
within 30 pods
may() { kubectl auth can-i "$@" --as system:serviceaccount:logging:node-logs --all-namespaces; }
for verb in get list watch; do
  for what in pods namespaces; do may "$verb" "$what" >/dev/null || fail "it may not $verb $what"; done
done
! may get secrets >/dev/null || fail "it may read secrets"
proved "every node gets a pod, control planes too; it may read pods and namespaces, and no secrets"

# What the kubelet would do with the first container, for a pod that has logged.
workload Deployment default web 1 '{"app":"web"}'
web() { kubectl get pods --selector app=web --output json | jq -re '.items[0].metadata | "\(.namespace)_\(.name)_\(.uid)"'; }
within 30 web >/dev/null
mark_pods_running app=web
NODE_NAME=$(kubectl get pods --selector app=web --output json | jq -r '.items[0].spec.nodeName')
mkdir -p log/pods/"$(web)"/c state account
for n in $(seq 500); do echo "2026-01-31T12:00:00.${n}Z stdout F line $n"; done >"log/pods/$(web)/c/0.log"
cp "$API_DIR/pki/ca.crt" account/
kubectl create token node-logs --namespace logging >account/token
kubectl get daemonset node-logs --namespace logging --output json >set.json
export WORK NODE_NAME
jq -r '.spec.template.spec.containers[0].command[] | gsub("\\$\\(NODE_NAME\\)"; env.NODE_NAME) | gsub("/state"; env.WORK + "/state") | @base64' set.json >words.base64
# shellcheck disable=SC2016 # for the shell there
contained() {
  export KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=$API_PORT
  exec unshare --mount --propagation private "$BASH" -c '
    mount --bind log /var/log && mount -o remount,ro,bind /var/log &&
      mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io && cp -r account /run/secrets/kubernetes.io/serviceaccount &&
      mapfile -t words < <(while read -r word; do base64 -d <<<"$word"; echo; done <words.base64) && exec "${words[@]}"'
}
contained 2>"$ERR" &
shipper=$!
came() { [ "$(curl -fsS "http://127.0.0.1:$port/" | jq .count)" = 500 ]; }
within 60 came
kill "$shipper"
wait "$shipper" || fail "status $?"
[ ! -s "$ERR" ] || fail "it complains: $(head -1 "$ERR")"
proved "the commands of the DaemonSet bring 500 lines of a pod to the server"
