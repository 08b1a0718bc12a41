#!/bin/bash
# With fast failover, a worker that returns gets the requests for Traefik only after a delay, unless it is the last one.
# Weight: 0.5
# Needs: root, need_lab
LAB=${LAB:-bpe2e}
export LAB=r${LAB#?}
. "$(dirname "$0")/../lib.sh"
is_root || skip "network namespaces need root"
requires haproxy keepalived ip socat jq curl lb-render lb-apply lb-stats
lab up

ln -s "$(command -v haproxy)" "$WORK/ingress"
for node in cp1 cp2; do
  printf 'frontend web\n mode http\n timeout client 30s\n bind :30080\n http-request return content-type text/plain string %s\n' $node >"$STATE/$node/ingress.cfg"
  daemon $node ingress "$WORK/ingress" -f "$STATE/$node/ingress.cfg"
done
sed -i -E '/name: cp[12],/s/roles: \[/&worker, /; s/^cluster: \{/&failover: fast, /; $a addons: [{name: traefik}]' "$STATE/platform.yaml"
for node in lb1 lb2; do expect 0 reapply $node --verify-timeout 60s; done
holder=$(vip_holder)

stats() { on "$holder" lb-stats "$@" --socket "$STATS"; }
has_status() { stats --assert "status(workers-http/$1) == $2 && total(workers-http) == 2"; }
is_served_by() { [ "$(on cl curl -fsS --max-time 20 -H 'Connection: close' -w '\n' "http://$VIP4/[1-12]" 2>&1 | sort -u | xargs)" = "$1" ]; }
within 20 is_served_by "cp1 cp2"

on cp1 ip link set eth0 down
within 20 has_status cp1 down
on cp1 ip link set eth0 up
within 20 has_status cp1 up
expect 0 is_served_by cp2
proved "a worker that has just returned counts as up, and gets no request"

expect 0 stats drain workers-http/cp2
expect 0 is_served_by cp1
expect 0 stats ready workers-http/cp2
expect 0 is_served_by cp2
proved "it takes all requests while the other worker is drained"

on cp2 ip link set eth0 down
expect 0 is_served_by cp1
on cp2 ip link set eth0 up
proved "no request fails when the other worker is cut off"

within 20 has_status cp2 up
is_settled() { [ "$(echo 'show stat' | on "$holder" socat - "$STATS" | grep -cE '^workers-http,cp[12],.*,UP,')" = 2 ]; }
within 120 is_settled
expect 0 is_served_by "cp1 cp2"
proved "after the delay, both get requests again"

lb-render "$STATE/platform.yaml" --out "$WORK/rendered"
expect 0 lb-render lint --strict "$WORK"/rendered/lb[12]/etc/{haproxy/haproxy.cfg,keepalived/keepalived.conf}
lab down
