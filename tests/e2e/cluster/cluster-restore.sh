#!/bin/bash
# The backup timer and cluster-backup write archives that tar opens. cluster-restore brings a single control plane back
# from them: with the keys of that time, without its PKI, and on a new disk.
# Weight: 1
# Needs: root, need_cluster_hosts
# Suite: gate
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab small
restore() { flow cluster-restore "$@" "$WORK/platform.yaml"; }
set_up_timer() { flow cluster-up --part backup "$@" "$WORK/platform.yaml"; }
secret() { kubectl get secret "$1" -o jsonpath='{.data.word}' | base64 -d; }

add_cluster_setting 'backup: {dir: "/srv/100%{name}", keep: 2, schedule: "*-*-* 03:17"}'
expect 1 set_up_timer plan
expect 1 set_up_timer
assert_records 'map(.check) == ["deletes-data"]'
expect 0 set_up_timer --accept cluster.backup.keep
expect 0 set_up_timer
assert_records 'length == 0'
hosts exec cp1 systemctl show -p NextElapseUSecRealtime bareplane-backup.timer | grep -q 03:17:00 || fail "the timer is not due at 03:17"
for _ in 1 2 3; do
  expect 0 hosts exec cp1 systemctl start bareplane-backup.service
  # Names have whole seconds.
  sleep 1
done
[ "$(hosts exec cp1 find '/srv/100%{name}' -type f -name '*.tar' -perm 0600 | wc -l)" = 2 ] || fail "not two private backups"
add_cluster_setting 'backup: {schedule: "*-*-* 04:18"}'
expect 0 set_up_timer
hosts exec cp1 systemctl show -p NextElapseUSecRealtime bareplane-backup.timer | grep -q 04:18:00 || fail "the timer has its old schedule"
add_cluster_setting 'backup: {schedule: "*-*-* 25:00"}'
expect 2 set_up_timer
assert_stderr 'not a calendar event'
add_cluster_setting 'backup: {schedule: "2020-01-01 03:00"}'
expect 1 set_up_timer
assert_records 'length == 1 and .[0].check == "backup-schedule"'
add_cluster_setting 'backup: {schedule: "off"}'
expect 0 set_up_timer --accept cluster.backup.schedule
! hosts exec cp1 systemctl -q is-active bareplane-backup.timer || fail "the timer still runs"
expect 0 set_up_timer plan
proved "the timer follows the document, and its service keeps the newest backups"
cp "$CLUSTER_STATE/document.yaml" "$WORK/platform.yaml"

expect 0 flow cluster-backup --out "$WORK/plain.tar" "$WORK/platform.yaml"

# Encrypts Secrets with a new key alone. The file is outside the PKI, in a directory that the API server mounts.
KEYS=/etc/ca-certificates/keys.yaml MANIFEST=/etc/kubernetes/manifests/kube-apiserver.yaml
is_new_api_ready() { [ "$(pod_pids cp1 | cut -d' ' -f2)" != "$1" ] && is_api_ready "$LAB_VIP"; }
use_new_key() {
  local pid
  jq -n --arg secret "$(openssl rand -base64 32)" '{apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration",
    resources: [{resources: ["secrets"], providers: [{secretbox: {keys: [{name: "key", $secret}]}}]}]}' | hosts exec cp1 sh -c "cat >$KEYS"
  pid=$(pod_pids cp1 | cut -d' ' -f2)
  hosts exec cp1 sh -c "sed '/^    - kube-apiserver/a\\    - --encryption-provider-config=$KEYS' $MANIFEST >/root/new.yaml && mv /root/new.yaml $MANIFEST"
  within 180 is_new_api_ready "$pid"
}
kubectl -n kube-system delete secrets --all >/dev/null
use_new_key
kubectl create secret generic early --from-literal word=cuckoo >/dev/null
kubectl create configmap early >/dev/null
mkdir "$WORK/backups" "$WORK/opened"
grant() { expect 0 flow cluster-kubeconfig --user "$1" --role view --out "$WORK/$1.conf" "$WORK/platform.yaml"; }
holders() { kubectl get clusterrolebindings -o name | sed -n 's/.*bareplane:\(.*\):view/\1/p' | xargs; }
grant ana
grant ben
expect 0 flow cluster-backup --out "$WORK/backups" "$WORK/platform.yaml"
BACKUP=$(jq -r .path "$OUT")
[[ $(files_in "$WORK/backups") == 2*-cp1.tar && $(stat -c %a "$BACKUP") == 600 ]] || fail "fetched: $(ls -la "$WORK/backups")"
# At some times of the day, the timer has stored a backup too.
[ -z "$(hosts exec cp1 find /var/backups/bareplane/outgoing -type f 2>&1)" ] || fail "a copy stayed on the host"
tar -xf "$BACKUP" -C "$WORK/opened"
(cd "$WORK/opened" && sha256sum --quiet -c SHA256SUMS) || fail "sha256sum refuses the archive"
for file in $KEYS /etc/kubernetes/pki/{sa.key,ca.key,etcd/ca.key}; do
  hosts exec cp1 cat "$file" | cmp - "$WORK/opened/files$file" || fail "the archive lacks $file"
done
! grep -q cuckoo "$WORK/opened/etcd.db" || fail "the Secret is not encrypted"
expect 0 etcd-check verify "$BACKUP" "$WORK/opened/etcd.db"
assert_records '.[0].cluster == "lab" and .[0].revision == .[1].revision'
proved "cluster-backup fetches a private file that tar and sha256sum read, with the keys that the API server names"

