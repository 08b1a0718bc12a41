#!/bin/bash
# argo-app and argo-wait against a real API server with Argo CD's CRDs. The test writes the status in place of Argo CD's
# controller.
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
crd_is_served() { kubectl get applications --namespace argocd; }
within 30 crd_is_served

# With strict validation, a field that is not in the CRD is an error.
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
proved "the CRD accepts every rendered field, and unknown or missing fields are reported by name"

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
[ "$(kubectl get --namespace argocd application shop --output jsonpath='{.metadata.annotations.others}{.spec.source.helm}')" = stay ] || fail "a foreign annotation is gone, or an old field is left"
expect 0 in_cluster undo --journal journal
[ "$(kubectl get --namespace argocd application shop --output jsonpath='{.spec.source.helm.releaseName}')" = by-hand ] || fail "undo did not restore the application"
proved "plan, apply, check and undo keep foreign annotations, and remove fields that the file no longer has"

# The statuses were recorded from a real Argo CD controller.
commit=$(jq -r .status.sync.revision "$ROOT/tests/fixtures/argocd/synced.json")
set_status() { kubectl patch --namespace argocd application shop --type merge --patch "$(jq -c "{status: (.status | $2)}" "$ROOT/tests/fixtures/argocd/$1.json")" >/dev/null; }
expect 1 argo-wait nothing --kubeconfig "$KUBECONFIG"
assert_records 'last.error == "not_found"'
argo-wait shop --kubeconfig "$KUBECONFIG" --revision "$commit" >later 2>"$ERR" &
wait_pid=$!
wait_output_matches() { jq_check -s "$1" later >/dev/null; }
within 20 wait_output_matches 'length == 1'
set_status out-of-sync .
within 20 wait_output_matches 'last.sync == "out-of-sync"'
control_plane_kill "$API_DIR" kube-apiserver
control_plane_api "$API_DIR" "$API_PORT"
control_plane_serves "$API_DIR" "$API_PORT" || fail "the API server does not come back"
within 30 set_status synced .
wait $wait_pid || fail "it does not see the change: $(cat later "$ERR")"
wait_output_matches 'last | .sync == "synced" and .health == "healthy"' || fail "it ended too early: $(cat later)"
proved "argo-wait sees the sync through the Kubernetes API, even across an API server restart"

# No controller runs, so the test finishes the operation that argo-wait requests.
live() { kubectl get --namespace argocd "$1" "$2" --output json | jq_check -cS "$3"; }
render --path shop --sync-option CreateNamespace=true | sed 's/^  name: shop/  name: late\n  labels: {team: shop}/' >late.yaml
argo-wait --selector team=shop --wait 5m --start-sync --revision "$commit" --kubeconfig "$KUBECONFIG" >later 2>wait.err &
wait_pid=$!
expect 0 in_cluster apply --journal journal late.yaml
patch_late() { kubectl patch --namespace argocd application late --type merge --patch "$(jq -c "$2" "$ROOT/tests/fixtures/argocd/$1.json")" >/dev/null; }
patch_late synced '{status: (.status | .sync.status = "OutOfSync" | .operationState.phase = "Failed")}'
within 30 live application late ".operation.sync | .revision == \"$commit\" and .syncOptions == [\"CreateNamespace=true\"]"
patch_late synced '{operation: null, status: (.status | .operationState.startedAt = "2026-01-01T00:00:00Z")}'
wait $wait_pid || fail "the sync is not awaited: $(cat later wait.err)"
wait_output_matches 'last | .target == "late" and .operation == "succeeded"' || fail "it ended too early: $(cat later)"
expect 1 argo-wait --selector team=shop --min-apps 2 --kubeconfig "$KUBECONFIG"
assert_records 'last.error == "not_found"'
proved "argo-wait finds a later application by its label, and starts a sync after a failed one"

kubectl apply --server-side -f "$ARGOCD_CRDS/applicationset-crd.yaml" >/dev/null
within 30 kubectl get applicationsets --namespace argocd
cat >set.yaml <<'END'
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata: {name: shop, namespace: argocd}
spec:
  generators: [{clusters: {}}]
  template:
    metadata: {name: 'shop-{{name}}'}
    spec:
      project: default
      destination: {server: '{{server}}'}
      source:
        repoURL: https://git.lan/charts.git
        helm:
          valuesObject:
            base: &base {debug: no, public: off, country: "no", mode: 0644, tag: !!str 1.10}
            merged: {debug: y, <<: *base, public: on}
            other: [0x1F, 1_000, 08, 1.0, 1e3, .5, .5_0, 12:30, 2026-01-31, 12e4567, nO, {on: 1, 010: 2}]
END
expect 0 in_cluster apply --journal journal set.yaml
assert_records 'length == 1'
expect 0 in_cluster check set.yaml
[ "$(live applicationset shop .spec)" = "$(kubectl create --dry-run=client --filename set.yaml --output json | jq -cS .spec)" ] ||
  fail "kubectl reads the file differently: $(live applicationset shop .spec)"
proved "an ApplicationSet is applied beside an application of its name, with the values that kubectl reads"

# own APPLICATION SET
own() {
  kubectl patch --namespace argocd application "$1" --type merge \
    --patch "$(live applicationset "$2" '{metadata: {ownerReferences: [{apiVersion, kind, name: .metadata.name, uid: .metadata.uid, controller: true}]}}')" >/dev/null
}
own late shop
# The garbage collector handles a new kind only after its next discovery. A plain deletion shows when it does.
sed 's/name: shop,/name: probe,/' set.yaml | kubectl create --filename - >/dev/null
own shop probe
kubectl delete --namespace argocd applicationset probe >/dev/null
is_collected() { ! kubectl get --namespace argocd application shop; }
within 120 is_collected
expect 0 in_cluster undo --journal journal
expect 1 kubectl get --namespace argocd applicationset shop
expect 0 live application late '.metadata | .ownerReferences == null and .deletionTimestamp == null'
proved "undo removes an ApplicationSet, and leaves its applications"
