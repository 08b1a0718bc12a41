#!/bin/bash
# etcd-check gives the right verdict for every number of killed members, in real clusters of three and of five.
# Weight: 0.5
# Needs: need etcd=etcd-server etcdctl=etcd-client
. "$(dirname "$0")/../lib.sh"
uses etcd
etcd_install || skip "etcd is missing"
E=$WORK/etcd
trap 'status=$?; etcd_down "$E"; etcd_down "$WORK/five"; end_test $status' EXIT

check() { etcd-check check --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --timeout 10s --endpoints "$@"; }
assert_quorum() { assert_records "any(.check == \"quorum\" and .status == \"$1\")"; }
assert_healthy_members() { assert_records "map(select(.record == \"etcd-member\" and .healthy)) | length == $1"; }

etcd_up "$E" 25300 3 || fail "etcd does not come up"
expect 0 check "$(cat "$E/endpoints")"
assert_quorum pass && assert_healthy_members 3
assert_records 'map(select(.record == "etcd-member" and .leads)) | length == 1'
assert_records 'map(select(.record == "etcd-member")) | all(.version == "3.4.23" or (.quota_bytes == 2147483648 and .leader_changes >= 1 and .raft_applied_index > 0))'
proved "three of three: healthy, with one leader, and metrics are read with the client certificate"

expect 0 check "$(etcd_url "$E" m2)"
assert_healthy_members 3
proved "one endpoint is enough to find the others"

expect 2 etcd-check check --endpoints "$(etcd_url "$E" m1)"
expect 2 etcd-check check --ca "$E/pki/ca.crt" --endpoints "$(etcd_url "$E" m1)"
assert_stderr 'none answers'
expect 2 etcd-check check --ca "$E/pki/client.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --endpoints "$(etcd_url "$E" m1)"
# An additional unreachable endpoint does not change the status.
expect 2 etcd-check check --ca "$E/pki/client.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --endpoints "$(etcd_url "$E" m1),https://127.0.0.1:1"
proved "without a certificate, or with the wrong CA, the status is 2"

kill -STOP "$(cat "$E/m3.pid")"
expect 1 check "$(cat "$E/endpoints")"
kill -CONT "$(cat "$E/m3.pid")"
assert_records 'any(.check == "unreachable" and .target == "m3")'
assert_records 'any(.name == "m3" and .error == "timeout")'
assert_quorum warn
proved "a hung member times out and is reported, and the others are still checked"
wait_for 10 etcd_ctl "$E" endpoint health

etcd_kill "$E" m1
wait_for 10 etcd_ctl "$E" get x
expect 1 check "$(cat "$E/endpoints")"
assert_quorum warn && assert_healthy_members 2
assert_records 'any(.check == "unreachable" and .target == "m1" and .status == "fail")'
proved "two of three: quorum holds, and the dead member is reported"

expect 0 etcd-check save --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --endpoints "$(cat "$E/endpoints")" --out "$WORK/two.db"
proved "a backup succeeds with one of three members dead"

etcd_kill "$E" m2
expect 1 check "$(cat "$E/endpoints")"
assert_quorum fail && assert_healthy_members 0
assert_records 'map(select(.check == "unreachable").target) | sort == ["m1", "m2"]'
proved "one of three: no quorum"

within 20 etcd_leaderless "$E" m3
expect 1 etcd-check save --timeout 5s --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --endpoints "$(cat "$E/endpoints")" --out "$WORK/one.db"
assert_records 'any(.record == "step" and .error == "guard")'
[ ! -e "$WORK/one.db" ] || fail "a refused backup was written"
expect 0 etcd-check save --force --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --endpoints "$(cat "$E/endpoints")" --out "$WORK/one.db"
expect 0 etcd-check verify "$WORK/one.db"
proved "without quorum a backup is refused unless --force is given"

etcd_kill "$E" m3
expect 3 check "$(cat "$E/endpoints")"
assert_stderr 'none answers'
proved "none of three: status 3"

E=$WORK/five
etcd_up "$E" 25400 5 || fail "five members do not come up"
expect 0 check "$(cat "$E/endpoints")"
for dead in 1 2 3 4; do
  etcd_kill "$E" "m$dead"
  if [ "$dead" -le 2 ]; then
    wait_for 10 etcd_ctl "$E" get x
  else
    within 20 etcd_leaderless "$E" m5
  fi
  expect 1 check "$(cat "$E/endpoints")"
  assert_records "map(select(.check == \"unreachable\")) | length == $dead"
  case $dead in 1) assert_quorum pass ;; 2) assert_quorum warn ;; *) assert_quorum fail ;; esac
done
etcd_kill "$E" m5
expect 3 check "$(cat "$E/endpoints")"
proved "one to five of five: pass, warn, fail, fail, status 3"
