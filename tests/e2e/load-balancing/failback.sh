#!/bin/bash
# When the higher-priority balancer returns, the VIP moves back only with preemption. Either way it has one holder.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-render lb-apply
[ "$(vip_holder)" = lb1 ] || { lab break keepalived-stopped lb2; within 5 vip_held_by lb1; heal_lab; }

lab break keepalived-stopped lb1
within 5 vip_held_by lb2
lab heal lb1
lab settle
sleep 1
vip_held_by lb2 || fail "the VIP went back"
proved "without preemption a returning lb1 leaves the VIP on lb2"

cp "$STATE/platform.yaml" "$WORK/before.yaml"
sed -i 's/^load_balancing: {/&preempt: true, /' "$STATE/platform.yaml"
expect 0 reapply lb2
expect 0 reapply lb1
within 10 vip_held_by lb1
lab settle || fail "unsettled with preemption"
proved "preempt: true, applied to both: lb1 took the VIP back"

lab break keepalived-stopped lb1
within 5 vip_held_by lb2
lab heal lb1
within 10 vip_held_by lb1
vip_responds || fail "the API does not answer"
proved "with preemption a returning lb1 takes it back"

cp "$WORK/before.yaml" "$STATE/platform.yaml"
expect 0 reapply lb2
expect 0 reapply lb1
heal_lab
