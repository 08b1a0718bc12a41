#!/bin/bash
# `ssh-fan --resume` runs on each host once, after failed commands, lost output and truncated results. Uses a lab host.
# Weight: 0.5
# Needs: root, need_debian_tree
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
hosts() { LAB=bpresume "$ROOT/tests/labs/hosts-lab" "$@"; }
trap 'status=$?; hosts down || true; end_test $status' EXIT
cat >"$WORK/platform.yaml" <<'END'
version: 1
cluster: {name: lab, kubernetes: "1.36.3"}
network: {node_cidrs: [10.79.9.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane, etcd], ip: 10.79.9.21}]
END
hosts up "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"

HOST_RECORD=$(hosts hosts)
export HOST_RECORD SSH_CONFIG=$WORK/ssh_config
sed 's/^Host cp1$/Host */' "$(hosts ssh-config)" >"$SSH_CONFIG"
export -f conformance fail
BAREPLANE_BIN=$BAREPLANE_BIN ROOT=$ROOT WORK=$WORK hosts client bash -c 'conformance ssh-fan'
