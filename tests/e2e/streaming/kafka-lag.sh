#!/bin/bash
# kafka-lag against real brokers, compared with Kafka's own consumer group tool. Covers a stalled group, transaction
# markers and aborted messages, partitions without an offset, messages deleted unread, and a dead coordinator.
# Weight: 0.75
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kafka_down "$WORK/one"; kafka_down "$WORK/three"; end_test $status' EXIT
kafka_up "$WORK/one" 1 || fail "Kafka does not start"
kafka_topic V 3

lag() { kafka-lag --brokers "$KAFKA" "$@"; }
relay() { kafka-relay --brokers "$KAFKA" "$@"; }
# produce N PARTITION: writes N messages to that partition.
produce() { seq "$1" | sed 's/.*/{"n":&}/' | kcat -P -b "$KAFKA" -t V -p "$2"; }
catch_up() { relay --from topic:V --to - --raw --group g --until end >/dev/null 2>"$WORK/relay.log" || fail "relay: $(cat "$WORK/relay.log")"; }
# Prints partition, offset, end and lag according to Kafka's own tool.
kafka_tool_lag() {
  kafka_tool consumer.group.ConsumerGroupCommand --describe --group g 2>/dev/null |
    awk '$1 == "g" {print $3, $4, $5, $6}' | sort | xargs
}
reported_lag() { jq -r 'select(.committed != null) | [.partition, .committed, .end, .lag] | join(" ")' "$OUT" | sort | xargs; }

expect 2 lag --group g
assert_records '.[-1].error == "no_such_group"'
expect 2 lag --group g --topic nowhere
assert_records '.[-1].error == "no_such_topic"'
produce 100 0
produce 10 1
catch_up
expect 0 lag --group g --max 0
assert_records 'map(select(.partition < 2).state) == ["caught_up","caught_up"]'
assert_records 'map(select(.partition < 2) | .lag) == [0,0]'
produce 7 0
produce 3 1
expect 0 lag --group g
assert_records 'map(select(.partition < 2) | [.state, .lag]) == [["behind",7],["behind",3]]'
assert_records 'map(select(.partition < 2) | .age_ms >= 0 and .age_ms < 60000) | all'
[ "$(kafka_tool_lag)" = "$(reported_lag)" ] || fail "Kafka says $(kafka_tool_lag), kafka-lag $(reported_lag)"
proved "the lag matches Kafka's own tool, and unread messages have an age"

expect 0 lag --group g --max 10
expect 1 lag --group g --max 9
assert_stderr "group g is 10 messages behind, more than 9"
sleep 1.2
expect 1 lag --group g --max-age 1s
assert_stderr "the oldest unread message of group g is"
expect 0 lag --group g --max-age 1h --freshness 1h
expect 1 lag --group g --freshness 1s
assert_stderr "the newest message of V is"
started=$(date +%s%3N)
expect 1 lag --group g --max 9 --for 1500ms
[ $(($(date +%s%3N) - started)) -ge 1500 ] || fail "it did not wait for the time of the limit"
(sleep 1 && catch_up) &
background_pid=$!
expect 0 lag --group g --max 9 --for 60s
wait "$background_pid"
proved "a group that stays behind for the --for period gives status 1, and one that catches up gives 0"

