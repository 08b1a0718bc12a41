#!/bin/bash
# The balancers remove an API server whose packets are dropped, so that connections to it hang.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
lab break api-silent cp2
is_down() { on "$1" lb-stats show --socket "$STATS" | jq_check -s 'map(select(.record == "lb-server" and .server == "cp2"))[0].status == "down"'; }
# Each balancer runs its own health checks, and either may hold the VIP.
for node in lb1 lb2; do within 10 is_down "$node"; done
for _ in $(seq 20); do vip_responds || fail "a request failed after cp2 was taken out"; done
proved "cp2 was taken out within seconds, and no request after that failed"
heal_lab
