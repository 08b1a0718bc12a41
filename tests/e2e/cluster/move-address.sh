#!/bin/bash
# The virtual address of a running cluster changes in three runs, and no request to the API fails. The cluster records
# each run, and refuses a shortcut.
# Weight: 2
# Needs: root, need_cluster_hosts
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab ha
OLD=$LAB_VIP NEW=10.79.3.101
up() { flow cluster-up "$@" "$WORK/platform.yaml"; }
# set_addresses VIP [EXTRA]
set_addresses() { sed "s/^  vips: .*/  vips: [$1]\n  extra_vips: [${2:-}]/" "$CLUSTER_STATE/document.yaml" >"$WORK/platform.yaml"; }
applied() { hosts exec "$1" /opt/bareplane/etcd-check applied; }

before=$(cluster_fingerprint)
for extra in "" "$OLD"; do
  set_addresses $NEW "$extra"
  expect 1 up apply --part balancers --select role=lb
  assert_records 'any(.check == "impossible-change" and (.fix | contains("extra_vips"))) and all(.record != "change")'
done
set_addresses "$OLD" $NEW
expect 1 up plan
assert_records '.[0] == {record: "change-summary", class: "rolling", keys: ["network.extra_vips"]}'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused run or a plan has changed a host"
proved "a new address is refused, also for the balancers alone; the plan for an extra one starts with its class"

expect 0 observed up apply
assert_no_failed_request
for name in cp1 cp2 cp3; do
  expect 0 applied $name
  assert_records '.[0] | .is_finished and (.document | contains("extra_vips")) and (.changes | map([.key, .is_pending])) == [["network.extra_vips", false]]'
done
proved "both addresses serve, and each control plane has the record"

set_addresses $NEW "$OLD"
expect 0 observed kill_at_steps 5 up apply
assert_no_failed_request
for name in cp1 cp2 cp3 w1; do
  ! hosts exec $name sh -c "grep -l 'server: https://$OLD' /etc/kubernetes/*.conf" || fail "$name still uses the old address"
done
! grep -F "$OLD:6443" <<<"$(kubectl get configmaps -A -o json)" || fail "a ConfigMap has the old address"
set_addresses "$OLD" $NEW
expect 1 up plan --part hosts
assert_records 'any(.check == "taken-back" and (.why | test("network.vips that root@.* applied at 2")))'
proved "the nodes move to the new address, after $KILLED kills; a stale copy of the document is noticed"

sed -i "s/$OLD/$NEW/" "$LAB_KUBECONFIG"
set_addresses $NEW
expect 0 observed up apply
assert_no_failed_request
! is_api_ready "$OLD" || fail "the old address still serves"
assert_deployment_runs at-the-new-address
expect 0 up plan
assert_records 'length == 0'
proved "the old address is given up, and the next plan is empty"
