#!/bin/bash
# With three control planes, cluster-renew lets no request fail, and cluster-restore makes one cluster of three members
# after the quorum is lost. Both finish when they are killed at each step.
# Weight: all
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab ha
PLANES=(cp1 cp2 cp3)
renew() { flow cluster-renew --within 30d "$WORK/platform.yaml"; }
restore() { flow cluster-restore --from "$WORK/backup.tar" "$@" "$WORK/platform.yaml"; }

# assert_restored MEMBER…
assert_restored() {
  local host id revision members ids=()
  { has_configmap early && ! has_configmap late; } || fail "not the objects of the backup"
  for host; do
    read -r id revision members < <(etcd_status "$host")
    [[ $members == "$#" && $revision -gt $((old_revision + 1000000)) ]] || fail "$host has $members members at revision $revision"
    ids+=("$id")
  done
  [[ $(printf '%s\n' "${ids[@]}" | sort -u | wc -l) == 1 && $id != "$old_id" ]] || fail "not one new cluster: ${ids[*]}"
}
lose_quorum() {
  kubectl create configmap late >/dev/null
  read -r old_id old_revision _ < <(etcd_status cp1)
  destroy_etcd cp2
  destroy_etcd cp3
}

kubectl create configmap early >/dev/null
expect 0 flow cluster-backup --out "$WORK/backup.tar" "$WORK/platform.yaml"
expect 1 restore
assert_records 'any(.check == "healthy")'
expect 1 restore --force --select 'name!=cp3'
assert_records 'any(.check == "left-out" and .target == "cp3")'
lose_quorum
started=$SECONDS
expect 0 restore
elapsed=$((SECONDS - started))
assert_restored "${PLANES[@]}"
[ "$old_revision" -lt 1000000000 ] || fail "the revision was high before the restore"
expect 1 kubectl get --raw "/api/v1/configmaps?resourceVersion=$old_revision&resourceVersionMatch=Exact"
assert_stderr 'too old'
[ -n "$(hosts exec cp1 find /var/lib/etcd -path '*/member.before-*/snap/db' -size +100k)" ] || fail "the survivor's data is gone"
assert_deployment_runs after-restore
proved "three members are restored in $elapsed s: earlier objects are back, later ones gone, old revisions compacted"

within 180 cluster_settled
for host in "${PLANES[@]}"; do reissue "$host" 48h; done
expect 1 hosts exec cp1 /opt/bareplane/cert-expiry scan --warn 1h --crit 1h
assert_records 'map(select(.check == "not-restarted").why | capture(": (?<pod>[a-z-]+) runs").pod) | unique | length == 4'
stop_etcd_member cp2
before=$(cluster_fingerprint)
expect 1 renew
assert_records 'any(.step == "guard" and .error == "quorum")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused renewal changed the cluster"
expect 0 flow cluster-backup --out "$WORK/degraded.tar" "$WORK/platform.yaml"
start_etcd_member cp2
proved "with one etcd member down, a renewal is refused and changes nothing, and a backup works"

declare -A pids
for host in "${PLANES[@]}"; do pids[$host]=$(pod_pids "$host"); done
expect 0 observed kill_at_steps 1 renew
assert_no_failed_request
for host in "${PLANES[@]}"; do
  for port in 6443 2379 2380; do is_served_for "$host" $port 300 || fail "$host:$port has an old certificate"; done
  for pid in $(pod_pids "$host"); do [[ $pid != none && " ${pids[$host]} " != *" $pid "* ]] || fail "not all pods of $host were restarted"; done
done
expect 0 renew
assert_records 'length == 0'
proved "killed at $KILLED steps, the renewal finishes without a failed request; a second run changes nothing"

lose_quorum
expect 0 kill_at_steps 1 restore
assert_restored "${PLANES[@]}"
proved "killed at $KILLED steps, the restore finishes"

lose_quorum
wipe_control_plane cp3
expect 1 restore
assert_records 'any(.record == "next-step" and .host == "cp3") and all(.record != "finding")'
assert_restored cp1 cp2
within 180 kubectl wait --timeout 5s --for condition=Ready=Unknown node/cp3
expect 0 flow cluster-up "$WORK/platform.yaml"
assert_restored "${PLANES[@]}"
proved "a control plane with a new disk is left out, and cluster-up joins it"
