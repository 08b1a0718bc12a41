#!/bin/bash
# Against a real Kafka, the commands report what changed between runs: idle partitions, expired offsets and a recreated
# topic. kafka-lag also finds a group that uses Kafka 4's consumer protocol.
# Weight: 0.75
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; [ -z "${READER:-}" ] || kill "$READER" 2>/dev/null; kafka_down "$WORK/one"; end_test $status' EXIT
kafka_shared "$WORK/one" || fail "Kafka does not start"
kafka_topic V 3
kafka_topic P 1

put() { printf '%s\n' "$@" | kcat -P -b "$KAFKA" -t V -p 0; }
agg() {
  stream-agg --brokers "$KAFKA" --from topic:V --to topic:P --group hours --window tumbling:1h --time at --agg sum:n \
    --watermark 1m --until end "$@"
}
put '{"at":"2026-05-04T08:10:00Z","n":1}' '{"at":"2026-05-04T12:00:00Z","n":2}'
expect 0 agg
assert_stderr 'V/1, V/2'
sums() { kcat -C -e -q -b "$KAFKA" -t P | jq -c .sum_n; }
# A run may end before it detects the idle partitions, so retry.
for _ in $(seq 20); do
  expect 0 agg --idle 1ms
  [ -z "$(sums)" ] || break
done
[ "$(sums)" = 1 ] || fail "the first hour has not come out: $(kcat -C -e -q -b "$KAFKA" -t P)"
proved "partitions that hold back windows are reported, and --idle continues without them"

kafka-relay --brokers "$KAFKA" --from topic:V --to topic:P --group copy --until end 2>relay.log || fail "relay: $(cat relay.log)"
for group in hours copy; do
  kafka_tool consumer.group.ConsumerGroupCommand --delete --group "$group" >/dev/null 2>&1 || fail "group $group cannot be deleted"
done
before=$(kcat -C -e -q -b "$KAFKA" -t P | wc -l)
expect 2 agg --idle 1ms
assert_stderr 'its offsets are gone'
[ "$(kcat -C -e -q -b "$KAFKA" -t P | wc -l)" = "$before" ] || fail "windows were written again"
expect 0 kafka-relay --brokers "$KAFKA" --from topic:V --to topic:P --group copy --until end
assert_stderr 'starts over'
proved "a group that lost its offsets does not restart silently"

expect 0 lake-sink --brokers "$KAFKA" --in topic:V --until end --lake file:lake
kafka_recreate V 3
put '{"at":"2026-05-05T08:10:00Z","n":4}'
expect 2 lake-sink --brokers "$KAFKA" --in topic:V --until end --lake file:lake
assert_stderr 'created again'
proved "a recreated topic is not mistaken for the old one"

"${KAFKA_JAVA[@]}" org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server "$KAFKA" --topic V --group new \
  --command-property group.protocol=consumer --command-property enable.auto.commit=false >messages 2>reader.log &
READER=$!
for _ in $(seq 300); do
  kafka_tool consumer.group.ConsumerGroupCommand --describe --members --group new 2>/dev/null | grep -q '^new ' && break
done
expect 0 kafka-lag --brokers "$KAFKA" --group new --topic V
proved "kafka-lag finds a group of the new protocol that has committed nothing"
