#!/bin/bash
# A minor upgrade of three control planes fails no request, although cluster-up is killed at each of its steps.
# Weight: all
# Needs: root, need_cluster_hosts
# Suite: extended
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab ha 1.33.4
set_kubernetes 1.34.3

stop_etcd_member cp2
before=$(cluster_fingerprint)
expect 1 flow cluster-up "$WORK/platform.yaml"
assert_records 'any(.tool == "node-roll" and .status == "fail") and all(.record != "change" and .record != "etcd-backup")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused upgrade has changed a host"
start_etcd_member cp2
proved "with one etcd member down, the upgrade is refused and nothing changes"

expect 0 observed kill_at_each_step flow cluster-up "$WORK/platform.yaml"
assert_no_failed_request
[ "$KILLED" -ge 7 ] || fail "only $KILLED kills"
proved "killed $KILLED times, the upgrade finishes without a failed request, and etcd keeps its quorum"

[ "$(kubectl get nodes -o json | jq -c '[.items[] | [.status.nodeInfo.kubeletVersion, .spec.unschedulable]] | unique')" = '[["v1.34.3",null]]' ] ||
  fail "$(kubectl get nodes)"
for name in cp1 cp2 cp3; do
  [ "$(kubectl --server "https://$(host_address $name):6443" get --raw /version | jq -r .gitVersion)" = v1.34.3 ] || fail "the API server of $name is old"
  hosts exec $name curl -s http://127.0.0.1:2381/metrics | grep '^etcd_cluster_version{cluster_version="3\.6"} 1' >/dev/null || fail "etcd on $name is old"
done
[ "$(kubectl get daemonset -n kube-system kube-proxy -o json | jq -r '.spec.template.spec.containers[0].image | split(":")[1]')" = v1.34.3 ] ||
  fail "kube-proxy is old"
last_api_server=$(for name in cp1 cp2 cp3; do hosts exec $name stat -c %Z /etc/kubernetes/manifests/kube-apiserver.yaml; done | sort -n | tail -n 1)
first_kubelet=$(for name in cp1 cp2 cp3 w1; do hosts exec $name stat -c %Z /usr/bin/kubelet; done | sort -n | sed 1q)
[ "$last_api_server" -lt "$first_kubelet" ] || fail "a kubelet was installed before the last API server"
proved "API servers, etcd, kube-proxy and kubelets are new, and no kubelet came before an API server"

expect 0 flow cluster-up "$WORK/platform.yaml"
[ ! -s "$OUT" ] || fail "the second run prints records"
proved "a second run changes nothing"
