#!/bin/bash
# ha-drill observe counts the requests that fail while a command runs, notices a lost write, follows a renewed
# kubeconfig, and removes what it wrote.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab small
cd "$WORK"
cp "$LAB_KUBECONFIG" admin.conf
observe() { client ha-drill observe --kubeconfig admin.conf "$@"; }
assert_summary() { assert_records ".[-1] | .record == \"drill-observation\" and ($1)"; }
user_kubeconfig() {
  hosts exec cp1 kubeadm kubeconfig user --client-name "$1" 2>"$ERR" | sed "s|server: .*|server: https://$LAB_VIP:6443|" >"$1.conf"
}
probes() { kubectl get configmaps -A -l app.kubernetes.io/managed-by=ha-drill -o name; }
assert_clean() { [ -z "$(probes)" ] || fail "left behind: $(probes)"; }
# What the API server itself has counted, as evidence that does not come from ha-drill.
served_patches() {
  kubectl get --raw /metrics | awk '/^apiserver_request_total.*code="200".*resource="configmaps".*verb="PATCH"/ {n += $2} END {print n + 0}'
}
has_served() { [ "$(served_patches)" -ge "$1" ]; }
await_patches() { within 60 has_served $(($(served_patches) + $1)); }

before=$(served_patches)
expect 0 observe --duration 3s
assert_summary '.failed == 0 and .command_status == null and (.clients | map(.client) == ["new-connection", "kept-connection"] and all(.verified_writes > 0))'
# Each client has patched once before the observation.
assert_summary "(.clients | map(.verified_writes) | add) == $(($(served_patches) - before - 2))"
assert_clean
proved "no request to a healthy cluster fails, and each write that the server counted was read back"

expect 7 observe -- sh -c 'echo "{}"; exit 7'
assert_records '.[0] == {}'
assert_summary '.command_status == 7 and .error == "command-failed"'
expect 127 observe -- ./missing
assert_clean
proved "the command's output and status are passed on"

mkdir site && touch site/page
job client python3 -m http.server --bind 127.0.0.1 --directory site 8080 2>site.log
page=http://127.0.0.1:8080/page
within 30 client curl -fs --noproxy '*' $page
expect 1 observe --url $page --url http://127.0.0.1:8080/ -- timeout 60 sh -c 'rm site/page; until grep -q " 404 " site.log; do sleep 0.2; done'
assert_summary ".failed == 0 and .error == \"failed-requests\" and (.applications | map(.failed) == [$(grep -c ' 404 ' site.log), 0])"
assert_records ".[0] | .client == \"$page\" and .error == \"status\""
expect 3 observe --url $page -- touch started
end_job "$JOB"
proved "an application's failures are those that its server logged, and are counted apart from the API's"

expect 2 observe --namespace missing -- touch started
user_kubeconfig nobody
expect 2 client ha-drill observe --kubeconfig nobody.conf -- touch started
assert_stderr 'must be allowed'
[ ! -e started ] || fail "the command ran although the clients could not write"
proved "the command does not start without the namespace or the permissions"

lose_writes() {
  await_patches 2
  kubectl delete configmaps -l app.kubernetes.io/managed-by=ha-drill >/dev/null
  await_patches 4
}
observed lose_writes
# The deletion comes either before the read of a write, or before the next write.
[ "$(observation '.error == "failed-requests" and all(.clients[]; .failed == 1 and (.errors | keys[0] | IN("lost-write", "not-found")))')" = true ] ||
  fail "deleted objects: $(cat observed.ndjson)"
assert_clean
proved "each client reports its vanished object once, and goes on"

has_failed_twice() { [ "$(grep -c "$1" log)" -ge 2 ]; }
client ha-drill -v observe --kubeconfig admin.conf --deadline 1s -- sleep 600 >records 2>log &
await_patches 6
hosts cut lb1
within 30 has_failed_twice new-connection
within 30 has_failed_twice kept-connection
hosts mend lb1
await_patches 4
kill -TERM "$(pgrep -P $! -x ha-drill)"
expect 143 wait_child 60 $!
cp records "$OUT"
assert_summary '.error == "failed-requests" and all(.clients[]; .failed >= 2 and .longest_gap_ms >= 1000)'
assert_records '.[-1].failed == length - 1 and (.[:-1] | all(.record == "drill-failed-request") and any(.error == "timeout"))'
assert_clean
proved "an outage shows as failed requests and a gap; SIGTERM ends the command, and the summary is still printed"

# The first user loses all rights, so only clients that have taken up the second kubeconfig go on.
for user in first second; do
  kubectl create clusterrolebinding $user --clusterrole cluster-admin --user $user >/dev/null
  user_kubeconfig $user
done
cp first.conf admin.conf
has_reloaded() { [ "$(grep -c 'using the changed' log)" = 2 ]; }
client ha-drill -v observe --kubeconfig admin.conf -- timeout 600 sh -c 'until [ -e finished ]; do sleep 0.2; done' >records 2>log &
await_patches 6
head -c 100 second.conf >admin.conf
await_patches 12
cp second.conf admin.conf
within 30 has_reloaded
kubectl delete clusterrolebinding first >/dev/null
await_patches 6
touch finished
wait_child 60 $! || fail "a changed kubeconfig: $(cat log records)"
kubectl delete clusterrolebinding second >/dev/null
assert_clean
proved "a half-written kubeconfig is ignored, and a new one is taken up without a failed request"

# A step that is printed for the first time is followed by a pause, which only a kill ends early.
steps() {
  local name pause
  for name in one two three; do
    pause=60
    [ ! -e $name ] || pause=0
    touch $name
    echo "{\"record\":\"step\",\"step\":\"$name\",\"ok\":true,\"elapsed_ms\":$RANDOM,\"error\":null}"
    sleep $pause
  done
}
expect 0 observed kill_at_steps 1 steps
[ "$KILLED" = 3 ] || fail "$KILLED kills for three steps"
assert_records 'map(.step) == ["one", "one", "two", "one", "two", "three", "one", "two", "three"]'
assert_no_failed_request
proved "the lab kills a command once after each of its steps"

cluster_fingerprint >before
cluster_fingerprint | diff before - || fail "the fingerprint of an idle cluster changes"
restart_etcd() { stop_etcd_member cp1 && start_etcd_member cp1; }
observed restart_etcd
[ "$(jq .has_lost_quorum quorum.json) $(observation '.failed > 0')" = "true true" ] || fail "etcd's stop went unnoticed: $(cat quorum.json observed.ndjson)"
! cluster_fingerprint | cmp -s before - || fail "the fingerprint misses a restart"
proved "the lab notices the loss of etcd's quorum"
