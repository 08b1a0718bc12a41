#!/bin/bash
# hosts-render, runtime-config and repo-setup configure a running lab host. The changes survive a reboot, and undo
# reverts them byte for byte.
# Weight: 0.5
# Needs: root, need_debian_tree
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
hosts() { LAB=bpfiles "$ROOT/tests/labs/hosts-lab" "$@"; }
trap 'status=$?; hosts down || true; end_test $status' EXIT
cat >"$WORK/platform.yaml" <<'END'
version: 1
cluster: {name: lab, kubernetes: "1.35.4", runtime: {containerd: "1.6"}}
network:
  node_cidrs: [10.79.3.0/24]
  pod_cidr: 10.244.0.0/16
  service_cidr: 10.96.0.0/16
  domain: lab.example
hosts:
  - {name: cp1, roles: [control-plane, etcd], ip: 10.79.3.21}
  - {name: w1, roles: [worker], ip: 10.79.3.31}
END
hosts up "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"
on_host() { hosts exec w1 "$@"; }
tool() { hosts exec w1 "/opt/bareplane/$1" "$2" --host w1 "${@:3}" - <"$WORK/platform.yaml"; }
contents() { on_host sh -c 'cd /etc && find . -type f -print0 | sort -z | xargs -0 sha256sum; find . -printf "%p %m %U:%G %l\n" | sort'; }
resolve() { on_host getent hosts "$1" | tr -s ' '; }
on_host sh -c 'cat >/root/kubernetes.asc' <"$ROOT/tests/fixtures/examples/kubernetes.asc"
contents >"$WORK/before"

expect 1 tool hosts-render plan
expect 1 tool runtime-config plan
expect 1 tool repo-setup plan --key /root/kubernetes.asc
[ "$(contents)" = "$(cat "$WORK/before")" ] || fail "a plan touched something"
expect 0 tool hosts-render apply
[ "$(resolve cp1)" = "10.79.3.21 cp1.lab.example cp1" ] || fail "cp1 is $(resolve cp1)"
[ "$(resolve W1.lab.example)" = "10.79.3.31 w1.lab.example w1" ] || fail "w1 is $(resolve W1.lab.example)"
proved "host names resolve, with the fully qualified name first"

expect 1 tool runtime-config apply --verify
assert_records 'length == 2 and .[0].path == "/etc/containerd/config.toml" and .[1].check == "restart"'
for verb in check plan; do
  expect 1 tool runtime-config "$verb"
  assert_records 'map(select(.status == "fail").check) == ["restart"]'
done
old_pid=$(on_host systemctl show -p MainPID --value containerd)
expect 0 tool runtime-config apply --restart
[ "$old_pid" != "$(on_host systemctl show -p MainPID --value containerd)" ] || fail "containerd still runs with the old configuration"
expect 0 tool runtime-config apply --restart
[ ! -s "$OUT" ] || fail "containerd was restarted needlessly"
expect 0 on_host /opt/bareplane/runtime-config undo --host w1
old_pid=$(on_host systemctl show -p MainPID --value containerd)
expect 0 tool runtime-config apply --verify --restart
assert_records 'any(.[]; .step == "restart" and .ok)'
[ "$old_pid" != "$(on_host systemctl show -p MainPID --value containerd)" ] || fail "containerd was not restarted"
[ "$(on_host systemctl is-active containerd)" = active ] || fail "containerd does not run with it"
on_host containerd config dump | grep -q 'SystemdCgroup = true' || fail "containerd reads it differently"
proved "containerd accepts the configuration and runs with it"

on_host sh -c 'mkdir -p /run/systemd/system/containerd.service.d && printf "[Service]\nExecStartPre=/bin/false\nRestart=no\n" >/run/systemd/system/containerd.service.d/fail.conf'
on_host systemctl daemon-reload
expect 1 on_host systemctl restart containerd
expect 1 tool runtime-config apply
assert_records 'map(.why) == ["containerd fails to start"]'
on_host rm -r /run/systemd/system/containerd.service.d
on_host systemctl daemon-reload
expect 0 tool runtime-config apply --restart
[ "$(on_host systemctl is-active containerd)" = active ] || fail "containerd was not started"
proved "apply fails if containerd cannot start, although its file is correct"

cp "$WORK/platform.yaml" "$WORK/direct.yaml"
environment() { on_host sh -c 'tr "\0" "\n" <"/proc/$(systemctl show -p MainPID --value containerd)/environ"'; }
sed -i 's|^network:|&\n  proxy: {url: "http://127.0.0.1:3128"}|' "$WORK/platform.yaml"
expect 0 tool runtime-config apply --restart
grep -q '^NO_PROXY=.*,10.96.0.0/16' <<<"$(environment)" || fail "containerd does not run with the proxy"
cp "$WORK/direct.yaml" "$WORK/platform.yaml"
expect 1 tool runtime-config apply
assert_records '.[-1].check == "restart"'
expect 0 tool runtime-config apply --restart
! grep -q PROXY <<<"$(environment)" || fail "containerd still runs with the proxy"
for _ in 1 2; do expect 0 on_host /opt/bareplane/runtime-config undo --host w1; done
proved "containerd's unit gets the document's proxy, and loses it again"

on_host sh -c 'mkdir -p /etc/kubernetes && echo "kind: Config" >/etc/kubernetes/kubelet.conf'
sed -i 's|^cluster: {|&image_repository: "127.0.0.1:9/absent", |' "$WORK/platform.yaml"
expect 1 tool runtime-config apply --restart
assert_records 'map(.check) == ["sandbox-image"]'
on_host sh -c 'rm /etc/kubernetes/kubelet.conf && rmdir --ignore-fail-on-non-empty /etc/kubernetes'
cp "$WORK/direct.yaml" "$WORK/platform.yaml"
proved "a node that has joined keeps its pause image if the new one cannot be pulled"

expect 0 tool repo-setup apply --key /root/kubernetes.asc
on_host apt-get update --print-uris | grep -q "^'https://pkgs.k8s.io/core:/stable:/v1.35/deb/InRelease'" || fail "apt does not use the repository"
on_host grep -q '^Pin: version 1.35.4-' /etc/apt/preferences.d/kubernetes || fail "nothing is pinned"
proved "apt uses the repository of the minor version"

hosts reboot w1
[ "$(resolve cp1)" = "10.79.3.21 cp1.lab.example cp1" ] || fail "after a reboot cp1 is $(resolve cp1)"
for name in hosts-render runtime-config repo-setup; do
  expect 0 tool "$name" apply
  [ ! -s "$OUT" ] || fail "the second apply of $name printed something"
  expect 0 tool "$name" check
done
proved "all changes survive a reboot, and nothing is left to do"

on_host sh -c 'echo "10.9.9.9 w1" >>/etc/hosts'
expect 1 tool hosts-render check
assert_records 'any(.[]; .check == "hosts-conflict" and .current == "10.9.9.9 w1")'
expect 1 on_host /opt/bareplane/hosts-render undo --host w1
assert_records 'any(.[]; .error == "changed-since")'
on_host sed -i '/^10.9.9.9 w1$/d' /etc/hosts
for name in hosts-render runtime-config repo-setup; do expect 0 on_host "/opt/bareplane/$name" undo --host w1; done
[ "$(contents)" = "$(cat "$WORK/before")" ] || fail "undo: $(diff <(contents) "$WORK/before" | head -5)"
proved "undo refuses an edited file, and otherwise restores everything byte for byte"
