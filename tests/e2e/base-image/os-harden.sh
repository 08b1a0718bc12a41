#!/bin/bash
# A real Debian is hardened, audited clean, and put back byte for byte; Ansible and a shell make the
# same of it; node-prep and os-harden want the same of a node.
# Weight: 1.5
# Needs: root, need shellcheck=shellcheck, need_ansible, need_debian_tree
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
uses oracles
requires jq shellcheck unshare
PATH=$BAREPLANE_BIN:$PATH
audit() { os-audit --root "$1" --profile kubernetes-node; }
mendable() { jq -rs '[.[] | select(.remedy != null) | .check] | join(" ")' "$1"; }

one=$(tree one)
# What people leave behind: an empty password, an open file, a line that wins, a service nobody needs.
printf 'guest:x:1001:1001::/home/guest:/bin/sh\n' >>"$one/etc/passwd"
printf 'guest::19000:0:99999:7:::\n' >>"$one/etc/shadow"
printf 'guest:x:1001:\n' >>"$one/etc/group"
mkdir -p "$one/home/guest" "$one/etc/systemd/system/multi-user.target.wants"
chown 1001:1001 "$one/home/guest"
# shellcheck disable=SC2016 # Neither a shell nor Ansible may expand these names.
for name in open '{{ item }} $HOME {% raw' $'it\'s "\\n\xf0\x9f\x98\x80\n'; do : >"$one/srv/$name" && chmod 0666 "$one/srv/$name"; done
printf 'net.ipv4.conf.all.accept_redirects = 1\nkernel.kptr_restrict=0\n' >>"$one/etc/sysctl.conf"
printf 'net/ipv4/ip_forward = 0\n' >"$one/etc/sysctl.d/zzz-local.conf"
printf '[Unit]\n[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >"$one/usr/lib/systemd/system/vsftpd.service"
ln -s /lib/systemd/system/vsftpd.service "$one/etc/systemd/system/multi-user.target.wants/vsftpd.service"
printf 'MaxAuthTries 20\n' >"$one/etc/ssh/sshd_config.d/00-a.conf"
printf 'tmpfs /tmp tmpfs defaults 0 0\n/dev/sda2 /home ext4 rw 0 2\n' >>"$one/etc/fstab"
contents "$one" >"$WORK/before"

audit "$one" >"$WORK/found" || true
[ "$(jq -s '[.[] | select(.remedy != null)] | length' "$WORK/found")" -gt 40 ] || fail "too little to mend"
expect 1 os-harden plan --root "$one" "$WORK/found"
[ "$(contents "$one")" = "$(cat "$WORK/before")" ] || fail "plan touched something"
! grep -q 'guest:!' "$OUT" || fail "the plan shows /etc/shadow"
expect 0 os-harden apply --root "$one" "$WORK/found"
assert_records 'length > 10 and all(.[]; .record == "change")'
audit "$one" >"$WORK/left" || true
[ -z "$(mendable "$WORK/left")" ] || fail "left to mend: $(mendable "$WORK/left")"
contents "$one" >"$WORK/after"
expect 0 os-harden apply --root "$one" "$WORK/found"
[ ! -s "$OUT" ] || fail "the second apply changed something"
os-harden plan --root "$one" "$WORK/left" >"$OUT" || fail "something is pending"
[ "$(contents "$one")" = "$(cat "$WORK/after")" ] || fail "the second apply wrote something"
proved "nothing that can be mended is left, and a second apply changes nothing"

mkdir -p "$one/run/sshd"
ssh-keygen -q -t ed25519 -N '' -f "$WORK/key"
in_tree "$one" /usr/sbin/sshd -T -h /dev/stdin <"$WORK/key" >"$OUT" 2>"$ERR" || in_tree "$one" sh -c 'umask 077; cat >/tmp/key; /usr/sbin/sshd -T -h /tmp/key' <"$WORK/key" >"$OUT"
for line in 'maxauthtries 4' 'passwordauthentication no' 'x11forwarding no' 'logingracetime 60'; do grep -qx "$line" "$OUT" || fail "sshd goes by $(grep "^${line% *}" "$OUT"), not $line"; done
rmdir "$one/run/sshd"
proved "sshd goes by it, whatever a file before ours says"

expect 0 os-harden undo --root "$one"
[ "$(contents "$one")" = "$(cat "$WORK/before")" ] || fail "undo: $(diff <(contents "$one") "$WORK/before" | head -5)"
proved "undo gives everything back byte for byte, with its bits and owners"
as_after() { diff <(contents "$1") "$WORK/after" >"$OUT"; }

