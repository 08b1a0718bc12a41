#!/bin/bash
# The VIP fails over when keepalived is stopped cleanly on its holder, as by `systemctl stop`.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready ha-vipcheck
first=$(vip_holder) second=$(other_balancer "$first")

lab break keepalived-stopped "$first"
within 5 vip_held_by "$second"
vip_responds || fail "the API does not answer"
proved "the VIP moved from $first to $second, and the API answers"

heal_lab
vip_held_by "$second" || fail "the VIP went back to $first"
proved "started again, $first leaves the VIP on $second"
