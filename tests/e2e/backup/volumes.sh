#!/bin/bash
# Nodes back up claims of three kinds of volumes, and cluster-restore-volume brings them back: in place, beside the
# original and on another node. Kills, a full disk, a missing store and a wrong key lose nothing.
# Weight: 1.5
# Needs: root, need_volumes_lab
# shellcheck disable=SC2016 # for jq and the pods' shells
. "$(dirname "$0")/../lib.sh"
uses volumes
volumes_lab
kubectl create namespace shop >/dev/null
within 30 kubectl -n shop get serviceaccount default

SLEEPER=$(jq -n --arg image "$BUSYBOX_IMAGE" '{$image, command: ["sleep", "1000000"], volumeMounts: [{name: "data", mountPath: "/data"}]}')
# Prints each entry's name, type, owner, mode and links, and each file's time and checksum.
tree_of() { in_pod "$1" sh -c 'cd /data && find . | sort | while read -r path; do
  stat -c "%N %F %u:%g %a" "$path"; [ ! -f "$path" ] || { stat -c "%h %Y" "$path" && sha256sum "$path"; }; done' </dev/null; }
assert_tree() { tree_of "$1" | diff "$2" - || fail "$1 does not have the files of $2"; }
annotate() { kubectl -n shop annotate --overwrite "$@" >/dev/null; }
list_backups() { expect 0 restore --list; }
# bare_pod NAME NODE CLAIM
bare_pod() {
  jq -n --arg name "$1" --arg node "$2" --arg claimName "$3" --argjson container "$SLEEPER" '{apiVersion: "v1", kind: "Pod", metadata: {$name},
    spec: {terminationGracePeriodSeconds: 1, nodeSelector: (if $node == "" then {} else {"kubernetes.io/hostname": $node} end),
      containers: [{$name} + $container], volumes: [{name: "data", persistentVolumeClaim: {$claimName}}]}}' | kubectl -n shop create -f - >/dev/null
  within 120 is_ready "$1"
}
# static_claim NAME MODE SOURCE
static_claim() {
  kubectl -n shop create -f - >/dev/null <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $1}, spec: {capacity: {storage: 1Gi}, accessModes: [$2], $3}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1},
  spec: {volumeName: $1, storageClassName: "", accessModes: [$2], resources: {requests: {storage: 1Gi}}}}
END
}

create_stateful_set files w1 '{}' "$SLEEPER"
create_stateful_set cache w1 '{"bareplane/backup": "a cache that fills itself"}' "$SLEEPER"
within 180 is_ready files-0
within 180 is_ready cache-0
in_pod files-0 sh -c 'cd /data && mkdir -p "a b/ü" empty && head -c 30000000 /dev/urandom >"a b/ü/large" && echo marker-of-the-test >secret &&
  ln secret linked && ln -s /etc/passwd link && chown -R 70:71 "a b" && chmod 600 secret && chmod 2750 empty && chown 999:998 . && chmod 750 .'
tree_of files-0 >first.tree
expect 0 push_volumes w1 --missed
assert_records 'map([.target, .status]) == [["shop/data-files-0", "pass"]]'
expect 0 push_volumes w1 --missed
assert_records 'length == 0'
expect 0 verify_claims
assert_records 'map([.target, .status]) == [["shop/pvc/data-files-0", "pass"]]'
client bareplane status --format text --timeout 30s --ssh-config "$LAB_SSH_CONFIG" --commands /opt/bareplane platform.yaml >status.txt || true
tr -s ' \n' ' ' <status.txt | grep -q 'shop/data-files-0: last backup [0-9]* min ago' || fail "the status lacks the age: $(cat status.txt)"
proved "a new claim is backed up once, one with a reason is not, and the status has the age"

