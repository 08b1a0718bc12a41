#!/bin/bash
# os-harden fixes every fixable finding in a real Debian tree, and undo restores the tree byte for byte. The generated
# shell script and Ansible playbook give the same result, and node-prep and os-harden do not conflict.
# Weight: 1.5
# Needs: root, need shellcheck=shellcheck, need_debian_ansible, need_debian_tree
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
uses oracles
requires jq shellcheck unshare
PATH=$BAREPLANE_BIN:$PATH
audit() { os-audit --root "$1" --profile kubernetes-node; }
fixable_checks() { jq -rs '[.[] | select(.remedy != null) | .check] | join(" ")' "$1"; }

debian=$(tree one)
# Add typical misconfigurations: an empty password, world-writable files, overriding settings, an unneeded service.
printf 'guest:x:1001:1001::/home/guest:/bin/sh\n' >>"$debian/etc/passwd"
printf 'guest::19000:0:99999:7:::\n' >>"$debian/etc/shadow"
printf 'guest:x:1001:\n' >>"$debian/etc/group"
mkdir -p "$debian/home/guest" "$debian/etc/systemd/system/multi-user.target.wants"
chown 1001:1001 "$debian/home/guest"
# shellcheck disable=SC2016 # Neither a shell nor Ansible may expand these names.
for name in open '{{ item }} $HOME {% raw' $'it\'s "\\n\xf0\x9f\x98\x80\n'; do : >"$debian/srv/$name" && chmod 0666 "$debian/srv/$name"; done
printf 'net.ipv4.conf.all.accept_redirects = 1\nkernel.kptr_restrict=0\n' >>"$debian/etc/sysctl.conf"
printf 'net/ipv4/ip_forward = 0\n' >"$debian/etc/sysctl.d/zzz-local.conf"
printf '[Unit]\n[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >"$debian/usr/lib/systemd/system/vsftpd.service"
ln -s /lib/systemd/system/vsftpd.service "$debian/etc/systemd/system/multi-user.target.wants/vsftpd.service"
printf 'MaxAuthTries 20\n' >"$debian/etc/ssh/sshd_config.d/00-a.conf"
printf 'tmpfs /tmp tmpfs defaults 0 0\n/dev/sda2 /home ext4 rw 0 2\n' >>"$debian/etc/fstab"
contents "$debian" >"$WORK/before"

audit "$debian" >"$WORK/found" || true
[ "$(jq -s '[.[] | select(.remedy != null)] | length' "$WORK/found")" -gt 40 ] || fail "too few fixable findings"
expect 1 os-harden plan --root "$debian" "$WORK/found"
[ "$(contents "$debian")" = "$(cat "$WORK/before")" ] || fail "plan touched something"
! grep -q 'guest:!' "$OUT" || fail "the plan shows /etc/shadow"
expect 0 os-harden apply --root "$debian" "$WORK/found"
assert_records 'length > 10 and all(.[]; .record == "change")'
audit "$debian" >"$WORK/left" || true
[ -z "$(fixable_checks "$WORK/left")" ] || fail "not fixed: $(fixable_checks "$WORK/left")"
contents "$debian" >"$WORK/after"
expect 0 os-harden apply --root "$debian" "$WORK/found"
[ ! -s "$OUT" ] || fail "the second apply changed something"
os-harden plan --root "$debian" "$WORK/left" >"$OUT" || fail "something is pending"
[ "$(contents "$debian")" = "$(cat "$WORK/after")" ] || fail "the second apply wrote something"
proved "no fixable finding is left, and a second apply changes nothing"

mkdir -p "$debian/run/sshd"
ssh-keygen -q -t ed25519 -N '' -f "$WORK/key"
in_tree "$debian" /usr/sbin/sshd -T -h /dev/stdin <"$WORK/key" >"$OUT" 2>"$ERR" || in_tree "$debian" sh -c 'umask 077; cat >/tmp/key; /usr/sbin/sshd -T -h /tmp/key' <"$WORK/key" >"$OUT"
for line in 'maxauthtries 4' 'passwordauthentication no' 'x11forwarding no' 'logingracetime 60'; do grep -qx "$line" "$OUT" || fail "sshd uses $(grep "^${line% *}" "$OUT"), not $line"; done
rmdir "$debian/run/sshd"
proved "sshd uses the hardened values, even if an earlier drop-in file sets others"

