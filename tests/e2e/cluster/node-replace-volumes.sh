#!/bin/bash
# node-replace releases the volumes of a dead worker, with a real API server and controller manager.
# Weight: 1
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
need_kubernetes || skip "Kubernetes is missing"
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; control_plane_down "$API_DIR"; end_test $status' EXIT
CONTROL_PLANE_MANAGER_FLAGS=(--node-monitor-grace-period=1h)
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
PLATFORM=$WORK/platform.json
inventory normalise "$ROOT/tests/fixtures/examples/platform.yaml" | jq 'del(.hosts[].bmc)' >"$PLATFORM"
kubectl() { "$KUBERNETES/bin/kubectl" --kubeconfig "$API_DIR/super-admin.conf" --cache-dir "$WORK/cache" "$@"; }
replace() { node-replace "$1" --node "$2" --force --kubeconfig "$API_DIR/super-admin.conf" --journal "$WORK/$2" "${@:3}" "$PLATFORM"; }
claims_are() { [ "$(kubectl get pvc -o 'jsonpath={.items[?(@.status.phase=="Bound")].metadata.name}')" = "$1" ]; }
attachments_are() { [ "$(kubectl get volumeattachments -o 'jsonpath={.items[*].spec.nodeName}')" = "$1" ]; }

# create_volume NAME NODE LABEL VALUE SOURCE: a volume for the nodes with that label, its claim, and its pod.
create_volume() {
  kubectl create -f - <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $1}, spec: {capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], $5,
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: $3, operator: In, values: [$4]}]}]}}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1},
  spec: {volumeName: $1, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
END
  kubectl wait --for 'jsonpath={.status.phase}=Bound' --timeout 2m "pvc/$1"
  kubectl run "$1" --image none --overrides "$(jq -n --arg name "$1" --arg nodeName "$2" '{spec: {$nodeName, volumes: [{$name, persistentVolumeClaim: {claimName: $name}}]}}')"
}

create_node cp1 10.77.0.21 control
within 30 kubectl get serviceaccount default
for n in 1 2; do
  create_node w$n 10.77.0.3$n
  kubectl label node w$n kubernetes.io/hostname=w$n zone=zone-$n
  kubectl annotate node w$n volumes.kubernetes.io/controller-managed-attach-detach=true
  create_volume local-$n w$n kubernetes.io/hostname w$n 'local: {path: /data}'
done
create_volume network w1 zone zone-1 'csi: {driver: san.example, volumeHandle: lun1}'
within 60 attachments_are w1
# What the storage's driver and the kubelet report.
kubectl patch "$(kubectl get volumeattachments -o name)" --subresource status --type merge -p '{"status": {"attached": true}}'
kubectl wait --for 'jsonpath={.status.volumesAttached[0].name}' --timeout 2m node/w1
patch_node_status w1 '.volumesInUse = [.volumesAttached[].name]'

expect 0 cluster-verify run --checks redundancy --kubeconfig "$API_DIR/super-admin.conf" "$PLATFORM"
assert_records 'map(select(.check == "local-volume").target) == ["default/persistentvolumeclaim/local-" + ("1", "2")]'
proved "the local volumes are single points of failure, and that of a zone is none"

for node in w1 w2; do patch_node_status $node '.conditions[0].status = "Unknown"'; done
ip address add 10.77.0.31/32 dev lo
job python3 -m http.server --bind 10.77.0.31 --directory "$WORK/none" 22
within 30 curl -s --noproxy '*' -o /dev/null http://10.77.0.31:22/
expect 1 replace apply w1
assert_stderr "still on, and accepts connections at 10.77.0.31:22"
attachments_are w1 || fail "the volume of a running machine was detached"
expect 1 replace plan w1 --if-on warn
assert_records 'all(.record == "change")'
end_job "$JOB" || true
proved "a node without a BMC keeps its pods while its address answers"

expect 1 replace plan w1 --delete-local-volumes
assert_records 'map(.target | select(startswith("persistent"))) == ["persistentvolumeclaim/default/local-1"]'
claims_are "local-1 local-2 network" || fail "the plan has deleted a claim"
expect 0 replace apply w1 --delete-local-volumes
attachments_are "" || fail "the network volume is still attached"
within 30 claims_are "local-2 network"
proved "a dead node's network volume is detached, and only its local claim is deleted"

expect 1 replace plan w2
assert_stderr "local-2 will wait for w2"
expect 0 replace apply w2
claims_are "local-2 network" || fail "a claim was deleted without the option"
eval "$(jq -r 'select(.record == "next-step").command | select(startswith("kubectl"))' "$OUT")"
claims_are network || fail "the next step has left the claim"
proved "without the option the claim stays, and the printed command deletes it"