list_backups
FIRST=$(jq -r .created_at "$OUT") REPOSITORY=$(jq -r .repository "$OUT")
s3_curl() { curl -s --aws-sigv4 aws:amz:us-east-1:s3 --user "$1" "${@:3}" "$S3/lake/main/$2"; }
RESTIC_PASSWORD=$(s3_curl "$S3_LOGIN" "lab.volumes/$REPOSITORY/password.age" | age --decrypt --identity backup.key)
export RESTIC_PASSWORD RESTIC_REPOSITORY=s3:$S3/lake/main/lab.volumes/$REPOSITORY
restic --no-cache restore --quiet --tag claim=shop/data-files-0,result=consistent --target plain latest
grep -qx marker-of-the-test plain/*/secret || fail "age and restic alone do not restore the claim"
! grep -rqa -e marker-of-the-test -e "$RESTIC_PASSWORD" seaweedfs || fail "the store has plain text"
[ "$(s3_curl "w1:$BACKUP_KEY_W1" lab.volumes/w2/config -X DELETE -o /dev/null -w '%{http_code}')" = 403 ] || fail "the store does not confine w1"
! hosts exec w1 grep -rqs "$BACKUP_SECRET_KEY" /etc/bareplane /var/lib/bareplane /run/bareplane || fail "w1 has the shared login"
! hosts exec w2 grep -rqs -e "$BACKUP_KEY_W1" -e "$RESTIC_PASSWORD" /etc/bareplane /var/lib/bareplane /run/bareplane || fail "w2 has a secret of w1"
proved "age and restic open the repository; w1 works with a login for its own directory, and no other node has its secrets"

in_pod files-0 sh -c 'cd /data && rm -r "a b" && echo second >later'
tree_of files-0 >second.tree
back_up w1
in_pod files-0 sh -c 'echo third >/data/later && chmod 777 /data'
tree_of files-0 >third.tree
age-keygen -o wrong.key 2>/dev/null
expect 2 flow cluster-restore-volume apply --claim shop/data-files-0 --identity wrong.key platform.yaml
expect 1 restore apply --claim shop/data-files-0 --at 2001-01-01T00:00:00Z
assert_records 'map(.check) == ["no-backup"]'
expect 1 restore plan --claim shop/data-files-0 --at "$FIRST"
assert_records ".[0] | .placement == \"in-place\" and .node == \"w1\" and .backup.created_at == \"$FIRST\""
assert_tree files-0 third.tree
expect 0 restore apply --claim shop/data-files-0 --at "$FIRST"
assert_tree files-0 first.tree
in_pod files-0 touch /data/since
expect 0 restore apply --claim shop/data-files-0 --at "$FIRST"
in_pod files-0 rm /data/since
proved "a wrong key and a plan change nothing; a restore brings back owners, modes and links; a second one keeps later writes"

uid=$(kubectl -n shop get pod files-0 -o 'jsonpath={.metadata.uid}')
expect 0 restore apply --claim shop/data-files-0 --as copy
[ "$(kubectl -n shop get pod files-0 -o 'jsonpath={.metadata.uid}')" = "$uid" ] || fail "the original's pod was replaced"
bare_pod reader "" copy
assert_tree reader second.tree
expect 1 restore apply --claim shop/data-files-0 --as data-cache-0
assert_records 'map(.check) == ["claim-exists"]'
kubectl -n shop delete pod reader >/dev/null
proved "a copy has the newest backup, and stops no pod"

expect 0 push_volumes cp1
has_helper() { [ "$(kubectl -n shop get pods -l bareplane/claim-helper -o 'jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}')" = True ]; }
has_no_helper() { [ -z "$(kubectl -n shop get pods -l bareplane/claim-helper -o name)" ]; }
within 120 has_helper
expect 0 push_volumes "$(kubectl -n shop get pods -l bareplane/claim-helper -o 'jsonpath={.items[0].spec.nodeName}')" --missed
assert_records 'map([.target, .status]) == [["shop/copy", "pass"]]'
within 60 has_no_helper
expect 0 push_volumes cp1 --missed
has_no_helper || fail "the claim is mounted again in the same round"
kubectl -n shop delete pvc copy >/dev/null
proved "a claim without a pod is backed up too"

former=$(kubectl -n shop get pvc data-files-0 -o 'jsonpath={.spec.volumeName}')
# Each run is killed later than the last, until one ends. Whenever the pod runs, it must have one whole version.
for delay in 3 5 7 9 11 14 17 20 25 30 40 60 300; do
  job restore apply --claim shop/data-files-0 --node w2 >"$OUT" 2>"$ERR"
  wait_for "$delay" has_exited "$JOB" || kill -KILL -- "-$JOB" 2>/dev/null || true
  status=0
  wait_child 60 "$JOB" 2>/dev/null || status=$?
  if is_ready files-0 && tree_of files-0 >now.tree 2>/dev/null; then
    cmp -s now.tree first.tree || cmp -s now.tree second.tree || fail "after $delay s, the pod runs on other files: $(cat now.tree)"
  fi
  [ $status != 0 ] || break
done
{ [ "$status" = 0 ] && [ "$delay" -gt 5 ]; } || fail "status $status after $delay s"
within 120 is_ready files-0
[ "$(node_of files-0)" = w2 ] || fail "the pod has not moved"
assert_tree files-0 second.tree
hosts exec w1 sh -c "test -s /opt/local-path-provisioner/$former*/a\\ b/ü/large" || fail "the former volume has lost its files"
[ -z "$(kubectl get validatingadmissionpolicies -o name)$(kubectl -n shop get pvc,pods -l bareplane/claim-helper -o name)" ] || fail "objects are left"
proved "a restore on another node, killed up to $delay s into its runs, moves the pod and keeps the former volume"

