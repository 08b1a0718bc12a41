#!/bin/bash
# os-audit reads a real Debian as its own programs do: sshd itself says what it would go by,
# OpenSCAP judges the same, and an image is no other system than its tree.
# Weight: 1
# Needs: root, need_hardening_scanners, need ssh-keygen=openssh-client, need_packages, need_debian_tree
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
requires jq oscap ssh-keygen
PATH=$BAREPLANE_BIN:$PATH
tree=$(tree one)

expect 1 unshare --uts sh -c 'hostname telltale-host && exec os-audit "$@"' - --root "$tree" --profile kubernetes-node
assert_records '[.[] | select(.record == "finding") | .check] | unique | length >= 120'
assert_records '.[-1] | .record == "audit" and .distro == "debian-12" and .place == "tree" and .unknown == 0'
! grep -qF -e telltale-host -e "$(uname -r)" "$OUT" || fail "it tells of this machine"
proved "a profile of a node has more than 120 rules, and all of them are judged without a word of this machine"

# What the daemon would go by, in its own words.
ssh-keygen -q -t ed25519 -N '' -f "$tree/etc/ssh/ssh_host_ed25519_key"
mkdir -p "$tree/run/sshd"
daemon() { chroot "$tree" /usr/sbin/sshd -T | awk '{$1 = tolower($1); key = $1; sub(/^[^ ]+ /, ""); print key "\t" $0}' | sed 's/without-password/prohibit-password/'; }
agree() {
  local keyword said
  os-audit --root "$tree" --profile kubernetes-node >"$OUT" || true
  daemon >"$WORK/daemon"
  compared=0
  while read -r keyword said; do
    compared=$((compared + 1))
    [ "$(awk -F '\t' -v key="$keyword" '$1 == key {print tolower($2)}' "$WORK/daemon")" = "$said" ] || fail "$1: $keyword is $said here, and to sshd $(grep "^$keyword" "$WORK/daemon")"
  done < <(jq -r 'select(.check != null and (.check | startswith("sshd-")) and .status != "warn" and (.current // "") != "" and .check != "sshd-config-access")
    | [({"sshd-root-password": "permitrootlogin", "sshd-passwords": "passwordauthentication", "sshd-keyboard": "kbdinteractiveauthentication",
      "sshd-keys": "pubkeyauthentication", "sshd-empty-passwords": "permitemptypasswords", "sshd-environment": "permituserenvironment",
      "sshd-host-based": "hostbasedauthentication", "sshd-rhosts": "ignorerhosts", "sshd-strict-modes": "strictmodes", "sshd-x11": "x11forwarding",
      "sshd-pam": "usepam", "sshd-tries": "maxauthtries", "sshd-sessions": "maxsessions", "sshd-grace": "logingracetime",
      "sshd-alive": "clientaliveinterval", "sshd-alive-count": "clientalivecountmax", "sshd-log": "loglevel", "sshd-gssapi": "gssapiauthentication"}[.check] // .check),
      (.current | ascii_downcase)] | join(" ")' "$OUT")
  [ "$compared" -ge 15 ] || fail "$1: only $compared values were compared"
}
agree "as installed"
printf 'MaxAuthTries = 9 # why\nMatch User ann\n  X11Forwarding no\n' >"$tree/etc/ssh/sshd_config.d/20-b.conf"
printf 'PERMITROOTLOGIN "no"\nMaxAuthTries 3\nLoginGraceTime 45\n' >"$tree/etc/ssh/sshd_config.d/30-c.conf"
printf 'PermitRootLogin yes\nMaxSessions 4\nLogLevel verbose\n' >>"$tree/etc/ssh/sshd_config"
agree "first value, Include in its place, Match"
sed -i '1,/^Include/s/^Include.*//' "$tree/etc/ssh/sshd_config"
agree "without an Include"
proved "every value is the one sshd -T tells, whoever sets it"

# OpenSCAP's content ends with Debian 11, so a copy says it is one.
scap=$(tree scap)
sed -i 's/VERSION_ID="12"/VERSION_ID="11"/; s/bookworm/bullseye/g; s/12 (/11 (/' "$scap/usr/lib/os-release"
echo 11.11 >"$scap/etc/debian_version"
chmod 0666 "$scap/etc/passwd"
chown 1:1 "$scap/etc/shadow"
status=0
(cd "$WORK" && OSCAP_PROBE_ROOT=$scap OSCAP_PROBE_OS_NAME=Linux OSCAP_PROBE_OS_VERSION=x OSCAP_PROBE_ARCHITECTURE=x86_64 OSCAP_PROBE_PRIMARY_HOST_NAME=image \
  oscap xccdf eval --skip-validation --profile xccdf_org.ssgproject.content_profile_anssi_np_nt28_high \
  --results results.xml /usr/share/xml/scap/ssg/content/ssg-debian11-ds.xml >"$ERR" 2>&1) || status=$?
[ $status = 2 ] || fail "oscap answers $status"
python3 - "$WORK/results.xml" >"$WORK/scap" <<'END'
import sys
import xml.etree.ElementTree as tree
space = "{http://checklists.nist.gov/xccdf/1.2}"
for rule in tree.parse(sys.argv[1]).iter(space + "rule-result"):
    print(rule.get("idref").rsplit("rule_", 1)[1], rule.find(space + "result").text)
END
os-audit --root "$scap" --profile minimal >"$OUT" || true
# same OURS THEIRS…: ours fails exactly if one of theirs does.
same() {
  local ours theirs=pass rule
  ours=$(jq -rs --arg check "$1" '[.[] | select(.check == $check) | .status] | if any(. == "fail") then "fail" else "pass" end' "$OUT")
  for rule in "${@:2}"; do
    grep -q "^$rule " "$WORK/scap" || fail "OpenSCAP has no rule $rule"
    ! grep -q "^$rule fail" "$WORK/scap" || theirs=fail
  done
  [ "$ours" = "$theirs" ] || fail "$1 is $ours, and to OpenSCAP $theirs"
}
same passwd-access file_permissions_etc_passwd file_owner_etc_passwd file_groupowner_etc_passwd
same shadow-access file_permissions_etc_shadow file_owner_etc_shadow file_groupowner_etc_shadow
same group-access file_permissions_etc_group file_owner_etc_group file_groupowner_etc_group
same gshadow-access file_permissions_etc_gshadow file_owner_etc_gshadow file_groupowner_etc_gshadow
same sysctl-hardlinks sysctl_fs_protected_hardlinks
same sysctl-symlinks sysctl_fs_protected_symlinks
same package-telnetd package_telnetd_removed package_telnetd-ssl_removed package_inetutils-telnetd_removed
same package-nis package_nis_removed
same apt-signed apt_conf_disallow_unauthenticated
same sshd-root-login sshd_disable_root_login
proved "OpenSCAP comes to the same result where both have a rule"

# differs OURS THEIRS: it wants a line, or a kernel that runs, where the default is right already.
differs() {
  grep -q "^$2 fail" "$WORK/scap" || fail "OpenSCAP no longer refuses $2"
  jq -es --arg check "$1" 'any(.[]; .check == $check and .status == "pass" and (.why | contains("default")))' "$OUT" >/dev/null || fail "$1 does not pass by its default"
}
differs sshd-empty-passwords sshd_disable_empty_passwords
differs sysctl-aslr sysctl_kernel_randomize_va_space
differs sysctl-suid-dumpable sysctl_fs_suid_dumpable
proved "where they differ, a default holds that OpenSCAP does not count"

# What rpm has installed, in both of its databases.
need_packages || skip "packages of rpm are missing"
printf 'version: 1\nrules: [{id: tool, why: nobody needs it, package: {names: tool, is: absent}}]\n' >"$WORK/own.yaml"
for root in rpm rpm-bdb; do
  expect 1 os-audit --root "$PACKAGES/$root" --rules "$WORK/own.yaml" --only tool,package-telnet
  assert_records 'map(select(.check == "tool").current) == ["tool 2:1.2.3-4.el9"] and any(.check == "package-telnet" and .status == "pass")'
done
proved "packages are those that rpm installed"

# The same files as an image of two layers, the upper one with a file less and one more.
small=$WORK/small
mkdir "$small"
(cd "$DEBIAN" && find etc usr/lib/os-release usr/lib/systemd usr/lib/sysctl.d var/lib/dpkg/status usr/sbin/sshd usr/bin/su usr/bin/passwd -print0) | tar -C "$DEBIAN" --null --no-recursion -T - -cf - | tar -C "$small" -xpf -
ln -s usr/lib "$small/lib"
chmod 0755 "$small" "$small"/{usr,var}
tar -C "$small" -cf "$WORK/lower.tar" .
rm "$small/etc/motd" && chmod 0666 "$small/etc/hosts"
mkdir -p "$WORK/upper/etc" && : >"$WORK/upper/etc/.wh.motd" && cp -p "$small/etc/hosts" "$WORK/upper/etc/hosts"
tar -C "$WORK/upper" -cf "$WORK/upper.tar" etc/.wh.motd etc/hosts
python3 - "$WORK" <<'END'
import hashlib, json, pathlib, sys
work = pathlib.Path(sys.argv[1])
blobs = work / "layout/blobs/sha256"
blobs.mkdir(parents=True)
def blob(data, kind):
    digest = hashlib.sha256(data).hexdigest()
    (blobs / digest).write_bytes(data)
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(data)}
layers = [blob((work / name).read_bytes(), "layer.v1.tar") for name in ("lower.tar", "upper.tar")]
config = {"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]}}
manifest = {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": blob(json.dumps(config).encode(), "config.v1+json"), "layers": layers}
index = {"schemaVersion": 2, "manifests": [blob(json.dumps(manifest).encode(), "manifest.v1+json")]}
(work / "layout/index.json").write_text(json.dumps(index))
(work / "layout/oci-layout").write_text('{"imageLayoutVersion":"1.0.0"}')
END
judged() { os-audit "$@" --profile kubernetes-node | jq -c 'del(.target, .place, .root)' || true; }
judged --root "$small" >"$WORK/by-tree"
judged --image "oci:$WORK/layout" >"$WORK/by-image"
diff "$WORK/by-tree" "$WORK/by-image" >"$ERR" || fail "an image is judged otherwise than its tree"
grep -q '"check":"hosts-access","status":"fail"' "$WORK/by-image" || fail "the upper layer does not count"
proved "an image is judged as the tree that a container of it would see"
