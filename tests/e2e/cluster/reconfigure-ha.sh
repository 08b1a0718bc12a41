#!/bin/bash
# A flag and Pod Security reach three API servers without a failed request, although cluster-up is killed.
# Weight: 2
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster settings
cluster_lab ha
up() { flow cluster-up --part reconfigure "$WORK/platform.yaml"; }
add_cluster_setting 'api_server: {flags: {event-ttl: 7h}}'
add_cluster_setting 'pod_security: baseline'

stop_etcd_member cp2
before=$(cluster_fingerprint)
expect 1 flow cluster-up "$WORK/platform.yaml"
assert_records 'any(.severity == "critical" and .tool == "node-roll") and all(.record != "change")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused change has changed a host"
start_etcd_member cp2
proved "with one etcd member down, the change is refused"

expect 0 observed kill_at_steps 3 up
assert_no_failed_request
for name in cp1 cp2 cp3; do has_flag $name kube-apiserver --event-ttl=7h || fail "the API server of $name lacks the flag"; done
[[ $(uploaded kubeadm-config) == *event-ttl* ]] || fail "kubeadm-config lacks the flag"
assert_privileged_pod_refused
proved "every API server runs with the flag, after $KILLED kills"

expect 0 up
assert_records 'length == 0'
proved "a second run changes nothing"
