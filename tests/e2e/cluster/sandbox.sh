#!/bin/bash
# scripts/sandbox comes up, the five things that it suggests work as printed, and nothing is left after `down`.
# HA=yes and MONITOR=yes add its options.
# Commands: bareplane, cluster-flow, ha-drill.
# Weight: all
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
is_root || skip "hosts need root"
traces() {
  { ip -o link | cut -d: -f2 && ip netns list && cut -d' ' -f2 /proc/mounts && ls -d "${TMPDIR:-/tmp}"/bareplane-* /sys/fs/cgroup/{,*/}bpsandbox; } 2>/dev/null | grep bpsandbox || true
  pgrep -af 'systemd-nspawn.*bpsandbox' || true
  { ip route show table all && nft list ruleset; } 2>/dev/null | grep -F 10.79.3. || true
}
[ -z "$(traces)" ] || skip "this machine has a sandbox already"
trap 'status=$?; "$ROOT/scripts/sandbox" down; end_test $status' EXIT
cd "$WORK"

expect 0 "$ROOT/scripts/sandbox" up ${HA:+--ha} ${MONITOR:+--monitor}
record_time "the sandbox's start" $SECONDS 180
cp "$OUT" suggestions
settings=$(grep -o '\. /[^`]*/env' suggestions)
mapfile -t commands < <(sed -n 's/^  \([^#]\)/\1/p' suggestions)
[ ${#commands[@]} = "$([ -z "${MONITOR:-}" ] && echo 5 || echo 6)" ] || fail "a suggestion is missing"
for command in "${commands[@]}"; do
  expect 0 bash -c "$settings && $command"
  proved "$command"
done
[ -z "${MONITOR:-}" ] || grep -q '^=== .* Problem: .*w2' "$OUT" || fail "the mailbox lacks the alarm"
expect 0 bash -c "$settings && kubectl get nodes -o json | jq -c '.items[].status.nodeInfo' && inventory normalise platform.yaml | jq -c .cluster"
assert_records '("v" + .[-1].kubernetes) as $wanted | .[:-1] | all(.kubeletVersion == $wanted)'

expect 0 env -u BAREPLANE_BIN "$ROOT/scripts/sandbox" down
[ -z "$(traces)" ] || fail "it has left: $(traces)"
proved "down leaves no process, mount, link or rule"
