#!/bin/bash
# argo-app passes the conformance suite for mutating commands on a real API server. It also respects ownership, and
# handles applications that an earlier release created.
# Weight: 1
# Needs: need_kubernetes, need_argocd_crds, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane argocd
need_kubernetes || skip "Kubernetes is missing"
need_argocd_crds || skip "Argo CD's definitions are missing"
need etcd=etcd-server || skip "etcd is missing"
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
trap 'status=$?; [ -z "${JOB:-}" ] || end_job "$JOB"; control_plane_down "$WORK/api"; end_test $status' EXIT
cd "$WORK"
control_plane_up "$WORK/api" || fail "the control plane does not come up"
# Its garbage collector would delete applications whose ApplicationSet does not exist.
control_plane_kill "$WORK/api" kube-controller-manager
export KUBECONFIG=$WORK/api/super-admin.conf
kubectl create namespace argocd >/dev/null
kubectl apply --server-side -f "$ARGOCD_CRDS/application-crd.yaml" >/dev/null
within 30 kubectl get applications --namespace argocd

render() { argo-app render --repo https://git.lan/charts.git --path shop --dest-namespace shop --name "$@"; }
in_cluster() { argo-app "$1" --kubeconfig "$KUBECONFIG" "${@:2}"; }
live() { kubectl get --namespace argocd application "$1" --output "jsonpath=$2"; }

render early --cascade --annotation note=old | kubectl create --field-manager bareplane --filename - >/dev/null
kubectl annotate --namespace argocd application early others=stay >/dev/null
expect 0 in_cluster check <(render early --cascade --annotation note=old)
expect 1 in_cluster check <(render early)
expect 0 in_cluster apply --journal journal <(render early)
[ "$(live early '{.metadata.annotations.note}{.metadata.finalizers}{.metadata.annotations.others}')" = stay ] || fail "$(live early '{.metadata}')"
proved "fields set by an earlier release are removed when the file drops them, although no annotation lists them"

expect 0 in_cluster apply --journal journal <(render cascading --cascade)
expect 0 in_cluster undo --journal journal
assert_stderr 'without its resources'
# If the finalizer were kept, the application would remain until Argo CD deleted its resources.
expect 1 live cascading '{.metadata}'
proved "undo removes an application, and leaves its resources"

expect 0 in_cluster apply --journal journal <(render one --owner web && echo --- && render two --owner web)
expect 1 in_cluster apply --journal journal <(render one --owner data --revision other)
assert_records '.[0].current == "it belongs to the file with the owner web"'
expect 1 in_cluster apply --journal journal <(render one --owner web)
assert_records 'map([.check, .target]) == [["left-over", "argocd/two"]]'
[ "$(live two '{.metadata.name}')" = two ] || fail "it was deleted"
render clash >prod.yaml
sed 's/namespace: shop/namespace: test/' prod.yaml >test.yaml
expect 0 in_cluster apply --journal journal prod.yaml
expect 1 in_cluster apply --journal journal test.yaml
assert_records '.[0].current == "it belongs to the file prod.yaml"'
cp test.yaml prod.yaml
expect 0 in_cluster apply --journal journal ./prod.yaml
proved "another file's application is refused, and one that its file has dropped is reported"

expect 0 in_cluster apply --journal journal <(render going --cascade)
kubectl delete --namespace argocd application going --wait=false >/dev/null
expect 1 in_cluster check <(render going --cascade)
assert_records '.[0].current == "it is being deleted"'
proved "an application that is being deleted does not pass"

port=$(free_port)
job kubectl proxy --port "$port" >/dev/null
within 20 is_listening "$port"
KUBE_PROXY=http://127.0.0.1:$port conformance argo-app
