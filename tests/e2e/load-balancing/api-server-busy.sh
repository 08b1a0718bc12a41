#!/bin/bash
# API servers that are busy for half a second stay in rotation, and their clients stay connected.
# Weight: all
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-stats
node=$(vip_holder)
# Prints how often this balancer has marked a server down.
down_count() { echo '@1 show stat -1 4 -1' | on "$node" socat - "$MASTER" | awk -F, '/^apiservers/ {n += $23} END {print n + 0}'; }
# Pauses the API servers. The kernel still accepts connections, but TLS handshakes stall.
stall() {
  local server pids
  read -ra pids < <(for server in cp1 cp2 cp3; do processes "$server" haproxy; done | xargs)
  kill -STOP "${pids[@]}"
  sleep "$1"
  kill -CONT "${pids[@]}"
}

before=$(down_count)
# Health checks run once a second, so one of these stalls starts shortly before a check.
for _ in $(seq 8); do
  stall 0.5
  sleep 0.7
done
[ "$(down_count)" = "$before" ] || fail "$(($(down_count) - before)) times a server was taken out, and its connections were cut"
proved "eight stalls of half a second took no server out"

stall 5
within 10 eval '[ "$(down_count)" -gt "$before" ]'
proved "a server that hangs for five seconds is taken out"
heal_lab
