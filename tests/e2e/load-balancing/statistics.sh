#!/bin/bash
# lb-stats against a running haproxy: assertions, drain and ready, and the list of workers.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
on_lb1() { on lb1 lb-stats "$@"; }

# While a check is under way, haproxy has no code for its server.
has_answered() {
  on_lb1 show --socket "$STATS" | jq_check -s --arg server "$1" 'any(.backend == "apiservers" and .server == $server and .code == 200)' >/dev/null
}
for server in cp1 cp2 cp3; do within 20 has_answered "$server"; done
expect 0 on_lb1 show --socket "$STATS"
assert_records 'map(select(.record == "lb-server" and .backend == "apiservers")) | length == 3 and all(.status == "up" and .check == "L7OK" and (.code | . == 200 or . == null))'
expect 0 on_lb1 --socket "$STATS" --assert 'up(apiservers)>=3'
expect 1 on_lb1 --socket "$STATS" --assert 'up(apiservers)>=4'
proved "three servers are up, each answered 200"

expect 0 on_lb1 drain apiservers/cp1 --socket "$STATS" --wait-sessions 0 --timeout 10s
assert_records 'length == 1'
expect 0 on_lb1 drain apiservers/cp1 --socket "$STATS" --wait-sessions 0 --timeout 10s
assert_records 'length == 0'
expect 0 on_lb1 show --socket "$STATS"
assert_records 'map(select(.server == "cp1"))[0].status == "drain"'
expect 0 on_lb1 ready apiservers/cp1 --socket "$STATS"
expect 0 on_lb1 show --socket "$STATS"
assert_records 'map(select(.server == "cp1"))[0].status == "up"'
proved "drain works and is idempotent, and ready restores the server"

expect 0 on_lb1 workers --master "$MASTER"
assert_records 'map(select(.record == "lb-worker")) | length >= 1'
expect 3 on_lb1 show --socket /run/nobody.sock
proved "workers are listed; a missing socket is status 3"
heal_lab
