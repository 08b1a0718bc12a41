#!/bin/bash
# haproxy dies on the balancer that holds the address: the other takes it.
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
proved "the address moved from $first to $second, and the API answers"

expect 1 vipcheck_on "$first"
assert_records '.[0] | .record == "vip-check" and .ok == false and .checks[0].phase == "connect"'
expect 0 vipcheck_on "$second"
assert_records '.[0] | .ok and .vip.local'
proved "ha-vipcheck says no on $first, and why; yes on $second"

heal_lab
vip_held_by "$second" || fail "the address went back to $first"
proved "$first is healthy again and leaves the address on $second"
