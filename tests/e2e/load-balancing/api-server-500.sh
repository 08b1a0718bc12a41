#!/bin/bash
# haproxy removes an API server that accepts TCP and TLS connections but returns 500 on its health endpoints.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
lab break api-500 cp1
is_down() { on "$1" lb-stats show --socket "$STATS" | jq_check -s 'map(select(.record == "lb-server" and .server == "cp1"))[0] | .status == "down" and .code == 500'; }
# Each balancer runs its own health checks, and either may hold the VIP.
for node in lb1 lb2; do within 10 is_down "$node"; done
proved "haproxy got 500 from /readyz and marked cp1 down"

for _ in $(seq 20); do vip_responds || fail "a client got the 500"; done
proved "twenty clients got 200"
heal_lab
