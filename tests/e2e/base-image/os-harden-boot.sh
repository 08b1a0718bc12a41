#!/bin/bash
# A running lab host is prepared as a node, hardened and rebooted. sshd and containerd still work, the administrator can
# still log in, and undo restores /etc.
# Weight: 0.5
# Needs: root, need_debian_tree
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
requires jq ssh
hosts() { LAB=bpharden "$ROOT/tests/labs/hosts-lab" "$@"; }
trap 'status=$?; hosts down || true; end_test $status' EXIT
cat >"$WORK/platform.yaml" <<'END'
version: 1
cluster: {name: lab, kubernetes: "1.36.3", cni: {calico: v3.31.7, encap: vxlan}}
network: {node_cidrs: [10.79.5.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: w1, roles: [control-plane, etcd], ip: 10.79.5.31}]
END
hosts up "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"
on_host() { hosts exec w1 "$@"; }
ssh_in() { hosts client ssh -F "$(hosts ssh-config)" -o BatchMode=yes -o ConnectTimeout=5 w1 "$@"; }
audit() { on_host /opt/bareplane/os-audit --profile kubernetes-node "$@"; }
fixable_checks() { jq -rs '[.[] | select(.remedy != null) | .check] | join(" ")' "$1"; }
contents() { on_host sh -c 'cd /etc && find . -type f -print0 | sort -z | xargs -0 sha256sum; find . -printf "%p %m %U:%G %l\n" | sort'; }

on_host /opt/bareplane/node-prep apply --host w1 - <"$WORK/platform.yaml" >"$OUT" 2>"$ERR" || fail "node-prep"
contents >"$WORK/before"
audit >"$WORK/found" 2>"$ERR" || true
jq_check -s '.[-1] | .place == "machine" and .fail > 10' "$WORK/found" >/dev/null || fail "the audit did not run on a live host, or found too few failures"
expect 0 on_host /opt/bareplane/os-harden apply <"$WORK/found"
expect 0 on_host /opt/bareplane/os-harden apply <"$WORK/found"
[ ! -s "$OUT" ] || fail "the second apply changed something"
[ "$(ssh_in echo in)" = in ] || fail "the administrator is locked out"
proved "a running node is hardened, and its administrator can still log in"

hosts reboot w1
[ "$(ssh_in echo in)" = in ] || fail "the administrator is locked out"
[ "$(on_host systemctl is-active ssh containerd | xargs)" = "active active" ] || fail "not all services run"
audit >"$WORK/left" 2>"$ERR" || true
[ -z "$(fixable_checks "$WORK/left")" ] || fail "not fixed: $(fixable_checks "$WORK/left")"
on_host /opt/bareplane/node-prep plan --host w1 - <"$WORK/platform.yaml" >"$OUT" 2>"$ERR" || fail "node-prep has pending changes"
proved "it boots, sshd and containerd run, and neither tool has anything left to do"

# Root's key is the only way to log in, so disabling root login would lock the administrator out.
printf 'version: 1\nrules:\n- {id: no-root, why: x, sshd: {keyword: PermitRootLogin, is: "no"}}\n' >"$WORK/rules"
audit --rules - --only no-root <"$WORK/rules" >"$WORK/found" 2>"$ERR" || true
expect 1 on_host /opt/bareplane/os-harden apply <"$WORK/found"
assert_records 'any(.[]; .error == "guard")'
[ "$(ssh_in echo in)" = in ] || fail "the administrator is locked out"
proved "os-harden refuses to disable the last way to log in"

expect 0 on_host /opt/bareplane/os-harden undo
[ "$(contents)" = "$(cat "$WORK/before")" ] || fail "undo: $(diff <(contents) "$WORK/before" | head -5)"
[ "$(ssh_in echo in)" = in ] || fail "the administrator is locked out"
proved "undo restores /etc"
