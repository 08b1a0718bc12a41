#!/bin/bash
# From six bare hosts to a highly available cluster, broken off in the middle, taken up, repeated, rebooted.
# Weight: 1.5
# Needs: root, need_cluster_hosts, need_kubernetes
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
uses oracles kubernetes
need_kubernetes || skip "Kubernetes is missing"
hosts() { LAB=bpup "$ROOT/tests/labs/hosts-lab" "$@"; }
trap 'status=$?; hosts down || true; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
cat >"$WORK/platform.yaml" <<END
version: 1
cluster: {name: lab, kubernetes: "$KUBERNETES_VERSION", cni: {calico: v3.31.7, encap: vxlan}}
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
# No host of the lab has a way to repositories or registries: packages and images
# are there, but for Calico's, which nobody publishes elsewhere.
EXAMPLES=$ROOT/tests/fixtures/examples
CALICO=${BAREPLANE_CORPUS:+$BAREPLANE_CORPUS/calico/v3.30.7/calico.yaml}
# shellcheck disable=SC2120 # `expect` passes words
up() {
  hosts client "$ROOT/scripts/cluster-up" --ssh-config "$(hosts ssh-config)" --commands /opt/bareplane \
    --key "$EXAMPLES/kubernetes.asc" --calico "${CALICO:-$EXAMPLES/calico.yaml}" --skip-checks calico --extra "$ROOT/tests/labs/kube-proxy-lab.yaml" --extra "$ROOT/tests/labs/etcd-lab.yaml" "$@" "$WORK/platform.yaml"
}
names() { jq -r .name <(inventory nodes "$WORK/platform.yaml"); }
# Inodes, times and content of what a host keeps, but for what daemons write there.
stamps() {
  local name
  for name in $(names); do
    hosts exec "$name" sh -c 'find /etc /var/lib/bareplane /usr/local -printf "%p %i %T@ %C@ %s %l\n" 2>/dev/null | sort'
  done
}
kubectl() { hosts exec cp1 kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }
# Control planes that have just joined make the API stumble: it is asked until it says so.
nodes_are() { [ "$(kubectl get nodes --no-headers "${@:2}" | awk '$2 == "Ready"' | wc -l)" = "$1" ]; }
voters_are() {
  [ "$(hosts exec cp3 sh -c 'cd /etc/kubernetes/pki/etcd && ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert server.crt --key server.key member list' | grep -c 'started.*false$')" = "$1" ]
}
# settles WHY [OPTION…]: nothing is changed any more, and in the end cluster-verify is content: an API
# server that has just started, or a busy machine, takes a moment.
settles() {
  : >"$WORK/changed"
  within 90 settled "${@:2}"
  [ ! -s "$WORK/changed" ] || fail "$1: $(head -3 "$WORK/changed")"
}
settled() {
  up "$@" >"$OUT" 2>"$ERR" && [ ! -s "$OUT" ] && return
  grep -E '"record":"(change|step)"' "$OUT" >>"$WORK/changed"
  return 1
}
# killed HOST FILE PROGRAM…: a run in which these are killed there as soon as the file is there.
killed() {
  # shellcheck disable=SC2016 # for the host's shell
  hosts exec "$1" sh -c 'until [ -e "$0" ]; do sleep 0.02; done; for name; do pkill -KILL -x "$name"; done; true' "${@:2}" &
  # shellcheck disable=SC2119
  ! up >"$WORK/run" 2>&1 || fail "a run whose $3 was killed is no success"
  hosts exec "$1" test -e "$2" || fail "$1: no $2; cluster-up said: $(grep -v '"record":"change"' "$WORK/run" | tail -n 6)"
  wait $!
}

stamps >"$WORK/bare"
expect 1 up --plan
assert_records 'any(.[]; .path == "/etc/fstab") and any(.[]; .path == "/etc/haproxy/haproxy.cfg") and ([.[] | select(.path == "/etc/kubernetes")] | length == 4)'
[ "$(stamps)" = "$(cat "$WORK/bare")" ] || fail "the plan changed something: $(diff <(stamps) "$WORK/bare" | head -5)"
proved "--plan tells all of it and changes nothing"

# Stand-ins for what these parts do not run: what lies in /run takes memory.
mkdir "$WORK/small"
for name in repo-setup node-prep runtime-config ha-vipcheck ha-notify vip-status kubeadm-init kubeadm-join cluster-verify; do
  printf '#!/bin/sh\nexit 1\n' >"$WORK/small/$name"