produce 1 0
: >"$OUT"
{ within 60 grep -q '"lag":1\b' "$OUT" && produce 20 0; } &
background_pid=$!
expect 1 lag --group g --watch 200ms --max 15
assert_records 'map(.lag // 0) | (any(. == 1)) and max >= 16'
wait "$background_pid"
catch_up
# Clear the previous run's output before polling the file.
: >"$OUT"
kafka-lag --brokers "$KAFKA" --group g --watch 200ms >"$OUT" 2>"$ERR" &
pid=$!
within 10 eval '[ "$(wc -l <"$OUT")" -ge 6 ]'
# Each client of librdkafka has a thread of this name, and leaks some memory when it is closed.
clients() { grep -lx rdk:main /proc/"$pid"/task/*/comm 2>/dev/null || true; }
clients >clients.before
within 30 eval '[ "$(wc -l <"$OUT")" -ge 30 ]'
if [ ! -s clients.before ] || [ "$(clients)" != "$(cat clients.before)" ]; then fail "the checks do not keep their clients"; fi
kill -TERM "$pid"
status=0 && wait "$pid" || status=$?
[ "$status" = 0 ] || fail "status $status after a signal"
proved "--watch polls repeatedly with the same clients, and exits with 1 over the limit and with 0 on SIGTERM"

relay --from topic:V --to - --raw --group marked --until end >/dev/null
produce 5 2
catch_up
# Open a transaction, then abort it.
mkfifo open
kafka-relay --brokers "$KAFKA" --to topic:V --raw --eos --txn-id broken --partitioner 2 --commit-every 50s <open 2>"$WORK/broken.log" &
pid=$!
exec 7>open
printf '{"n":1}\n{"n":2}\n' >&7
# A read_uncommitted consumer sees both messages.
has_uncommitted_messages() { [ "$(kcat -b "$KAFKA" -C -t V -p 2 -o 5 -e -q -X isolation.level=read_uncommitted | wc -l)" = 2 ]; }
within 40 has_uncommitted_messages
expect 0 lag --group g --max 0
assert_records 'map(select(.partition == 2)) | .[0].state == "caught_up" and .[0].end == 5'
{ kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true
exec 7>&-
relay --to topic:V --raw --eos --txn-id broken </dev/null
expect 0 lag --group g --max 0
assert_records 'map(select(.partition == 2)) | .[0] | .state == "caught_up" and .lag == 0 and .committed == 5 and .end >= 8'
[[ "$(kafka_tool_lag)" = *"2 5 "*" 3"* ]] || fail "Kafka's own command counts what was aborted: $(kafka_tool_lag)"
printf '{"n":3}\n' | relay --to topic:V --raw --eos --txn-id broken --partitioner 2
expect 1 lag --group g --max 0
assert_records 'map(select(.partition == 2)) | .[0] | .state == "behind" and .lag >= 4 and .age_ms != null'
catch_up
expect 0 lag --group g --max 0
proved "open and aborted transactions and trailing markers do not count as lag; a message after them does"

expect 0 lag --group marked
assert_records 'map(select(.partition == 2)) | .[0] | .state == "uncommitted" and .committed == null and .lag == null and .age_ms != null'
expect 1 lag --group marked --max 3
produce 20 0
printf '{"partitions":[{"topic":"V","partition":0,"offset":130}],"version":1}' >delete.json
kafka_tool DeleteRecordsCommand --offset-json-file delete.json >/dev/null
expect 1 lag --group g
assert_records 'map(select(.partition == 0)) | .[0] | .state == "expired" and .begin == 130'
assert_stderr "were deleted before group g read them"
proved "a partition without an offset has its own state, and messages deleted unread give status 1"

kafka_topic P 1
relay --from topic:P --to - --raw --group shop.m --until end >/dev/null
cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["$KAFKA"]}
topics: {V: {}, P: {}}
windows: [{name: m, from: [V], to: P, time: {field: ts, watermark: 1m}, window: {tumbling: 1m}, aggregates: {n: count}}]
watch: {lag_max: 2, lag_for: 500ms}
END
relay --from topic:V --to - --raw --group shop.m --from-offset earliest --until 1 >/dev/null
expect 1 kafka-lag --pipeline pipeline.yaml
assert_stderr "group shop.m is"
expect 0 kafka-lag --pipeline pipeline.yaml --max 1000
expect 1 lag --all
assert_records 'map(.group) | unique == ["g","marked","shop.m"]'
proved "groups and limits come from the pipeline document"

kafka_kill "$WORK/one" 1
expect 3 lag --group g --timeout 3s
assert_records '.[-1].error == "network"'

KAFKA_OPTIONS='offsets.topic.replication.factor=1'
kafka_up "$WORK/three" 3 || fail "Kafka does not start"
kafka_topic V 3
produce 10 0
catch_up
expect 0 lag --group g --max 0
coordinator=$(kafka_coordinator)
kafka_kill "$WORK/three" "$coordinator"
expect 3 lag --group g --timeout 5s
assert_records '.[-1].error == "network"'
kafka_start "$WORK/three" "$coordinator"
within 60 kafka_ready 3
lag_succeeds() { lag --group g --max 0 --timeout 5s >"$OUT" 2>"$ERR"; }
within 60 lag_succeeds
proved "without brokers, or without the group's coordinator: status 3, until it is back"