expect 0 os-harden undo --root "$debian"
[ "$(contents "$debian")" = "$(cat "$WORK/before")" ] || fail "undo: $(diff <(contents "$debian") "$WORK/before" | head -5)"
proved "undo restores everything byte for byte, with modes and owners"
matches_hardened() { diff <(contents "$1") "$WORK/after" >"$OUT"; }

# openSUSE ships sshd_config under /usr. Creating one in /etc would override all of its settings.
suse=$(tree suse)
mkdir -p "$suse/usr/etc/ssh" && mv "$suse/etc/ssh/sshd_config" "$suse/usr/etc/ssh/"
audit "$suse" >"$WORK/of-suse" || true
expect 0 os-harden apply --root "$suse" "$WORK/of-suse"
[ ! -e "$suse/etc/ssh/sshd_config" ] || fail "a new file in /etc overrides the distribution's sshd_config"
audit "$suse" >"$WORK/left" || true
[ -z "$(fixable_checks "$WORK/left")" ] || fail "not fixed: $(fixable_checks "$WORK/left")"
proved "the distribution's sshd_config under /usr stays in effect"

# Apply the same findings as a shell script and as a playbook, to copies of the unhardened tree.
for other in script play; do
  root=$(tree $other)
  tar -C "$debian" --exclude=./var/lib/bareplane -cf - ./etc ./home ./srv ./usr/lib/systemd/system/vsftpd.service | tar -C "$root" -xpf -
  [ "$(contents "$root")" = "$(cat "$WORK/before")" ] || fail "no copy: $(diff <(contents "$root") "$WORK/before" | head -5)"
done
expect 0 os-harden plan --root "$debian" --as shell "$WORK/found"
cp "$OUT" "$WORK/harden.sh"
shellcheck "$WORK/harden.sh" >&2 || fail "shellcheck reports problems"
for _ in 1 2; do
  in_tree "$WORK/trees/script/root" sh -s <"$WORK/harden.sh" >"$OUT" 2>"$ERR" || fail "the script fails"
  matches_hardened "$WORK/trees/script/root" || fail "the script gives another result than apply"
done
proved "the shell script gives the same result as apply, also on a second run"

if need_debian_ansible; then
  expect 0 os-harden plan --root "$debian" --as ansible "$WORK/found"
  cp "$OUT" "$WORK/harden.yaml"
  # Runs the playbook in a chroot of the tree, with Ansible's installation bind-mounted into it.
  ansible() {
    unshare --mount --pid --fork "$BASH" -c 'set -e; root=$1 tools=$2
      mount -t tmpfs lent "$root/mnt"; mkdir -p "$root/mnt/tools" "$root/mnt/home"; mount --bind "$tools" "$root/mnt/tools"
      mount -t proc proc "$root/proc"; mount --bind /dev "$root/dev"; mount -t tmpfs shm "$root/tmp"; cat >"$root/mnt/harden.yaml"
      exec chroot "$root" env HOME=/mnt/home LC_ALL=C.UTF-8 ANSIBLE_NOCOLOR=1 ANSIBLE_PIPELINING=1 PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="/$(cd "$root" && echo mnt/tools/lib/python3*/site-packages)" \
        python3 -m ansible playbook -i localhost, -c local -e ansible_python_interpreter=/usr/bin/python3 -e ansible_remote_tmp=/tmp /mnt/harden.yaml' \
      - "$WORK/trees/$1/root" "${ANSIBLE%/bin}" <"$WORK/harden.yaml" >"$WORK/$1.log" 2>&1
  }
  # Run on the unhardened tree and on the script-hardened tree in parallel, because each task starts Python.
  ansible play &
  first=$!
  ansible script || fail "the playbook fails on the hardened tree: $(tail -5 "$WORK/script.log")"
  wait "$first" || fail "the playbook fails: $(tail -5 "$WORK/play.log")"
  matches_hardened "$WORK/trees/play/root" || fail "the playbook gives another result than apply"
  { grep -q 'changed=0 .*failed=0' "$WORK/script.log" && matches_hardened "$WORK/trees/script/root"; } || fail "the playbook changes the hardened tree"
  proved "the playbook gives the same result as apply, and does not change a hardened tree"
else
  note_missing_oracle Ansible
fi

# Run node-prep and os-harden in both orders.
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
  [ -z "$(fixable_checks "$WORK/left")" ] || fail "node-prep and os-harden disagree: $(fixable_checks "$WORK/left")"
done
proved "the settings of node-prep and os-harden are compatible, in either order"
