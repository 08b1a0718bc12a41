#!/bin/bash
# os-harden on already customized trees: it keeps stricter values and pod data, rejects findings that are outdated or
# from another tree, and reports unfixed findings. Its generated script edits the target host's own files.
# Weight: 0.75
# Needs: root
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "the owners of files need root"
requires jq unshare
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
umask 022

# put PATH LINE…: writes the lines to PATH, creating its directory.
put() { mkdir -p "${1%/*}" && printf '%s\n' "${@:2}" >"$1"; }
make_tree() {
  put "$1/etc/passwd" root:x:0:0::/root:/bin/sh kim:x:1200:1200::/home/kim:/bin/sh
  put "$1/etc/group" root:x:0: crontab:x:101: ssh_keys:x:102: kim:x:1200:
  put "$1/etc/ssh/sshd_config" 'Include sshd_config.d/*.conf'
  put "$1/usr/sbin/sshd" OpenSSH_9.6p1
}
# audit TREE RULES [OPTION…]: writes the findings to the file `found`.
audit() { os-audit --root "$1" --only "$2" "${@:3}" >found || [ $? = 1 ]; }
harden() { audit "$@" && expect 0 os-harden apply --root "$1" found; }
assert_passes() { expect 0 os-audit --root "$1" --only "$2"; }
assert_line() { grep -qxF -- "$2" "$1" || fail "$1 lacks '$2': $(cat "$1")"; }
assert_modes() { [ "$(stat -c %a "${@:2}" | xargs)" = "$1" ] || fail "not $1: $(stat -c '%a %n' "${@:2}")"; }

make_tree strict
put strict/etc/login.defs 'UMASK 0067'
put strict/etc/security/pwquality.conf '# minlen = 8'
put strict/etc/security/pwquality.conf.d/site.conf 'minlen = 24'
put strict/etc/ssh/sshd_config 'MaxSessions 0'
assert_passes strict login-umask,login-homes,password-length,sshd-sessions
put strict/etc/login.defs 'UMASK 062' 'HOME_MODE 0705'
put strict/etc/sysctl.d/10-site.conf 'kernel.yama.ptrace_scope = 3'
put strict/etc/sysctl.conf 'kernel.yama.ptrace_scope = 0'
put strict/etc/machine-id 0123456789abcdef0123456789abcdef
mkdir -p strict/var/log && chmod 1777 strict/var/log && chmod 0444 strict/etc/machine-id
harden strict login-umask,login-homes,sysctl-ptrace,machine-id-empty,log-access
assert_line strict/etc/login.defs 'UMASK 067'
assert_line strict/etc/login.defs 'HOME_MODE 0700'
assert_line strict/etc/sysctl.d/99-zz-bareplane-hardening.conf 'kernel.yama.ptrace_scope = 3'
assert_modes '444 1775' strict/etc/machine-id strict/var/log
proved "stricter values pass, and a fix keeps every restriction of the old value"

make_tree keys
for kind in rsa ecdsa; do put keys/etc/ssh/ssh_host_${kind}_key secret; done
chgrp 102 keys/etc/ssh/ssh_host_ecdsa_key
put keys/home/kim/.ssh/authorized_keys '# installed by root'
put keys/home/kim/.kube/none '' && ln -s /usr/sbin/sshd keys/home/kim/.kube/config
ln -s /etc/passwd keys/home/kim/.rhosts
audit keys ssh-host-key-access,ssh-folder-access,kube-folder-access,rhosts-absent
expect 1 os-harden apply --root keys found
assert_records 'map(select(.record == "finding").check) == ["rhosts-absent"]'
assert_stderr '2 fixed, 3 need you'
assert_modes '600 640 755 644 644' keys/etc/ssh/ssh_host_{rsa,ecdsa}_key keys/home/kim/.ssh keys/usr/sbin/sshd keys/etc/passwd
proved "host keys become usable; a user keeps access to a root-owned directory, and symlinks in a home are not followed"

