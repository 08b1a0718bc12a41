#!/bin/bash
# An upgrade names every edit by hand that the real kubeadm would undo, and its backup is the way back.
# Weight: 1.5
# Needs: root, need_cluster_hosts
# Suite: extended
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab small 1.33.4
up() { flow cluster-up --allow-downtime "$@" "$WORK/platform.yaml"; }
# The plan of cp1 alone, whose manifests can be edited without a restart.
plan_with() {
  hosts exec cp1 unshare --mount sh -ec 'cp -r /etc/kubernetes/manifests /run/edited && cd /run/edited && sh -ec "$0" &&
    mount --bind /run/edited /etc/kubernetes/manifests && { /opt/bareplane/kubeadm-upgrade plan --host cp1 - || status=$?; }
    rm -r /run/edited; exit ${status:-0}' "$1" <"$WORK/platform.yaml"
}
# assert_lost NAME…: the last plan has exactly these findings about edits, and kubeadm has rendered the reference.
assert_lost() {
  [ "$(jq -r 'select(.check == "lost-setting").why | split(" was ")[0]' "$OUT" | LC_ALL=C sort | paste -sd,)" = "$(IFS=, && echo "$*")" ] ||
    fail "the findings are: $(jq -r 'select(.check == "lost-setting").why' "$OUT")"
  ! grep -q 'known defaults' "$ERR" || fail "$(cat "$ERR")"
}
versions() {
  kubectl get nodes,pods -n kube-system -o json | jq -r '.items[] | .status.nodeInfo.kubeletVersion //
    (select(.metadata.deletionTimestamp | not).spec.containers[0].image | select(test("/(kube-|etcd)")) | split(":")[1])' | sort -u | xargs
}
has_versions() { [ "$(versions)" = "$1" ]; }

set_kubernetes 1.34.3
expect 1 plan_with :
assert_lost
expect 1 plan_with 'sed -i "s|path: /var/lib/etcd$|&-restored|" etcd.yaml
  sed -i "s/cpu: 250m/cpu: 900m/; s/failureThreshold: 8/failureThreshold: 30/" kube-apiserver.yaml
  sed -i "/^  hostNetwork:/i\  - {name: exporter, image: exporter, args: [-v]}" kube-scheduler.yaml
  sed -i /--leader-elect=/d kube-controller-manager.yaml'
assert_lost --leader-elect container.livenessProbe.failureThreshold container.resources.requests.cpu \
  'spec.containers[exporter]' 'volume etcd-data'
kubectl -n kube-system patch deployment coredns --type json \
  --patch '[{"op": "remove", "path": "/spec/template/spec/containers/0/resources/limits"}]' >/dev/null
kubectl -n kube-system patch serviceaccount kube-proxy --patch '{"imagePullSecrets": [{"name": "site"}]}' >/dev/null
expect 1 plan_with :
assert_lost container.resources.limits.memory 'imagePullSecrets[site]'
kubectl -n kube-system rollout undo deployment coredns >/dev/null
kubectl -n kube-system patch serviceaccount kube-proxy --patch '{"imagePullSecrets": null}' >/dev/null
proved "an untouched 1.33 has no difference; edits of manifests and add-ons are named"

kubectl create configmap early >/dev/null
expect 0 up
hosts exec cp1 cat "$(jq -r 'select(.record == "etcd-backup").path' "$OUT")" >"$WORK/before-upgrade.tar"
within 120 has_versions "3.6.5-0 v1.34.3"
kubectl create configmap late >/dev/null
set_kubernetes 1.34.9
expect 1 plan_with :
assert_lost
proved "an untouched 1.34 has no difference"

set_kubernetes 1.33.4
expect 1 up
assert_records 'any(.check == "kubernetes-version" and (.fix | contains("restore a backup")))'
expect 1 flow cluster-restore --force --from "$WORK/before-upgrade.tar" "$WORK/platform.yaml"
assert_records 'any(.record == "next-step" and (.command | startswith("cluster-up"))) and all(.record != "finding")'
{ has_configmap early && ! has_configmap late; } || fail "not the objects of the backup"
expect 0 up
within 180 has_versions "3.5.21-0 v1.33.4"
assert_deployment_runs after-the-way-back
expect 0 up
[ ! -s "$OUT" ] || fail "the second run prints records"
proved "with the old version in the document, cluster-restore and cluster-up bring back data, etcd, static pods and kubelets"
