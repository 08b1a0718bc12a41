#!/bin/bash
# The VIP fails over when haproxy dies on its holder.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
lab_ready ha-vipcheck
first=$(vip_holder) second=$(other_balancer "$first")

lab break haproxy-killed "$first"
within 5 vip_held_by "$second"
within 5 probe_vip
proved "the VIP moved from $first to $second, and the API answers"

expect 1 vipcheck_on "$first"
assert_records '.[0] | .record == "vip-check" and .ok == false and .checks[0].phase == "connect"'
expect 0 vipcheck_on "$second"
assert_records '.[0] | .ok and .vip.local'
proved "ha-vipcheck fails on $first with the reason, and passes on $second"

heal_lab
vip_held_by "$second" || fail "the VIP went back to $first"
proved "$first is healthy again and leaves the VIP on $second"