# A volume that the kubelet mounts, as for NFS or a CSI driver. All nodes' directories stand for one share.
for name in w1 w2; do
  hosts exec "$name" sh -c 'mkdir -p /srv/share "$0" && mount -t tmpfs -o size=50m share /srv/share && cat >"$0/share" && chmod +x "$0/share" &&
    systemctl restart kubelet' '/usr/libexec/kubernetes/kubelet-plugins/volume/exec/lab~share' <"$ROOT/tests/standins/flex-volume.sh"
done
static_claim share ReadWriteMany 'flexVolume: {driver: lab/share}'
bare_pod share-1 w1 share
bare_pod share-2 w2 share
expect 0 push_volumes cp1 --missed
expect 0 push_volumes w2 --missed
assert_records 'map(.target) == ["shop/data-files-0"]'
kubectl -n shop delete pod share-2 >/dev/null
in_pod share-1 sh -c 'head -c 30000000 /dev/urandom >/data/large'
expect 0 push_volumes w1 --missed
assert_records 'map([.target, .status]) == [["shop/share", "pass"]]'
in_pod share-1 sh -c 'echo newer >/data/small'
tree_of share-1 >share.tree
expect 1 restore apply --claim shop/share --node w1
assert_records 'any(.check == "volume-restore" and (.current | contains("errors") or contains("no space")))'
within 120 is_ready share-1
assert_tree share-1 share.tree
in_pod share-1 rm /data/large
expect 0 restore apply --claim shop/share --node w1
[ "$(in_pod share-1 sh -c 'ls -A /data; wc -c </data/large' | xargs)" = "large 30000000" ] || fail "the mounted volume is not restored"
proved "one node backs up a shared volume; a restore without room leaves its files, and brings its bare pod back"

in_pod share-1 sh -c '(while sleep 0.1; do [ -e /tmp/paused ] || date >>/data/log; done) </dev/null >/dev/null 2>&1 &'
expect 1 push_volumes w1
assert_records 'map([.status, .current]) == [["fail", "log"]]'
expect 0 verify_claims
assert_records 'map(select(.target == "shop/pvc/share") | [.status, .severity]) == [["warn", "medium"]]'
expect 1 restore apply --claim shop/share --node w1
assert_records 'map(.check) == ["changed-files"]'
annotate pod share-1 'bareplane/before-backup=["sh", "-c", "touch /tmp/paused && sleep 1"]' 'bareplane/after-backup=["rm", "/tmp/paused"]'
expect 0 push_volumes w1
in_pod share-1 test ! -e /tmp/paused || fail "the command after the backup has not run"
proved "a file that changes is a finding, and is none between the pod's commands"

