#!/bin/bash
# etcd-check warns when a real etcd nears its quota, reports the NOSPACE alarm, and can still take a backup.
# Weight: 0.75
# Needs: need etcd=etcd-server etcdctl=etcd-client
. "$(dirname "$0")/../lib.sh"
uses etcd
etcd_install || skip "etcd is missing"
E=$WORK/etcd
trap 'status=$?; etcd_down "$E"; end_test $status' EXIT
TLS=(--ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key")
check() { etcd-check check "${TLS[@]}" --endpoints "$(cat "$E/endpoints")"; }

etcd_up "$E" 25700 3 --quota-backend-bytes 50331648 || fail "etcd does not come up"
expect 0 check
assert_records 'map(select(.record == "etcd-member")) | all(.quota_bytes == 50331648)'
proved "the quota is read from the metrics"

n=0
warned() { jq_check -s 'any(.check == "db-size" and .status == "warn")' "$OUT" >/dev/null; }
until check >"$OUT" && warned; do
  n=$((n + 1))
  [ "$n" -lt 120 ] || fail "no warning after $n MB"
  etcd_fill "$E" "$n" "$n" || fail "the database was full without a warning"
done
proved "etcd-check warns from 80 % of the quota"

for n in $(seq $((n + 1)) 200); do
  head -c 1000000 /dev/urandom | etcd_ctl "$E" put "/registry/fill/$n" >/dev/null 2>&1 || break
done
expect 1 check
assert_records 'any(.check == "nospace" and .severity == "critical")'
assert_records 'any(.check == "db-size" and .status == "fail")'
assert_records 'any(.record == "etcd-member" and .alarms == ["nospace"])'
proved "the alarm is reported, with the member that raised it"

expect 0 etcd-check save "${TLS[@]}" --endpoints "$(cat "$E/endpoints")" --out "$WORK/full.db"
expect 0 etcd-check verify "$WORK/full.db"
proved "a full database can be saved"
