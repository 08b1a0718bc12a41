#!/bin/bash
# A minor upgrade of three control planes fails no request, although cluster-up is killed. Static pods that do not start
# are rolled back. The real kubeadm does not install a deleted kube-proxy again.
# Weight: all
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab ha 1.33.4
set_kubernetes 1.34.3
# upgrade HOST OPTION…
upgrade() { hosts exec "$1" /opt/bareplane/kubeadm-upgrade apply --host "$1" "${@:2}" - <"$WORK/platform.yaml"; }
tags() { hosts exec "$1" sh -c 'sed -n "s/^ *image: .*://p" /etc/kubernetes/manifests/*.yaml' | xargs; }
serial() { hosts exec "$1" openssl x509 -noout -serial -in /etc/kubernetes/pki/etcd/peer.crt; }

stop_etcd_member cp2
before=$(cluster_fingerprint)
expect 1 flow cluster-up "$WORK/platform.yaml"
assert_records 'any(.tool == "node-roll" and .status == "fail") and all(.record != "change" and .record != "etcd-backup")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused upgrade has changed a host"
start_etcd_member cp2
proved "with one etcd member down, the upgrade is refused and nothing changes"

kubectl -n kube-system delete daemonset,configmap kube-proxy >/dev/null
expect 0 upgrade cp1 --stop-after prepare
hosts exec cp1 sh -c 'mkdir /root/patches && cat >/root/patches/kube-scheduler+json.json' <<<'
  [{"op": "add", "path": "/spec/containers/0/command/-", "value": "--no-such-flag"}]'
expect 3 upgrade cp1 --stop-after control-plane --patches /root/patches --timeout 100s
assert_stderr "are back"
[ "$(tags cp1)" = "3.6.5-0 v1.33.4 v1.33.4 v1.33.4" ] || fail "cp1 has $(tags cp1)"
is_api_ready "$(host_address cp1)" >/dev/null || fail "the former API server is not ready"
proved "if the scheduler does not start, the former manifests come back; an etcd that works stays"

within 120 cluster_settled
serials=$(for name in cp1 cp2 cp3; do serial $name; done)
# Without kube-proxy, the Service of the traffic check would lead nowhere.
up() { flow cluster-up --skip-checks calico,traffic "$WORK/platform.yaml"; }
# The lab's documents have settings for it, so its absence remains a finding.
expect 1 observed kill_at_steps 5 up
assert_records 'map(select(.status == "fail" or .status == "unknown" or .ok == false).check) | unique == ["kube-proxy"]'
assert_no_failed_request
[ "$KILLED" -ge 2 ] || fail "only $KILLED kills"
proved "killed $KILLED times, the upgrade finishes without a failed request, and etcd keeps its quorum"

[ "$(kubectl get nodes -o json | jq -c '[.items[] | [.status.nodeInfo.kubeletVersion, .spec.unschedulable]] | unique')" = '[["v1.34.3",null]]' ] ||
  fail "$(kubectl get nodes)"
for name in cp1 cp2 cp3; do
  [ "$(kubectl --server "https://$(host_address $name):6443" get --raw /version | jq -r .gitVersion)" = v1.34.3 ] || fail "the API server of $name is old"
  hosts exec $name curl -s http://127.0.0.1:2381/metrics | grep '^etcd_cluster_version{cluster_version="3\.6"} 1' >/dev/null || fail "etcd on $name is old"
  [ "$(tags $name)" = "3.6.5-0 v1.34.3 v1.34.3 v1.34.3" ] || fail "$name has $(tags $name)"
  [[ $serials != *$(serial $name)* ]] || fail "the certificates of $name were not renewed"
done
[ -z "$(kubectl -n kube-system get daemonset kube-proxy --ignore-not-found)" ] || fail "kube-proxy is back"
[[ $(kubectl -n kube-system get deployment coredns -o jsonpath='{..image}') == *:v1.12.1 ]] || fail "CoreDNS is old"
last_api_server=$(for name in cp1 cp2 cp3; do hosts exec $name stat -c %Z /etc/kubernetes/manifests/kube-apiserver.yaml; done | sort -n | tail -n 1)
first_kubelet=$(for name in cp1 cp2 cp3 w1; do hosts exec $name stat -c %Z /usr/bin/kubelet; done | sort -n | sed 1q)
[ "$last_api_server" -lt "$first_kubelet" ] || fail "a kubelet was installed before the last API server"
proved "static pods, certificates, CoreDNS and kubelets are new, and no kubelet came before an API server"

expect 0 hosts exec cp3 kubeadm upgrade node phase control-plane
[ "$(grep -c 'are equal, skipping upgrade' "$OUT")" = 4 ] || fail "kubeadm would have written other manifests"
proved "the manifests are those of kubeadm's own phase"

expect 1 up
assert_records 'all(.check == "kube-proxy")'
proved "a second run changes nothing"
