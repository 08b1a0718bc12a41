#!/bin/bash
# rollout-check against a real API server and registry: it recognizes every form of image ID that a kubelet reports, and
# verifies the chain from push to running pod.
# Weight: 0.5
# Needs: need_registry, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects registry
# shellcheck source=tests/e2e/image.sh
. "$ROOT/tests/e2e/image.sh"
need_kubernetes || skip "Kubernetes is missing"
need etcd=etcd-server jq=jq curl=curl openssl=openssl || skip "etcd is missing"
requires docker-registry
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
API_DIR=$WORK/api API_PORT=26443
KUBELET=''
trap 'status=$?; [ -z "$KUBELET" ] || kill "$KUBELET" 2>/dev/null || true; registry_down "$WORK"; control_plane_down "$API_DIR"; end_test $status' EXIT
cd "$WORK"
registry_plain "$WORK"
echo layer >file && tar -cf layer.tar file && LAYER=$(blob layer.tar)
# push_image LABEL NOTE REPOSITORY: pushes a two-platform image and prints its digest.
push_image() {
  image "$1" "$2"
  img-push oci:layout "$PLAIN_REGISTRY/$3:1" >"$2.push" && jq -r .digest "$2.push"
}
DIGEST=$(push_image api api shop/api)
jq -r '.manifests[0].digest' index >manifest.digest
jq -r .config.digest "layout/blobs/sha256/$(cut -c8- manifest.digest)" >config.digest
TWIN=$(push_image api twin shop/twin)
OTHER=$(push_image other other shop/api)

control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
create_node w1 10.77.0.31
# A fake kubelet. It renews the node's lease, marks pods of the app `queue` as ready unless their image tag is `typo`,
# and completes their deletion.
kubelet() {
  local pods pod path
  while :; do
    renew_node_lease w1
    pods=$(api GET '/api/v1/pods?labelSelector=app%3Dqueue' | jq -c --arg id "$PLAIN_REGISTRY/shop/api@$DIGEST" '.items[]
      | (.spec.containers[0].image | endswith(":typo")) as $typo
      | def statuses: map({name, image: "x", restartCount: 0} + if $typo
          then {ready: false, imageID: "", state: {waiting: {reason: "ImagePullBackOff", message: "not found"}}}
          else {ready: true, imageID: $id, state: {running: {}}} end);
        {path: "/api/v1/namespaces/default/pods/\(.metadata.name)", deleting: (.metadata.deletionTimestamp != null),
         metadata: {uid: .metadata.uid}, status: {phase: "Running", conditions: [{type: "Ready", status: (if $typo then "False" else "True" end)}],
           containerStatuses: (.spec.containers | statuses), initContainerStatuses: (.spec.initContainers | statuses)}}')
    while read -r pod; do
      path=$(jq -r .path <<<"$pod")
      case $pod in
        *'"deleting":true'*) api DELETE "$path" '{"gracePeriodSeconds":0}' ;;
        *) api PATCH "$path/status" "$(jq -c '{metadata, status}' <<<"$pod")" ;;
      esac >/dev/null
    done <<<"$pods"
    sleep 0.2
  done 2>/dev/null || true
}
kubelet &
KUBELET=$!
export KUBECONFIG=$API_DIR/super-admin.conf
kubectl create deployment api --image "$PLAIN_REGISTRY/shop/api:1" --replicas 2 >/dev/null
pods() { kubectl get pods --selector app=api --output json | jq -r '.items[] | select(.metadata.deletionTimestamp | not).metadata.name'; }
pod_count_is() { [ "$(pods | wc -l)" = "$1" ]; }
within 30 pod_count_is 2
# set_container_status JSON: sets the container status of the pod $POD, or else of every pod of the deployment.
set_container_status() {
  local pod
  for pod in ${POD:-$(pods)}; do
    api PATCH "/api/v1/namespaces/default/pods/$pod/status" "{\"status\":{\"containerStatuses\":[$(jq -nc "{name: \"api\", image: \"x\", restartCount: 0} + $1")]}}" >/dev/null
  done
}
set_running_image() { set_container_status "{ready: true, imageID: \"$1\", state: {running: {}}}"; }
check() { rollout-check --kubeconfig "$KUBECONFIG" --deployment "${DEPLOYMENT:-api}" --plain-http "$PLAIN_REGISTRY" --image "$PLAIN_REGISTRY/shop/api@${WANTED:-$DIGEST}" "$@"; }