done
chmod +x "$WORK"/small/*
for name in $(names); do hosts exec "$name" mount -o remount,bind,noexec /run; done
expect 1 hosts client env PATH="$WORK/small:$PATH" "$ROOT/scripts/cluster-up" --plan --part hosts,balancers --ssh-config "$(hosts ssh-config)" "$WORK/platform.yaml"
assert_records '[.[] | select(.path == "/etc/hosts")] | length == 6'
assert_records 'any(.[]; .path == "/etc/systemd/system/bareplane-vipcheck.service" and (.diff | contains("=/usr/local/bin/ha-vipcheck")))'
[ "$(stamps)" = "$(cat "$WORK/bare")" ] || fail "a plan with commands of its own changed something"
proved "a plan brings its commands along, to /run alone, where Debian executes nothing"

hosts exec w1 systemctl stop ssh
expect 3 up --plan
assert_records 'any(.[]; .host == "w1" and .error == "refused")'
hosts exec w1 systemctl start ssh
proved "a host that lets nobody in is named"

mkdir "$WORK/told"
hosts exec lb1 mv /usr/sbin/haproxy /root/
expect 1 up --plan --part packages
hosts exec lb1 mv /root/haproxy /usr/sbin/
assert_records '[.[] | [.host, .path]] == [["lb1", "/usr/sbin/haproxy"]]'
# No host of the lab has a way to packages: what apt-get is told has to do.
for name in apt-get apt-cache; do printf '#!/bin/sh\necho "%s $*" >&2\n' "$name" >"$WORK/told/$name"; done
chmod +x "$WORK"/told/*
expect 0 bash "$ROOT/scripts/lib/on-host" "$WORK/told" programs apply /usr/sbin/nowhere
assert_stderr '^apt-get install .* nowhere$'
assert_records 'length == 1 and .[0].path == "/usr/sbin/nowhere"'
proved "a machine without containerd or haproxy gets them"

# shellcheck disable=SC2016 # for the stand-in's shell
printf '%s\n' '#!/bin/sh' 'echo "$*" >>"$0.calls"' 'exit "$4"' >"$WORK/told/kubeadm-join"
chmod +x "$WORK/told/kubeadm-join"
for status in 0 1 3; do expect "$status" bash "$ROOT/scripts/lib/on-host" "$WORK/told" join apply --host w1 "$status"; done
[ "$(cut -d' ' -f4 "$WORK/told/kubeadm-join.calls" | xargs)" = "0 1 3 3" ] || fail "joins: $(cat "$WORK/told/kubeadm-join.calls")"
expect 3 bash "$ROOT/scripts/lib/on-host" "$WORK/told" renew apply --host cp1 3
[ "$(grep -c '^renew --host cp1' "$WORK/told/kubeadm-join.calls")" = 2 ] || fail "renewals: $(cat "$WORK/told/kubeadm-join.calls")"
proved "a join that kubeadm gave up is tried once more, one that was refused is not"

# Nor has any sudo.
printf '%s\n' '#!/bin/sh' 'jq -nc --arg words "$*" "{\$words}"' 'exit 3' >"$WORK/told/ssh-fan"
chmod +x "$WORK/told/ssh-fan"
expect 3 env PATH="$WORK/told:$PATH" "$ROOT/scripts/cluster-up" --become --ssh-config "$(hosts ssh-config)" "$WORK/platform.yaml"
assert_records 'length == 1 and (.[0].words | contains("--ssh-config") and contains("--become"))'
proved "whoever is not root may become it"

# mistaken STATUS CHECK FROM TO: what kubeadm-init says of a document with a mistake.
mistaken() {
  sed "s|$3|$4|" "$WORK/platform.yaml" >"$WORK/wrong.yaml"
  ! cmp -s "$WORK/wrong.yaml" "$WORK/platform.yaml" || fail "no such text: $3"
  expect "$1" hosts exec cp1 /opt/bareplane/kubeadm-init apply --host cp1 - <"$WORK/wrong.yaml"
  if [ "$1" = 1 ]; then assert_records "any(.[]; .check == \"$2\" and .status == \"fail\")"; else assert_stderr "$2"; fi
}
mistaken 1 interface 'name: cp1, ' 'name: cp1, interface: eth9, '
mistaken 1 address 'ip: 10.79.2.21' 'ip: 10.79.2.29'
mistaken 1 kubeadm-version "$KUBERNETES_VERSION" '1.33.9'
mistaken 2 overlap '10.96.0.0/16' '10.244.128.0/17'
mistaken 2 'even number' '.*name: cp3.*' ''
mistaken 2 'own address' 'vips: .*' 'vips: [10.79.2.31]'
mistaken 2 'name' 'name: w1' 'name: W_1'
[ "$(stamps)" = "$(cat "$WORK/bare")" ] || fail "a mistaken document changed something"
proved "mistakes of the document are found before anything changes"

killed cp1 /etc/kubernetes/manifests/etcd.yaml kubeadm-init kubeadm
kubectl get nodes cp2 >/dev/null 2>&1 && fail "it went on"
killed cp2 /etc/kubernetes/kubelet.conf kubeadm-join kubeadm
grep -q '"step":"kubeadm-init","ok":true' "$WORK/run" || fail "the init was not taken up: $(tail -3 "$WORK/run")"
killed cp3 /etc/kubernetes/manifests/etcd.yaml kubeadm-join kubeadm
grep -q '"host":"cp2","step":"kubeadm-join","ok":true' "$WORK/run" || fail "the join was not taken up: $(tail -3 "$WORK/run")"
expect 0 up
assert_records 'any(.[]; .step == "kubeadm-join" and .host == "cp3" and .ok) and any(.[]; .step == "kubeadm-join" and .host == "w1" and .ok)'
proved "kill -9 in the middle of init, of a join before and after its etcd: the next run takes it up"

within 120 nodes_are 4
within 60 nodes_are 3 -l node-role.kubernetes.io/control-plane
for name in cp1 cp2 cp3; do hosts exec "$name" test ! -e /run/bareplane/credentials.json || fail "credentials were left on $name"; done
within 60 voters_are 3
[ "$(hosts exec lb1 cat /proc/sys/net/ipv4/conf/eth0/arp_ignore)" = 1 ] || fail "lb1's kernel parameters wait for a boot"
proved "three control planes, a worker, three members of etcd that vote"

stamps >"$WORK/stamps"
settles "the second run changed something"
[ "$(stamps)" = "$(cat "$WORK/stamps")" ] || fail "the second run wrote something: $(diff <(stamps) "$WORK/stamps" | head -5)"
settles "the plan still has something" --plan
proved "the second run: no record, no inode and no time changed on any host"

printf '%s\n' 'apiVersion: kubeproxy.config.k8s.io/v1alpha1' 'kind: KubeProxyConfiguration' 'mode: nftables' >"$WORK/proxy.yaml"
printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: ClusterConfiguration' 'scheduler: {extraArgs: [{name: profiling, value: "false"}]}' >"$WORK/flag.yaml"
expect 1 up --part init --extra "$WORK/proxy.yaml" --extra "$WORK/flag.yaml"
assert_records 'map([.check, .host] | join(" ")) | sort == ([("kube-proxy", "kube-scheduler", "kubeadm-config") + " cp" + ("1", "2", "3")] | sort)'
expect 1 hosts exec cp2 /opt/bareplane/kubeadm-init plan /run/bareplane/platform.yaml
assert_records 'any(.check == "etcd" and (.why | contains("--unsafe-no-fsync"))) and any(.check == "kubeadm-config")'
[ "$(stamps)" = "$(cat "$WORK/stamps")" ] || fail "a comparison wrote something"
proved "settings that were added or removed later are reported, from the nodes' files and from the API"

hosts exec cp1 cat /etc/kubernetes/pki/ca.crt >"$WORK/ca.crt"
CFG=$(hosts ssh-config)
# rebooted DURATION: clients were served again by the other one.
rebooted() {
  # It waits 3 s for each ssh: busy neighbours must not keep it from the processor.
  hosts client nice -n -10 ha-drill run --via "lb1=ssh -F $CFG lb1" --via "lb2=ssh -F $CFG lb2" \
    --inject '{via} systemctl reboot' --heal true --target https://10.79.2.100:6443/livez --cacert "$WORK/ca.crt" \
    --duration "$1" --settle-timeout 2m >"$OUT" 2>"$ERR" || true
  jq -se 'any(.[]; .record == "drill-run" and .moves > 0)' "$OUT" >/dev/null
}
are_back() { hosts exec lb1 pgrep -x keepalived && hosts exec lb2 pgrep -x keepalived; } >/dev/null
# On a busy machine a host may take longer to go down than clients are sent.
rebooted 12s || { within 60 are_back && rebooted 60s; } || true
assert_records 'any(.[]; .record == "drill-run" and .moves > 0 and .outage_ms != null)'
proved "the balancer that held the address was rebooted: clients missed it for $(jq -r 'select(.record == "drill") | .outage_ms.max | round' "$OUT") ms"
settles "a reboot undid something"
proved "afterwards all is as the document says, cluster-verify agrees"

# asking HOW: the document says how the balancers look after haproxy.
asking() {
  sed -i "s/interface: eth0.*/interface: eth0$1}/" "$WORK/platform.yaml"
  expect 0 up --part balancers
}
asking ', check: {interval_ms: 150}'
hosts exec lb1 pgrep -f 'ha-vipcheck --watch --interval 150ms' >/dev/null || fail "the watcher goes on as before"
asking ', check: {mode: script}'
asking ', check: {mode: script}'
[ ! -s "$OUT" ] || fail "something is left to do without a watcher"
asking ''
proved "another check of haproxy is in force at once"

hosts reboot w1
hosts reboot cp3
within 120 nodes_are 4
settles "a reboot undid something"
proved "a worker and a control plane were rebooted: everything holds"

# What two hours do to a control plane's credentials, and what mends it.
hosts exec cp1 rm /var/lib/bareplane/kubeadm/credentials.json
hosts exec w1 sh -c 'systemctl stop kubelet && rm -rf /etc/kubernetes/kubelet.conf /etc/kubernetes/pki /var/lib/kubelet/pki /var/lib/kubelet/config.yaml'
within 60 kubectl delete node w1 --ignore-not-found
hosts exec w1 ip route add unreachable 10.79.2.100
hosts exec w1 timeout 600 sh -c 'until pgrep -f "^kubeadm-join apply"; do sleep 0.2; done; sleep 12; ip route del unreachable 10.79.2.100' >/dev/null &
expect 0 up
wait $! || fail "the address was not away while w1 joined"
assert_records 'any(.[]; .step == "kubeadm-join" and .host == "w1" and .ok)'
proved "a worker that was wiped joins again with new credentials, though the cluster's address is away at first"
