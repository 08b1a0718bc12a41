#!/bin/bash
# lake-sink refuses an input that only has the name of the one in the lake: a corrected file, and a topic of a real
# Kafka that was created again.
# Weight: 0.75
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK"; end_test $status' EXIT
cd "$WORK"

rows() { printf '{"id":%s}\n' "$@"; }
assert_rows() {
  expect 0 lake-sink -v --check --lake "file:$1"
  assert_stderr " $2 rows"
}

rows 1 2 | expect 0 lake-sink --lake file:export
rows 3 | expect 0 lake-sink --lake file:export --append
for edit in 1s/1/9/ 2s/2/9/ '1{h;d};2G' '2s/.*//' '3s/.*//'; do
  rows 1 2 3 4 | sed "$edit" | expect 2 lake-sink --lake file:export
  assert_stderr "not the input"
done
assert_rows export 3
rows 1 2 3 4 | expect 0 lake-sink --lake file:export
assert_rows export 4
proved "a file is refused whichever row was changed, moved or emptied, and accepted if it only grew"

message() { printf '{"record":"message","topic":"t","partition":0,"offset":%s,"value":{"id":1}}\n' "$@"; }
message 10 11 | expect 0 lake-sink --lake file:late --messages
message 9 | expect 2 lake-sink --lake file:late --messages
message 9 10 12 | expect 0 lake-sink --lake file:late --messages --reject late.rejects
assert_stderr '3 in = 1 written + 1 held already + 1 rejected'
proved "a message from before the table's first one is a bad row"

kafka_shared "$WORK" || fail "Kafka does not come up"
produce() { rows "$@" | kcat -b "$KAFKA" -P -t orders -p 0; }
direct() { lake-sink --in topic:orders --until end --brokers "$KAFKA" --lake "file:$1"; }
relay() { kafka-relay --from topic:orders --until end --brokers "$KAFKA" >messages; }
piped() { lake-sink --messages --in "${2:-messages}" --lake "file:$1"; }
kafka_topic orders 1
produce 1 2
relay
expect 0 direct by-id
expect 0 piped by-message
expect 0 piped mixed
produce 3
relay
expect 0 direct by-id
expect 0 piped by-id
expect 0 piped by-message
expect 0 direct mixed
for lake in by-id by-message mixed; do assert_rows $lake 3; done
proved "the same topic is continued, directly and through kafka-relay in any order"

kafka_admin delete orders
within 30 kafka_is_empty
kafka_topic orders 1
produce 11 12 13 14 15
relay
sed -n 2p messages >one-message
for lake in by-id by-message mixed; do
  for load in "direct $lake" "piped $lake" "piped $lake one-message"; do
    read -ra words <<<"$load"
    expect 2 "${words[@]}"
    assert_stderr "deleted and created again"
  done
  assert_rows $lake 3
done
expect 2 direct by-id
assert_stderr "has the ID"
expect 2 direct by-message
assert_stderr "another message at offset 2"
proved "a topic that was created again and is longer than the old one is refused, by its ID or its messages"
