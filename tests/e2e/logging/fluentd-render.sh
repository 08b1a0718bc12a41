#!/bin/bash
# A real API server accepts every field of fluentd-render's manifests, each node gets a pod, and the DaemonSet's
# commands ship a pod's log to a stand-in for Elasticsearch.
# Weight: 0.75
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
can_namespace || skip "the node's directories need a mount namespace"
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
# With strict validation, an unknown field is an error.
for engine in bareplane fluentd fluent-bit; do
  for options in "" "--secret-name elasticsearch --ca-file $API_DIR/pki/ca.crt" "--namespace kube-system"; do
    # shellcheck disable=SC2086 # split into separate options
    render --engine $engine $options >manifests.yaml
    expect 0 kubectl apply --server-side --validate=strict --dry-run=server --filename manifests.yaml
    [ ! -s "$ERR" ] || fail "$engine $options: $(head -1 "$ERR")"
  done
done
proved "a real API server accepts the manifests of each engine without warnings"

render --engine bareplane --journal logs-node-default >manifests.yaml
kubectl apply --server-side --validate=strict --filename manifests.yaml >/dev/null
expect 0 kubectl diff --server-side --filename manifests.yaml
each_node_has_pod() { [ "$(kubectl get pods --namespace logging --output json | jq -c '[.items[].spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].values[0]] | sort')" = '["cp1","w1"]' ]; }
within 30 each_node_has_pod
can_i() { kubectl auth can-i "$@" --as system:serviceaccount:logging:node-logs --all-namespaces; }
for verb in get list watch; do
  for resource in pods namespaces; do can_i "$verb" "$resource" >/dev/null || fail "it may not $verb $resource"; done
done
! can_i get secrets >/dev/null || fail "it may read secrets"
proved "every node gets a pod, including control planes; the pod may read pods and namespaces, but not secrets"

# Run the first container as the kubelet would, on a node with one pod that has written a log.
workload Deployment default web 1 '{"app":"web"}'
web_log_dir() { kubectl get pods --selector app=web --output json | jq -re '.items[0].metadata | "\(.namespace)_\(.name)_\(.uid)"'; }
within 30 web_log_dir >/dev/null
mark_pods_running app=web
NODE_NAME=$(kubectl get pods --selector app=web --output json | jq -r '.items[0].spec.nodeName')
mkdir -p log/pods/"$(web_log_dir)"/c state account
for n in $(seq 500); do echo "2026-01-31T12:00:00.${n}Z stdout F line $n"; done >"log/pods/$(web_log_dir)/c/0.log"
cp "$API_DIR/pki/ca.crt" account/
kubectl create token node-logs --namespace logging >account/token
kubectl get daemonset node-logs --namespace logging --output json >set.json
export WORK NODE_NAME
jq -r '.spec.template.spec.containers[0].command[] | gsub("\\$\\(NODE_NAME\\)"; env.NODE_NAME) | gsub("/state"; env.WORK + "/state") | @base64' set.json >words.base64
# shellcheck disable=SC2016 # expanded by the inner shell
run_container() {
  export KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=$API_PORT
  exec unshare --mount --propagation private "$BASH" -c '
    mount --bind log /var/log && mount -o remount,ro,bind /var/log &&
      mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io && cp -r account /run/secrets/kubernetes.io/serviceaccount &&
      mapfile -t words < <(while read -r word; do base64 -d <<<"$word"; echo; done <words.base64) && exec "${words[@]}"'
}
run_container 2>"$ERR" &
shipper=$!
has_all_lines() { [ "$(curl -fsS "http://127.0.0.1:$port/" | jq .count)" = 500 ]; }
within 60 has_all_lines
kill "$shipper"
wait "$shipper" || fail "status $?"
[ ! -s "$ERR" ] || fail "unexpected stderr: $(head -1 "$ERR")"
proved "the DaemonSet's commands ship 500 lines of a pod to the server"
