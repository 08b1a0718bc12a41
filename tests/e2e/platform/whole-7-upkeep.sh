#!/bin/bash
# The control planes renew their certificates by themselves, in turn. After all have lost their disks, the cluster comes
# back from the encrypted backup in S3.
# Weight: all
# Needs: root, need_platform
# After: platform/whole-1-cluster
# shellcheck disable=SC2016 # for the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform recovery operations
WITHOUT_OBSERVERS=yes platform_lab 1
edit_document 'del(.monitoring, .logging, .image_updates)'

for name in cp1 cp2 cp3; do
  hosts exec $name systemctl -q is-active bareplane-renewal.timer || fail "$name has no timer"
  KUBERNETES_VERSION=$PREVIOUS_KUBERNETES_VERSION reissue $name 480h
  within 120 eval "! is_served_for $name 6443 30"
done
hosts exec cp1 mkdir -p /run/bareplane
expect 1 hosts exec cp1 flock /run/bareplane/cluster.lock sh -c 'systemctl start --no-block bareplane-renewal && sleep 15 &&
  systemctl stop bareplane-renewal && openssl x509 -checkend 2592000 -in /etc/kubernetes/pki/apiserver.crt'
proved "nothing is renewed during another operation"

as_client ha-drill observe --kubeconfig admin.conf -- sh -c 'printf "cp%s\n" 1 2 3 | xargs -P 3 -I HOST ssh HOST systemctl start bareplane-renewal' >"$WORK/observed.ndjson" || true
for name in cp1 cp2 cp3; do
  for port in 6443 2379; do is_served_for $name $port 300 || fail "port $port of $name has an old certificate"; done
  ! hosts exec $name sh -c 'journalctl -u bareplane-renewal; nft list tables' | grep -e 'not diverted' -e bareplane_roll ||
    fail "$name has not diverted new connections, or has left its table"
done
[ "$(observation '.command_status == 0 and .requests > 0 and .failed == 0')" = true ] || fail "$(observation_text)"
proved "three timers that fire together take turns: $(observation_text)"

kubectl create configmap early >/dev/null
expect 0 hosts exec cp2 systemctl start bareplane-backup
kubectl create configmap late >/dev/null
for name in cp1 cp2 cp3; do
  wipe_control_plane $name
  hosts exec $name rm -rf /var/backups/bareplane /etc/bareplane /etc/kubernetes
done
expect 1 cluster-restore --identity backup.key --from latest platform.yaml
assert_records 'any(.record == "next-step" and (.command | startswith("cluster-up")))'
since=$EPOCHSECONDS
expect 0 cluster-up apply platform.yaml
{ has_configmap early && ! has_configmap late; } || fail "not the objects of the backup"
for name in cp1 cp2 cp3 w1 w2; do within 120 has_new_lease $name "$since"; done
[ "$(etcd_status cp3 | cut -d' ' -f3)" = 3 ] || fail "etcd lacks members"
proved "three control planes without their data, keys and backups come back from S3, and keep their workers"
