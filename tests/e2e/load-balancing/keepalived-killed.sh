#!/bin/bash
# When keepalived and its children are killed, the VIP stays on that host while the peer also takes it. vip-status
# detects the duplicate, and `vip-status release` removes the stale address.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready vip-status
first=$(vip_holder) second=$(other_balancer "$first")

lab break keepalived-killed "$first"
within 5 both_hold_vip
expect 1 on cl vip-status --vip "$VIP4" --iface eth0 --arp
assert_records '.[0] | .record == "vip" and .verdict == "duplicate" and (.holders | length) == 2'
proved "a client sees two holders: duplicate"

expect 1 on "$first" vip-status --vip "$VIP4" --iface eth0
assert_records '.[0] | (.verdict == "duplicate" or .verdict == "stale") and .local'
proved "$first sees that it holds an address no keepalived owns"

expect 1 on "$second" vip-status release plan --vip "$VIP4" --iface eth0
proved "release refuses on $second, where keepalived is running"

expect 1 on "$first" vip-status release plan --vip "$VIP4" --iface eth0
assert_records 'map(select(.record == "change")) | length == 1'
vip_held_by "lb1 lb2" || fail "plan changed something"
expect 0 on "$first" vip-status release apply --vip "$VIP4" --iface eth0
vip_held_by "$second" || fail "the VIP is on: $(vip_holders "$VIP4" | xargs)"
expect 0 on "$first" vip-status release apply --vip "$VIP4" --iface eth0
assert_records 'length == 0'
proved "release took it off $first; the second time there is nothing to do"

expect 0 on cl vip-status --vip "$VIP4" --iface eth0 --arp
assert_records '.[0] | .verdict == "one" and (.holders | length) == 1'
heal_lab
