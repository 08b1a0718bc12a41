#!/bin/bash
# An API server answers 500 on its health paths: alive for TCP and TLS, sick
# for clients.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
lab break api-500 cp1
down() { on "$1" lb-stats show --socket "$STATS" | jq -es 'map(select(.record == "lb-server" and .server == "cp1"))[0] | .status == "down" and .code == 500'; }
# Each balancer finds out by itself, and either may hold the address.
for node in lb1 lb2; do within 10 down "$node"; done
proved "haproxy asked /readyz, got 500 and took cp1 out"

for _ in $(seq 20); do vip_responds || fail "a client got the 500"; done
proved "twenty clients got 200"
heal_lab
