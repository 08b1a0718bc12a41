#!/bin/bash
# An API server is cut off without a word: connections to it hang.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
lab break api-silent cp2
down() { on "$1" lb-stats show --socket "$STATS" | jq -es 'map(select(.record == "lb-server" and .server == "cp2"))[0].status == "down"'; }
# Each balancer finds out by itself, and either may hold the address.
for node in lb1 lb2; do within 10 down "$node"; done
for _ in $(seq 20); do vip_responds || fail "a request failed after cp2 was taken out"; done
proved "cp2 was taken out within seconds, and no request after that failed"
heal_lab
