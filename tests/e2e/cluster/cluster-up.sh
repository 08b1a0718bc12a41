#!/bin/bash
# cluster-up turns six bare lab hosts into a highly available cluster. It resumes after being killed, changes nothing on
# a second run, and the cluster survives reboots.
# Weight: 1.5
# Needs: root, need_cluster_hosts, need_kubernetes
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
uses oracles kubernetes
need_kubernetes || skip "Kubernetes is missing"
hosts() { LAB=bpup "$ROOT/tests/labs/hosts-lab" "$@"; }
trap 'status=$?; hosts down || true; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
# The document names the version of the manifest: the corpus has the complete one.
CALICO_VERSION=v3.31.7
! is_supplied BAREPLANE_CORPUS complete-calico-manifest || CALICO_VERSION=v3.30.7
cat >"$WORK/platform.yaml" <<END
version: 1
cluster: {name: lab, kubernetes: "$KUBERNETES_VERSION", cni: {calico: $CALICO_VERSION, encap: vxlan}}
network:
  node_cidrs: [10.79.2.0/24]
  pod_cidr: 10.244.0.0/16
  service_cidr: 10.96.0.0/16
  vips: [10.79.2.100]
load_balancing: {vrid: 52, advert_ms: 100, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 10.79.2.11}
  - {name: lb2, roles: [lb], ip: 10.79.2.12}
  - {name: cp1, roles: [control-plane, etcd], ip: 10.79.2.21}
  - {name: cp2, roles: [control-plane, etcd], ip: 10.79.2.22}
  - {name: cp3, roles: [control-plane, etcd], ip: 10.79.2.23}
  - {name: w1, roles: [worker], ip: 10.79.2.31}
END
hosts up --kubernetes "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"
# Lab hosts cannot reach package repositories or registries. Packages and images are preinstalled, except Calico's
# images, which are published only in registries.
EXAMPLES=$ROOT/tests/fixtures/examples
CALICO=${BAREPLANE_CORPUS:+$BAREPLANE_CORPUS/calico/$CALICO_VERSION/calico.yaml}
# shellcheck disable=SC2120 # `expect` passes arguments
up() {
  hosts client "$ROOT/scripts/cluster-up" --ssh-config "$(hosts ssh-config)" --commands /opt/bareplane \
    --key "$EXAMPLES/kubernetes.asc" --calico "${CALICO:-$EXAMPLES/calico.yaml}" --skip-checks calico --extra "$ROOT/tests/labs/kube-proxy-lab.yaml" --extra "$ROOT/tests/labs/etcd-lab.yaml" "$@" "$WORK/platform.yaml"
}
host_names() { jq -r .name <(inventory nodes "$WORK/platform.yaml"); }
# Prints the inode, times and size of each host's files, excluding the directories that daemons write to.
file_metadata() {
  local name
  for name in $(host_names); do
    hosts exec "$name" sh -c 'find /etc /var/lib/bareplane /usr/local -printf "%p %i %T@ %C@ %s %l\n" 2>/dev/null | sort'
  done
}
kubectl() { hosts exec cp1 kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }
# The API is briefly unreliable after a control plane joins, so callers poll these checks.
nodes_are() { [ "$(kubectl get nodes --no-headers "${@:2}" | awk '$2 == "Ready"' | wc -l)" = "$1" ]; }
voters_are() {
  [ "$(hosts exec cp3 sh -c 'cd /etc/kubernetes/pki/etcd && ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert server.crt --key server.key member list' | grep -c 'started.*false$')" = "$1" ]
}
# assert_converged MESSAGE [OPTION…]: cluster-up changes nothing, and cluster-verify eventually passes. It retries
# because an API server that has just started, or a busy host, needs some time.
assert_converged() {
  : >"$WORK/changed"
  within 90 runs_clean "${@:2}"
  [ ! -s "$WORK/changed" ] || fail "$1: $(head -3 "$WORK/changed")"
}
runs_clean() {
  up "$@" >"$OUT" 2>"$ERR" && [ ! -s "$OUT" ] && return
  grep -E '"record":"(change|step)"' "$OUT" >>"$WORK/changed"
  return 1
}
# run_and_kill HOST FILE PROGRAM…: runs cluster-up, and kills the programs on HOST as soon as FILE exists there.
run_and_kill() {
  # shellcheck disable=SC2016 # for the host's shell
  hosts exec "$1" sh -c 'until [ -e "$0" ]; do sleep 0.02; done; for name; do pkill -KILL -x "$name"; done; true' "${@:2}" &
  # shellcheck disable=SC2119
  ! up >"$WORK/run" 2>&1 || fail "the run succeeded although $3 was killed"
  hosts exec "$1" test -e "$2" || fail "$1: no $2; cluster-up said: $(grep -v '"record":"change"' "$WORK/run" | tail -n 6)"
  wait $!
}