expect 3 check --timeout 5s
assert_records 'last | .error == "timeout" and .running == false and .pass == false'
assert_stderr 'of 2 new pods are ready'
set_container_status '{ready: false, imageID: "", state: {waiting: {reason: "ImagePullBackOff", message: "no such host"}}}'
expect 1 check
assert_records 'last.error == "stuck" and .[0].why == "ImagePullBackOff"'
assert_stderr 'ImagePullBackOff: no such host'
proved "an image that cannot be pulled fails at once, with the reason"

mark_pods_running app=api
# Image IDs as recorded from a kubelet with containerd (tests/fixtures/image-ids.json): the index digest, a platform's
# manifest digest, the bare config digest of an imported image, and another image with the same config.
for id in "$PLAIN_REGISTRY/shop/api@$DIGEST" "$PLAIN_REGISTRY/shop/api@$(cat manifest.digest)" "$(cat config.digest)" "$PLAIN_REGISTRY/shop/twin@$TWIN"; do
  set_running_image "$id"
  expect 0 check
  assert_records 'length == 3 and last.running and last.pass and last.pushed == null'
done
# The reverse case: the caller gives a platform's digest, and the node reports the index digest.
set_running_image "$PLAIN_REGISTRY/shop/api@$DIGEST"
WANTED=$(cat manifest.digest) expect 0 check
set_running_image "$PLAIN_REGISTRY/shop/api@$OTHER"
expect 1 check
assert_records 'last.error == "other_image" and ([.[] | select(.record == "running-image").pass] == [false, false])'
(sleep 2 && set_running_image "$PLAIN_REGISTRY/shop/api@$DIGEST") &
expect 0 check --wait 5m
wait $!
DEPLOYMENT=apii expect 1 check --wait 1s
assert_records 'last.error == "not_found"'
proved "the pushed image is recognized under every form of image ID, and another image is reported"

crash() { set_container_status "{ready: false, imageID: \"$PLAIN_REGISTRY/shop/api@$1\", state: {waiting: {reason: \"CrashLoopBackOff\"}}}"; }
crash "$DIGEST"
expect 1 check --wait 1h --timeout 2h
assert_records 'last.error == "stuck"'
crash "$OTHER"
(sleep 2 && set_running_image "$PLAIN_REGISTRY/shop/api@$DIGEST") &
expect 0 check --wait 5m
wait $!
proved "with --wait, a crash of the new image fails at once, and a crash of the previous one does not"

POD=$(pods | sed -n 1p) crash "$OTHER"
expect 1 check --wait 1s
assert_records 'last.error == "stuck"'
(sleep 2 && set_running_image "$PLAIN_REGISTRY/shop/api@$DIGEST") &
expect 0 check --wait 5m
wait $!
proved "a crash of the previous image beside a pod with the new one fails only when --wait has ended"

check_selected() { rollout-check --kubeconfig "$KUBECONFIG" --plain-http "$PLAIN_REGISTRY" --image "$PLAIN_REGISTRY/shop/api@$DIGEST" --selector "$1"; }
kubectl create deployment cache --image registry.lan/cache:1 --replicas 0 >/dev/null
expect 0 check_selected 'app in (api,cache)'
assert_records 'map(select(.record == "rollout").target) == ["default/api"]'
assert_stderr 'skipping the deployment default/cache'
expect 1 check_selected app=cache
assert_records 'last.error == "not_found"'
proved "--selector checks the workloads that use the image's repository, and names the others"

# DaemonSets and StatefulSets report their progress in other status fields than Deployments.
queue_workload() {
  jq -n --arg kind "$1" --arg image "$2" '{apiVersion: "apps/v1", $kind, metadata: {name: "queue"}, spec: {selector: {matchLabels: {app: "queue"}},
    template: {metadata: {labels: {app: "queue"}}, spec: {initContainers: [{name: "migrate", $image}], containers: [{name: "queue", $image}, {name: "proxy", image: "registry.lan/proxy:1"}]}}}}
    | if $kind == "StatefulSet" then .spec += {replicas: 2, serviceName: "queue"} else . end'
}
check_set() { rollout-check --kubeconfig "$KUBECONFIG" --plain-http "$PLAIN_REGISTRY" --image "$PLAIN_REGISTRY/shop/api@$DIGEST" "$@"; }
queue_workload DaemonSet "$PLAIN_REGISTRY/shop/api:1" | kubectl apply -f - >/dev/null
expect 0 check_set --daemonset queue
assert_records 'map(.container // .unjudged) == ["migrate", "queue", ["proxy"]]'
expect 1 check_set --statefulset queue
assert_stderr 'there is something else of this name: --daemonset queue'
kubectl delete daemonset queue >/dev/null
queue_workload StatefulSet "$PLAIN_REGISTRY/shop/api:1" | kubectl apply -f - >/dev/null
expect 0 check_set --statefulset queue
assert_records 'length == 5 and last.pass and last.unjudged == ["proxy"]'
proved "DaemonSets and StatefulSets are checked too, including init containers; containers with other images are listed"

