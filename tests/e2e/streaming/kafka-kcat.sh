#!/bin/bash
# kafka-relay and kcat read each other's messages byte for byte on a real Kafka. Poison messages are rejected, and the
# counts add up.
# Weight: 0.75
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK"; end_test $status' EXIT
kafka_up "$WORK" || fail "Kafka does not come up"
cd "$WORK"
for topic in A B C; do kafka_topic "$topic" 1; done
for topic in K L M N P; do kafka_topic "$topic" 3; done
kafka_topic D 1

relay() { kafka-relay --brokers "$KAFKA" "$@"; }
kc() { kcat -b "$KAFKA" -q "$@"; }
read_all() { relay --until end --from "topic:$1" "${@:2}"; }

python3 "$ROOT/tests/oracles/messages.py" 3000 lines printed
expect 0 relay --to topic:A -v <lines
assert_stderr "3000 in = 3000 out + 0 rejected"
assert_stderr "to A/0: 3000 messages, offsets 0 to 2999"
kc -C -t A -e -f '%K:%k|%S:%s|%h;' | cmp - printed || fail "kcat reads something else than was written"
proved "keys, values and headers of any bytes: kcat reads what kafka-relay wrote"

# Copy A to B through a relay's output lines, then B to C directly.
read_all A >first
relay --to topic:B --partitioner keep <first
relay --from topic:B --to topic:C --partitioner keep --until end
read_all C | sed 's/"topic":"C"/"topic":"A"/' | cmp - first || fail "messages change on their way"
proved "a message passes through lines and topics unchanged, with its timestamp and partition"

kc -C -t A -e -J >kcat.lines
expect 0 relay --kcat --to topic:B -v <kcat.lines
assert_stderr "3000 in = 3000 out + 0 rejected"
kc -C -t B -o 3000 -e -f '%K:%k|%S:%s|%h;' | cmp - printed || fail "kcat's own lines changed in the round trip"
proved "what kcat -J writes is read back byte for byte"

# kcat writes a binary key and value, a tombstone, and a repeated header.
printf '\xff\x00k:\xfe\xfdv\n' | kc -P -t K -p 0 -K : -H h=1 -H h=2
printf 'gone:\n' | kc -P -t K -p 0 -K : -Z
printf 'k:{"a":1.50}\n' | kc -P -t K -p 0 -K :
read_all K >"$OUT"
assert_records 'length == 3'
assert_records '.[0] | .key_b64 == "/wBr" and .value_b64 == "/v12" and .headers == [["h","1"],["h","2"]]'
assert_records '.[1] | .key == "gone" and has("value") and .value == null'
grep -q '"value":{"a":1.50}}$' "$OUT" || fail "the value's bytes changed"
proved "binary keys, tombstones and repeated headers are read as kcat wrote them"

read_new() { expect 0 relay --from topic:K --until end --state offsets; }
read_new
assert_records 'length == 3'
cp offsets before
echo k:4 | kc -P -t K -p 1 -K :
read_new
assert_records 'length == 1 and .[0].value == 4'
cp before offsets
read_new
assert_records 'length == 1 and .[0].value == 4'
read_new
[ ! -s "$OUT" ] || fail "messages were read again"
proved "with --state, a run resumes where the last one ended, and restoring the file rewinds it"

# A key maps to the same partition with either producer.
seq 500 | sed 's/.*/key-&:{"id":&}/' >keyed
kc -P -t L -K : <keyed
sed 's/.*:{/{/' keyed | sed 's/{"id":\(.*\)}/{"id":\1,"k":"key-\1"}/' | relay --raw --key k --partitioner crc32 --to topic:M
kc -C -t L -e -f '%p %k\n' | sort >l
kc -C -t M -e -f '%p %k\n' | sort | cmp - l || fail "the partitions differ from librdkafka's"
kc -P -t N -K : -X partitioner=murmur2_random <keyed
read_all L | relay --to topic:P
kc -C -t N -e -f '%p %k\n' | sort >n
kc -C -t P -e -f '%p %k\n' | sort | cmp - n || fail "the partitions differ from the Java client's"
cmp -s l n && fail "both partitioners do the same"
proved "partitioners choose as librdkafka's and the Java client's do"

