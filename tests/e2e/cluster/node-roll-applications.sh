#!/bin/bash
# node-roll on two workers with an application: what the plan names, replicas that share a node, and a roll that stalls.
# No request fails while cluster-up changes a setting of the kubelets, or upgrades containerd. That is a stand-in: Debian's
# containerd with another version string, in a package like Docker's.
# Weight: 1.5
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster application operations
cluster_lab small+
deploy_application

roll() { client node-roll "$1" --ssh-config "$LAB_SSH_CONFIG" --commands /opt/bareplane --select role=worker "$WORK/platform.yaml" "${@:2}"; }
assert_findings() { assert_records "map(select(.record == \"finding\") | \"\(.check) \(.status) \(.target)\") | sort == $1"; }
web_pods() { kubectl get pods -l app=web -o json | jq -r ".items[] | select(.metadata.deletionTimestamp | not) | $1"; }
cordoned() { kubectl get nodes -o json | jq -r '.items[] | select(.spec.unschedulable).metadata.name'; }
is_eviction_refused() {
  local pod
  pod=$(web_pods .metadata.name | sed 1q)
  jq -n --arg name "$pod" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {$name}}' |
    { kubectl create --raw "/api/v1/namespaces/default/pods/$pod/eviction?dryRun=All" -f - 2>&1 || true; } | grep -q "$1"
}

service=$(kubectl get service web -o 'jsonpath={.spec.clusterIP}')
for pod in $(web_pods .metadata.name); do
  # shellcheck disable=SC2016 # for the pod's shell
  served=$(kubectl exec "$pod" -- sh -c 'for _ in $(busybox seq 30); do busybox timeout 20 wget -qO- http://web/ || exit; done' | sort -u)
  [ "$served" = "$(web_pods .metadata.name | sort)" ] || fail "$pod gets answers from $served"
done
hosts exec cp1 curl -fsS --max-time 20 "http://$service/" >/dev/null || fail "a host does not reach the service"
proved "in the lab, a pod reaches itself and the other node's pod through their service, and so does a host"

kubectl run bare --image "$WEB_IMAGE" --overrides '{"spec": {"nodeName": "w2"}}' --command -- sleep 3600 >/dev/null
kubectl create poddisruptionbudget strict --selector app=web --min-available 100% >/dev/null
within 30 is_eviction_refused 'violate the pod'
expect 1 roll plan --drain -- true
assert_findings '["disruption-budget fail default/strict", "unmanaged-pod fail default/bare"]'
expect 1 roll apply --drain -- true
assert_records 'map(select(.record == "step") | [.step, .ok]) == [["guard", false]]'
kubectl delete pod bare --grace-period 1 >/dev/null
kubectl create poddisruptionbudget second --selector app=web --min-available 1 >/dev/null
within 30 is_eviction_refused 'more than one'
expect 1 roll guard --drain
assert_records 'any(.check == "overlapping-budgets" and .target == "default/deployment/web" and .status == "fail")'
kubectl delete poddisruptionbudget --all >/dev/null
proved "a pod without a controller, and the budgets for which the API refuses evictions, are named before the first node"

# A replacement of this one comes back to the cordoned node at once.
kubectl create deployment pinned --image "$WEB_IMAGE" --dry-run=client -o json -- sleep 3600 |
  jq '.spec.template.spec += {nodeName: "w1", terminationGracePeriodSeconds: 1}' | kubectl create -f - >/dev/null
kubectl rollout status --timeout 3m deployment/pinned >/dev/null
# shellcheck disable=SC2016 # for the check's shell
echo 'maintenance: {check: {command: "echo $BAREPLANE_HOST >>checked"}}' >>"$WORK/platform.yaml"
expect 0 observed roll apply --drain -- true
assert_no_failed_request
assert_findings '["no-ready-replica warn default/deployment/pinned"]'
[ "$(web_pods .spec.nodeName | xargs)" = "w1 w1" ] || fail "the replicas are on $(web_pods .spec.nodeName | xargs)"
[ "$(xargs <"$WORK/checked")" = "w1 w2" ] || fail "the check ran after $(xargs <"$WORK/checked")"
kubectl delete deployment pinned >/dev/null
proved "both workers are drained, the second with both replicas, and no request fails"

up() { flow cluster-up --allow-downtime "$@" "$WORK/platform.yaml"; }
kubelet_prepare
expect 0 observed up apply
assert_no_failed_request
within 120 kubelet_is_done
proved "no request fails while a setting reaches the kubelets"

containerd_prepare >"$ERR" 2>&1 || fail "the stand-in cannot be made"
expect 1 up plan
assert_records '[.[] | select(.diff // "" | test("^-containerd 1[.]6[.][0-9]+\n[+]containerd 1[.]7\n$")).host] | sort == ["cp1", "w1", "w2"]'
expect 0 observed up apply
assert_no_failed_request
assert_records '[.[] | select(.record == "step" and (.step | IN("drain", "containerd"))) | "\(.host) \(.step)"] ==
  [("cp1", "w1", "w2") | . + " drain", . + " containerd"]'
within 60 containerd_is_done
hosts exec w1 systemctl -q is-enabled containerd || fail "containerd does not start at boot"
expect 0 up apply
[ ! -s "$OUT" ] || fail "the second run prints records"
proved "containerd is replaced on one drained node after the other, and no request fails"

hosts exec w2 ctr -n k8s.io images remove "$WEB_IMAGE" >/dev/null
expect 3 observed roll apply --drain --ready-timeout 10s -- true
assert_no_failed_request
assert_records 'any(.check == "shared-turn") and any(.step == "drain" and .error == "stalled") and all(.step != "run")'
assert_stderr 'default/deployment/web (1 of 2 ready)'
[ -z "$(cordoned)" ] || fail "$(cordoned) stays cordoned"
expect 3 roll apply --drain --ready-timeout 3s -- true
expect 1 roll status
assert_records '.[0] | .error == "stalled" and .out_of_service == []'
client curl -fsS --noproxy '*' --max-time 20 "$OBSERVED_URL" >/dev/null || fail "the second run has evicted the last replica"
expect 0 roll abort
proved "if a replacement cannot start, the roll stalls and the last replica keeps serving"
