#!/bin/bash
# A running cluster adopts Pod Security once its pods are corrected or exempt. The document's own files then take its
# place, and survive a restore.
# Weight: 1.5
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster settings
cluster_lab small
cd "$WORK"
up() { flow cluster-up "$1" --part reconfigure --allow-downtime "$WORK/platform.yaml"; }
FILES=/etc/kubernetes/api-server

for namespace in backup agents; do
  kubectl create namespace $namespace
  within 30 kubectl -n $namespace run $namespace-0 --privileged --image lab.example/probe:1 --overrides '{"spec": {"schedulerName": "none"}}'
done
add_cluster_setting 'pod_security: baseline'
for verb in plan apply; do
  expect 1 up $verb
  assert_records 'none(.record == "change") and (map(select(.check == "pod-security").current | split(":")[0]) | sort == ["agents-0", "backup-0"])'
done
remedy=$(jq -r 'select(.check == "pod-security" and (.current | startswith("backup"))).fix | split("`")[-2]' "$OUT")
expect 0 try_privileged_pod
proved "the pods that would be refused are named, and nothing changes"

eval "$remedy"
echo 'addons: [{name: agents, namespace: agents, manifest: agents.yaml, privileged: true}]' >>platform.yaml
expect 0 up apply
assert_privileged_pod_refused
for namespace in backup agents kube-system; do expect 0 try_privileged_pod -n $namespace; done
expect 0 up plan
proved "privileged pods are admitted only in the exempt namespaces"

sed -i '/^addons:/d' platform.yaml
expect 1 up apply
assert_records 'any(.check == "pod-security" and (.current | startswith("agents-0")))'
kubectl -n agents delete pod agents-0
expect 0 up apply
assert_privileged_pod_refused -n agents
expect 0 try_privileged_pod -n backup
proved "an exemption leaves with its add-on, and the user's own stays"

# use_files LEVEL: the file that the flag names refers to a second one.
use_files() {
  add_cluster_setting "api_server: $(jq -nc --arg dir $FILES --arg enforce "$1" '{flags: {"admission-control-config-file": "\($dir)/plugins.json"}, files: ({
    "plugins.json": {apiVersion: "apiserver.config.k8s.io/v1", kind: "AdmissionConfiguration", plugins: [{name: "PodSecurity", path: "pods.json"}]},
    "pods.json": {apiVersion: "pod-security.admission.config.k8s.io/v1", kind: "PodSecurityConfiguration", defaults: {$enforce},
      exemptions: {namespaces: ["kube-system"]}}} | map_values(tojson))}')"
}
sed -i '/pod_security:/d' platform.yaml
hosts exec cp1 sh -c "echo mine >$FILES/notes"
use_files privileged
echo 'accept: [cluster.pod_security]' >>platform.yaml
expect 0 up apply
expect 0 try_privileged_pod
[ "$(hosts exec cp1 ls $FILES | xargs)" = "notes plugins.json pods.json" ] || fail "the files are: $(hosts exec cp1 ls $FILES)"
use_files baseline
expect 0 up apply
assert_privileged_pod_refused
proved "a changed file takes effect, and only the document's files are removed"

expect 0 flow cluster-backup --out "$WORK/backup.tar" "$WORK/platform.yaml"
hosts exec cp1 rm -r $FILES
expect 0 flow cluster-restore --force --from "$WORK/backup.tar" "$WORK/platform.yaml"
assert_privileged_pod_refused
proved "a restore brings both files back"
