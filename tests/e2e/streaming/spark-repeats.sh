#!/bin/bash
# A query without a key repeats an interrupted batch, and its topic gets each result once, also among equal ones. So
# does one with state. Commands: kafka-topics, spark-render.
# Weight: 1.5
# Needs: need_kafka, need_spark
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka spark
{ need_kafka && need_spark; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka"
cat >pipeline.yaml <<END
version: 1
name: till
kafka: {brokers: ["$KAFKA"]}
topics: {sales: {}, items: {}, counts: {key: [item]}}
queries:
  - {name: items, from: {sales: {columns: "item string"}}, to: items, sql: SELECT item FROM sales}
  - {name: counts, from: {sales: {columns: "item string"}}, to: counts, emit: update, sql: "SELECT item, count(*) n FROM sales GROUP BY item"}
END
expect 0 kafka-topics apply pipeline.yaml
for step in items counts; do spark-render --pipeline pipeline.yaml --step $step >$step.py; done
sell() { printf '{"item":"%s"}\n' "$@" | kcat -b "$KAFKA" -P -t sales; }

sell tea tea jam
expect 0 run_spark_jobs items.py counts.py

# This is what a job leaves that is killed after two of its three results.
rm items.py.checkpoint/results/commits/{0,.0.crc}
echo '{"version":1,"partitions":[{"topic":"items","partition":0,"offset":1}]}' >first.json
kafka_tool DeleteRecordsCommand --offset-json-file first.json >/dev/null
# This one is killed after all its results.
rm counts.py.checkpoint/results/commits/{0,.0.crc}

sell jam
expect 0 run_spark_jobs items.py counts.py
expect 0 kcat -b "$KAFKA" -Ceq -t items
assert_records 'map(.item) == ["tea", "jam", "tea", "jam"]'
proved "the repeated batch writes only its missing result, and the next batch an equal one"

expect 0 kcat -b "$KAFKA" -Ceq -t counts
assert_records 'map([.item, .n]) | sort == [["jam", 1], ["jam", 2], ["tea", 2]]'
expect 0 kcat -b "$KAFKA" -G till.counts.spark -eq -X auto.offset.reset=earliest sales
[ ! -s "$OUT" ] || fail "the offsets of the job are not published"
proved "a query with state counts the rows of the repeated batch once, and publishes its offsets"