expect 0 etcd-check applied "$BACKUP"
assert_records '.[0] | .parts == "backup" and (.document | contains("  backup: {schedule: \"off\"}\n"))'
before=$(cluster_fingerprint && pod_pids cp1)
expect 0 restore --test --from "$BACKUP"
assert_records 'map([.check, .status, .current]) == [["secrets", "pass", "1 Secrets"]]'
cp -r "$WORK/opened" "$WORK/rekeyed"
(
  cd "$WORK/rekeyed"
  sed -i "s|\"secret\": .*|\"secret\": \"$(openssl rand -base64 32)\"|" files$KEYS
  mapfile -t entries < <(cut -c67- SHA256SUMS)
  sha256sum "${entries[@]}" >SHA256SUMS
  tar --format=ustar -cf "$WORK/rekeyed.tar" "${entries[@]}" SHA256SUMS
)
expect 1 restore --test --from "$WORK/rekeyed.tar"
assert_records 'map([.check, .status]) == [["secrets", "fail"]]'
[ "$(cluster_fingerprint && pod_pids cp1)" = "$before" ] || fail "a test has changed the cluster"
proved "the backup has the applied document; a test reads its Secret, and fails with another key"

kubectl create configmap late >/dev/null
expect 0 flow cluster-kubeconfig --withdraw ben "$WORK/platform.yaml"
before=$(cluster_fingerprint)
expect 1 restore --from "$BACKUP"
assert_records 'any(.check == "healthy")'
expect 1 restore --from "$BACKUP" --force plan
assert_records 'any(.path == "/var/lib/etcd/member")'
(
  cd "$WORK/opened"
  jq '.cluster.ca_pins = ["sha256:00"]' backup.json >edited && mv edited backup.json
  mapfile -t entries < <(cut -c67- SHA256SUMS)
  sha256sum "${entries[@]}" >SHA256SUMS
  tar --format=ustar -cf "$WORK/other.tar" "${entries[@]}" SHA256SUMS
)
for file in "$WORK/other.tar" "$ROOT/tests/fixtures/examples/etcd.db"; do
  expect 1 restore --from "$file" --force
  assert_records 'any(.check == "other-cluster")'
done
head -c 100000 "$BACKUP" >"$WORK/cut.tar"
expect 2 restore --from "$WORK/cut.tar" --force
expect 2 restore --from "$BACKUP" --force --etcdutl /no/such/etcdutl
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused restore changed the cluster"
proved "a healthy cluster, another cluster's backup, a damaged one and a missing etcdutl are refused, and nothing is stopped"

hosts exec cp1 rm -r /etc/kubernetes/pki
hosts exec cp1 sed -i "s|\"secret\": .*|\"secret\": \"$(openssl rand -base64 32)\"|" $KEYS
destroy_etcd cp1
expect 0 kill_at_steps 1 restore --from "$BACKUP"
[ "$KILLED" -ge 3 ] || fail "only $KILLED kills"
{ has_configmap early && ! has_configmap late && [ "$(secret early)" = cuckoo ]; } || fail "not the objects of the backup"
[ -z "$(holders)" ] || fail "without the API, it is unknown who was withdrawn, but these have a role: $(holders)"
assert_stderr "min old"
assert_deployment_runs after-restore
[ -z "$(hosts exec cp1 find /var/lib/bareplane /run/bareplane -name 'run-*')" ] || fail "a copy stayed on the host"
expect 0 restore --from "$BACKUP"
assert_records 'length == 0'
proved "killed at $KILLED steps, the restore brings back data, PKI and the old key; a second run changes nothing"

read -r _ revision _ < <(etcd_status cp1)
expect 0 restore --from "$WORK/plain.tar" --force
read -r _ new_revision _ < <(etcd_status cp1)
[ "$new_revision" -gt "$revision" ] || fail "the revision went back from $revision to $new_revision"
! has_configmap early || fail "not the older backup"
kubectl -n kube-system get secrets >/dev/null || fail "the Secrets from before the encryption are unreadable"
[ -n "$(hosts exec cp1 find /var/lib/etcd -path '*/member.before-*/snap/db' -size +100k)" ] || fail "the former data is gone"
proved "--force goes back to a backup from before the encryption, and the revision still rises"

grant ana
pid=$(pod_pids cp1 | cut -d' ' -f2)
hosts exec cp1 sed -i /--encryption-provider-config/d $MANIFEST
within 180 is_new_api_ready "$pid"
expect 0 restore --from "$BACKUP" --force
[ "$(secret early)" = cuckoo ] || fail "the Secret is unreadable"
[ "$(holders)" = ana ] || fail "these have a role: $(holders)"
proved "an API server that no longer encrypts gets the backup's keys again, and withdrawn access stays withdrawn"

wipe_control_plane cp1
expect 1 restore --from "$WORK/plain.tar"
assert_records 'any(.record == "next-step" and (.command | startswith("cluster-up"))) and all(.record != "finding")'
since=$(date +%s)
expect 0 flow cluster-up "$WORK/platform.yaml"
[ "$(kubectl get namespace default -o jsonpath='{.metadata.creationTimestamp}' | date -f - +%s)" -lt "$since" ] || fail "the cluster is a new one"
within 120 has_new_lease w1 "$since"
assert_deployment_runs on-a-new-disk
proved "after the loss of the only control plane's disk, cluster-restore and cluster-up bring the cluster back to its worker"
