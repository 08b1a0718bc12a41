#!/bin/bash
# Without an API server the address stays for the listeners, and a balancer that alone is cut off yields.
# Weight: 0.75
# Needs: root, need_lab
# Clock: real, since the check that keepalived runs as a script fails with a shifted one
LAB=${LAB:-bpe2e}
# Use a separate lab, so that the shared one is not disturbed.
export LAB=d${LAB#?}
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
requires haproxy keepalived ip socat jq curl lb-render lb-apply ha-vipcheck
lab up

sed -i -E '/name: cp1,/s/roles: \[/&worker, /; s/^load_balancing: \{/&listeners: [{name: http, port: 80, node_port: 30080}], /' "$STATE/platform.yaml"
printf 'frontend page\n mode http\n timeout client 30s\n bind :30080\n http-request return status 200\n' >"$STATE/cp1/application.cfg"
# Under another name, so that the lab's faults do not hit it.
ln -s "$(command -v haproxy)" "$WORK/application"
page() { on cl curl -fsS --max-time "${1:-1}" "http://$VIP4/"; }
health_is() { [ "$(on "$1" curl -s -o /dev/null -w '%{http_code}' "http://127.0.0.1:8404/$2")" = "$3" ]; }
is_released() { [ -z "$(vip_holders "$VIP4")" ]; }
# assert_stays NODE: for longer than either check needs to give up the address.
assert_stays() { for _ in {1..30}; do { vip_held_by "$1" && page 30 && sleep 0.2; } || fail "$mode: the address has left $1"; done; }
# api_rules NODE add|del: rules that keep the balancer from the API servers alone.
api_rules() { for host in 21 22 23; do on "$1" ip rule "$2" to "$NET4.$host" ipproto tcp dport 6443 prohibit; done; }
stop_api() { for node in cp1 cp2 cp3; do lab break api-killed $node; done; }

for mode in track-file script; do
  [ $mode != script ] || sed -i 's/mode: track-file/mode: script, interval_ms: 1000/' "$STATE/platform.yaml"
  daemon cp1 application "$WORK/application" -f "$STATE/cp1/application.cfg"
  for node in lb1 lb2; do
    expect 0 reapply $node --verify-timeout 60s
    signal $node ha-vipcheck KILL
    within 5 not_running $node ha-vipcheck
    heal_lab
    within 10 health_is $node listeners 200
  done

  first=$(vip_holder) second=$(other_balancer "$first")
  stop_api
  for node in lb1 lb2; do within 10 health_is $node readyz 503; done
  assert_stays "$first"
  heal_lab
  [ $mode = script ] || assert_stays "$first"
  proved "$mode: the address stays without an API server"

  first=$(vip_holder) second=$(other_balancer "$first")
  api_rules "$first" add
  within 20 vip_held_by "$second"
  within 5 probe_vip
  assert_stays "$second"
  lab break keepalived-stopped "$second"
  within 20 vip_held_by "$first"
  within 5 page
  [ $mode = script ] || assert_stays "$first"
  api_rules "$first" del
  heal_lab
  proved "$mode: a balancer that is cut off from the API yields, and takes the address back if its peer drops it"

  stop_api
  signal cp1 application KILL
  within 20 is_released
  heal_lab
  proved "$mode: a balancer that can serve nothing gives up the address"
done
lab down