# kubernetes#67250: a set that waits for a broken pod does not replace it by a good one.
queue_workload StatefulSet "$PLAIN_REGISTRY/shop/api:typo" | kubectl apply -f - >/dev/null
expect 1 check_set --statefulset queue
assert_records 'last.error == "stuck"'
queue_workload StatefulSet "$PLAIN_REGISTRY/shop/api:1" | kubectl apply -f - >/dev/null
expect 1 check_set --statefulset queue
assert_stderr 'stays until you delete it'
kubectl delete pod queue-1 >/dev/null
expect 0 check_set --statefulset queue
proved "an old pod that blocks a StatefulSet fails the check at once, and is named"

# An Argo Rollouts resource. No controller runs, so the test writes its status.
kubectl delete statefulset queue >/dev/null
kubectl apply -f - >/dev/null <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: rollouts.argoproj.io}
spec:
  group: argoproj.io
  scope: Namespaced
  names: {kind: Rollout, plural: rollouts, singular: rollout}
  versions:
    - {name: v1alpha1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
END
queue_workload Deployment "$PLAIN_REGISTRY/shop/api:1" |
  jq '.apiVersion = "argoproj.io/v1alpha1" | .kind = "Rollout" | .spec += {replicas: 2, strategy: {canary: {}}}' >rollout.json
within 20 kubectl apply -f rollout.json >/dev/null
for pod in 1 2; do
  jq --arg name "queue-5d4c-$pod" '{apiVersion: "v1", kind: "Pod", metadata: {$name, labels: {app: "queue", "rollouts-pod-template-hash": "5d4c"}}, spec: .spec.template.spec}' rollout.json | kubectl apply -f - >/dev/null
done
set_rollout_phase() {
  api PATCH /apis/argoproj.io/v1alpha1/namespaces/default/rollouts/queue/status "{\"status\": {\"observedGeneration\": \"1\", \"currentPodHash\": \"5d4c\", \"replicas\": 2,
    \"updatedReplicas\": 2, \"availableReplicas\": 2, \"phase\": \"$1\", \"message\": \"$2\"}}" >/dev/null
}
set_rollout_phase Paused CanaryPauseStep
expect 3 check_set --rollout queue --timeout 5s
assert_stderr 'it is paused: CanaryPauseStep'
set_rollout_phase Healthy ''
expect 0 check_set --rollout queue
assert_records 'length == 5 and last.pass'
set_rollout_phase Degraded 'RolloutAborted: aborted by the analysis'
expect 1 check_set --rollout queue
assert_stderr 'aborted by the analysis'
proved "the result for an Argo Rollout follows the phase that its controller reports"

set_running_image "$PLAIN_REGISTRY/shop/api@$DIGEST"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out key 2>/dev/null
img-sign sign --key key --plain-http "$PLAIN_REGISTRY" "$PLAIN_REGISTRY/shop/api@$DIGEST" >signature
echo 'version: 1' >policy
# clean_verdict DIGEST: prints scan-gate's verdict for a scan without findings.
clean_verdict() {
  echo "{\"record\":\"coverage\",\"target\":\"api\",\"digest\":\"$1\",\"sets\":[],\"unread\":[],\"findings\":0,\"error\":null}" | scan-gate policy
}
clean_verdict "$DIGEST" >verdict
expect 0 check api.push verdict signature
assert_records 'last | .pushed and .scanned and .signed and .running and .pass'
clean_verdict "$(cat manifest.digest)" >half
expect 1 check api.push half signature
assert_records 'last | .scanned == false and .signed and .error == "not_scanned" and .running == null'
expect 1 check api.push verdict
assert_records 'last.error == "not_signed"'
assert_stderr 'no record says that it is signed'
expect 1 check other.push verdict signature
assert_records 'last.error == "not_pushed"'
expect 2 check policy
proved "the pushed, scanned, signed and running digests must match, and a missing link is reported"
