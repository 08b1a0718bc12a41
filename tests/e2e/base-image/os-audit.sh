#!/bin/bash
# os-audit agrees with `sshd -T` and OpenSCAP on a real Debian tree, and gives the same results for an image as for its
# file tree.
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
! grep -qF -e telltale-host -e "$(uname -r)" "$OUT" || fail "the output has details of the test host"
proved "the node profile has at least 120 rules, and all are evaluated without details of the test host"

# `sshd -T` is the oracle for the effective configuration.
ssh-keygen -q -t ed25519 -N '' -f "$tree/etc/ssh/ssh_host_ed25519_key"
mkdir -p "$tree/run/sshd"
sshd_effective_config() { chroot "$tree" /usr/sbin/sshd -T | awk '{$1 = tolower($1); key = $1; sub(/^[^ ]+ /, ""); print key "\t" $0}' | sed 's/without-password/prohibit-password/'; }
assert_matches_sshd() {
  local keyword value
  os-audit --root "$tree" --profile kubernetes-node >"$OUT" || true
  sshd_effective_config >"$WORK/daemon"
  compared=0
  while read -r keyword value; do
    compared=$((compared + 1))
    [ "$(awk -F '\t' -v key="$keyword" '$1 == key {print tolower($2)}' "$WORK/daemon")" = "$value" ] || fail "$1: $keyword is $value in os-audit, but sshd reports $(grep "^$keyword" "$WORK/daemon")"
  done < <(jq -r 'select(.check != null and (.check | startswith("sshd-")) and .status != "warn" and (.current // "") != "" and .check != "sshd-config-access")
    | [({"sshd-root-password": "permitrootlogin", "sshd-passwords": "passwordauthentication", "sshd-keyboard": "kbdinteractiveauthentication",
      "sshd-keys": "pubkeyauthentication", "sshd-empty-passwords": "permitemptypasswords", "sshd-environment": "permituserenvironment",
      "sshd-host-based": "hostbasedauthentication", "sshd-rhosts": "ignorerhosts", "sshd-strict-modes": "strictmodes", "sshd-x11": "x11forwarding",
      "sshd-pam": "usepam", "sshd-tries": "maxauthtries", "sshd-sessions": "maxsessions", "sshd-grace": "logingracetime",
      "sshd-alive": "clientaliveinterval", "sshd-alive-count": "clientalivecountmax", "sshd-log": "loglevel", "sshd-gssapi": "gssapiauthentication"}[.check] // .check),
      (.current | ascii_downcase)] | join(" ")' "$OUT")
  [ "$compared" -ge 15 ] || fail "$1: only $compared values were compared"
}
assert_matches_sshd "as installed"
printf 'MaxAuthTries = 9 # why\nMatch User ann\n  X11Forwarding no\n' >"$tree/etc/ssh/sshd_config.d/20-b.conf"
printf 'PERMITROOTLOGIN "no"\nMaxAuthTries 3\nLoginGraceTime 45\n' >"$tree/etc/ssh/sshd_config.d/30-c.conf"
printf 'PermitRootLogin yes\nMaxSessions 4\nLogLevel verbose\n' >>"$tree/etc/ssh/sshd_config"
assert_matches_sshd "first value, Include in its place, Match"
sed -i '1,/^Include/s/^Include.*//' "$tree/etc/ssh/sshd_config"
assert_matches_sshd "without an Include"
proved "every value matches sshd -T, whichever file sets it"

# OpenSCAP has no content for releases after Debian 11, so this copy claims to be Debian 11.
scap=$(tree scap)
sed -i 's/VERSION_ID="12"/VERSION_ID="11"/; s/bookworm/bullseye/g; s/12 (/11 (/' "$scap/usr/lib/os-release"
echo 11.11 >"$scap/etc/debian_version"
chmod 0666 "$scap/etc/passwd"
chown 1:1 "$scap/etc/shadow"
status=0
(cd "$WORK" && OSCAP_PROBE_ROOT=$scap OSCAP_PROBE_OS_NAME=Linux OSCAP_PROBE_OS_VERSION=x OSCAP_PROBE_ARCHITECTURE=x86_64 OSCAP_PROBE_PRIMARY_HOST_NAME=image \
  oscap xccdf eval --skip-validation --profile xccdf_org.ssgproject.content_profile_anssi_np_nt28_high \
  --results results.xml /usr/share/xml/scap/ssg/content/ssg-debian11-ds.xml >"$ERR" 2>&1) || status=$?
[ $status = 2 ] || fail "oscap exited with $status"
python3 - "$WORK/results.xml" >"$WORK/scap" <<'END'
import sys
import xml.etree.ElementTree as tree
space = "{http://checklists.nist.gov/xccdf/1.2}"
for rule in tree.parse(sys.argv[1]).iter(space + "rule-result"):
    print(rule.get("idref").rsplit("rule_", 1)[1], rule.find(space + "result").text)
END
os-audit --root "$scap" --profile minimal >"$OUT" || true
# assert_same_result CHECK SCAP_RULE…: the os-audit check fails if and only if one of the OpenSCAP rules fails.
assert_same_result() {
  local actual expected=pass rule
  actual=$(jq -rs --arg check "$1" '[.[] | select(.check == $check) | .status] | if any(. == "fail") then "fail" else "pass" end' "$OUT")
  for rule in "${@:2}"; do
    grep -q "^$rule " "$WORK/scap" || fail "OpenSCAP has no rule $rule"
    ! grep -q "^$rule fail" "$WORK/scap" || expected=fail
  done
  [ "$actual" = "$expected" ] || fail "$1 is $actual, but OpenSCAP reports $expected"
}
assert_same_result passwd-access file_permissions_etc_passwd file_owner_etc_passwd file_groupowner_etc_passwd
assert_same_result shadow-access file_permissions_etc_shadow file_owner_etc_shadow file_groupowner_etc_shadow
assert_same_result group-access file_permissions_etc_group file_owner_etc_group file_groupowner_etc_group
assert_same_result gshadow-access file_permissions_etc_gshadow file_owner_etc_gshadow file_groupowner_etc_gshadow
assert_same_result sysctl-hardlinks sysctl_fs_protected_hardlinks
assert_same_result sysctl-symlinks sysctl_fs_protected_symlinks
assert_same_result package-telnetd package_telnetd_removed package_telnetd-ssl_removed package_inetutils-telnetd_removed
assert_same_result package-nis package_nis_removed
assert_same_result apt-signed apt_conf_disallow_unauthenticated
assert_same_result sshd-root-login sshd_disable_root_login
proved "OpenSCAP comes to the same result where both have a rule"

# assert_passes_by_default CHECK SCAP_RULE: OpenSCAP fails the rule because it needs an explicit setting or a running
# kernel, while os-audit passes the check because the default is already correct.
assert_passes_by_default() {
  grep -q "^$2 fail" "$WORK/scap" || fail "OpenSCAP no longer fails $2"
  jq_check -s --arg check "$1" 'any(.[]; .check == $check and .status == "pass" and (.why | contains("default")))' "$OUT" >/dev/null || fail "$1 does not pass by its default"
}
assert_passes_by_default sshd-empty-passwords sshd_disable_empty_passwords
assert_passes_by_default sysctl-aslr sysctl_kernel_randomize_va_space
assert_passes_by_default sysctl-suid-dumpable sysctl_fs_suid_dumpable
proved "where the results differ, os-audit applies a default that OpenSCAP ignores"

# Read installed packages from both rpm database formats.
need_packages || skip "packages of rpm are missing"
printf 'version: 1\nrules: [{id: tool, why: nobody needs it, package: {names: tool, is: absent}}]\n' >"$WORK/own.yaml"
for root in rpm rpm-bdb; do
  expect 1 os-audit --root "$PACKAGES/$root" --rules "$WORK/own.yaml" --only tool,package-telnet
  assert_records 'map(select(.check == "tool").current) == ["tool 2:1.2.3-4.el9"] and any(.check == "package-telnet" and .status == "pass")'
done
proved "packages installed by rpm are found"

# Pack the same files as a two-layer image whose upper layer deletes one file and replaces another.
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
audit_findings() { os-audit "$@" --profile kubernetes-node | jq -c 'del(.target, .place, .root, .fix)' || true; }
audit_findings --root "$small" >"$WORK/by-tree"
audit_findings --image "oci:$WORK/layout" >"$WORK/by-image"
diff "$WORK/by-tree" "$WORK/by-image" >"$ERR" || fail "the image and its tree have different findings"
grep -q '"check":"hosts-access","status":"fail"' "$WORK/by-image" || fail "the upper layer was ignored"
proved "an image has the same findings as the tree that its container would see"
