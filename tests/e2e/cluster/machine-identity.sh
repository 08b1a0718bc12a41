#!/bin/bash
# `bareplane init` writes the way by which it has logged in, and cluster-flow touches no machine but that of an entry.
# Two machines are namespaces with a real sshd: a guest, and a gateway that forwards a port to it.
# Weight: 0.5
# Needs: root, need sshd=openssh-server socat=socat
. "$(dirname "$0")/../lib.sh"
is_root || skip "namespaces need root"
need sshd=openssh-server socat=socat || skip "sshd or socat is missing"
cd "$WORK"
export PATH=$ROOT/scripts:$BAREPLANE_BIN:$PATH XDG_STATE_HOME=$WORK/state
ssh-keygen -q -t ed25519 -N '' -f key
ip link add switch type bridge && ip address add 192.0.2.1/24 dev switch && ip link set switch up

# machine NAME ADDRESS [COMMAND]: the command runs beside its sshd.
machine() {
  mkdir -p "$1"/{etc,run/sshd,var/lib}
  cp -a /etc/{group,alternatives,os-release} -L "$1/etc" 2>/dev/null || true
  printf '%s\n' 'root:x:0:0::/run:/bin/sh' 'sshd:x:100:65534::/run/sshd:/bin/false' >"$1/etc/passwd"
  echo 'root:*:1::::::' >"$1/etc/shadow"
  echo '127.0.0.1 localhost' >"$1/etc/hosts"
  ssh-keygen -q -t ed25519 -N '' -f "$1/host-key"
  # shellcheck disable=SC2016 # for the machine's shell
  job unshare --net --mount --uts bash -ec '
    hostname "$0"
    ip link add eth0 type veth peer name "$0" netns "$3"
    ip address add "$1/24" dev eth0 && ip link set eth0 up
    for directory in etc run var/lib; do mount --bind "$0/$directory" "/$directory"; done
    eval "$2" &
    exec /usr/sbin/sshd -De -f /dev/null -h "$PWD/$0/host-key" -o "AuthorizedKeysFile $PWD/key.pub" -o "StrictModes no"
  ' "$1" "$2" "${3:-}" $$ 2>"$1/log"
  machines+=($!)
  within 30 ip link set "$1" master switch up
  within 30 ssh-keyscan "$2"
}
machines=()
trap 'status=$?; for pid in "${machines[@]}"; do end_job "$pid"; done; end_test $status' EXIT
machine guest 192.0.2.21
machine gateway 192.0.2.10 'socat TCP-LISTEN:2201,fork,reuseaddr TCP:192.0.2.21:22'
cat >ssh-config <<END
Host forwarded
  HostName 192.0.2.10
  Port 2201
Host behind
  HostName 192.0.2.21
  ProxyJump 192.0.2.10
Host *
  IdentityFile $WORK/key
  UserKnownHostsFile $WORK/known-hosts
END
ssh-keyscan 192.0.2.10 >known-hosts 2>/dev/null

init() { rm -f platform.yaml && expect 0 bareplane init --ssh-config ssh-config --accept-new --control-plane "$1" --worker "$1"; }
is_untouched() { [ "$(cat "$1/etc/hosts")" = '127.0.0.1 localhost' ] && [ ! -e "$1/run/bareplane" ]; }
for destination in root@192.0.2.21:22 forwarded behind ssh://root@192.0.2.10:2201 root@192.0.2.10:2201; do
  init $destination
  expect 0 cluster-up apply --part hosts --commands "$BAREPLANE_BIN" platform.yaml
  grep -q '^192.0.2.21' guest/etc/hosts || fail "$destination: the guest is not set up"
  is_untouched gateway || fail "$destination: the gateway is changed"
  echo '127.0.0.1 localhost' >guest/etc/hosts
done
[ "$(inventory get 'firewall.open[0].port' platform.yaml)" = 22/tcp ] || fail "the firewall would close sshd's port"
proved "cluster-up reaches the machine that init has reached: by a port, an alias or a jump host"

rm -r guest/run/bareplane
sed 's/port: 2201/port: 22/; /^firewall:/,/open:/d' platform.yaml >wrong.yaml
for flow in "cluster-up --part hosts" cluster-reboot "cluster-reboot --commands $BAREPLANE_BIN" cluster-renew "cluster-reset --destroy main" \
  cluster-backup "cluster-bundle --out bundle.tgz" "cluster-kubeconfig --user ann --out ann.conf"; do
  # shellcheck disable=SC2086 # several words
  expect 1 $flow wrong.yaml
  assert_records 'length == 1 and .[0].check == "identity" and .[0].current == "192.0.2.10" and .[0].want == "192.0.2.21"'
  is_untouched gateway || fail "$flow has changed the gateway"
done
proved "every flow refuses the gateway in place of its guest, before it writes anything"

: >known-hosts
expect 3 cluster-up --part hosts wrong.yaml
assert_records 'any(.check == "host-key" and (.fix | contains("-l root 192.0.2.10") and contains("--accept-new")))'
expect 1 cluster-up --part hosts --accept-new wrong.yaml
is_untouched gateway || fail "the advice for an unknown key has led to the gateway"
proved "the advice for an unknown key names the destination, and following it changes no other machine"

ssh -F ssh-config -o StrictHostKeyChecking=accept-new root@192.0.2.21 ip address add 192.0.2.22/24 dev eth0
echo '  - {name: twin, roles: [worker], ip: 192.0.2.22, ssh: {host: 192.0.2.22, port: 22}}' >twin
sed '/^  - .*eth0/r twin' platform.yaml >twins.yaml
expect 1 cluster-up --part hosts --accept-new twins.yaml
assert_records 'length == 1 and .[0].host == "twin" and .[0].check == "identity"'
mkdir guest/etc/kubernetes
echo 'current-context: kubernetes-admin@staging' >guest/etc/kubernetes/admin.conf
expect 1 cluster-up --part hosts platform.yaml
assert_records 'length == 1 and .[0].check == "membership" and .[0].current == "staging"'
is_untouched guest || fail "the guest is changed"
proved "two entries for one machine, and a control plane of another cluster, are refused"
