#!/bin/bash
# argo-app and argo-wait beside a real API server with Argo CD's own definitions: the test says what Argo CD's controller would.
# Weight: 0.5
# Needs: need_kubernetes, need_argocd_crds, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects argocd
need_kubernetes || skip "Kubernetes is missing"
need_argocd_crds || skip "Argo CD's definitions are missing"
need etcd=etcd-server jq=jq curl=curl openssl=openssl || skip "etcd is missing"
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; control_plane_down "$API_DIR"; end_test $status' EXIT
cd "$WORK"
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
export KUBECONFIG=$API_DIR/super-admin.conf
kubectl create namespace argocd >/dev/null

render() { argo-app render --name shop --repo https://git.lan/charts.git --dest-namespace shop "$@"; }
in_cluster() { argo-app "$1" --kubeconfig "$KUBECONFIG" "${@:2}"; }
render --path shop --values values-prod.yaml >shop.yaml
expect 2 in_cluster plan shop.yaml
assert_stderr 'Argo CD is not installed in this cluster'
kubectl apply --server-side -f "$ARGOCD_CRDS/application-crd.yaml" >/dev/null
served() { kubectl get applications --namespace argocd; }
within 30 served

# Strictly: a field that the definition does not have is an error.
render --chart db --revision 1.2.3 --values "\$own/db.yaml" --source repo=https://git.lan/own,revision=main,ref=own --auto-sync prune,selfheal \
  --sync-option CreateNamespace=true --dest-name prod --annotation "note=it's: #1" >several.yaml
for file in shop several; do
  expect 0 kubectl apply --server-side --validate=strict --dry-run=server --filename $file.yaml
  [ ! -s "$ERR" ] || fail "$file: $(head -1 "$ERR")"
done
sed 's/targetRevision: .*/targetRevision: 12/; s/valueFiles/valuesFiles/' shop.yaml >wrong.yaml
expect 2 in_cluster check wrong.yaml
assert_stderr 'unknown field "spec.source.helm.valuesFiles"'
grep -v 'destination:\|server:\|namespace: shop' shop.yaml >wrong.yaml
expect 2 in_cluster plan wrong.yaml
assert_stderr 'spec.destination: Required value'
proved "Argo CD's own definition takes every field, and refuses others by name"

expect 1 in_cluster plan shop.yaml
expect 0 in_cluster apply --journal journal shop.yaml
assert_records 'length == 1 and .[0].record == "change"'
expect 0 in_cluster apply --journal journal shop.yaml
assert_records 'length == 0'
kubectl annotate --namespace argocd application shop others=stay >/dev/null
expect 0 in_cluster check shop.yaml
kubectl patch --namespace argocd application shop --type merge --patch '{"spec":{"source":{"helm":{"releaseName":"by-hand"}}}}' >/dev/null
expect 1 in_cluster check shop.yaml
render --path shop --revision release --auto-sync >next.yaml
expect 0 in_cluster apply --journal journal next.yaml
expect 0 in_cluster check next.yaml
[ "$(kubectl get --namespace argocd application shop --output jsonpath='{.metadata.annotations.others}{.spec.source.helm}')" = stay ] || fail "something of others is gone, or something old is left"
expect 0 in_cluster undo --journal journal
[ "$(kubectl get --namespace argocd application shop --output jsonpath='{.spec.source.helm.releaseName}')" = by-hand ] || fail "it is not as it was"
proved "plan, apply, check and undo: what others added stays, what the file no longer has goes"

# What Argo CD's controller writes, as recorded of a real one.
commit=$(jq -r .status.sync.revision "$ROOT/tests/fixtures/argocd/synced.json")
status() { kubectl patch --namespace argocd application shop --type merge --patch "$(jq -c "{status: (.status | $2)}" "$ROOT/tests/fixtures/argocd/$1.json")" >/dev/null; }
expect 1 argo-wait nothing --kubeconfig "$KUBECONFIG"
assert_records 'last.error == "not_found"'
argo-wait shop --kubeconfig "$KUBECONFIG" --revision "$commit" >later 2>"$ERR" &
waits=$!
told() { jq -es "$1" later >/dev/null; }
within 20 told 'length == 1'
status out-of-sync .
within 20 told 'last.sync == "out-of-sync"'
control_plane_kill "$API_DIR" kube-apiserver
control_plane_api "$API_DIR" "$API_PORT"
control_plane_serves "$API_DIR" "$API_PORT" || fail "the API server does not come back"
within 30 status synced .
wait $waits || fail "it does not see the change: $(cat later "$ERR")"
told 'last | .sync == "synced" and .health == "healthy"' || fail "it ended too early: $(cat later)"
proved "argo-wait sees it in the cluster too, though the API server was started anew in between"
