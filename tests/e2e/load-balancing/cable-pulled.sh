#!/bin/bash
# The VIP fails over when its holder loses carrier, as when a switch port goes down.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
lab_ready ha-vipcheck
first=$(vip_holder) second=$(other_balancer "$first")

lab break carrier "$first"
within 5 vip_held_by "$second"
within 5 probe_vip
proved "the VIP moved from $first to $second, and the API answers"

heal_lab
vip_held_by "$second" || fail "the VIP is on: $(vip_holders "$VIP4" | xargs)"
proved "plugged in again, $first leaves the VIP where it is"
