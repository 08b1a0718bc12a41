#!/bin/bash
# Against a real Kafka, a topic that was deleted and created again is not taken for the old one, even if it has outgrown
# it: by kafka-relay, by stream-agg and by kafka-topics.
# Weight: 0.75
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
reader=
trap 'status=$?; [ -z "$reader" ] || kill -KILL "$reader" 2>/dev/null || true; kafka_down "$WORK/one"; end_test $status' EXIT
kafka_shared "$WORK/one" || fail "Kafka does not start"
for topic in V B A P; do kafka_topic "$topic" 1 >/dev/null; done

relay() { kafka-relay --brokers "$KAFKA" "$@"; }
put() { printf '%s\n' "$@" | relay --raw --to topic:V; }
assert_lines() { [ "$(xargs <"$OUT")" = "$1" ] || fail "expected the lines $1"; }
read_new() { relay --from topic:V --until end "$@"; }

put 1 2
expect 0 read_new --raw --state plain --from-offset latest
expect 0 read_new --raw --state raw --into cat
expect 0 read_new --state offsets --into cat
kafka_recreate V 1
put 11 12 13
expect 0 read_new --raw --state plain --from-offset latest
assert_lines '11 12 13'
assert_stderr 'created again'
expect 0 read_new --raw --state raw --into cat
assert_lines '11 12 13'
for _ in 1 2; do
  expect 2 read_new --state offsets --into cat
  assert_stderr 'created again'
  assert_lines ''
done
put 14
expect 0 read_new --raw --state plain
assert_lines 14
[ ! -s "$ERR" ] || fail "the new topic is reported twice"
proved "a state gives all messages of the new topic once, and is refused where a reader would go by the offsets"

# The relay sleeps through the change, and then finds its offset in the new topic.
kafka-relay --brokers "$KAFKA" --raw --from topic:V --group g --kafka-config session.timeout.ms=120000 >lines 2>"$ERR" &
reader=$!
within 60 grep -q 14 lines
kill -STOP "$reader"
kafka_recreate V 1
put 21 22 23 24 25 26
kill -CONT "$reader"
status=0
wait_child 120 "$reader" || status=$?
reader=
[ "$status" = 3 ] || fail "status $status of the running relay"
assert_stderr 'created again'
expect 0 read_new --raw --group g
assert_lines '21 22 23 24 25 26'
proved "a running relay notices it, and its group then reads the new topic from the start"

send_batch() { echo row | BAREPLANE_BATCH=source-1 relay --raw --to topic:B --eos --txn-id batches; }
send_batch
kafka_recreate B 1
send_batch
send_batch
expect 0 relay --raw --from topic:B --until end
assert_lines row
proved "a batch that the old topic had is written to the new one, once"

aggregate() {
  echo '{"ts":"2026-01-01T00:00:01Z"}' | relay --raw --to topic:A
  stream-agg --brokers "$KAFKA" --from topic:A --to topic:P --group "$1" --window tumbling:1h --time ts --agg count --watermark 1m --until end
}
expect 0 aggregate state
expect 0 aggregate input
kafka_recreate state.parts 1
expect 2 aggregate state
assert_stderr 'topic state.parts was deleted and created again'
kafka_recreate A 1
expect 2 aggregate input
assert_stderr 'created again'
proved "stream-agg refuses a group whose open windows or whose input are gone"

cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: [$KAFKA]}
topics: {T: {}}
END
expect 0 kafka-topics apply --pipeline pipeline.yaml
kafka_recreate T 1
expect 0 kafka-topics apply --pipeline pipeline.yaml
expect 1 kafka-topics undo --pipeline pipeline.yaml
assert_stderr 'created again'
! kafka_lacks_topic T || fail "undo has deleted a topic that the apply did not create"
proved "kafka-topics does not undo a creation on the topic that has taken its place"
