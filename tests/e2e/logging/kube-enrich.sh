#!/bin/bash
# kube-enrich adds the node, labels and deployment from a real API server to pod logs, and does not block when the
# server is down.
# Weight: 0.5
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
can_namespace || skip "the service account files need a mount namespace"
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
has_two_pods() { [ "$(api GET /api/v1/namespaces/default/pods | jq '.items | length')" = 2 ]; }
wait_for 30 has_two_pods || fail "the controllers make no pods"
mark_pods_running

# write_log_line POD UID: appends a line to the pod's log, in the kubelet's directory layout.
write_log_line() {
  mkdir -p "pods/default_$1_$2/c"
  echo '2026-01-31T12:00:00.123456789Z stdout F {"msg":"order","ms":7}' >>"pods/default_$1_$2/c/0.log"
}
while read -r name uid; do write_log_line "$name" "$uid"; done < <(api GET /api/v1/namespaces/default/pods | jq -r '.items[].metadata | "\(.name) \(.uid)"')
events() { log-tail --until end "$WORK/pods/*/*/*.log" | log-parse; }
events >some
echo '{"message":"of no pod"}' >>some
enrich() { kube-enrich --kubeconfig "$API_DIR/super-admin.conf" --state known "$@"; }
BOTH_ENRICHED='map(select(."kubernetes.deployment.name" == "web" and ."kubernetes.node.name" == "w1" and ."kubernetes.labels".tier == "front" and .app.ms == 7)) | length == 2'
expect 0 enrich --node w1 -v some
assert_records "length == 3 and ($BOTH_ENRICHED)"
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
expect 0 enrich --labels app,teir,tema some
assert_stderr 'no pod has the label tema'
assert_stderr 'no pod has the label teir'
assert_records '.[0]."kubernetes.labels" == {app: "web"}'
proved "events get their pod's metadata, and a node or label that matches nothing is reported"

expect 0 enrich --labels tier some
assert_records '.[0]."kubernetes.labels" == {tier: "front"}'
proved "a state that was saved with other --labels is refreshed"

read -r name uid < <(jq -rs '.[0] | "\(."kubernetes.pod.name") \(."kubernetes.pod.uid")"' some)
jq -nc --arg name "$name" --arg uid "$uid" '{"fluent.tag": "kube.var.log.containers.\($name)_default_c-0a1b.log"},
  {kubernetes: {namespace_name: "default", pod_name: $name, pod_id: $uid}}' >forwarded
expect 0 enrich forwarded
assert_records "length == 2 and all(.\"kubernetes.pod.uid\" == \"$uid\" and .\"kubernetes.deployment.name\" == \"web\")"
proved "events of Fluentd and Fluent Bit get the metadata too"

expect 0 enrich --exclude-namespace 'def*' -v some
assert_records '. == [{message: "of no pod"}]'
assert_stderr '2 excluded'
expect 0 enrich --exclude-pod "default/$name" some
assert_records "length == 2 and all(.\"kubernetes.pod.name\" != \"$name\")"
kube-enrich --kubeconfig "$API_DIR/super-admin.conf" --state watched --watch-only 2>watcher.err &
watcher=$!
within 20 test -s watched
"$KUBERNETES/bin/kubectl" --kubeconfig "$API_DIR/super-admin.conf" annotate pod "$name" fluentbit.io/exclude=true \
  'bareplane/log-parser=^\w+: %{WORD:step}$' >/dev/null
within 20 grep -q excluded_containers watched
kill "$watcher"
{ wait "$watcher" && [ ! -s watcher.err ]; } || fail "the watcher: $(head -1 watcher.err)"
expect 0 kube-enrich --kubeconfig "$API_DIR/super-admin.conf" --state watched --exclude-annotated some
assert_records "length == 2 and all(.\"kubernetes.pod.name\" != \"$name\")"
proved "namespaces and pods are excluded by name, and by an annotation that the watch has delivered"

# With this limit, writing a file fails as on a full disk.
(trap '' XFSZ && ulimit -Sf 0 && exec kube-enrich --kubeconfig "$API_DIR/super-admin.conf" --state delayed --watch-only) 2> >(cat >full.err) &
watcher=$!
within 20 grep -q delayed full.err
prlimit --pid "$watcher" --fsize=unlimited
within 20 test -s delayed
kill "$watcher"
proved "the watcher outlasts a full disk, and then saves what it has seen"

mkdir own-format && cp -r pods own-format
for log in own-format/pods/*/c/0.log; do printf '2026-01-31T12:00:01Z stdout F \e[31mworse\e[0m: pay\n' >"$log"; done
expect 0 log-parse --pods watched <(log-tail --until end "$WORK/own-format/pods/*/*/*.log")
assert_records "all(.message == \"worse: pay\") and map(select(tostring | contains(\"step\")).\"kubernetes.pod.name\") == [\"$name\"]"
proved "a pod's parser applies to that pod alone, after its colours are removed"

KUBECONFIG_FILE=$API_DIR/super-admin.conf POD_UID=$(jq -rs '.[0]."kubernetes.pod.uid"' some) conformance kube-enrich

# Run as in a pod, with a service account.
role='{"metadata":{"name":"logs"},"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["list"]}]}'
api POST /apis/rbac.authorization.k8s.io/v1/clusterroles "$role" >/dev/null
mkdir account && cp "$API_DIR/pki/ca.crt" account/
api POST /api/v1/namespaces/default/serviceaccounts/default/token '{"spec":{}}' | jq -r .status.token >account/token
in_a_pod() {
  # shellcheck disable=SC2016 # expanded by the inner shell
  KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=$API_PORT unshare --mount "$BASH" -c '
    mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io && cp -r account /run/secrets/kubernetes.io/serviceaccount && exec kube-enrich some'
}
expect 0 in_a_pod
assert_stderr 'forbidden'
assert_records 'length == 3'
api POST /apis/rbac.authorization.k8s.io/v1/clusterrolebindings '{"metadata":{"name":"logs"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"logs"},
  "subjects":[{"kind":"ServiceAccount","name":"default","namespace":"default"}]}' >/dev/null
enriches_in_pod() { in_a_pod >"$OUT" 2>"$ERR" && assert_records "$BOTH_ENRICHED"; }
within 20 enriches_in_pod
proved "in a pod, the service account works once it may list pods"

rm known
expect 0 enrich some
control_plane_kill "$API_DIR" kube-apiserver
write_log_line new 00000000-0000-4000-8000-000000000000
events >"$WORK/later"
jq '.asked = 0' known >older && mv older known
expect 0 enrich --wait 1s later
assert_records "length == 3 and ($BOTH_ENRICHED)"
assert_stderr 'asking https://'
proved "without the server, cached metadata is added and no event is lost"
