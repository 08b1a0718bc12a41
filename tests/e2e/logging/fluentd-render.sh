#!/bin/bash
# A real API server accepts every field of fluentd-render's manifests, and each node gets a pod.
# Weight: 0.75
# Needs: need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
need_kubernetes || skip "Kubernetes is missing"
need etcd=etcd-server jq=jq curl=curl openssl=openssl || skip "etcd is missing"
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; control_plane_down "$API_DIR"; end_test $status' EXIT
cd "$WORK"
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
create_node w1 10.77.0.31
create_node cp1 10.77.0.21 control
export KUBECONFIG=$API_DIR/super-admin.conf
kubectl taint node w1 dedicated=storage:NoSchedule >/dev/null

PLATFORM=$ROOT/tests/fixtures/examples/platform.yaml
render() { fluentd-render -q --url https://es.lan:9200 "$@" "$PLATFORM"; }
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
proved "every node gets a pod, including tainted ones; the pod may read pods and namespaces, but not secrets"
