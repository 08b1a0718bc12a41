#!/bin/bash
# The VIP fails over when its holder is partitioned from the network but keeps carrier, so that it sees no link failure.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready ha-vipcheck
first=$(vip_holder) second=$(other_balancer "$first")

lab break partition "$first"
within 5 on cl sh -c "curl -fsS -o /dev/null --max-time 0.5 --cacert $STATE/pki/ca.crt https://$VIP4:6443/readyz"
[[ " $(vip_holders "$VIP4" | xargs) " == *" $second "* ]] || fail "$second did not take the VIP"
proved "$second took the VIP, and the API answers"

within 15 vip_held_by "$second"
proved "$first, which reaches no API server, released the VIP by itself"

heal_lab
[ "$(vip_holders "$VIP4" | wc -l)" = 1 ] || fail "two holders after the partition"
proved "one holder after the partition"
