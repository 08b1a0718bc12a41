#!/bin/bash
# An IPv6 VIP is added to a running pair through the platform document. It fails over together with the IPv4 VIP.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-render lb-apply vip-status
cp "$STATE/platform.yaml" "$WORK/before.yaml"
sed -i "s/vips: .*/vips: [$VIP4, '$VIP6']/" "$STATE/platform.yaml"
for node in lb1 lb2; do expect 0 reapply "$node"; done
heal_lab

probe_vip6() { on cl curl -fsS -o /dev/null --max-time 0.5 --cacert "$STATE/pki/ca.crt" "https://[$VIP6]:6443/readyz"; }
both_vips_held_by() { [ "$(vip_holders "$VIP4" | xargs)" = "$1" ] && [ "$(vip_holders "$VIP6" | xargs)" = "$1" ]; }
first=$(vip_holder) second=$(other_balancer "$first")
within 10 both_vips_held_by "$first"
within 5 probe_vip6
proved "$first holds both addresses, and the API answers on $VIP6"

expect 0 on cl vip-status --vip "$VIP6" --iface eth0
assert_records '.[0] | .verdict == "one" and (.holders | length) == 1'
proved "vip-status finds the one holder by neighbour discovery"

lab break haproxy-killed "$first"
within 5 both_vips_held_by "$second"
within 5 probe_vip6
within 5 probe_vip
proved "both addresses moved to $second, and both answer"
lab heal && lab settle 30

first=$second second=$(other_balancer "$first")
lab break keepalived-killed "$first"
vip6_is_duplicated() { [ "$(vip_holders "$VIP6" | wc -l)" = 2 ]; }
within 5 vip6_is_duplicated
expect 1 on cl vip-status --vip "$VIP6" --iface eth0
assert_records '.[0] | .verdict == "duplicate" and (.holders | length) == 2'
for vip in "$VIP4" "$VIP6"; do expect 0 on "$first" vip-status release apply --vip "$vip" --iface eth0; done
both_vips_held_by "$second" || fail "release left an address on $first"
proved "after keepalived is killed, the duplicate IPv6 holder is detected and released"
lab heal && lab settle 30

cp "$WORK/before.yaml" "$STATE/platform.yaml"
for node in lb1 lb2; do expect 0 reapply "$node"; done
heal_lab
[ -z "$(vip_holders "$VIP6")" ] || fail "the IPv6 address was left behind"
proved "the IPv6 VIP is removed when the document drops it"
