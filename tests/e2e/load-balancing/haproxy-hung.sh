#!/bin/bash
# The VIP fails over when haproxy hangs (SIGSTOP): its ports still accept connections, but nothing responds.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready ha-vipcheck
first=$(vip_holder) second=$(other_balancer "$first")

lab break haproxy-hung "$first"
within 10 vip_held_by "$second"
within 5 probe_vip
proved "the VIP moved from $first to $second, and the API answers"

expect 1 vipcheck_on "$first" --timeout 300ms
assert_records '.[0] | .ok == false and any(.checks[]; .error == "timeout")'
proved "ha-vipcheck on $first fails with a timeout"

heal_lab
vip_held_by "$second" || fail "the VIP went back to $first"
proved "$first answers again and leaves the VIP on $second"
