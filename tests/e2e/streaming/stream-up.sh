#!/bin/bash
# Step 5 of docs/streaming.md: the example pipeline under Airflow, with NiFi and Spark and with our commands, through faults.
# Weight: all
# Needs: need pgrep=procps, need_kafka, need_databases, need_seaweedfs, need_redis, need_duckdb, need_pyiceberg, need_spark, need_nifi, need_airflow
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases s3 seaweedfs stores spark airflow nifi iceberg
{ need_kafka && need_databases && need_seaweedfs && need_redis && need_duckdb && need_spark && need_airflow && need_nifi &&
  need_pyiceberg; } || skip "a required server or oracle is missing"
cd "$WORK"
expect 2 "$ROOT/scripts/stream-up" --keep "$WORK/shop"
assert_stderr "who cannot get in there"
chmod a+x "$WORK"
# Give the commands a temporary directory that is removed with the test.
mkdir -m 1777 "$WORK/tmp"
TMPDIR=$WORK/tmp expect 0 "$ROOT/scripts/stream-up" --rows 5000 --keep "$WORK/shop" --page "$WORK/page.html"
cp shop/verified.records "$OUT"
assert_records 'length == 12 and all(.windows > 500 and .missing == 0 and .stray == 0)'
proved "both times, Iceberg, the warehouse and Redis equal a query of the sources; NiFi published the same $(wc -l <shop/shop.rows) rows"
cp shop/runs.ndjson "$OUT"
assert_records 'map(select(.record == "dag-run").state) == [range(4) | "success"]'
assert_records '["a-orders", "b-orders", "v-minutes"] - map(select(.state == "success" and .try_number > 1).task) == []'
proved "Airflow retried the tasks whose NiFi, database or Spark had failed"
assert_records 'map(select(.task == "compact.lake").state | select(IN("success", "skipped"))) as $states |
  $states[:2] == ["success", "success"] and ($states[2:] == ["skipped", "skipped"] or (map(.at[:10]? | values) | unique | length > 1))'
cp shop/lag.records "$OUT"
assert_records 'map(select(.group == "shop.v-minutes.spark")) | last | .committed > 0 and .lag == 0'
proved "a lake is compacted in one run of a day, and Spark's lag is measured"
[ "$(grep -c '<svg' page.html)" -ge 7 ] || fail "the page has $(grep -c '<svg' page.html) drawings"
! grep -qP 'src=|href=(?!"#)|<script' page.html || fail "the page takes something from elsewhere"
proved "the page shows lag, growth, results and all runs, without external resources"
