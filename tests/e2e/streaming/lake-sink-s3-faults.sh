#!/bin/bash
# lake-sink against an S3 (SeaweedFS behind a proxy) that stalls, truncates or loses responses, or refuses requests, and on a
# full local disk.
# Weight: 0.5
# Needs: need_duckdb, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg s3 seaweedfs
need_duckdb || skip "DuckDB is missing"
need_seaweedfs || skip "SeaweedFS is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; s3_down "$WORK"; umount "$WORK/small" 2>/dev/null || true; end_test $status' EXIT
"$DUCKDB" "$ROOT/tests/oracles/lake.py" make rows 16000
verify_lake() { "$DUCKDB" "$ROOT/tests/oracles/lake.py" judge rows "$1" "$2"; }
# Incompressible rows, so that the files are large enough for multipart upload.
python3 -c 'import random
for n in range(300_000): print("{\"id\":%d,\"x\":\"%0128x\"}" % (n, random.getrandbits(512)))' >large

sink() { lake-sink --topic rows --partition 'dt=day(ts)' --row-schema rows.schema --spool "$WORK" --in rows "$@"; }
download_bucket() { remove_dead_files "$1" && rm -rf got && mkdir got && s3_get lake got; }

seaweedfs_up "$WORK"
s3_faults "$WORK" mixed
expect 0 sink --lake s3://lake/mixed --endpoint "$S3_FAULTS" --roll-bytes 64KiB --reject mixed.reject --request-timeout 1s
download_bucket s3://lake/mixed
expect 0 verify_lake got/mixed mixed.reject
expect 0 lake-sink --check --lake s3://lake/mixed
[ ! -s "$OUT" ] || fail "$(cat "$OUT")"
expect 0 lake-sink --lake s3://lake/large --endpoint "$S3_FAULTS" --in large --spool "$WORK" --request-timeout 2s
grep -c '^[0-9]* [a-z]*$' faults.log >count
grep -q uploadId faults.log || fail "the large file was not put in parts"
expect 0 lake-sink -v --check --lake s3://lake/large
assert_stderr "300000 rows"
proved "$(cat count) requests stalled, were cut off, refused or left unanswered: each row is stored once"

# assert_fault MODE STATUS TEXT: asserts the status and the error when the server always fails in this mode.
assert_fault() {
  s3_down_faults
  s3_faults "$WORK" "$1"
  expect "$2" sink --lake s3://lake/refused --endpoint "$S3_FAULTS" --reject refused.reject --request-timeout 300ms --tries 3
  assert_stderr "$3"
  ! grep -q secret-of-the-tests "$ERR" || fail "the secret is in the message"
}
s3_down_faults() {
  kill "$(cat faults.pid)"
  wait "$(cat faults.pid)" 2>/dev/null || true
  rm -f faults.pid
}
assert_fault busy 3 "answered 503: SlowDown: Please reduce your request rate."
assert_fault hanging 3 "no answer in time"
assert_fault broken 3 "lake/refused/: connection"
assert_fault forbidden 2 "answered 403: AccessDenied"
assert_fault unauthorized 2 "answered 401: InvalidAccessKeyId"
expect 3 sink --lake s3://lake/refused --endpoint http://127.0.0.1:1 --reject refused.reject --tries 2
assert_stderr "connection refused"
expect 2 sink --lake s3://nobodys/refused --reject refused.reject
assert_stderr "NoSuchBucket"
expect 2 env -u AWS_ACCESS_KEY_ID HOME=/nonexistent lake-sink --lake s3://lake/refused --in rows
assert_stderr "looking for credentials"
rm -f refused.reject
expect 0 sink --lake s3://lake/refused --reject refused.reject
download_bucket s3://lake/refused
expect 0 verify_lake got/refused refused.reject
proved "a busy or unreachable server gives status 3, a refusal gives 2, and neither leaves partial data"

add_row() { expect 0 lake-sink --lake s3://lake/late --topic t --source "$1" --spool "$WORK" "${@:2}" <<<'{"id":1}'; }
s3_down_faults
s3_faults "$WORK" late
add_row first
add_row second --endpoint "$S3_FAULTS" --request-timeout 1s
add_row third
curl -sf "$S3_FAULTS/-/release" || fail "no write of the hint was held back"
rm -rf got && s3_get lake got
metadata=got/late/t/metadata
jq_check '.snapshots[-1].summary."total-records" == "3"' "$metadata/v$(cat "$metadata/version-hint.text").metadata.json" >/dev/null ||
  fail "the hint names an earlier version"
proved "a write of the version hint that arrives after later commits does not set it back"

# Credentials from a file in the AWS CLI's format.
printf '[default]\naws_access_key_id = key\naws_secret_access_key = secret-of-the-tests\n' >credentials
expect 0 env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY AWS_SHARED_CREDENTIALS_FILE=credentials \
  lake-sink --check --lake s3://lake/refused
expect 0 env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY lake-sink --credentials-file credentials --check --lake s3://lake/refused
proved "credentials come from the environment or a file"

mkdir small
if mount -t tmpfs -o size=600k none small 2>/dev/null; then
  expect 3 sink --lake file:small/lake --roll-bytes 64KiB --reject small.reject
  assert_stderr "No space left on device"
  expect 0 lake-sink --check --lake file:small/lake
  mount -o remount,size=20m none small
  expect 0 sink --lake file:small/lake --roll-bytes 64KiB --reject small.reject
  expect 0 lake-sink --check --lake file:small/lake
  [ ! -s "$OUT" ] || fail "$(cat "$OUT")"
  remove_dead_files file:small/lake
  expect 0 verify_lake small/lake small.reject
  proved "a full disk is status 3; with more room the next run goes on, each row once"
fi
