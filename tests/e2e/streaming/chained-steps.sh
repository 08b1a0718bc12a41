#!/bin/bash
# A backlog, a snapshot, a restart or a second replica changes no result of chained steps. The plan names what would, and
# kafka-lag a step that drops its rows.
# Weight: 1
# Needs: need_kafka, need sqlite3=sqlite3
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
{ need_kafka && need sqlite3=sqlite3; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
kafka_up "$WORK/kafka"
cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["$KAFKA"]}
databases: {shop: {url: "sqlite:shop.db"}}
topics: {V: {partitions: 4, key: [id]}, M: {partitions: 4}, C: {partitions: 4}, H: {}, S: {partitions: 2}, SH: {},
  T: {partitions: 2, key: [id]}, TH: {}, R: {partitions: 1}, RH: {}, masked: {partitions: 2}}
sources: [{name: table, from: shop, table: orders, to: T}]
transforms:
  - {name: filter, from: M, clean: [{discard: {shop: [9]}}], to: C}
  - {name: mask, from: T, clean: [{mask: {id: 0}}, {range: {n: "0..99"}}], to: masked}
windows:
  - {name: minutes, from: [V], to: M, time: {field: ts, unit: s, watermark: 0s}, window: {tumbling: 1m}, by: [shop], aggregates: {n: count}}
  - {name: hours, from: [C], to: H, time: {field: window_start, watermark: 0s}, window: {tumbling: 1h}, aggregates: {n: sum(n)}}
  - {name: visits, from: [V], to: S, time: {field: ts, unit: s, watermark: 0s}, window: {session: 5m}, by: [user], aggregates: {n: count}}
  - {name: visit-hours, from: [S], to: SH, time: {field: window_start, watermark: 0s}, window: {tumbling: 1h}, aggregates: {n: sum(n)}}
  - {name: table-hours, from: [T], to: TH, time: {field: ts, unit: s, watermark: 0s}, window: {tumbling: 1h}, aggregates: {n: count},
     dedupe: {key: [id], within: 1m}}
  - {name: read-hours, from: [R], to: RH, time: {field: ts, unit: s, watermark: 0s}, window: {tumbling: 1h}, aggregates: {n: count}}
END
expect 0 kafka-topics apply pipeline.yaml
window() { stream-agg --pipeline pipeline.yaml --step "$1" --kafka --until end "${@:2}"; }
transform() { record-clean --pipeline pipeline.yaml --step "$1" --kafka --until end; }
rows() { kcat -b "$KAFKA" -C -e -q -t "$@"; }
assert_hours() { expect 0 rows "$1" && assert_records "sort_by(.window_start) | map(.n) == $2"; }
# Each hour has 600 events. Half of those of the first two hours are one long visit.
events() {
  jq -nc "range($1; $2)"' | {id: ., shop: (. % 10), user: (if . < 1200 and . % 2 == 0 then -1 else . / 20 | floor end), ts: (1767225600 + . * 6)}' |
    kafka-relay -q --raw --key id --to topic:V --brokers "$KAFKA"
}

events 0 1000
expect 0 window minutes --commit-rows 300
for name in visits visit-hours; do expect 0 window $name; done
expect 0 transform filter
expect 0 window hours
events 1000 2600
job window minutes --commit-rows 100
expect 0 window minutes --commit-rows 100
wait_child 120 "$JOB"
events 2600 2900
for name in minutes visits visit-hours; do expect 0 window $name; done
expect 0 transform filter
expect 0 window hours
assert_hours H '[540, 540, 540, 540]'
assert_hours SH '[900, 300, 600, 600]'
proved "hours add up from minutes through a transform, and from sessions of any length"

sqlite3 shop.db 'CREATE TABLE orders (id TEXT PRIMARY KEY, n INT, ts INT);
  INSERT INTO orders SELECT value * 7919 % 601, value, 1767225600 + value * 20 FROM generate_series(0, 599)'
db-extract --pipeline pipeline.yaml --step table | tee snapshot | kafka-relay --pipeline pipeline.yaml --step table --eos --txn-id table
expect 0 window table-hours
assert_hours TH '[180, 180, 180]'
changes() { jq -c --arg op "$1" '{$op, before: null, after: .}' | kcat -b "$KAFKA" -P -t R && expect 0 window read-hours; }
head -300 snapshot | changes r
tail -300 snapshot | changes r
echo '{"ts": 1767237700}' | changes c
assert_hours RH '[180, 180, 180]'
proved "a snapshot in the order of its key has no late rows, even if it pauses"

for _ in 1 2; do expect 0 transform mask; done
expect 0 rows masked -J
assert_records 'length == 100 and all(.payload | fromjson.id | test("^[*]+$")) and all(.key == null)'
changes c <snapshot && changes c <snapshot
expect 1 kafka-lag pipeline.yaml
assert_records 'map(select(.status == "fail" and .tool == "kafka-lag") | [.check, .target]) == [["rows-rejected", "shop.mask/T.reject"],
  ["rows-late", "shop.read-hours/shop.read-hours.late"]]'
proved "the health check names the steps that have dropped rows, and no other"

sed -i 's/tumbling: 1m}/tumbling: 2m}/; /name: hours/ {s/hours/days/; s/1h/1d/}' pipeline.yaml
expect 0 kafka-topics apply pipeline.yaml
expect 0 kafka-topics plan pipeline.yaml
assert_records 'map(select(.check == "window-change").target) == ["minutes", "days"]'
sed -i 's/tumbling: 2m}/&, dedupe: {key: [user], within: 1m}/' pipeline.yaml
expect 2 kafka-topics plan pipeline.yaml
assert_stderr 'V is not partitioned by user'
proved "the plan names a changed window and a topic with two kinds of results, and refuses a dedupe key across partitions"
