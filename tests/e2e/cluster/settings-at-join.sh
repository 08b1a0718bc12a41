#!/bin/bash
# A new cluster has its audit log and encryption from the first request on, also on control planes that join and that are
# balancers too. A rotation then reaches all of them.
# Weight: 2
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
is_root || skip "hosts need root"
uses cluster settings
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; cluster_down; end_test $status' EXIT
cat >"$WORK/platform.yaml" <<END
version: 1
cluster:
  name: lab
  kubernetes: "$KUBERNETES_VERSION"
  audit: {}
  encryption: {}
network: {node_cidrs: [10.79.3.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [$LAB_VIP]}
load_balancing: {vrid: 53, interface: eth0, port: 8443}
hosts:
  - {name: cp1, roles: [control-plane], ip: 10.79.3.21}
  - {name: cp2, roles: [control-plane, lb], ip: 10.79.3.22}
  - {name: cp3, roles: [control-plane], ip: 10.79.3.23}
  - {name: w1, roles: [worker, lb], ip: 10.79.3.31}
END
hosts up --kubernetes "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"
KEYS=/etc/kubernetes/pki/encryption.yaml

expect 0 flow cluster-up --kubeconfig-out "$LAB_KUBECONFIG" "$WORK/platform.yaml"
key=$(hosts exec cp1 sed -n 's/^ *secret: //p' $KEYS | tr -d '"')
! grep -qF "$key" "$OUT" "$ERR" || fail "the key is printed"
! hosts exec w1 grep -rlF "$key" /etc /run/bareplane /var/lib/bareplane || fail "the worker has the key"
create_secret first
assert_encrypted first secretbox key1
for name in cp1 cp2 cp3; do
  [ "$(hosts exec $name stat -c %a $KEYS)" = 600 ] || fail "the keys of $name are not private"
  within 60 hosts exec $name grep -q '"verb":"get".*"name":"first"' /var/log/kubernetes/audit/audit.log
done
proved "every API server decrypts and audits"

add_cluster_setting 'encryption: {key_generation: 2}'
expect 1 flow cluster-up --part reconfigure --select name=cp1 "$WORK/platform.yaml"
assert_records 'any(.check == "encryption" and .severity == "critical" and .host == "cp3")'
expect 0 flow cluster-up --part reconfigure "$WORK/platform.yaml"
assert_encrypted first secretbox key2
proved "the key is rotated on all control planes together"
