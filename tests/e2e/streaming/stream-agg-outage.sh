#!/bin/bash
# After an outage that is longer than --idle, stream-agg counts the backlog of every partition.
# Weight: 0.75
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
MEMBERS=()
stop_members() { local member && for member in "${MEMBERS[@]}"; do end_job "$member" 60; done && MEMBERS=(); }
trap 'status=$?; stop_members; kafka_down "$WORK/one"; end_test $status' EXIT
kafka_shared "$WORK/one" || fail "Kafka does not start"
kafka_topic rows 3
kafka_topic counts 1
AGGREGATE=(stream-agg --brokers "$KAFKA" --from topic:rows --to topic:counts --group minutes --window tumbling:1m --time at
  --agg n=count --watermark 1s --commit-rows 2)

# put PARTITION FIRST LAST: writes a row for each of these minutes. Partition 2 is empty until the last part.
put() { seq -f '{"at":"2026-05-04T08:%02g:30Z"}' "$2" "$3" | kcat -P -b "$KAFKA" -t rows -p "$1"; }
results() { kcat -C -e -q -b "$KAFKA" -t counts; }
has_results() { results | jq_check -s "map(select(.final)) | length == $1"; }
is_read() { kafka-lag --brokers "$KAFKA" --group minutes --max 0; }
assert_two_rows_in_each() {
  within 90 has_results "$1"
  expect 0 results
  assert_records 'all(.final and .n == 2)'
}

for name in a b; do job "${AGGREGATE[@]}" --txn-id $name --idle 20s && MEMBERS+=("$JOB"); done
# Minute 1 closes only once partition 1 is idle, and partition 0 has been silent for longer.
put 0 0 2 && within 60 is_read && put 1 0 1
assert_two_rows_in_each 2
sleep 5
put 0 3 20 && within 60 is_read && put 1 2 19
assert_two_rows_in_each 20
proved "two members wait for a producer that returns later, but not for ever for an empty partition"

stop_members
put 0 21 40 && put 1 20 40
for _ in 1 2; do expect 0 "${AGGREGATE[@]}" --txn-id a --idle 1s --until end && sleep 1; done
assert_two_rows_in_each 40
proved "a run that finds a backlog in idle partitions reads all of it before it closes their windows"

put 2 0 9
expect 0 "${AGGREGATE[@]}" --txn-id a --idle 1s --until end
assert_stderr "results lack the rows of a partition that was idle"
proved "rows that still come too late are reported"
