#!/bin/bash
# What containers cannot show: node-prep, runtime-config and os-harden on a machine with its own kernel, across a reboot.
# Weight: all
# Needs: root, need_machine
. "$(dirname "$0")/../lib.sh"
uses oracles packages ipmi machine
is_root || skip "building the disk needs root"
need_machine || skip "a component is missing"
trap 'status=$?; [ -z "${MACHINE_JOB:-}" ] || end_job "$MACHINE_JOB"; ipmi_down "$WORK"; end_test $status' EXIT
cd "$WORK" && mkdir share
for name in node-prep runtime-config os-audit os-harden ipmi-metrics; do strip -o share/$name "$BAREPLANE_BIN/$name"; done
tar -cf layer.tar -C / "$(command -v busybox | cut -c2-)" && docker_archive . layer.tar && mv app.docker.tar share
cat >share/platform.yaml <<'END'
version: 1
cluster: {name: lab, kubernetes: "1.34.3", cni: {calico: v3.32.1, encap: vxlan}}
network: {node_cidrs: [10.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane], ip: 10.0.2.21}, {name: w1, roles: [worker], ip: 10.0.2.15}]
END
IPMI_VM_PORT=$(free_port)
ipmi_up "$WORK"
machine_up
as_root() { machine sudo env PATH=/mnt:/usr/sbin:/usr/bin sh -e <<<"$1"; }
# Prints the number of swap devices and of loaded modules, and two parameters.
kernel_state() {
  as_root 'grep -c ^/ /proc/swaps || true; grep -cE "^(br_netfilter|nf_conntrack|vxlan) " /proc/modules || true
    sysctl -en net.ipv4.ip_forward net.bridge.bridge-nf-call-iptables' | xargs
}
[ "$(kernel_state)" = "1 0 0" ] || fail "the fresh machine has: $(kernel_state)"

host="--host w1 /mnt/platform.yaml"
expect 0 as_root "node-prep apply $host; runtime-config apply --restart $host"
expect 0 as_root 'os-audit --profile kubernetes-node | os-harden apply'
assert_records 'any(.record == "change")'
boot_id=$(machine cat /proc/sys/kernel/random/boot_id)
as_root 'systemctl reboot' || true
has_rebooted() { machine "! grep $boot_id /proc/sys/kernel/random/boot_id && systemctl is-active containerd"; }
within 600 has_rebooted
proved "the machine is prepared, hardened and rebooted, and the operator can log in"

[ "$(kernel_state)" = "0 3 1 1" ] || fail "after the reboot it has: $(kernel_state)"
expect 0 as_root "node-prep plan $host; runtime-config plan $host"
expect 0 as_root 'os-audit --profile kubernetes-node || [ $? = 1 ]'
assert_records 'any(.status == "pass") and all(.remedy == null)'
proved "swap is off, modules and parameters are in effect, and no command has anything left to do"

expect 0 as_root "containerd config dump | grep -q 'SystemdCgroup = true'; ctr images import /mnt/app.docker.tar >/dev/null
  ctr run --rm --runc-systemd-cgroup --cgroup test.slice:ctr:app --memory-limit 67108864 --mount type=bind,src=/sys/fs/cgroup,dst=/groups,options=rbind:ro \
    docker.io/library/app:1 app busybox cat /proc/self/cgroup /groups/test.slice/ctr-app.scope/memory.max </dev/null"
[ "$(xargs <"$OUT")" = "0::/test.slice/ctr-app.scope 67108864" ] || fail "the container is not limited by cgroup v2"
proved "containerd runs a container under cgroup v2"

expect 0 as_root 'ipmi-metrics --timeout 2m --target w1=/dev/ipmi0'
assert_records "any(.record == \"scrape\" and .complete) and any(.value == $(ipmi_tool "$IPMI" sensor reading 'Inlet Temp' | cut -d'|' -f2) and (tojson | contains(\"Inlet Temp\")))"
proved "ipmi-metrics reads through the kernel's driver what ipmitool reads over the network"
