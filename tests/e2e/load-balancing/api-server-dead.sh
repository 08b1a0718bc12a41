#!/bin/bash
# When an API server's process dies, no client request fails, and the balancers mark the server down.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
lab break api-killed cp1
for _ in $(seq 20); do vip_responds || fail "a request failed"; done
proved "none of twenty requests failed while the balancers detected the failure"

is_down() { on lb1 lb-stats show --socket "$STATS" | jq_check -s 'map(select(.record == "lb-server" and .server == "cp1"))[0].status == "down"'; }
within 10 is_down
expect 1 on lb1 lb-stats --socket "$STATS" --assert 'up(apiservers)>=3'
expect 0 on lb1 lb-stats --socket "$STATS" --assert 'up(apiservers)>=2'
proved "lb-stats: cp1 is down, two are up"

heal_lab
proved "cp1 is back"
