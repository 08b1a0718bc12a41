#!/bin/bash
# node-replace removes dead and live nodes from a real API server with a three-member etcd. Also covers its guards,
# resuming after kill -9, and undo.
# Weight: 1
# Needs: root, need_kubernetes, need etcd=etcd-server etcdctl=etcd-client
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects etcd
if [ -z "${IN_NAMESPACE:-}" ]; then
  can_namespace || skip "network namespaces need root"
  need_kubernetes || skip "Kubernetes is missing"
  { etcd_install && need curl=curl; } || skip "etcd, jq or curl is missing"
  rm -rf "$WORK"
  # Run in a private network namespace, so that the addresses cannot conflict with other tests.
  IN_NAMESPACE=1 exec unshare --net "$BASH" "$0"
fi
API_DIR=$WORK/api API_PORT=26443 E=$WORK/etcd
trap 'status=$?; down; end_test $status' EXIT
down() {
  [ -z "${KUBELETS:-}" ] || kill "$KUBELETS" 2>/dev/null || true
  control_plane_down "$API_DIR"
  etcd_down "$E"
}

ip link set lo up
for n in 21 22 23; do ip addr add "10.77.0.$n/32" dev lo; done
mkdir "$E"
ETCD_SAN=IP:10.77.0.21,IP:10.77.0.22,IP:10.77.0.23 etcd_pki "$E"
initial=""
for n in 1 2 3; do
  etcd_configure "$E" "m$n" "https://10.77.0.2$n:2379" "https://10.77.0.2$n:2380"
  sed -i "s/^ETCD_NAME=.*/ETCD_NAME=cp$n/" "$E/m$n.env"
  initial+=${initial:+,}cp$n=https://10.77.0.2$n:2380
done
etcd_bootstrap "$E" 3 "$initial" || fail "etcd does not come up"
CONTROL_PLANE_ETCD=$(cat "$E/endpoints") CONTROL_PLANE_ETCD_PKI=$E/pki
# No kubelet runs here. Keep the controller manager from marking nodes as unreachable, and from cleaning up after a
# removed node before the test checks it.
CONTROL_PLANE_MANAGER_FLAGS=(--node-monitor-grace-period=1h)
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
for n in 1 2 3; do create_node "cp$n" "10.77.0.2$n" control; done
create_node w1 10.77.0.31
workload DaemonSet kube-system agent 0 '{"app":"agent"}'
workload Deployment default web 4 '{"app":"web"}'
pod_count_is() { [ "$(api GET /api/v1/pods | jq "[.items[] | select(.metadata.deletionTimestamp | not)] | length")" = "$1" ]; }
wait_for 20 pod_count_is 8 || fail "the controllers make no pods"
mark_pods_running

PLATFORM=$ROOT/tests/fixtures/examples/platform.yaml
replace() {
  local off=()
  [[ " $* " != *" --force "* ]] || off=(--if-on warn) # these hosts have no BMC to ask
  node-replace "$1" --node "$2" "${off[@]}" --kubeconfig "$API_DIR/super-admin.conf" --journal "$WORK/journal-$2" \
    --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" "${@:3}" "$PLATFORM"
}
members() { etcd_ctl "$E" member list | cut -d, -f3 | tr -d ' ' | sort | xargs; }
member_ids() { etcd_ctl "$E" member list | cut -d, -f1 | sort | xargs; }
node_exists() { api GET "/api/v1/nodes/$1" >/dev/null 2>&1; }
cordoned() { [ "$(api GET "/api/v1/nodes/$1" | jq -r '.spec.unschedulable // false')" = true ]; }
pods_on() { api GET "/api/v1/pods?fieldSelector=spec.nodeName%3D$1" | jq -r "[.items[] | select(.metadata.labels.app == \"web\")] | length"; }

# Simulate a dead host: its etcd member is down, its kubelet is silent, and its pods never confirm deletion.
etcd_kill "$E" m3
patch_node_status cp3 '.conditions[0].status = "Unknown" | .conditions[0].reason = "NodeStatusUnknown"'
KUBELETS=""
(kubelets cp1 cp2 w1) &
KUBELETS=$!
[ "$(pods_on cp3)" -gt 0 ] || fail "no pod on cp3 to begin with"
before=$(member_ids)
expect 1 replace apply cp3
assert_records 'any(.record == "step" and .step == "guard" and .error == "guard")'
assert_stderr 'cp3 does not answer'
! cordoned cp3 || fail "a refused apply cordoned"
expect 1 replace plan cp3 --force
assert_records 'map(.target) | (.[0] == "node/cp3" and .[-1] == "node/cp3" and any(startswith("etcd-member/")) and any(startswith("pod/default/web")))'
assert_records 'all(.record == "change")'
! cordoned cp3 || fail "plan cordoned"
[ "$(member_ids)" = "$before" ] || fail "plan changed etcd"
expect 0 replace apply cp3 --force
assert_records '[.[] | select(.record == "step").step] == ["guard", "cordon", "drain", "etcd-member", "node"]'
assert_records 'any(.record == "next-step" and (.command | startswith("kubeadm-join renew --out")))'
assert_records 'any(.record == "next-step" and .on == "cp3" and (.command | startswith("kubeadm-join apply --host cp3")))'
[ "$(members)" = "cp1 cp2" ] || fail "etcd has $(members)"
! node_exists cp3 || fail "cp3 is still a node"
proved "a dead node's pods, etcd member and Node object are removed (kubespray#10649)"

