#!/bin/bash
# node-prep prepares a running lab host and writes nothing on a second apply. The changes survive a reboot, and undo
# reverts them byte for byte.
# Weight: 0.5
# Needs: root, need_debian_tree
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
hosts() { LAB=bpprep "$ROOT/tests/labs/hosts-lab" "$@"; }
trap 'status=$?; hosts down || true; end_test $status' EXIT
cat >"$WORK/platform.yaml" <<'END'
version: 1
cluster: {name: lab, kubernetes: "1.36.3", cni: {calico: v3.31.7, encap: vxlan}}
network: {node_cidrs: [10.79.1.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts:
  - {name: cp1, roles: [control-plane, etcd], ip: 10.79.1.21}
  - {name: w1, roles: [worker], ip: 10.79.1.31}
END
hosts up "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"
on_host() { hosts exec w1 "$@"; }
prep() { hosts exec w1 /opt/bareplane/node-prep "$1" --host w1 "${@:2}" - <"$WORK/platform.yaml"; }
# Prints the inode and times of every file in /etc and /var/lib/bareplane.
file_metadata() { on_host sh -c 'find /etc /var/lib/bareplane -printf "%p %i %T@ %C@ %l\n" | sort'; }
contents() { on_host sh -c 'cd /etc && find . -type f -print0 | sort -z | xargs -0 sha256sum; find . -printf "%p %m %U:%G %l\n" | sort'; }
assert_output() { [ "$(on_host "${@:2}")" = "$1" ] || fail "$(on_host "${@:2}"), not $1: ${*:2}"; }

contents >"$WORK/before"
outer_ip_forward=$(cat /proc/sys/net/ipv4/ip_forward)
expect 1 prep plan
assert_records 'any(.[]; .path == "/etc/fstab") and any(.[]; .path == "/proc/sys/net/ipv4/ip_forward")'
[ "$(contents)" = "$(cat "$WORK/before")" ] || fail "plan touched something"
expect 0 prep apply
assert_records 'all(.[]; .record == "change" and .target == "w1")'
assert_output 1 cat /proc/sys/net/ipv4/ip_forward
assert_output w1 hostname
assert_output masked systemctl is-enabled swap.target
[ "$(cat /proc/sys/net/ipv4/ip_forward)" = "$outer_ip_forward" ] || fail "the change leaked to the test host"
proved "files, kernel parameters, the hostname and the unit mask are set, only inside the lab host"

file_metadata >"$WORK/stamps"
expect 0 prep apply
[ ! -s "$OUT" ] || fail "the second apply printed something"
[ "$(file_metadata)" = "$(cat "$WORK/stamps")" ] || fail "the second apply wrote something"
proved "the second apply: no record, no inode and no time changed"

hosts reboot w1
assert_output 1 cat /proc/sys/net/ipv4/ip_forward
assert_output w1 hostname
assert_output masked systemctl is-enabled swap.target
expect 0 prep plan
proved "all changes survive a reboot"

on_host sysctl -qw net.ipv4.ip_forward=0
expect 1 prep plan
assert_records 'length == 1 and .[0].path == "/proc/sys/net/ipv4/ip_forward"'
expect 0 prep apply
assert_output 1 cat /proc/sys/net/ipv4/ip_forward
proved "a manually changed parameter is reported as drift, and only that parameter is fixed"

expect 0 on_host /opt/bareplane/node-prep undo --host w1
assert_output 0 cat /proc/sys/net/ipv4/ip_forward
on_host sh -c 'echo "# edited" >>/etc/fstab'
expect 1 on_host /opt/bareplane/node-prep undo --host w1 1
assert_records 'any(.[]; .error == "changed-since")'
on_host sed -i '/^# edited$/d' /etc/fstab
expect 0 on_host /opt/bareplane/node-prep undo --host w1 1
assert_output debian hostname
[ "$(contents)" = "$(cat "$WORK/before")" ] || fail "undo: $(diff <(contents) "$WORK/before" | head -5)"
proved "undo refuses an edited file, and otherwise restores everything byte for byte"
