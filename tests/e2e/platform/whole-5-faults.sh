#!/bin/bash
# Step 11 of docs/whole-platform.md: the page outlasts any one host and the API, and returns after a blackout.
# Weight: all
# Needs: root, need_platform
# After: platform/whole-2-delivery
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform platform/faults
WITHOUT_OBSERVERS=yes platform_lab 2
set_worker_weights 4
eventually 120 page
expect 0 kubectl label --dry-run=server --warnings-as-errors namespace shop pod-security.kubernetes.io/enforce=restricted

expect 0 kubectl cordon w2
expect 0 kubectl -n shop delete pods --field-selector spec.nodeName=w2
expect 0 kubectl uncordon w2
expect 1 drill --host w1
assert_records 'all(.error == "refused" and .clients == [] and (.why | contains("all 2 pods of shop/deployment/basket are on w1")))'
expect 0 spread_workloads
eventually 180 drill --plan
assert_records 'length == 7 and any(.[].notes[]; contains("the only pod of argocd/"))'
proved "a host with all pods of the page is refused, and the command of the status spreads them"

expect 0 as_client guide 11
cat "$OUT"
[ "$(grep -c ' ok$' "$OUT") $(grep -cE '^w[12] .* of [0-9]+( +[0-9]+ s){3} +ok$' "$OUT")" = "7 2" ] || fail "a turn or a time is missing"
while read -r name out_of_services rescheduled; do
  record_time "$name leaves its Services" "$out_of_services" 25
  record_time "the pods of $name are replaced" "$rescheduled" 60
done < <(awk '/^w[12] / {print $1, $(NF - 6), $(NF - 4)}' "$OUT")
proved "each host is cut off in turn; the workers leave their Services, and their pods are replaced"

roll_out="sleep 1 && retry -- '$KUBERNETES/bin/kubectl' --kubeconfig admin.conf --request-timeout 5s -n shop rollout restart deployment/basket"
expect 0 lab_drill "cut {node} && $roll_out" 'mend {node}' --host={cp1,cp2,cp3} --duration 45s
expect 0 lab_drill "cut {node} && sleep 25 && $roll_out" 'mend {node}' --host w1 --duration 120s
proved "Traefik does not forward to the pods that a rollout replaces while a host is cut off"

is_cut_off() { ! hosts exec lb1 ping -c 1 -W 2 10.77.0.31 >/dev/null; }
ha-drill hosts --kubeconfig admin.conf --host w1 --duration 15s platform.yaml &
drill_pid=$!
within 180 hosts exec w1 nft list table netdev bareplane_drill
kill -KILL $drill_pid
expect 137 wait_child 10 $drill_pid
post_orders cut 200 >"$WORK/orders" &
within 10 is_cut_off
wait_child 120 $!
within 60 ssh -o ConnectTimeout=2 w1 true
proved "a cut ends although ha-drill was killed"

# A third pod of the Service logs its requests, and closes the connection without a response.
expect 0 kubectl -n shop run mute --image "$BUSYBOX_IMAGE" --labels app=basket -- \
  nc -ll -p 8080 -e sh -c 'read -r _ path _; echo "$path" >/proc/1/fd/1'
is_page_broken() { ! page; }
within 120 is_page_broken
post_orders lost 20 >>"$WORK/orders"
received_orders >"$WORK/received"
expect 0 kubectl -n shop delete pod mute --grace-period 1
with_status() { sed -n "s/ $1\$//p" "$WORK/orders" | sort; }
[ -z "$(uniq -d "$WORK/received")" ] || fail "delivered twice: $(uniq -d "$WORK/received")"
[ -z "$(with_status 200 | comm -23 - "$WORK/received")" ] || fail "a confirmed POST has not arrived"
[ "$(with_status 200 | grep -c cut)" -gt 190 ] || fail "POSTs do not go around a dead node"
unanswered=$(with_status 502 | comm -12 - "$WORK/received" | grep -c lost) || fail "no response was lost"
proved "of 220 POSTs, $(with_status 200 | wc -l) were confirmed, $unanswered lost their response, and none arrived twice"

# A booting worker would starve the API servers.
set_worker_weights 1
expect 0 lab_drill 'ssh {node} reboot' status --host w2 --duration 30s --max-failed 0
hosts exec w2 journalctl -b -1 -u kubelet --grep 'node is shutting down' >/dev/null || fail "the kubelet has missed the shutdown"
proved "no request fails when a worker reboots"

before=$(cluster_fingerprint)
expect 0 observe_without_api 45
assert_records 'all(.command_status == 0 and .requests > 0 and .failed == 0)'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a node was declared dead, or a pod evicted"
expect 0 observe_restore
assert_records 'all(.command_status == 0 and .requests > 0 and .failed == 0)'
proved "no request to the page fails without an API server, or during a restore of etcd"

black_out w1 w2 cp3 cp2 cp1 lb2 lb1
proved "after a blackout, the page and the status return without a command"
