#!/bin/bash
# Spark's window steps equal stream-agg with dedupe, a join and a row from the future, across a restart. Each engine can
# read the other's results. Commands: kafka-topics, kafka-relay, spark-render.
# Weight: 1.5
# Needs: need_kafka, need_spark
. "$(dirname "$0")/../lib.sh"
uses oracles kafka spark
{ need_kafka && need_spark; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
kafka_up "$WORK/kafka"
# document ENGINE OTHER_ENGINE
document() {
  cat <<END
version: 1
name: $1
kafka: {brokers: ["$KAFKA"]}
topics: {V: {partitions: 2, key: [id]}, W: {partitions: 2, key: [id]}, $1.M: {partitions: 2}, $1.H: {}}
windows:
  - {name: pairs, engine: $1, from: [V], to: $1.M, time: {field: ts, unit: s, watermark: 30s}, window: {tumbling: 1m}, by: [shop, W.method],
     dedupe: {key: [id], within: 20s}, join: {topic: W, on: [id], within: 40s}, aggregates: {n: count, paid: sum(W.amount), top: max(id)}}
  - {name: hours, engine: $2, from: [$1.M], to: $1.H, time: {field: window_start, watermark: 0s}, window: {tumbling: 1h}, aggregates: {n: sum(n)}}
END
}
document native spark >native.yaml && document spark native >spark.yaml
for name in native spark; do expect 0 kafka-topics apply $name.yaml; done
spark-render --pipeline spark.yaml --step pairs >pairs.py && spark-render --pipeline native.yaml --step hours >hours.py
# Each order comes three times: the second is a duplicate, the third is not. Some rows are late, and one is of 2190.
jq -nc '[range(900) | {id: ., shop: (. % 3), ts: (1767225600 + . * 10 + (0, 15, 25))}] | sort_by(.ts) | .[100].ts = 6950000000 | .[range(7; 2700; 97)].ts -= 600 | .[]' >V
jq -nc '[range(900) | {id: ., method: ["card", null][. % 2], amount: (. / 4), ts: (1767225600 + . * 10 + . % 80)}] | sort_by(.ts)[]' >W
for half in 1 2; do
  for topic in V W; do split -n "l/$half/2" $topic | kafka-relay -q --raw --key id --to topic:$topic --brokers "$KAFKA"; done
  expect 0 stream-agg --pipeline native.yaml --step pairs --kafka --until end
  expect 0 run_spark_jobs pairs.py hours.py
  expect 0 stream-agg --pipeline spark.yaml --step hours --kafka --until end
done
rows() { kcat -b "$KAFKA" -C -e -q -t "$1" | sort; }
expect 0 diff <(rows native.M) <(rows spark.M)
for name in native spark; do
  expect 0 rows $name.H
  assert_records "length == 2 and map(.n) == $(rows native.M | jq -sc 'group_by(.window_start[:13])[:2] | map(map(.n) | add)')"
  expect 1 kafka-lag $name.yaml
  assert_records 'all(.lag // 0 | . == 0) and map(select(.status == "fail") | [.check, .current]) == [["rows-late", "\([range(7; 2700; 97)] | length) rows"]]'
done
proved "both engines have the same $(rows spark.M | wc -l) results, and add up each other's"
