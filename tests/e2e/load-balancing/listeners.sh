#!/bin/bash
# Listeners are added to a running pair. They reach the workers' node ports over both virtual addresses, with the
# client's address where the PROXY protocol is on, and their faults leave the API alone.
# Weight: 0.75
# Needs: root, need_lab, need nft=nftables
LAB=${LAB:-bpe2e}
# Use a separate lab, so that the shared one is not disturbed.
export LAB=l${LAB#?}
. "$(dirname "$0")/../lib.sh"
uses rejections
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
requires haproxy keepalived ip socat jq curl nft lb-render lb-apply lb-stats
lab up --v6

# A balancer and two control planes are workers too.
sed -i -E '/name: (lb2|cp1|cp2),/s/roles: \[/&worker, /' "$STATE/platform.yaml"
listeners='{name: http, port: 80, node_port: 30080}, {name: edge, port: 443, node_port: 30443, proxy_protocol: true}'
listeners+=', {name: local, port: 8000, node_port: 30800, proxy_protocol: true, health_check_node_port: 32000}'
listeners+=", {name: office, port: 81, node_port: 30080, allow: [192.0.2.0/24, $NET4.48/30]}"
listeners+=", {name: office6, port: 82, node_port: 30080, allow: [$NET4.52/30, '${NET6}50/128']}"
sed -i "s|^load_balancing: {|&listeners: [$listeners], |" "$STATE/platform.yaml"
for node in lb1 lb2; do expect 0 reapply "$node" --verify-timeout 60s; done
# servers_up_are BACKEND NAMES: whether exactly these servers have passed their checks, on both balancers.
servers_up_are() {
  local node
  for node in lb1 lb2; do
    [ "$(on $node lb-stats show --socket "$STATS" | jq -r --arg backend "$1" 'select(.backend == $backend and .status == "up").server' | xargs)" = "$2" ] || return 1
  done
}
within 10 servers_up_are workers-edge ""
vip_responds || fail "the API does not answer"
proved "lb-apply keeps listeners whose applications are not deployed yet"

# start_application NODE HEALTH: serves the node ports, answering with the node's name and the client's address. Two of
# them close a connection without a PROXY header, and the health check node port fails with one.
start_application() {
  local answer="http-request return status 200 content-type text/plain lf-string \"$1 %[src]\""
  cat >"$STATE/$1/application.cfg" <<END
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
frontend node-ports
  bind :30080
  bind :30443 accept-proxy
  bind :30800 accept-proxy
  $answer
frontend health
  bind :32000
  http-request return status $2 if { path /healthz }
END
  daemon "$1" application "$WORK/application" -f "$STATE/$1/application.cfg"
}
# Under another name, so that the lab's faults do not hit it.
ln -s "$(command -v haproxy)" "$WORK/application"
start_application lb2 503
start_application cp1 200
start_application cp2 503
within 20 servers_up_are workers-http "lb2 cp1 cp2"
within 20 servers_up_are workers-edge "lb2 cp1 cp2"
within 20 servers_up_are workers-local cp1

# answers ADDRESS:PORT: prints the different answers to twelve connections.
answers() {
  on cl curl -fsS --max-time 20 -H 'Connection: close' -w '\n' "http://$1/[1-12]" 2>&1 |
    sed "s/ $NET4.1[12]\$/ balancer/" | sort -u | paste -sd, || true
}
assert_answers() {
  local got
  got=$(answers "$1")
  [ "$got" = "$2" ] || fail "$1 answers $got"
}
client=$NET4.50
assert_answers "$VIP4:80" "cp1 balancer,cp2 balancer,lb2 balancer"
assert_answers "$VIP4:443" "cp1 $client,cp2 $client,lb2 $client"
assert_answers "[$VIP6]:443" "cp1 ${NET6}50,cp2 ${NET6}50,lb2 ${NET6}50"
proved "every worker gets requests, with the client's IPv4 or IPv6 address where the PROXY protocol is on"
assert_answers "$VIP4:8000" "cp1 $client"
proved "with a health check node port, only the worker that has a pod gets requests"
! on cl curl -s --max-time 5 "http://$NET4.11/" || fail "the balancer's own address is forwarded too"

for allowed in "$VIP4:81" "[$VIP6]:82"; do within 20 on cl curl -fs --max-time 5 "http://$allowed/"; done
for refused in "[$VIP6]:81" "$VIP4:82"; do ! on cl curl -s --max-time 5 "http://$refused/" || fail "$refused serves a stranger"; done
proved "a listener with networks serves only their clients, in both families"

signal cp2 application KILL
assert_answers "$VIP4:443" "cp1 $client,lb2 $client"
proved "no request fails when a worker's application has just died"

first=$(vip_holder) second=$(other_balancer "$first")
lab break haproxy-killed "$first"
within 5 vip_held_by "$second"
within 5 probe_vip
assert_answers "$VIP4:443" "cp1 $client,lb2 $client"
proved "the listeners move to $second with the address"
heal_lab

for node in lb2 cp1; do signal $node application KILL; done
for backend in http edge local; do within 20 servers_up_are workers-$backend ""; done
[ "$(on "$second" cat "$TRACK")" = 0 ] || fail "the check of $second fails"
expect 0 on "$second" curl -fsS http://127.0.0.1:8404/readyz
vip_responds || fail "the API does not answer"
proved "with every listener down, the balancers count as healthy and the API answers"

on lb2 sh -c "$(on lb2 sed -n 's/^ExecStart=-//p' /etc/systemd/system/bareplane-listeners.service)"
# As kube-proxy does for a Service without endpoints.
for node in lb2 cp1 cp2; do
  on $node nft 'table inet proxy { chain input { type filter hook input priority 0; tcp dport { 30080, 30443, 32000 } reject; }; }'
done
polls=$(polls_per_rejection on lb2)
[ "$polls" -lt 1000 ] || fail "haproxy polls $polls times for each rejected check"
proved "haproxy does not loop on rejected checks: $polls polls for each"

lb-render "$STATE/platform.yaml" --out "$WORK/rendered"
expect 0 lb-render lint --strict "$WORK"/rendered/lb[12]/etc/{haproxy/haproxy.cfg,keepalived/keepalived.conf}
proved "lint has no finding for the rendered files"

sed 's/^hosts:/  api_port: 6444\n&/; /^load_balancing/{h;d}; $G' "$STATE/platform.yaml" | lb-render --node "$first" >"$WORK/wrong"
expect 1 on "$first" lb-apply apply --haproxy-master "$MASTER" --min-up 2 --verify-timeout 20s <"$WORK/wrong"
assert_stderr "apiservers: 0 up"
proved "--min-up still refuses a file with which no API server is up"
lab down