{
  printf '%s\n' '{"id":1}' 'no json' '{"id":2' '{"x":1}' '{"id":NaN}' '{"id":null}' '' '{"id":123456789012345678901234567890}' '[1]' 'null'
  printf '{"id":"\xff"}\n'
  printf '{"id":3,"text":"'
  head -c 10000000 /dev/zero | tr '\0' x
  printf '"}\n{"id":"9999-12-31T23:59:59Z"}\n{"id":{"a":1},"id":4}\n'
} >poison
lines=$(wc -l <poison)
expect 0 relay --raw --key id --to topic:M --reject rejected -v <poison
assert_stderr "$lines in = 5 out + $((lines - 5)) rejected"
[ "$(jq -s length rejected)" = $((lines - 5)) ] || fail "not every rejected line is in the file"
jq_check -s 'any(.error | contains("bytes are more than --max-bytes")) and all(.error != "") and ([.[].line] == (map(.line) | sort))' rejected >/dev/null ||
  fail "a line was rejected without its reason"
expect 0 relay --raw --key id --to topic:M --reject topic:D -v <poison
[ "$(read_all D | jq_check -s 'map(select(.headers[0][0] == "error")) | length')" = $((lines - 5)) ] || fail "the topic of rejects lacks some"
expect 2 relay --raw --key id --to topic:M -v <poison
assert_stderr "1 in = 1 out + 0 rejected"
assert_stderr "line 2: value: column 1: not an object"
proved "poison messages go to a reject file or topic with their reason, and the counts add up"

head -c 3000000 /dev/zero | tr '\0' x >large
{ printf '{"record":"message","value_text":"' && cat large && printf '"}\n'; } >large.message
expect 0 relay --to topic:M --reject topic:D -v <large.message
assert_stderr "1 in = 0 out + 1 rejected"
proved "a message that is too large for any topic is truncated to fit the reject topic"
expect 2 relay --raw --max-bytes 5MiB --to topic:M <large
assert_stderr "too_large"
assert_stderr "message.max.bytes"
proved "a message that the brokers refuse is reported with the setting to change"

expect 0 relay --raw --from topic:K --until end --reject raw.rejected
[ "$(jq -s length raw.rejected)" = 1 ] || fail "the tombstone was not rejected"
jq_check -s '.[0].row.key == "gone"' raw.rejected >/dev/null || fail "the tombstone was not rejected as a whole message"
expect 0 relay --raw --key id --to topic:M --reject raw.rejected <<<'{"no":"id"}'
jq_check -s 'length == 2 and .[0].row.key == "gone"' raw.rejected >/dev/null || fail "a run has removed the rejected messages of the one before"
expect 2 relay --raw --from topic:K --until end
assert_stderr "a tombstone has no line"
proved "with --raw, a tombstone is rejected as a whole message"

# Two consumers, one of them in a group, start at the latest offset. Then the topic gets a second partition.
kafka_topic G 1
latest=(--brokers "$KAFKA" --raw --from topic:G --from-offset latest --timeout 200s)
kafka-relay "${latest[@]}" >alone 2>/dev/null &
pids=("$!")
kafka-relay "${latest[@]}" --group later >grouped 2>/dev/null &
pids+=("$!")
for file in alone grouped; do within 30 eval 'echo old | kc -P -t G -p 0; [ -s "$file" ]'; done
kafka_tool TopicCommand --alter --topic G --partitions 2
within 30 eval 'echo new | kc -P -t G -p 1'
for file in alone grouped; do within 60 grep -q new "$file"; done
kill "${pids[@]}"
proved "a partition that is added while a run reads is read from its first message on"

expect 2 relay --from topic:nope
assert_stderr "no_such_topic"
expect 3 relay --from topic:K --timeout 5s
assert_stderr "deadline"
kafka_kill "$WORK" 1
expect 3 relay --from topic:K --timeout 5s
assert_stderr "network: .*connection refused"
proved "a missing topic gives status 2; a timeout and a dead broker give status 3"