file_metadata >"$WORK/bare"
expect 1 up plan
assert_records 'any(.[]; .path == "/etc/fstab") and any(.[]; .path == "/etc/haproxy/haproxy.cfg") and ([.[] | select(.path == "/etc/kubernetes")] | length == 4)'
[ "$(file_metadata)" = "$(cat "$WORK/bare")" ] || fail "the plan changed something: $(diff <(file_metadata) "$WORK/bare" | head -5)"
proved "plan lists all changes and makes none"

# Replace the commands that these parts do not run with stubs, because files copied to /run use memory.
mkdir "$WORK/small"
for name in repo-setup node-prep runtime-config ha-vipcheck ha-notify vip-status kubeadm-{init,join,upgrade,reconfigure} cluster-verify; do
  # shellcheck disable=SC2016 # for the stand-in's shell
  printf '#!/bin/sh\n[ "$1" = --version ]\n' >"$WORK/small/$name"
done
chmod +x "$WORK"/small/*
for name in $(host_names); do hosts exec "$name" mount -o remount,bind,noexec /run; done
expect 1 hosts client env PATH="$WORK/small:$PATH" "$ROOT/scripts/cluster-up" plan --part hosts,balancers --ssh-config "$(hosts ssh-config)" "$WORK/platform.yaml"
assert_records '[.[] | select(.path == "/etc/hosts")] | length == 6'
assert_records 'any(.[]; .path == "/etc/systemd/system/bareplane-vipcheck.service" and (.diff | contains("=/usr/local/bin/ha-vipcheck")))'
[ "$(file_metadata)" = "$(cat "$WORK/bare")" ] || fail "a plan with commands of its own changed something"
proved "a plan copies its commands only to /run, and works although /run is mounted noexec"

hosts exec w1 systemctl stop ssh
expect 3 up plan
assert_records 'any(.[]; .host == "w1" and .error == "refused") and any(.[]; .host == "cp3" and .path == "/etc/kubernetes")'
hosts exec w1 systemctl start ssh
proved "a worker that refuses SSH connections is reported, and the others are still planned"

mkdir "$WORK/stubs"
hosts exec lb1 mv /usr/sbin/haproxy /root/
expect 1 up plan --part packages
hosts exec lb1 mv /root/haproxy /usr/sbin/
assert_records '[.[] | [.host, .path]] == [["lb1", "/usr/sbin/haproxy"]]'
# Lab hosts cannot download packages, so only check the arguments of apt-get.
for name in apt-get apt-cache; do printf '#!/bin/sh\necho "%s $*" >>%s\n' "$name" "$WORK/apt.calls" >"$WORK/stubs/$name"; done
chmod +x "$WORK"/stubs/*
expect 0 bash "$ROOT/scripts/lib/on-host" "$WORK/stubs" programs apply /usr/sbin/nowhere
grep -q '^apt-get install .* nowhere$' "$WORK/apt.calls" || fail "apt-get was called as: $(cat "$WORK/apt.calls")"
assert_records 'length == 1 and .[0].path == "/usr/sbin/nowhere"'
proved "a machine without containerd or haproxy gets them"

# shellcheck disable=SC2016 # for the stand-in's shell
printf '%s\n' '#!/bin/sh' 'echo "$*" >>"$0.calls"' 'exit "$4"' >"$WORK/stubs/kubeadm-join"
chmod +x "$WORK/stubs/kubeadm-join"
for status in 0 1 3; do expect "$status" bash "$ROOT/scripts/lib/on-host" "$WORK/stubs" join apply --host w1 "$status"; done
[ "$(cut -d' ' -f4 "$WORK/stubs/kubeadm-join.calls" | xargs)" = "0 1 3 3" ] || fail "joins: $(cat "$WORK/stubs/kubeadm-join.calls")"
expect 3 bash "$ROOT/scripts/lib/on-host" "$WORK/stubs" renew apply --host cp1 3
[ "$(grep -c '^renew --host cp1' "$WORK/stubs/kubeadm-join.calls")" = 2 ] || fail "renewals: $(cat "$WORK/stubs/kubeadm-join.calls")"
proved "a join that kubeadm aborted is retried once, and a refused join is not"

# Lab hosts have no sudo, so only check the arguments of ssh-fan.
printf '%s\n' '#!/bin/sh' 'jq -nc --arg words "$*" "{\$words}"' 'exit 3' >"$WORK/stubs/ssh-fan"
chmod +x "$WORK/stubs/ssh-fan"
expect 3 env PATH="$WORK/stubs:$PATH" "$ROOT/scripts/cluster-up" --become --ssh-config "$(hosts ssh-config)" "$WORK/platform.yaml"
assert_records 'length == 1 and (.[0].words | contains("--ssh-config") and contains("--become"))'
proved "--become is passed on to ssh-fan"

# assert_invalid STATUS CHECK FROM TO: kubeadm-init rejects the document in which FROM is replaced by TO. CHECK is the
# failed check for status 1, and otherwise a pattern for stderr.
assert_invalid() {
  sed "s|$3|$4|" "$WORK/platform.yaml" >"$WORK/wrong.yaml"
  ! cmp -s "$WORK/wrong.yaml" "$WORK/platform.yaml" || fail "no such text: $3"
  expect "$1" hosts exec cp1 /opt/bareplane/kubeadm-init apply --host cp1 - <"$WORK/wrong.yaml"
  if [ "$1" = 1 ]; then assert_records "any(.[]; .check == \"$2\" and .status == \"fail\")"; else assert_stderr "$2"; fi
}
assert_invalid 1 interface 'name: cp1, ' 'name: cp1, interface: eth9, '
assert_invalid 1 address 'ip: 10.79.2.21' 'ip: 10.79.2.29'
assert_invalid 1 kubeadm-version "$KUBERNETES_VERSION" '1.33.9'
assert_invalid 2 overlap '10.96.0.0/16' '10.244.128.0/17'
assert_invalid 2 'even number' '.*name: cp3.*' ''
assert_invalid 2 'own address' 'vips: .*' 'vips: [10.79.2.31]'
assert_invalid 2 'name' 'name: w1' 'name: W_1'
[ "$(file_metadata)" = "$(cat "$WORK/bare")" ] || fail "an invalid document changed something"
proved "errors in the document are found before anything changes"

run_and_kill cp1 /etc/kubernetes/manifests/etcd.yaml kubeadm-init kubeadm
kubectl get nodes cp2 >/dev/null 2>&1 && fail "the run continued after the kill"
run_and_kill cp2 /etc/kubernetes/kubelet.conf kubeadm-join kubeadm
grep -q '"step":"kubeadm-init","ok":true' "$WORK/run" || fail "the init was not resumed: $(tail -3 "$WORK/run")"
run_and_kill cp3 /etc/kubernetes/manifests/etcd.yaml kubeadm-join kubeadm
grep -q '"host":"cp2","step":"kubeadm-join","ok":true' "$WORK/run" || fail "the join was not resumed: $(tail -3 "$WORK/run")"
expect 0 up
assert_records 'any(.[]; .step == "kubeadm-join" and .host == "cp3" and .ok) and any(.[]; .step == "kubeadm-join" and .host == "w1" and .ok)'
proved "the next run resumes after kill -9 during init, and during a join before and after its etcd step"

within 120 nodes_are 4
within 60 nodes_are 3 -l node-role.kubernetes.io/control-plane
for name in cp1 cp2 cp3; do [ -z "$(hosts exec "$name" find /run/bareplane -name 'run-*')" ] || fail "credentials were left on $name"; done
within 60 voters_are 3
[ "$(hosts exec lb1 cat /proc/sys/net/ipv4/conf/eth0/arp_ignore)" = 1 ] || fail "lb1's kernel parameters wait for a boot"
proved "the cluster has three control planes, a worker and three voting etcd members"

daemons() { for name in $(host_names); do hosts exec "$name" pgrep -x 'haproxy|keepalived|kubelet|containerd'; done; }
file_metadata >"$WORK/stamps"
running=$(daemons)
assert_converged "the second run changed something"
[ "$(file_metadata)" = "$(cat "$WORK/stamps")" ] || fail "the second run wrote something: $(diff <(file_metadata) "$WORK/stamps" | head -5)"
[ "$(daemons)" = "$running" ] || fail "the second run restarted a daemon"
assert_converged "the plan still has something" plan
proved "the second run: no record, no inode, no time and no daemon changed on any host"

printf '%s\n' 'apiVersion: kubeproxy.config.k8s.io/v1alpha1' 'kind: KubeProxyConfiguration' 'mode: nftables' >"$WORK/proxy.yaml"
printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: ClusterConfiguration' 'scheduler: {extraArgs: [{name: v, value: "3"}]}' >"$WORK/flag.yaml"
expect 1 up --part init --extra "$WORK/proxy.yaml" --extra "$WORK/flag.yaml"
assert_records 'map([.check, .host] | join(" ")) | sort == ([("kube-proxy", "kube-scheduler", "kubeadm-config") + " cp" + ("1", "2", "3")] | sort)'
expect 1 hosts exec cp2 /opt/bareplane/kubeadm-init plan - <"$WORK/platform.yaml"
assert_records 'any(.check == "etcd" and (.why | contains("--unsafe-no-fsync"))) and any(.check == "kubeadm-config")'
[ "$(file_metadata)" = "$(cat "$WORK/stamps")" ] || fail "a comparison wrote something"
proved "without the part reconfigure, settings that were added or removed later are reported, from the nodes' files and from the API"

hosts exec cp1 cat /etc/kubernetes/pki/ca.crt >"$WORK/ca.crt"
CFG=$(hosts ssh-config)
# reboot_drill DURATION: reboots the balancer that holds the VIP, and succeeds if the VIP moved.
reboot_drill() {
  # ha-drill allows 3 s for each ssh call, so raise its priority above other tests on this host.
  hosts client nice -n -10 ha-drill run --via "lb1=ssh -F $CFG lb1" --via "lb2=ssh -F $CFG lb2" \
    --inject '{via} systemctl reboot' --heal true --target https://10.79.2.100:6443/livez --cacert "$WORK/ca.crt" \
    --duration "$1" --settle-timeout 2m >"$OUT" 2>"$ERR" || true
  jq_check -s 'any(.[]; .record == "drill-run" and .moves > 0)' "$OUT" >/dev/null
}
balancers_running() { hosts exec lb1 pgrep -x keepalived && hosts exec lb2 pgrep -x keepalived; } >/dev/null
# On a busy host the shutdown can outlast the drill, so retry with a longer one.
reboot_drill 12s || { within 60 balancers_running && reboot_drill 60s; } || true
assert_records 'any(.[]; .record == "drill-run" and .moves > 0 and .outage_ms != null)'
proved "the balancer that held the VIP was rebooted: the outage lasted $(jq -r 'select(.record == "drill") | .outage_ms.max | round' "$OUT") ms"
assert_converged "a reboot undid something"
proved "afterwards the cluster matches the document, and cluster-verify passes"

# apply_check_setting YAML: sets the balancers' haproxy health check in the document, and applies it.
apply_check_setting() {
  sed -i "s/interface: eth0.*/interface: eth0$1}/" "$WORK/platform.yaml"
  expect 0 up --part balancers
}
apply_check_setting ', check: {interval_ms: 150}'
hosts exec lb1 pgrep -f 'ha-vipcheck --watch --interval 150ms' >/dev/null || fail "the watcher still has the old interval"
apply_check_setting ', check: {mode: script}'
apply_check_setting ', check: {mode: script}'
[ ! -s "$OUT" ] || fail "something is left to do without a watcher"
apply_check_setting ''
proved "a changed haproxy health check takes effect at once"

hosts reboot w1
hosts reboot cp3
within 120 nodes_are 4
assert_converged "a reboot undid something"
proved "the cluster is intact after a worker and a control plane reboot"

# Simulate join credentials that expired after two hours, so that cluster-up must renew them.
hosts exec cp1 rm /var/lib/bareplane/kubeadm/credentials.json
hosts exec w1 sh -c 'systemctl stop kubelet && rm -rf /etc/kubernetes/kubelet.conf /etc/kubernetes/pki /var/lib/kubelet/pki /var/lib/kubelet/config.yaml'
within 60 kubectl delete node w1 --ignore-not-found
hosts exec w1 ip route add unreachable 10.79.2.100
hosts exec w1 timeout 600 sh -c 'until pgrep -f "^[^ ]*kubeadm-join apply"; do sleep 0.2; done; sleep 12; ip route del unreachable 10.79.2.100' >/dev/null &
expect 0 up
wait $! || fail "the VIP was not unreachable while w1 joined"
assert_records 'any(.[]; .step == "kubeadm-join" and .host == "w1" and .ok)'
proved "a wiped worker rejoins with new credentials, although the VIP is unreachable at first"