make_tree node
put node/etc/rancher/rke2/config.yaml 'data-dir: /disk/rke2' 'kubelet-arg: ["root-dir=/disk/kubelet"]'
put node/etc/docker/daemon.json '{"data-root": "/disk/docker"}'
put node/etc/kubernetes/manifests/cache.yaml 'volumes:' '- hostPath: {path: /disk/cache}' '- hostPath: {path: /etc}'
mkdir -p node/var/lib && ln -s /disk/crio node/var/lib/containers
pods=(disk/{rke2/agent/containerd,kubelet/pods,docker,cache,crio} mnt/pvc-5d0c7e52-1111-4222-8333-444444444444_web_data)
for directory in "${pods[@]}" disk/other etc/other; do
  put "node/$directory/file" data && chmod 0777 "node/$directory" "node/$directory/file"
done
harden node world-writable,sticky-missing --profile kubernetes-node
for directory in "${pods[@]}"; do assert_modes '777 777' "node/$directory" "node/$directory/file"; done
assert_modes '1777 775 1777 775' node/{disk,etc}/other{,/file}
proved "the files of pods stay as they are, wherever the configuration puts them"

put node/etc/kubernetes/kubelet/config.json.d/10-site.conf '{}' && chmod 0775 node/etc/kubernetes/kubelet/config.json.d
put node/etc/machine-id uninitialized
harden node kubelet-config-access,machine-id-empty --profile kubernetes-node
assert_modes 755 node/etc/kubernetes/kubelet/config.json.d
assert_line node/etc/machine-id uninitialized
proved "a directory among the kubelet's files stays searchable, and a first boot stays one"

make_tree late
put late/etc/apt/apt.conf 'Acquire { AllowInsecureRepositories "yes"; Retries "3"; };'
put late/usr/lib/systemd/systemd-coredump ''
put late/etc/systemd/coredump.conf.d/zz.conf '[Coredump]' Storage=external
put late/usr/bin/at ''
harden late apt-insecure,core-dumps,at-allow
[ ! -s "$ERR" ] || fail "stderr is not empty although everything was fixed"
assert_passes late apt-insecure,core-dumps,at-allow,at-allow-access
grep -q 'Retries "3"' late/etc/apt/apt.conf || fail "another option is lost"
put late/etc/ld.so.preload /lib/x.so
put late/etc/login.defs 'ENCRYPT_METHOD DES'
harden late preload-absent,login-hash
assert_stderr '1 fixed, 1 needs you: preload-absent'
put ./rules.yaml 'version: 1' 'rules:' '- {id: low, why: a, sysctl: {key: vm.a, max: 1}}' '- {id: high, why: b, sysctl: {key: vm.a, min: 5}}'
audit late low,high --rules rules.yaml
expect 1 os-harden apply --root late found
assert_records 'map(select(.record == "finding").check) == ["low"]'
put late/usr/sbin/sshd OpenSSH_8.4p1
put late/etc/ssh/sshd_config 'ChallengeResponseAuthentication yes' 'AllowUsers kim'
put ./rules.yaml 'version: 1' 'rules: [{id: users, why: a, sshd: {keyword: AllowUsers, is: lee}}]'
audit late sshd-keyboard,users --rules rules.yaml
expect 1 os-harden apply --root late found
assert_records 'map(select(.record == "finding").check) == ["users"]'
[ "$(head -1 late/etc/ssh/sshd_config)" = 'ChallengeResponseAuthentication no' ] || fail "$(cat late/etc/ssh/sshd_config)"
proved "status 0 means that the fixes are in effect, and unfixed findings are reported"

