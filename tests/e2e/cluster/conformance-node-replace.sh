#!/bin/bash
# node-replace passes the conformance suite for mutating commands, on two real API servers whose nodes have fully
# qualified names.
# Weight: 0.75
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
need_kubernetes || skip "Kubernetes is missing"
export CLUSTER_A=$WORK/a CLUSTER_B=$WORK/b
trap 'status=$?; control_plane_down "$CLUSTER_A"; control_plane_down "$CLUSTER_B"; end_test $status' EXIT

API_PORT=26440
for API_DIR in "$CLUSTER_A" "$CLUSTER_B"; do
  API_PORT=$((API_PORT + 10))
  control_plane_up "$API_DIR" $API_PORT || fail "the control plane does not come up"
  api_certificate
  # Pods need this account. After that, the controllers would only collect the test's pods as garbage.
  within 30 api GET /api/v1/namespaces/default/serviceaccounts/default
  control_plane_kill "$API_DIR" kube-controller-manager
done

conformance node-replace
