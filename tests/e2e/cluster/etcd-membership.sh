#!/bin/bash
# In a real etcd cluster, etcd-check reports learners, members that never started, and members that are missing from the
# platform document.
# Weight: 0.5
# Needs: root, need etcd=etcd-server etcdctl=etcd-client
. "$(dirname "$0")/../lib.sh"
uses etcd
etcd_install || skip "etcd is missing"
can_namespace || skip "network namespaces need root"
NS=${LAB}etcd E=$WORK/etcd
trap 'status=$?; etcd_down "$E"; ip netns del "$NS" 2>/dev/null || true; end_test $status' EXIT
ip netns add "$NS"
ip -n "$NS" link set lo up
for n in 21 22 23 24; do ip -n "$NS" addr add "10.77.0.$n/32" dev lo; done
# These wrappers make etcd.sh start its processes in the network namespace.
etcd() { exec ip netns exec "$NS" etcd "$@"; }
etcdctl() { ip netns exec "$NS" etcdctl "$@"; }
env() { exec ip netns exec "$NS" env "$@"; }
check() { ip netns exec "$NS" etcd-check check --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" "$@"; }
configure_member() { etcd_configure "$E" "$1" "https://10.77.0.$2:2379" "https://10.77.0.$2:2380"; }

mkdir "$E"
ETCD_SAN=IP:10.77.0.21,IP:10.77.0.22,IP:10.77.0.23,IP:10.77.0.24 etcd_pki "$E"
for n in 1 2 3; do configure_member "m$n" "2$n"; sed -i "s/^ETCD_NAME=.*/ETCD_NAME=cp$n/" "$E/m$n.env"; done
etcd_bootstrap "$E" 3 cp1=https://10.77.0.21:2380,cp2=https://10.77.0.22:2380,cp3=https://10.77.0.23:2380 || fail "etcd does not come up"
PLATFORM=$ROOT/tests/fixtures/examples/platform.yaml

expect 0 check "$PLATFORM"
assert_records 'map(select(.record == "etcd-member").host) | sort == ["cp1", "cp2", "cp3"]'
expect 0 check - <"$PLATFORM"
proved "endpoints are taken from the platform document"

sed '/name: cp3/d; s/name: cp2/name: cp9/; s/roles: \[control-plane, etcd\], ip: 10.77.0.21/roles: [control-plane, etcd], ip: 10.77.0.29/' "$PLATFORM" >"$WORK/other.yaml"
sed -i '/name: cp1/p; s/name: cp1, roles: \[control-plane, etcd\], ip: 10.77.0.29, bmc: {address: 10.78.0.21}/name: cp8, roles: [control-plane, etcd], ip: 10.77.0.28/' "$WORK/other.yaml"
expect 1 check --endpoints "$(cat "$E/endpoints")" "$WORK/other.yaml"
assert_records 'map(select(.check == "peer-url").target) == ["cp1"]'
assert_records 'map(select(.check == "stale-member").target) == ["cp3"]'
assert_records 'map(select(.check == "missing-member").target) == ["cp8"]'
proved "members without a host in the document and hosts without a member are reported"

# etcd rejects a new member until the existing members have been connected for five seconds.
within 15 etcd_ctl "$E" member add cp4 --learner --peer-urls=https://10.77.0.24:2380
expect 1 check "$PLATFORM"
assert_records 'any(.check == "unstarted" and .severity == "high" and (.current | contains("https://10.77.0.24:2380")) and (.fix | contains("member remove")))'
assert_records 'any(.check == "quorum" and .current == "3 of 3 voters answer")'
proved "a learner that never started is reported, and does not count toward quorum (kubeadm#3269)"

configure_member m4 24
sed -i 's/^ETCD_NAME=.*/ETCD_NAME=cp4/' "$E/m4.env"
echo "ETCD_INITIAL_CLUSTER=cp1=https://10.77.0.21:2380,cp2=https://10.77.0.22:2380,cp3=https://10.77.0.23:2380,cp4=https://10.77.0.24:2380" >>"$E/m4.env"
echo ETCD_INITIAL_CLUSTER_STATE=existing >>"$E/m4.env"
etcd_start "$E" m4
learner_is_healthy() { check --endpoints "$(cat "$E/endpoints")" >"$OUT" && assert_records 'any(.name == "cp4" and .learner and .healthy)'; }
wait_for 15 learner_is_healthy || fail "the learner does not become healthy: $(tail -2 "$E/m4.log")"
assert_records 'any(.check == "learner" and .target == "cp4" and .status == "warn")'
proved "a learner that runs is a warning"

etcd_kill "$E" m4
# Take the member ID from etcd-check's record, because jq would round the numeric IDs in etcdctl's JSON.
etcd_ctl "$E" member remove "$(jq -r 'select(.name == "cp4").id' "$OUT")" >/dev/null
within 15 etcd_ctl "$E" member add cp4 --peer-urls=https://10.77.0.24:2380
expect 1 check "$PLATFORM"
assert_records 'any(.check == "unstarted" and .severity == "critical")'
assert_records 'any(.check == "quorum" and .status == "warn" and .current == "3 of 4 voters answer")'
assert_records 'any(.check == "even-members")'
proved "a voter that never started raises the quorum size"
