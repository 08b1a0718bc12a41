#!/bin/bash
# cluster-reset takes one of three control planes out of the cluster, and cluster-up joins it again.
# Weight: 2
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab ha
reset() { flow cluster-reset --select name=cp3 "$WORK/platform.yaml"; }
member_count() { etcd_status cp1 | cut -d' ' -f3; }

stop_etcd_member cp2
before=$(cluster_fingerprint)
expect 1 reset
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused reset has changed a host"
start_etcd_member cp2
proved "a control plane is not reset while another's etcd member is down"

kubectl create configmap kept >/dev/null
expect 0 observed reset
[ "$(jq .has_lost_quorum "$WORK/quorum.json")" = false ] || fail "etcd lost its quorum: $(cat "$WORK/quorum.json")"
[ "$(member_count)" = 2 ] || fail "etcd has $(member_count) members"
! kubectl get node cp3 2>/dev/null || fail "the node is still registered"
hosts exec cp3 sh -c 'test ! -e /var/lib/etcd/member && test ! -e /etc/kubernetes/pki/ca.key' || fail "etcd's data or the CA's key remain"
proved "the member and the node are gone: $(observation_text)"

expect 0 flow cluster-up "$WORK/platform.yaml"
[ "$(member_count)" = 3 ] || fail "etcd has $(member_count) members"
kubectl --server "https://$(host_address cp3):6443" get configmap kept >/dev/null || fail "cp3 does not serve the cluster's objects"
for name in lb1 lb2; do
  [ "$(hosts exec $name /opt/bareplane/lb-stats --socket /run/haproxy/admin.sock | jq -r .status | xargs)" = "up up up" ] ||
    fail "$name does not use all API servers"
done
proved "cluster-up joins it again, and both balancers use it"
