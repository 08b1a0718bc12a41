#!/bin/bash
# A transform and a pipe clean the keys and headers of a real Kafka's messages alike, and each tombstone reaches its row or
# is named. kcat writes and reads the topics. Commands: record-clean, kafka-relay, kafka-topics.
# Weight: 0.75
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka"
export HASH_KEY='the key of this test'
cat >pipeline.yaml <<END
version: 1
name: club
kafka: {brokers: ["$KAFKA"]}
topics: {guests: {}, hashed: {}, masked: {}, dropped: {}}
transforms:
  - {name: hashed, from: guests, to: hashed, clean: [{hash: {fields: [login], key: "env:HASH_KEY"}}]}
  - {name: masked, from: guests, to: masked, clean: [{mask: {phone: 1}}]}
  - {name: dropped, from: guests, to: dropped, clean: [{drop: [login]}]}
END
expect 0 kafka-topics apply pipeline.yaml
put() { kcat -b "$KAFKA" -P -t guests -Z -K '|' -H "sender=$1" <<<"$1|${2:-}"; }
transform() { record-clean --pipeline pipeline.yaml --step "$1" --kafka --until end; }
get() { kcat -b "$KAFKA" -Ceq -t "$1" -J; }

for login in private-a private-b; do put $login "{\"login\": \"$login\", \"phone\": \"555-0100\"}"; done
for step in hashed masked dropped; do expect 0 transform $step; done
assert_stderr 'the rules remove login from the key'
put private-a
for step in hashed masked; do expect 0 transform $step; done
hash=$(printf private-a | openssl dgst -sha256 -hmac "$HASH_KEY" -r | cut -d' ' -f1)
expect 0 get hashed
assert_records "length == 3 and [.[0, 2].key, (.[0].payload | fromjson.login)] == [range(3) | \"$hash\"] and .[2].payload == null"
expect 0 get masked
assert_records 'map([.key, .payload == null]) == [["private-a", false], ["private-b", false], ["private-a", true]]'
proved "a tombstone that starts a run reaches its row, whether the key or another column is hidden"

expect 1 transform dropped
assert_stderr '1 changes go to guests.reject.*use .hash.'
{ get hashed && get dropped; } >shared
expect 1 grep -c private shared
[ "$(get dropped | wc -l) $(get guests.reject | jq -c '[.key, .payload]')" = '2 ["private-a",null]' ] || fail "a message is lost"
proved "a dropped column is in no key and no header, and the delete that needs it is kept and named"

kafka-relay --brokers "$KAFKA" --from topic:guests --until end >messages
expect 0 record-clean --pipeline pipeline.yaml --step hashed messages
assert_records "[.[0, 2] | .key, .headers[0][1]] == [range(4) | \"$hash\"] and .[0].value.login == \"$hash\""
tail -n 1 messages >tombstone
expect 2 record-clean --pipeline pipeline.yaml --step hashed tombstone && assert_stderr 'with --key'
expect 0 record-clean --pipeline pipeline.yaml --step hashed --key login tombstone && assert_records ".[0].key == \"$hash\""
proved "a pipe gives the same keys, and its advice for a tombstone without a row works"

head -n 1 messages | jq -c '.key |= @base64 | del(.headers)' >encoded
expect 2 record-clean --pipeline pipeline.yaml --step hashed encoded && assert_stderr 'may encode a hidden one'
expect 0 record-clean --pipeline pipeline.yaml --step hashed --key login encoded
assert_records '.[0].key | test("^[0-9a-f]{64}$")'
proved "a key in another encoding is refused, and is cleaned once its column is declared"
