#!/bin/bash
# cluster-up upgrades a cluster from 1.33.4 to 1.34.3, with real apt, kubeadm and etcd, although kubeadm is killed.
# It names every edit by hand that kubeadm would undo, and its backup is the way back.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab small 1.33.4
up() { flow cluster-up --allow-downtime "$@" "$WORK/platform.yaml"; }
MANIFESTS=/etc/kubernetes/manifests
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

hosts exec w1 apt-mark hold kubeadm kubectl kubelet >/dev/null
hosts exec cp1 mkdir -p /etc/kubernetes/tmp/kubeadm-backup-etcd-by-hand
before=$(cluster_fingerprint)
for refusal in "1.35.0 skip" "1.33.2 downgrade"; do
  set_kubernetes "${refusal% *}"
  expect 1 up
  assert_records "map(select(.check == \"kubernetes-version\" and (.why | contains(\"${refusal#* }\"))).host) | sort == [\"cp1\", \"w1\"]"
done
set_kubernetes 1.34.3
expect 1 up --select name=w1
assert_records 'any(.check == "version-skew" and .target == "w1")'
expect 1 up --part packages
expect 1 flow cluster-up "$WORK/platform.yaml"
proved "a skipped version, a downgrade, a worker before the control plane, packages alone and unasked downtime are refused"

expect 1 up plan
assert_records '[.[] | select(.diff // "" | test("^-[a-z-]+ 1.33.4\n[+][a-z-]+ 1.34.3\n$")) | "\(.host) \(.diff | split(" ")[0][1:])"] | sort ==
  ["cp1 kube-apiserver", "cp1 kube-controller-manager", "cp1 kube-scheduler", "cp1 kubeadm", "cp1 kubectl", "cp1 kubelet",
   "w1 kubeadm", "w1 kubectl", "w1 kubelet"]'
assert_records 'any(.check == "etcd-version" and .status == "warn" and .current == "3.5.21") and all(.status != "fail")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refusal or the plan has changed a host"
proved "the plan has both versions of each component on each node, and changes nothing"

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
is_api_replaced() { hosts exec cp1 grep -qs kube-apiserver:v1.34.3 $MANIFESTS/kube-apiserver.yaml; }
is_replaced_or_over() { is_api_replaced || has_exited "$upgrade"; }
up --format json >"$OUT" 2>"$ERR" &
upgrade=$!
within 900 is_replaced_or_over
is_api_replaced || fail "the upgrade ended early"
hosts exec cp1 kill -KILL "$(hosts exec cp1 pgrep -x kubeadm)"
status=0
wait_child 300 $upgrade || status=$?
[ $status = 3 ] || fail "status $status after kubeadm was killed"
assert_records 'map(select(.record == "etcd-backup")) | length == 1'
backup=$(jq -r 'select(.record == "etcd-backup").path' "$OUT")
for name in cp1 w1; do
  hosts exec $name apt-get -qy upgrade >/dev/null
  [ "$(hosts exec $name kubelet --version)" = "Kubernetes v1.33.4" ] || fail "$name has a new kubelet before kubeadm has finished"
done
proved "a killed kubeadm stops the run, after a backup; not even a system upgrade installs a kubelet then"

# kubeadm would have been killed between its two moves of the next manifest.
hosts exec cp1 sh -c "mv $MANIFESTS/kube-controller-manager.yaml \$(ls -d /etc/kubernetes/tmp/kubeadm-backup-manifests-* | tail -n 1)"
expect 0 up
assert_records 'all(.record != "etcd-backup")'
hosts exec cp1 test -s "$backup" || fail "the backup is gone"
[ "$(kubectl get nodes -o json | jq -c '[.items[] | [.status.nodeInfo.kubeletVersion, .spec.unschedulable]] | unique')" = '[["v1.34.3",null]]' ] ||
  fail "$(kubectl get nodes)"
[ "$(kubectl get --raw /version | jq -r .gitVersion)" = v1.34.3 ] || fail "the API server is old"
hosts exec cp1 curl -s http://127.0.0.1:2381/metrics | grep '^etcd_server_version.*"3\.6\.5"' >/dev/null || fail "etcd is old"
within 120 cluster_settled
images=$(kubectl get pods -n kube-system -o json | jq -r '.items[].spec.containers[0].image | select(contains("kube-")) | split(":")[1]' | sort -u)
[ "$images" = v1.34.3 ] || fail "the pods have $images"
for name in cp1 w1; do
  hosts exec $name containerd config dump | grep 'sandbox_image.*pause:3.10.1"' >/dev/null || fail "$name has the old pause image"
done
[ "$(hosts exec w1 apt-mark showhold | xargs)/$(hosts exec cp1 apt-mark showhold)" = "kubeadm kubectl kubelet/" ] || fail "the holds have changed"
[ "$(hosts exec cp1 ls /etc/kubernetes/tmp | grep -v kubeadm-backup-manifests-)" = kubeadm-backup-etcd-by-hand ] ||
  fail "/etc/kubernetes/tmp has $(hosts exec cp1 ls /etc/kubernetes/tmp)"
proved "the next run puts the manifest back and finishes: nodes, pods, etcd and pause image are new; holds and foreign backups stay"

expect 0 up
[ ! -s "$OUT" ] || fail "the second run prints records"
proved "a second run changes nothing"

hosts exec cp1 cat "$backup" >"$WORK/before-upgrade.tar"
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