is_paused() { hosts exec w1 sh -c 'ls /run/containerd/io.containerd.runtime.v2.task/k8s.io/*/rootfs/tmp/paused' >/dev/null 2>&1; }
is_backing_up() { hosts exec w1 pgrep -f '^restic backup' >/dev/null; }
hosts exec w1 systemctl start --no-block bareplane-volumes.service
until is_backing_up; do hosts exec w1 systemctl -q is-failed bareplane-volumes.service && fail "the backup has failed"; done
hosts exec w1 systemctl kill --signal KILL bareplane-volumes.service
is_paused || fail "the kill came too late"
has_succeeded() { [ "$(hosts exec w1 systemctl show --value -p ActiveState,Result bareplane-volumes.service | sort | xargs)" = "inactive success" ]; }
within 120 has_succeeded
! is_paused || fail "the pod still waits after a kill"
proved "after a kill, the service starts again, resumes the pod, and finishes"

list_backups
before=$(jq -s 'map(.snapshot)' "$OUT")
annotate pod share-1 'bareplane/backup-command=["sh", "-c", "head -c 3000000 /dev/urandom; echo the dump broke >&2; exit 1"]'
expect 1 push_volumes w1
assert_records '.[0].current | contains("the dump broke")'
store_down
expect 1 push_volumes w1
expect 1 push_volumes w1
expect 0 verify_claims
assert_records 'map(select(.target == "shop/pvc/share").status) == ["fail"]'
store_up
annotate pod share-1 bareplane/backup-command-
hosts exec w1 sh -c 'cd /var/lib/bareplane && cp -a volume-backups kept && mount -t tmpfs -o size=64k full volume-backups &&
  cp -a kept/. volume-backups && { cat /dev/zero >volume-backups/filler || true; }' 2>/dev/null
expect 3 push_volumes w1
hosts exec w1 sh -c 'cd /var/lib/bareplane && cmp kept/state.json volume-backups/state.json && umount volume-backups && rm -r kept'
list_backups
assert_records "map(.snapshot) == $before"
proved "a command that fails, a missing store and a full disk add no backup and lose none; three failures are an alarm"

for _ in 1 2 3; do expect 0 push_volumes w1; done
list_backups
assert_records 'map(select(.repository | startswith("w1")) | select(.claim != "shop/copy") | "\(.claim) \(.is_consistent)") | sort ==
  ["shop/data-files-0 true", "shop/data-files-0 true", "shop/share false", "shop/share true", "shop/share true"]'
assert_records 'any(.claim == "shop/copy")'
restic --no-cache check --quiet --read-data || fail "restic finds the repository damaged"
proved "pruning keeps two of each claim, also of one that is gone or has moved"

kubectl -n shop delete pvc data-files-0 --wait=false >/dev/null
kubectl -n shop delete pod files-0 >/dev/null
has_new_claim() { is_ready files-0 && [ -z "$(in_pod files-0 ls /data </dev/null)" ]; }
within 240 has_new_claim
expect 0 push_volumes "$(node_of files-0)" --missed
expect 1 restore apply --claim shop/data-files-0
assert_records 'map(.check) == ["several-claims"]'
expect 0 restore apply --claim shop/data-files-0 --at "$(jq -r '.why | split("are of ")[1] | split(",")[0]' "$OUT")"
assert_tree files-0 second.tree
proved "the backup of an empty successor does not hide that of a deleted claim"

hosts exec cp1 systemctl start bareplane-backup.service
expect 0 flow cluster-restore --test --identity backup.key --from latest platform.yaml
assert_records 'map(select(.check == "volume-test").status) == ["pass", "pass", "pass"]'
proved "the test of a backup restores three claims"
