#!/bin/bash
# The group coordinator, one of three real Kafka brokers, is killed while two relays copy a topic, and again while
# stream-agg reads it. Each message is processed once.
# Weight: 1
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; end_relays; kafka_down "$WORK"; end_test $status' EXIT
pids=()
end_relays() {
  [ "$status" = 0 ] || tail -n 3 "$WORK"/*.log | cut -c1-300
  { [ ${#pids[@]} = 0 ] || { kill -KILL "${pids[@]}" && wait "${pids[@]}"; }; } 2>/dev/null || true
}
kafka_up "$WORK" 3 || fail "Kafka does not come up"
cd "$WORK"
for topic in V W; do kafka_topic "$topic" 6; done

relay() { kafka-relay --brokers "$KAFKA" "$@"; }
committed() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed 2>/dev/null; }
# kcat -e never reaches the end while messages keep arriving, so count with kafka-relay. Without a leader, it prints
# nothing.
count() { { relay --raw --from "topic:$1" --until end --timeout 20s 2>/dev/null || true; } | wc -l; }
# copier NAME: starts a relay in the group `copy`, with its standard error in NAME.log.
copier() {
  kafka-relay --brokers "$KAFKA" --from topic:V --to topic:W --group copy --eos --txn-id "copy-$1" --commit-every 200ms -v \
    --timeout 300s 2>"$1.log" &
  pids+=("$!")
}
members() { kafka_tool consumer.group.ConsumerGroupCommand --describe --members --group copy 2>/dev/null | grep -c '^copy .* [1-9][0-9]* *$'; }

# Produce messages until the producer is stopped.
mkfifo feed
awk 'BEGIN {for (n = 1; ; n++) printf "{\"id\":%d,\"ts\":%d}\n", n, n}' >feed 2>/dev/null &
pids+=("$!")
kafka-relay --brokers "$KAFKA" --raw --key id --to topic:V --rate 1500/s <feed 2>source.log &
source=$!
pids+=("$source")
copier one
first_pid=${pids[-1]}
within 30 eval '[ "$(count W)" -gt 1000 ]'
copier two
second_pid=${pids[-1]}
within 40 eval '[ "$(members)" = 2 ]'
proved "two relays share the partitions while messages come"

# Killing the coordinator leaves open transactions that librdkafka alone would not end.
copied=$(count W)
coordinator=$(kafka_coordinator)
kafka_kill "$WORK" "$coordinator"
within 90 eval '[ "$(count W)" -gt $((copied + 2000)) ]'
kafka_start "$WORK" "$coordinator"
wait_for 60 kafka_ready 3 || fail "the broker does not come back"
proved "with one of three brokers killed, copying goes on"

# Kill one relay in the middle of its work. The other takes over.
{ kill -KILL "$second_pid" && wait "$second_pid"; } 2>/dev/null || true
copied=$(count W)
# Its open transaction blocks readers until the brokers abort it, after 15 seconds.
within 120 eval '[ "$(count W)" -gt $((copied + 2000)) ]'
kill "$source"
status=0
wait "$source" || status=$?
[ "$status" = 3 ] || fail "the load ended with $status: $(cat source.log)"
committed V | LC_ALL=C sort >rows
[ "$(uniq -d rows | wc -l)" = 0 ] || fail "the producer wrote duplicates to V"
[ "$(jq .id rows | sort -n | tail -n 1)" = "$(wc -l <rows)" ] || fail "messages are missing in V"
within 90 eval '[ "$(count W)" -ge "$(wc -l <rows)" ]'
sleep 1
committed W | LC_ALL=C sort | cmp - rows || fail "W differs from V"
kill "$first_pid"
wait "$first_pid" || fail "a relay that was stopped exited with $?: $(cat one.log)"
pids=()
proved "a broker and a relay killed, and a rebalance: every one of $(wc -l <rows) messages once"

kafka_topic A 3
aggregate() {
  stream-agg --window tumbling:1m --time ts --time-unit ms --watermark 5s --agg n=count --brokers "$KAFKA" --from topic:V --to topic:A \
    --late topic:A --group agg --until end --at-eof flush --commit-rows 1000
}
aggregate 2>"$ERR" &
pids=("$!")
within 60 eval '[ "$(committed agg.parts | wc -c)" -gt 0 ]'
kafka_kill "$WORK" "$(kafka_coordinator)"
wait "${pids[0]}" || fail "stream-agg exited with $?"
pids=()
committed A >windows
[ "$(jq -s 'map(.n // 1) | add' windows)" = "$(wc -l <rows)" ] || fail "wrong window counts: $(cat windows)"
proved "stream-agg counts every message once while its coordinator dies"