expect 0 replace apply cp3
[ ! -s "$OUT" ] || fail "a second apply printed records"
expect 0 replace plan cp3
expect 1 replace undo cp3
assert_records 'any(.step == "undo" and .error == "guard")'
proved "a second apply does nothing, and undo is refused"

# The replacement node has the same name and address.
joins_etcd() { etcd_ctl "$E" member add cp3 --peer-urls=https://10.77.0.23:2380; }
within 20 joins_etcd
rm -rf "$E/m3"
echo ETCD_INITIAL_CLUSTER_STATE=existing >>"$E/m3.env"
etcd_start "$E" m3
wait_for 20 etcd_ctl "$E" endpoint health || fail "the successor does not join etcd: $(tail -2 "$E/m3.log")"
create_node cp3 10.77.0.23 control
after=$(member_ids)
[ "$after" != "$before" ] || fail "the successor has the id of the dead member"
assert_untouched() { { node_exists cp3 && [ "$(member_ids)" = "$after" ]; } || fail "$1"; }
expect 0 replace apply cp3 --force
[ ! -s "$OUT" ] || fail "the successor was touched"
assert_untouched "the successor was touched"
# Simulate a run that was killed before it recorded completion. Resuming may remove only the objects in the journal,
# which are already gone.
jq '.state = "begun" | .steps |= map(.ended = (.step == "cordon" or .step == "drain"))' "$WORK/journal-cp3/journal.json" >"$WORK/old" && cp "$WORK/old" "$WORK/journal-cp3/journal.json"
expect 0 replace apply cp3 --force
assert_untouched "the successor was mistaken for the dead node"
proved "a replacement with the same name and address is left alone, whatever the journal's state"

etcd_kill "$E" m3
expect 1 replace apply cp2
assert_records 'any(.step == "guard" and .error == "quorum")'
assert_stderr 'without it 1 of 2'
etcd_kill "$E" m2
within 20 etcd_leaderless "$E" m1
expect 1 replace apply cp2 --force
assert_records 'any(.step == "guard" and .error == "quorum")'
assert_stderr 'nothing can be changed'
expect 1 replace plan cp2
etcd_start "$E" m2
etcd_start "$E" m3
wait_for 20 etcd_ctl "$E" endpoint health || fail "etcd does not come back"
# Watches can take long to recover from an etcd outage, so restart the components that use them.
control_plane_kill "$API_DIR" kube-controller-manager kube-apiserver
control_plane_api "$API_DIR" "$API_PORT"
control_plane_serves "$API_DIR" "$API_PORT" || fail "the API server does not come back"
control_plane_manager "$API_DIR" "$API_PORT"
! cordoned cp2 || fail "a refused apply cordoned"
proved "nothing is changed if etcd has no quorum or would lose it, even with --force"

# Create a PodDisruptionBudget that allows no eviction.
[ "$(pods_on cp2)" -gt 0 ] || fail "no pod on cp2 to begin with"
api POST /apis/policy/v1/namespaces/default/poddisruptionbudgets '{"metadata":{"name":"web"},"spec":{"minAvailable":4,"selector":{"matchLabels":{"app":"web"}}}}' >/dev/null
disruptions_allowed_is() {
  api GET /apis/policy/v1/namespaces/default/poddisruptionbudgets/web 2>"$ERR" | jq -c .status >"$OUT" &&
    jq_check ".disruptionsAllowed == $1 and .currentHealthy == 4" "$OUT"
}
within 20 disruptions_allowed_is 0
# The timeout covers the whole run, so on a busy machine a short one can end it before the first eviction.
for timeout in 4s 16s 64s; do
  expect 3 replace apply cp2 --timeout $timeout
  ! grep -q 'violate the pod' "$ERR" || break
done
assert_records 'any(.step == "drain" and .error == "timeout")'
assert_stderr 'violate the pod'
cordoned cp2 || fail "cp2 is not cordoned"
expect 0 replace undo cp2
! cordoned cp2 || fail "undo left cp2 cordoned"
expect 0 replace undo cp2
proved "a PodDisruptionBudget blocks the drain until the timeout; undo uncordons"

api POST /api/v1/namespaces/default/pods '{"metadata":{"name":"alone"},"spec":{"nodeName":"cp2","containers":[{"name":"c","image":"none"}]}}' >/dev/null
expect 1 replace apply cp2
assert_stderr 'nothing would recreate these pods: default/alone'
api DELETE /api/v1/namespaces/default/pods/alone '{"gracePeriodSeconds":0}' >/dev/null
proved "a pod without a controller blocks the drain by default"

api PATCH /apis/policy/v1/namespaces/default/poddisruptionbudgets/web '{"spec":{"minAvailable":3}}' >/dev/null
within 20 disruptions_allowed_is 1
# Make cp2 the etcd leader. Removing it causes an election, and a run that starts during the election must wait.
make_cp2_leader() { etcd_ctl "$E" move-leader "$(etcd_ctl "$E" member list | awk -F', ' '$3 == "cp2" {print $1}')"; }
within 20 make_cp2_leader
# Kill the run repeatedly: after growing delays, then during the etcd step, then at steps of a few milliseconds.
apply_cp2=(node-replace apply --node cp2 --kubeconfig "$API_DIR/super-admin.conf" --journal "$WORK/journal-cp2"
  --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" "$PLATFORM")
kills=0
# killed_after MS: starts the apply and kills it after MS milliseconds.
killed_after() {
  status=0
  # Avoid timeout(1): it does not wait for the killed process, which could still hold the lock.
  "${apply_cp2[@]}" >>"$WORK/killed" 2>"$ERR" &
  pid=$!
  sleep "$(printf '%d.%03d' $(($1 / 1000)) $(($1 % 1000)))"
  { kill -KILL $pid || true; wait $pid; } 2>/dev/null || status=$?
  [ "$status" = 0 ] || [ "$status" = 137 ] || fail "status $status after a kill: $(cat "$ERR")"
  [ "$status" = 0 ] || kills=$((kills + 1))
}
# With the kubelets paused no pod terminates, so the drain cannot finish.
kill -STOP "$KUBELETS"
for n in 20 50 100 150 200 300 400 500; do killed_after "$n"; done
[ "$kills" = 8 ] || fail "the apply finished before it was killed"
kill -CONT "$KUBELETS"
"${apply_cp2[@]}" >>"$WORK/killed" 2>"$ERR" &
pid=$!
text=""
until [[ $text = *etcd-member* ]] || ! kill -0 $pid 2>/dev/null; do IFS= read -rd '' text <"$WORK/journal-cp2/journal.json" || true; done
{ kill -KILL $pid && wait $pid; } 2>/dev/null || true
kills=$((kills + 1))
for n in $(seq 15 2 200) 500 1000; do
  killed_after "$n"
  [ "$status" != 0 ] || break
done
"${apply_cp2[@]}" >>"$WORK/killed" 2>"$ERR" || fail "status $? after the kills"
[ "$(members)" = "cp1 cp3" ] || fail "etcd has $(members)"
! node_exists cp2 || fail "cp2 is still a node"
[ "$(grep -c '"target":"etcd-member/' "$WORK/killed")" -le 1 ] || fail "the member was removed twice"
web_runs() { [ "$(api GET "/api/v1/pods?labelSelector=app=web" | jq '[.items[] | select(.metadata.deletionTimestamp | not) | select(.spec.nodeName != "cp2")] | length')" = 4 ]; }
within 20 web_runs
expect 0 replace apply cp2
[ ! -s "$OUT" ] || fail "a second apply printed records"
proved "the apply converges after being killed $kills times"

# An interrupted join leaves a learner that never started.
learner_joins() { etcd_ctl "$E" member add cp2 --learner --peer-urls=https://10.77.0.22:2380; }
within 20 learner_joins
expect 0 replace apply cp2
[ ! -s "$OUT" ] || fail "a finished replacement ran again without --start-over"
expect 0 replace apply cp2 --start-over
assert_records '[.[] | select(.record == "change").target] | length == 1 and (.[0] | startswith("etcd-member/"))'
[ "$(members)" = "cp1 cp3" ] || fail "etcd has $(members)"
proved "a learner that never started, and has no name, is found by its peer URL (kubeadm#3269)"

expect 2 replace apply w9
assert_stderr 'w9 is not a host of the platform'
expect 2 node-replace plan --node cp3 --kubeconfig "$API_DIR/super-admin.conf" --journal "$WORK/j" --ca "$E/pki/client.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" "$PLATFORM"
assert_stderr 'none answers'
proved "an unknown host and a wrong CA give status 2"

control_plane_kill "$API_DIR" kube-apiserver
expect 3 replace plan w1
assert_stderr 'connection refused'
proved "an unreachable API server gives status 3"
