#!/bin/bash
# With other control planes in service, the static pods are replaced in one restart, and come back if one fails. The
# real kubeadm does not install a deleted kube-proxy again.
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

kubectl -n kube-system delete daemonset,configmap kube-proxy >/dev/null
expect 0 upgrade cp1 --stop-after prepare
hosts exec cp1 sh -c 'mkdir /root/patches && cat >/root/patches/kube-scheduler+json.json' <<<'
  [{"op": "add", "path": "/spec/containers/0/command/-", "value": "--no-such-flag"}]'
expect 3 upgrade cp1 --stop-after control-plane --patches /root/patches --timeout 100s
assert_stderr "are back"
[ "$(tags cp1)" = "3.6.5-0 v1.33.4 v1.33.4 v1.33.4" ] || fail "cp1 has $(tags cp1)"
is_api_ready "$(host_address cp1)" >/dev/null || fail "the former API server is not ready"
proved "if the scheduler does not start, the former manifests come back; an etcd that works stays"

for name in cp1 cp2 cp3; do
  before=$(serial $name)
  expect 0 upgrade $name --stop-after control-plane
  [ "$(tags $name)" = "3.6.5-0 v1.34.3 v1.34.3 v1.34.3" ] || fail "$name has $(tags $name)"
  [ "$(serial $name)" != "$before" ] || fail "the certificates of $name were not renewed"
  proved "$name is upgraded"
done
[ -z "$(kubectl -n kube-system get daemonset kube-proxy --ignore-not-found)" ] || fail "kube-proxy is back"
[[ $(kubectl -n kube-system get deployment coredns -o jsonpath='{..image}') == *:v1.12.1 ]] || fail "CoreDNS is old"
proved "the last control plane upgrades CoreDNS, and leaves kube-proxy away"

expect 0 hosts exec cp3 kubeadm upgrade node phase control-plane
[ "$(grep -c 'are equal, skipping upgrade' "$OUT")" = 4 ] || fail "kubeadm would have written other manifests"
proved "the manifests are those of kubeadm's own phase"
