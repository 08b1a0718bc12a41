#!/bin/bash
# While one control plane is dead, cluster-renew renews the other nodes, and etcd keeps its quorum.
# Weight: 1.5
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab ha
renew() { flow cluster-renew --within 30d "$@" "$WORK/platform.yaml"; }
etcd_pids() { for name in cp1 cp2; do hosts exec $name pgrep -x etcd; done; }

for name in cp1 cp2; do reissue $name 48h; done
stop_etcd_member cp3
hosts exec cp3 systemctl stop ssh kubelet
hosts exec cp3 ip link set eth0 down
expect 3 renew
assert_records 'any(.check == "unreachable" and (.fix | contains("--select")))'
before=$(etcd_pids)
expect 1 renew --select 'name!=cp3' plan
expect 0 renew --select 'name!=cp3'
assert_stderr "etcd is not restarted"
[ "$(etcd_pids)" = "$before" ] || fail "a member of etcd was restarted"
for name in cp1 cp2; do
  for port in 6443 2379 2380; do is_served_for $name $port 300 || fail "$name:$port has an old certificate"; done
done
assert_deployment_runs after-renewal
expect 0 renew --select 'name!=cp3'
assert_records 'length == 0'
proved "the two other control planes serve new certificates, with the same etcd processes; a second run changes nothing"

hosts exec cp3 mv /root/etcd.yaml /etc/kubernetes/manifests/etcd.yaml
hosts reboot cp3
within 240 cluster_settled
expect 0 renew
[ "$(etcd_pids)" != "$before" ] || fail "etcd is still not restarted"
proved "the control plane returns, and the next run restarts etcd"