for tree in one two; do make_tree $tree && put $tree/etc/login.defs 'UMASK 022' && put $tree/usr/bin/crontab ''; done
audit one login-umask,cron-allow
expect 2 os-harden apply --root two found
assert_line two/etc/login.defs 'UMASK 022'
put one/etc/login.defs 'UMASK 002'
expect 2 os-harden apply --root one found
assert_stderr outdated
put one/etc/login.defs 'UMASK 077' && put one/etc/cron.allow kim
mv one moved && ln -s moved link
expect 0 os-harden apply --root "$WORK/link" found
[ ! -s "$OUT" ] || fail "old findings overwrite settings that already pass"
put moved/etc/machine-id 1111 && audit moved login-hash && put moved/etc/machine-id 2222
expect 2 os-harden apply --root moved found
proved "findings of another tree, machine or time are refused, and a moved tree is still the same"

special_name=$'srv/it\'s $(reboot) `x` *\n{{ y }}'
for tree in first next; do
  make_tree $tree
  put $tree/etc/fstab "LABEL=$tree / xfs defaults 0 0" "LABEL=$tree-home /home xfs defaults 0 0"
  put "$tree/$special_name" data && chmod 0666 "$tree/$special_name"
  put $tree/etc/shadow "kim::1::::::"
  put $tree/etc/login.defs 'UMASK 022' "MAIL_DIR /var/$tree"
done
put next/etc/shadow 'kim:$y$hash:1::::::'
put next/etc/login.defs 'UMASK 077' 'MAIL_DIR /var/next'
put next/etc/ssh/sshd_config.d/site.conf 'MaxAuthTries 2' 'LoginGraceTime 2m'
put next/etc/sysctl.d/10-site.conf 'kernel/kptr_restrict=2'
chmod 0603 "next/$special_name"
audit first mount-home-nosuid,world-writable,password-empty,login-umask,login-homes,sshd-tries,sshd-grace,sysctl-kptr
expect 0 os-harden plan --root first --as shell found
! grep -q 'LABEL=\|MAIL_DIR' "$OUT" || fail "the script carries lines of the audited machine"
# run_in TREE: runs the generated script in a chroot of TREE, with this host's /usr mounted read-only.
run_in() {
  mkdir -p "$1/etc/alternatives"
  for name in bin lib lib64; do ln -sfn usr/$name "$1/$name"; done
  unshare --mount --net sh -ec 'mount --bind -o ro /usr "$1/usr"; mount --bind -o ro /etc/alternatives "$1/etc/alternatives"
    exec chroot "$1" /bin/sh -s' - "$1" <script
}
cp "$OUT" script && expect 0 run_in next
[ "$(cat next/etc/fstab)" = $'LABEL=next / xfs defaults 0 0\nLABEL=next-home /home xfs defaults,nosuid 0 0' ] || fail "$(cat next/etc/fstab)"
[ "$(cat next/etc/login.defs next/etc/shadow)" = $'UMASK 077\nMAIL_DIR /var/next\nkim:$y$hash:1::::::' ] || fail "a stricter value or a password is lost"
[ "$(grep -v '^#' next/etc/ssh/sshd_config.d/00-*)" = 'LoginGraceTime 60' ] || fail "$(cat next/etc/ssh/sshd_config.d/00-*)"
[ "$(files_in next/etc/sysctl.d)" = 10-site.conf ] || fail "a stricter parameter is overridden"
assert_modes 601 "next/$special_name"
proved "the script edits single lines, keeps the target host's mounts and stricter values, and quotes file names"

put first/etc/shadow 'kim:$y$hash:1::::::'
put first/etc/sudoers 'kim ALL=(ALL) ALL'
put first/home/kim/.ssh/authorized_keys 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB'
audit first sshd-passwords,sshd-keyboard
expect 0 os-harden plan --root first --as shell found
cp "$OUT" script && expect 1 run_in next
! grep -rq PasswordAuthentication next/etc/ssh || fail "passwords are off on a machine without the key"
cp -a first/home next/ && expect 0 run_in next
assert_passes next sshd-passwords
proved "a script that disables passwords stops on a machine that lacks the administrator's key"
