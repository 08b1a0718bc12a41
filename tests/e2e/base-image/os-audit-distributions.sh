#!/bin/bash
# os-audit reads the layouts of Debian 13, Rocky and Alpine, and os-harden fixes them. rpm, dnf, apt and systemd-sysctl
# are the oracles for the values in effect.
# Weight: 1
# Needs: root, need dnf=dnf rpmbuild=rpm busybox=busybox, need_debian_tree
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
requires jq dnf rpmbuild busybox setpriv
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
umask 022

# put PATH LINE…: writes the lines to PATH, creating its directory.
put() { mkdir -p "${1%/*}" && printf '%s\n' "${@:2}" >"$1"; }
# make_tree DIR OS_RELEASE_LINE…
make_tree() {
  put "$1/etc/os-release" "${@:2}"
  put "$1/etc/passwd" root:x:0:0::/root:/bin/sh
  put "$1/etc/group" root:x:0:
  put "$1/etc/shadow" 'root:*:1::::::' && chmod 0600 "$1/etc/shadow"
}
# assert_status STATUSES TREE RULE: the rule's findings have these statuses.
assert_status() {
  os-audit --root "$2" --only "$3" >"$OUT" 2>"$ERR" || true
  [ "$(jq -r '.status // empty' "$OUT" | xargs)" = "$1" ] || fail "$3 is not $1 in $2"
}
harden() { (os-audit --root "$@" 2>/dev/null || true) >found && expect 0 os-harden apply --root "$1" found; }

make_tree rocky ID=rocky 'ID_LIKE="rhel centos fedora"' VERSION_ID=9.0
# dnf_status: pass if dnf would check the signatures of all enabled repositories.
dnf_status() {
  /usr/bin/python3 - "$WORK/rocky" 2>"$ERR" <<'END'
import sys
import dnf
base = dnf.Base()
base.conf.releasever = "9"
base.conf.read(sys.argv[1] + "/etc/dnf/dnf.conf")
base.conf.reposdir = [sys.argv[1] + "/etc/yum.repos.d"]
base.read_all_repos()
print("pass" if all(repo.gpgcheck for repo in base.repos.iter_enabled()) else "fail")
END
}
put rocky/etc/yum.repos.d/base.repo '[base]' baseurl=file:///base gpgcheck=1
for main in gpgcheck=1 gpgcheck=0 '# gpgcheck=1'; do
  for repo in '' gpgcheck=True 'gpgcheck = off' $'enabled=0\ngpgcheck=0'; do
    put rocky/etc/dnf/dnf.conf '[main]' "$main"
    put rocky/etc/yum.repos.d/own.repo '[own]' baseurl=file:///own "$repo"
    assert_status "$(dnf_status)" rocky dnf-signed
  done
done
assert_status fail rocky dnf-signed-default
proved "dnf-signed passes exactly if dnf checks the signatures of every enabled repository"

put ./site.spec 'Name: site' 'Version: 1' 'Release: 1' 'Summary: Programs' 'License: MIT' '%description' '%install' \
  'mkdir -p %{buildroot}/usr/bin && cd %{buildroot}/usr/bin && touch helper wall' \
  '%files' '%attr(4755,root,root) /usr/bin/helper' '%attr(0755,root,root) /usr/bin/wall'
