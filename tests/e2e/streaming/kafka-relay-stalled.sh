#!/bin/bash
# With --stall-timeout, kafka-relay keeps reading a real topic that is silent or slow, and ends with status 3 when the
# broker stops responding.
# Weight: 0.75
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
reader=
trap 'status=$?; [ -z "$reader" ] || kill -KILL "$reader" 2>/dev/null || true; kafka_down "$WORK/one"; end_test $status' EXIT
kafka_up "$WORK/one" || fail "Kafka does not start"
kafka_topic V 1 >/dev/null

kafka-relay --brokers "$KAFKA" --raw --from topic:V --stall-timeout 4s >lines 2>"$ERR" &
reader=$!
for line in first second; do
  # The silence is what is tested.
  sleep 5
  echo "$line" | kcat -b "$KAFKA" -P -t V
  within 60 grep -q "$line" lines
done
sleep 1
kill -0 "$reader" || fail "it has taken a silent topic for a stall"
proved "a message after a long silence is no stall"

kill -STOP "$(cat one/1.pid)"
status=0
wait_child 120 "$reader" || status=$?
reader=
[ "$status" = 3 ] || fail "status $status, not 3"
assert_stderr stalled
proved "a broker that freezes while the relay is at the end of the topic gives status 3"
