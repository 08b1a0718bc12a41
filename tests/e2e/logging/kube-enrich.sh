#!/bin/bash
# kube-enrich beside a real API server: logs of pods get node, labels and deployment; without the server none of them waits.
# Weight: 0.5
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
can_namespace || skip "pods' files need a mount of their own"
need_kubernetes || skip "Kubernetes is missing"
need etcd=etcd-server jq=jq curl=curl openssl=openssl || skip "etcd is missing"
PATH=$BAREPLANE_BIN:$PATH
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; control_plane_down "$API_DIR"; end_test $status' EXIT
cd "$WORK"
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
create_node w1 10.77.0.31
workload Deployment default web 2 '{"app":"web","tier":"front"}'
pods() { [ "$(api GET /api/v1/namespaces/default/pods | jq '.items | length')" = 2 ]; }
wait_for 30 pods || fail "the controllers make no pods"
mark_pods_running

# logged POD UID: a line, where the kubelet has it.
logged() {
  mkdir -p "pods/default_$1_$2/c"
  echo '2026-01-31T12:00:00.123456789Z stdout F {"msg":"order","ms":7}' >>"pods/default_$1_$2/c/0.log"
}
while read -r name uid; do logged "$name" "$uid"; done < <(api GET /api/v1/namespaces/default/pods | jq -r '.items[].metadata | "\(.name) \(.uid)"')
events() { log-tail --until end "$WORK/pods/*/*/*.log" | log-parse; }
events >some
echo '{"message":"of no pod"}' >>some
enrich() { kube-enrich --kubeconfig "$API_DIR/super-admin.conf" --state known "$@"; }
WHOLE='map(select(."kubernetes.deployment.name" == "web" and ."kubernetes.node.name" == "w1" and ."kubernetes.labels".tier == "front" and .app.ms == 7)) | length == 2'
expect 0 enrich --node w1 -v some
assert_records "length == 3 and ($WHOLE)"
assert_records '.[2] == {message: "of no pod"}'
assert_stderr '2 events of known pods, 0 of unknown pods'
{ cat some && head -c 17M /dev/zero | tr '\0' x; } >long
expect 2 enrich long
assert_stderr 'reading line 4: it is longer than 16 MiB'
assert_records 'length == 3'
rm known
expect 0 enrich --node nobody --labels tier some
assert_stderr "is --node the node's name"
assert_records 'length == 3'
rm known
expect 0 enrich --labels app,teir some
assert_stderr 'no pod has the label teir'
assert_records '.[0]."kubernetes.labels" == {app: "web"}'
proved "events say whose they are; names that match nothing are told"

expect 0 enrich --labels tier some
assert_records '.[0]."kubernetes.labels" == {tier: "front"}'
proved "a state that was saved with other --labels is refreshed"

KUBECONFIG_FILE=$API_DIR/super-admin.conf POD_UID=$(jq -rs '.[0]."kubernetes.pod.uid"' some) conformance kube-enrich

# As a pod asks, by its service account.
role='{"metadata":{"name":"logs"},"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["list"]}]}'
api POST /apis/rbac.authorization.k8s.io/v1/clusterroles "$role" >/dev/null
mkdir account && cp "$API_DIR/pki/ca.crt" account/
api POST /api/v1/namespaces/default/serviceaccounts/default/token '{"spec":{}}' | jq -r .status.token >account/token
in_a_pod() {
  # shellcheck disable=SC2016 # for the shell there
  KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=$API_PORT unshare --mount "$BASH" -c '
    mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io && cp -r account /run/secrets/kubernetes.io/serviceaccount && exec kube-enrich some'
}
expect 0 in_a_pod
assert_stderr 'forbidden'
assert_records 'length == 3'
api POST /apis/rbac.authorization.k8s.io/v1/clusterrolebindings '{"metadata":{"name":"logs"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"logs"},
  "subjects":[{"kind":"ServiceAccount","name":"default","namespace":"default"}]}' >/dev/null
allowed() { in_a_pod >"$OUT" 2>"$ERR" && assert_records "$WHOLE"; }
within 20 allowed
proved "a pod is let in by its service account, once that may list pods"

rm known
expect 0 enrich some
control_plane_kill "$API_DIR" kube-apiserver
logged new 00000000-0000-4000-8000-000000000000
events >"$WORK/later"
jq '.asked = 0' known >older && mv older known
expect 0 enrich --wait 1s later
assert_records "length == 3 and ($WHOLE)"
assert_stderr 'asking https://'
proved "without the server what was known is added, and nothing is lost"