rpmbuild --quiet --define "_topdir $WORK/rpm" --define '_build_id_links none' -bb site.spec
rpm --root "$WORK/rocky" --dbpath /var/lib/rpm --nodeps -i rpm/RPMS/*/site-*.rpm 2>"$ERR"
[ -u rocky/usr/bin/helper ] || fail "rpm did not install a setuid program"
assert_status pass rocky setuid-unknown
put rocky/var/tmp/.x/passwd '' && chmod 4755 rocky/var/tmp/.x/passwd rocky/usr/bin/wall
expect 1 os-audit --root rocky --only setuid-unknown
assert_records 'map(.file // empty) == ["/usr/bin/wall", "/var/tmp/.x/passwd"]'
proved "a setuid program passes only if its package ships it that way"

put rocky/sysroot/file '' && chown 4242 rocky/sysroot/file && install -d -m 2700 rocky/root
assert_status 'pass warn' rocky unowned,homes-private
proved "the deployments of ostree may have other owners, and a setgid home directory is a warning"

put rocky/etc/security/pwquality.conf 'minlen = 14'
put rocky/etc/pam.d/passwd 'password substack system-auth'
put rocky/etc/pam.d/system-auth 'password requisite pam_pwquality.so' 'password sufficient pam_unix.so md5'
put rocky/etc/pam.d/password-auth 'password requisite pam_pwquality.so minlen=6'
put rocky/etc/login.defs 'ENCRYPT_METHOD SHA512' 'UMASK 077'
put rocky/etc/pam.d/postlogin 'session optional pam_umask.so umask=0002'
expect 1 os-audit --root rocky --only login-hash,login-umask,password-length
assert_records 'map(select(.status == "fail" and .remedy == null).current) == ["MD5", "0002", "6"]'
rm rocky/etc/pam.d/password-auth
assert_status pass rocky password-length
put rocky/etc/pam.d/system-auth 'password sufficient pam_unix.so'
assert_status fail rocky password-length
proved "PAM arguments override the files, and pwquality.conf counts only if its module is used"

# Debian 13 has no link from sysctl.d to sysctl.conf.
debian=$(tree one)
rm "$debian/etc/sysctl.d/99-sysctl.conf"
put "$debian/etc/sysctl.conf" 'kernel.kptr_restrict = 2'
# value_after_boot: runs systemd-sysctl on an ordinary file in place of the kernel's.
value_after_boot() {
  put "$debian/proc/sys/kernel/kptr_restrict" 0
  chroot "$debian" /usr/lib/systemd/systemd-sysctl --prefix=/kernel/kptr_restrict
  cat "$debian/proc/sys/kernel/kptr_restrict" && rm -r "$debian/proc/sys"
}
[ "$(value_after_boot)" = 0 ] || fail "systemd reads sysctl.conf"
assert_status fail "$debian" sysctl-kptr
harden "$debian" --only sysctl-kptr
[ "$(value_after_boot)" = 2 ] || fail "the fix has no effect at boot"
assert_status pass "$debian" sysctl-kptr
proved "a kernel parameter that only sysctl.conf sets fails, and its fix takes effect at boot"

put "$debian/etc/apt/site" 'APT::Get::AllowUnauthenticated "true";'
for text in '#include "/etc/apt/site";' $'#include "/etc/apt/site";\n#clear APT::Get;' 'Binary::apt-config::APT::Get::AllowUnauthenticated "yes";'; do
  put "$debian/etc/apt/apt.conf.d/50site" "$text"
  if [ "$(in_tree "$debian" apt-config shell on APT::Get::AllowUnauthenticated/b)" = "on='true'" ]; then expected=fail; else expected=pass; fi
  assert_status $expected "$debian" apt-signed
done
put "$debian/etc/apt/sources.list.d/tool.list" 'deb [signed-by=/etc/apt/keyrings/tool.gpg] https://vendor.example/tool/debian/ all main'
assert_status pass "$debian" apt-one-release
proved "apt's options are those of apt-config, and a vendor's suite is no other release"

put "$debian/etc/default/ssh" 'SSHD_OPTS="-o PermitEmptyPasswords=yes"'
put "$debian/etc/fstab" 'LABEL=root / ext4 defaults 0 1'
expect 1 os-audit --root "$debian" --only sshd-empty-passwords,mount-shm-noexec,mount-shm-nodev,setuid-unknown
assert_records 'map(select(.status == "fail") | [.check, .file, .remedy != null])
  == [["sshd-empty-passwords", "/etc/default/ssh", false], ["mount-shm-noexec", "/etc/fstab", true]]'
cp "$OUT" found && expect 0 os-harden plan --root "$debian" --as shell found
other=$(tree two) && cp "$debian/etc/fstab" "$other/etc/" && in_tree "$other" sh -s <"$OUT" >"$ERR"
harden "$debian" --only mount-shm-noexec
assert_status pass "$debian" mount-shm-noexec
cmp "$debian/etc/fstab" "$other/etc/fstab" || fail "the script gives another fstab than apply"
proved "options of sshd's command line count, and /dev/shm gets the option that systemd omits"

make_tree alpine ID=alpine VERSION_ID=3.22.1
put alpine/etc/alpine-release 3.22.1
put alpine/lib/apk/db/installed P:busybox-suid V:1.37.0-r18 F:bin R:bbsuid a:0:0:4111
put alpine/bin/bbsuid '' && chmod 4111 alpine/bin/bbsuid
put alpine/sbin/openrc ''
put alpine/usr/sbin/sshd OpenSSH_10.0
put alpine/etc/ssh/sshd_config 'Include /etc/ssh/sshd_config.d/*.conf'
put alpine/usr/lib/sysctl.d/90-vendor.conf 'kernel.kptr_restrict = 1'
put alpine/etc/sysctl.d/10-site.conf 'kernel.kptr_restrict = 0'
put alpine/usr/lib/pam.d/base-auth 'auth required pam_unix.so nullok'
mkdir -p alpine/etc/{runlevels/default,ssl/private}
for service in chronyd sysctl vsftpd; do put alpine/etc/init.d/$service ''; done
enable() { for service; do ln -s "/etc/init.d/$service" alpine/etc/runlevels/default/; done; }
enable vsftpd
assert_status 'not_applicable fail fail fail fail' alpine sshd-pam,sysctl-kptr,service-ftp,clock-kept,pam-nullok
assert_records 'map(select(.remedy != null).check) == ["pam-nullok"]'
rm alpine/etc/runlevels/default/vsftpd && enable chronyd sysctl
cp -a alpine scripted
harden alpine --at 2026-01-01T00:00:00Z
expect 0 os-audit --root alpine --at 2026-01-01T00:00:00Z
expect 1 os-audit --root alpine --at 2027-06-01T00:00:00Z
assert_records 'map(select(.status == "fail").check) == ["release-supported"]'
proved "a hardened Alpine passes until its end of life"

# Alpine has only BusyBox to run the generated script.
os-audit --root scripted --at 2026-01-01T00:00:00Z >found 2>/dev/null || true
expect 0 os-harden plan --root scripted --as shell found
! grep -q systemctl "$OUT" || fail "the script for OpenRC calls systemctl"
cp "$OUT" script && mkdir scripted/tools
for file in "$(command -v busybox)" $(ldd "$(command -v busybox)" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$file" "scripted$file"; done
for applet in $(busybox --list); do ln -s "$(command -v busybox)" "scripted/tools/$applet"; done
expect 0 unshare --net chroot scripted /tools/env PATH=/tools sh -s <script
expect 0 os-audit --root scripted --at 2026-01-01T00:00:00Z
proved "the generated script hardens Alpine with BusyBox alone"

rm alpine/usr/sbin/sshd && put alpine/etc/init.d/dropbear '' && enable dropbear
assert_status unknown alpine sshd-passwords
put alpine/etc/sudoers.d/ops 'ops ALL=(ALL)NOPASSWD:ALL' && chmod 0750 alpine/etc/sudoers.d
assert_status warn alpine sudo-password
cp "$BAREPLANE_BIN/os-audit" alpine/
(cd alpine && expect 1 setpriv --reuid 65534 --regid 65534 --clear-groups ./os-audit --root . --only sudo-password)
assert_records '.[0] | .status == "unknown" and (.why | contains("/etc/sudoers.d"))'
proved "what cannot be read is unknown"