# openSUSE's daemon has its file below /usr: one in /etc would take the place of all that it says.
suse=$(tree suse)
mkdir -p "$suse/usr/etc/ssh" && mv "$suse/etc/ssh/sshd_config" "$suse/usr/etc/ssh/"
audit "$suse" >"$WORK/of-suse" || true
expect 0 os-harden apply --root "$suse" "$WORK/of-suse"
[ ! -e "$suse/etc/ssh/sshd_config" ] || fail "the distribution's own file counts no more"
audit "$suse" >"$WORK/left" || true
[ -z "$(mendable "$WORK/left")" ] || fail "left to mend: $(mendable "$WORK/left")"
proved "a daemon whose file is its distribution's keeps it"

# The same as a script and as a playbook, on trees that were as this one was.
for other in script play; do
  root=$(tree $other)
  tar -C "$one" --exclude=./var/lib/bareplane -cf - ./etc ./home ./srv ./usr/lib/systemd/system/vsftpd.service | tar -C "$root" -xpf -
  [ "$(contents "$root")" = "$(cat "$WORK/before")" ] || fail "no copy: $(diff <(contents "$root") "$WORK/before" | head -5)"
done
expect 0 os-harden plan --root "$one" --as shell "$WORK/found"
cp "$OUT" "$WORK/harden.sh"
shellcheck "$WORK/harden.sh" >&2 || fail "shellcheck has something to say"
for _ in 1 2; do
  in_tree "$WORK/trees/script/root" sh -s <"$WORK/harden.sh" >"$OUT" 2>"$ERR" || fail "the script fails"
  as_after "$WORK/trees/script/root" || fail "the script makes something else"
done
proved "a shell makes the same of it, twice"

if need_ansible; then
  expect 0 os-harden plan --root "$one" --as ansible "$WORK/found"
  cp "$OUT" "$WORK/harden.yaml"
  # Ansible runs in the tree: its own folder is lent to it.
  ansible() {
    unshare --mount --pid --fork "$BASH" -c 'set -e; root=$1 tools=$2
      mount -t tmpfs lent "$root/mnt"; mkdir -p "$root/mnt/tools" "$root/mnt/home"; mount --bind "$tools" "$root/mnt/tools"
      mount -t proc proc "$root/proc"; mount --bind /dev "$root/dev"; mount -t tmpfs shm "$root/tmp"; cat >"$root/mnt/harden.yaml"
      exec chroot "$root" env HOME=/mnt/home LC_ALL=C.UTF-8 ANSIBLE_NOCOLOR=1 ANSIBLE_PIPELINING=1 PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="/$(cd "$root" && echo mnt/tools/lib/python3*/site-packages)" \
        python3 -m ansible playbook -i localhost, -c local -e ansible_python_interpreter=/usr/bin/python3 -e ansible_remote_tmp=/tmp /mnt/harden.yaml' \
      - "$WORK/trees/$1/root" "${ANSIBLE%/bin}" <"$WORK/harden.yaml" >"$WORK/$1.log" 2>&1
  }
  # A tree as it was, and the one that the script has hardened: both at a time, as each task starts Python.
  ansible play &
  first=$!
  ansible script || fail "the playbook fails on what is hardened: $(tail -5 "$WORK/script.log")"
  wait "$first" || fail "the playbook fails: $(tail -5 "$WORK/play.log")"
  as_after "$WORK/trees/play/root" || fail "the playbook makes something else"
  { grep -q 'changed=0 .*failed=0' "$WORK/script.log" && as_after "$WORK/trees/script/root"; } || fail "it changes what is hardened"
  proved "Ansible makes the same of it, and changes nothing that is hardened"
else
  note_missing_oracle Ansible
fi

# Both prepare a node, in either order.
cat >"$WORK/platform.yaml" <<'END'
version: 1
cluster: {name: lab, kubernetes: "1.36.3", cni: {calico: v3.31.7, encap: vxlan}}
network: {node_cidrs: [10.79.1.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: w1, roles: [worker], ip: 10.79.1.31}, {name: cp1, roles: [control-plane, etcd], ip: 10.79.1.21}]
END
prep() { node-prep "$1" --root "$2" --host w1 --only swap,sysctl,hostname "$WORK/platform.yaml"; }
harden() { (audit "$1" || true) | os-harden apply --root "$1"; }
first=$(tree first) second=$(tree second)
{ prep apply "$first" && harden "$first" && harden "$second" && prep apply "$second"; } >"$OUT" 2>"$ERR"
for root in "$first" "$second"; do
  expect 0 prep plan "$root"
  audit "$root" >"$WORK/left" || true
  [ -z "$(mendable "$WORK/left")" ] || fail "node-prep and os-harden disagree: $(mendable "$WORK/left")"
done
proved "what node-prep sets and what os-harden sets go together, whoever comes first"
