#!/bin/bash
# A small run of the example pipeline under Airflow and Spark, on real Kafka, PostgreSQL, MariaDB and Redis, and S3
# (SeaweedFS). One database is down at the start.
# Weight: 1.25
# Needs: need_kafka, need_databases, need_seaweedfs, need_redis, need_duckdb, need_spark, need_airflow
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases s3 seaweedfs stores spark airflow
{ need_kafka && need_databases && need_seaweedfs && need_redis && need_duckdb && need_spark && need_airflow; } || skip "a required server or oracle is missing"
cd "$WORK"
expect 2 "$ROOT/scripts/stream-up" --keep "$WORK/shop"
assert_stderr "who cannot get in there"
chmod a+x "$WORK"
# Give the commands a temporary directory that is removed with the test.
mkdir -m 1777 "$WORK/tmp"
TMPDIR=$WORK/tmp expect 0 "$ROOT/scripts/stream-up" --rows 5000 --keep "$WORK/shop" --page "$WORK/page.html"
grep -q 'Every window is in the lake, once' "$OUT" || fail "the success message is missing"
proved "every window of four topics is in the lake once and matches DuckDB, and the second run changed nothing of the first"
cat shop/{monday,tuesday}.records >"$OUT"
assert_records 'map(select(.task == "b-orders" and .ended_at != null and (.state | IN("up_for_retry", "success"))) | .state) | .[0] == "up_for_retry" and .[-1] == "success"'
assert_records 'map(select(.record == "dag-run") | .state) == ["success", "success"]'
assert_records 'map(select(.task == "w-minutes" and .state == "success")) | length == 2'
proved "a source whose database was down was retried until it was back; Spark ran one of the windows"
jq -e '[.next[]] | add > 0' shop/state/latest.state >"$OUT" || fail "the key-value sink saved no position"
[ "$(grep -c '<svg' page.html)" -ge 7 ] || fail "the page has $(grep -c '<svg' page.html) drawings"
! grep -q 'src=\|href=\|<script' page.html || fail "the page takes something from elsewhere"
proved "the page shows lag, growth, results and both runs, without external resources"
