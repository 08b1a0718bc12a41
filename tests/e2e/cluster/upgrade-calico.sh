#!/bin/bash
# cluster-up upgrades Calico with its rollout. It is a stand-in: a DaemonSet of pause containers under Calico's names.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab small
up() { flow cluster-up --allow-downtime "$@" "$WORK/platform.yaml"; }

for name in cp1 w1; do
  for tag in v3.31.7 v3.32.1; do hosts exec $name ctr -n k8s.io images tag registry.k8s.io/pause:3.10.1 "images.test/calico/node:$tag" >/dev/null; done
done

# manifest VERSION: a pod counts as available after some seconds, so that a run which does not wait would be noticed.
manifest() {
  cat >"$WORK/calico-$1.yaml" <<END
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: calico-node, namespace: kube-system, labels: {k8s-app: calico-node}}
spec:
  minReadySeconds: 5
  selector: {matchLabels: {k8s-app: calico-node}}
  template:
    metadata: {labels: {k8s-app: calico-node}}
    spec:
      hostNetwork: true
      terminationGracePeriodSeconds: 0
      tolerations: [{operator: Exists}]
      containers:
        - name: calico-node
          image: images.test/calico/node:$1
          env:
            - name: IP
              value: "autodetect"
            - name: CALICO_IPV4POOL_IPIP
              value: "Always"
END
}
# calico DOCUMENT MANIFEST ARG…
calico() {
  add_cluster_setting "cni: {calico: $1}"
  manifest "$2"
  up --calico "$WORK/calico-$2.yaml" --part upgrade,network "${@:3}"
}
calico_pods() { kubectl get pods -n kube-system -l k8s-app=calico-node -o json | jq -r '.items[] | "\(.spec.containers[0].image) \(.status.phase)"' | xargs; }

expect 0 calico v3.31.7 v3.31.7
kubectl rollout status -n kube-system --timeout 3m daemonset/calico-node >/dev/null
expect 1 calico v3.32.1 v3.31.7
assert_records 'any(.check == "version" and .severity == "critical")'
expect 1 calico v3.32.1 v3.32.1 plan
assert_records 'any(.diff == "-calico v3.31.7\n+calico v3.32.1\n")'
expect 0 calico v3.32.1 v3.32.1
assert_records 'any(.record == "etcd-backup")'
[ "$(calico_pods)" = "images.test/calico/node:v3.32.1 Running images.test/calico/node:v3.32.1 Running" ] || fail "the pods are $(calico_pods)"
expect 1 calico v3.31.7 v3.31.7 --part network
assert_records 'any(.check == "downgrade" and .severity == "critical")'
expect 0 calico v3.32.1 v3.32.1
[ ! -s "$OUT" ] || fail "the second run prints records"
proved "Calico's upgrade is planned and waited for; another version in the manifest and a downgrade are refused"
