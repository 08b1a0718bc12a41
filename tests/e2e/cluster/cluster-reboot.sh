#!/bin/bash
# cluster-reboot on three control planes, two balancers and two workers: no request to the API or to an application
# fails, although the run is killed.
# Weight: all
# Needs: root, need_cluster_hosts
# shellcheck source=tests/e2e/lib.sh
. "$(dirname "$0")/../lib.sh"
uses cluster application
cluster_lab ha+
deploy_application
ALL_HOSTS=(lb1 lb2 cp1 cp2 cp3 w1 w2)

reboot_needed() { flow cluster-reboot --if-needed "$@" "$WORK/platform.yaml"; }
boot_ids() { for name in "${ALL_HOSTS[@]}"; do hosts exec "$name" cat /proc/sys/kernel/random/boot_id; done; }
lb_stats() { hosts exec "$1" /opt/bareplane/lb-stats --socket /run/haproxy/admin.sock "${@:2}"; }
statuses_in() { lb_stats "$1" | jq -r 'select(.backend == "apiservers").status' | xargs; }
holds_address() { hosts exec "$1" ip -o address show to "$LAB_VIP" | grep -q .; }

for name in "${ALL_HOSTS[@]}"; do hosts exec "$name" touch /run/reboot-required; done
stop_etcd_member cp2
before=$(cluster_fingerprint)
expect 1 reboot_needed
assert_records 'map(select(.record == "step") | [.step, .error]) == [["guard", "quorum"]]'
assert_stderr "member cp2 is down"
expect 1 reboot_needed --allow-downtime
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused run changed a host"
start_etcd_member cp2
proved "nothing changes while an etcd member is down"

if holds_address lb1; then holder=lb1 backup=lb2; else holder=lb2 backup=lb1; fi
expect 1 reboot_needed plan
assert_records "map(select(.record == \"roll-host\").host) == [\"cp1\", \"cp2\", \"cp3\", \"w1\", \"w2\", \"$backup\", \"$holder\"]"

lb_stats $holder drain apiservers/cp3 >/dev/null
boot_ids >"$WORK/boot-ids"
expect 0 observed kill_at_steps 3 reboot_needed
assert_no_failed_request
assert_records "map(select(.step == \"reboot\").host) == [\"cp1\", \"cp2\", \"cp3\", \"w1\", \"w2\", \"$backup\", \"$holder\"]"
boot_ids >"$WORK/new-boot-ids"
! grep -qFf "$WORK/boot-ids" "$WORK/new-boot-ids" || fail "a host has not rebooted"
holds_address $backup || fail "$backup has not taken the address"
[ -z "$(kubectl get nodes -o jsonpath='{.items[*].spec.unschedulable}')" ] || fail "a node is still cordoned"
proved "every host reboots once, across $KILLED kills: $(observation_text)"

[ "$(statuses_in $backup)" = "up up up" ] || fail "$backup has $(statuses_in $backup)"
[ "$(statuses_in $holder)" = "up up drain" ] || fail "$holder has $(statuses_in $holder)"
lb_stats $holder ready apiservers/cp3 >/dev/null
proved "a server that an administrator had drained stays so, through its own reboot and that of the balancer"

expect 0 reboot_needed
[ ! -s "$OUT" ] || fail "a second run printed records"
proved "a second run changes nothing"
