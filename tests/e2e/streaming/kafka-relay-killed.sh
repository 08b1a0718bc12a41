#!/bin/bash
# kafka-relay is killed at random moments on a real Kafka. With --eos, a read_committed consumer gets each message once;
# without it, none is missing.
# Weight: 0.75
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
MESSAGES=200000
trap 'status=$?; kafka_down "$WORK"; end_test $status' EXIT
kafka_up "$WORK" || fail "Kafka does not come up"
cd "$WORK"
for topic in V X Y; do kafka_topic "$topic" 4; done

relay() { timeout 100 kafka-relay --brokers "$KAFKA" "$@"; }
# Prints a topic's committed messages, sorted.
read_all() { relay --raw --until end --from "topic:$1" | LC_ALL=C sort; }
seen_by_kcat() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed | LC_ALL=C sort; }
count() { seen_by_kcat "$1" | wc -l; }

seq "$MESSAGES" | awk '{printf "{\"id\":%d,\"text\":\"some words that make it longer\"}\n", $1}' | LC_ALL=C sort >rows
expect 0 relay --raw --key id --to topic:V <rows
read_all V | cmp - rows || fail "topic V does not hold the rows"

# start_relay OPTION…: starts a relay in the background, and sets PID. Backgrounding `relay` instead would make the kill
# hit its subshell.
start_relay() {
  kafka-relay --brokers "$KAFKA" "$@" >>killed.out 2>"$ERR" &
  PID=$!
}
kill_relay() { { kill -KILL "$PID" && wait "$PID"; } 2>/dev/null || true; }

# Each lap copies V to a new topic with a new group, and spans several kills.
lap=0 copied=0
next_lap() {
  lap=$((lap + 1)) copied=0
  kafka_topic "W$lap" 4
  EOS_OPTIONS=(--from topic:V --to "topic:W$lap" --group "copy$lap" --eos --txn-id copy-1 --until end --commit-every 100ms)
}
finish_lap() {
  expect 0 relay "${EOS_OPTIONS[@]}" -v
  read_all "W$lap" | cmp - rows || fail "W$lap differs from V"
  seen_by_kcat "W$lap" | cmp - rows || fail "kcat finds something else in W$lap"
}
next_lap
for round in $(seq "$ROUNDS"); do
  start_relay "${EOS_OPTIONS[@]}" --rate 30000/s
  # Kill every third run at once, and the others after they have made progress.
  [ $((round % 3)) = 0 ] || within 30 eval '[ "$(count "W$lap")" -gt "$copied" ]'
  random_sleep 400
  kill_relay
  copied=$(count "W$lap")
  if [ "$copied" -gt $((MESSAGES * 2 / 3)) ]; then
    finish_lap
    next_lap
  fi
done
finish_lap
proved "killed $ROUNDS times, in $lap laps: every message is in W once"
expect 0 relay "${EOS_OPTIONS[@]}" -v
assert_stderr "0 in = 0 out"
proved "a run after the last one moves nothing"

for _ in 1 2 3; do
  start_relay --raw --from topic:V --group print --until end --rate 100000/s --commit-every 50ms
  random_sleep 900
  kill_relay
  # End any line that the kill cut off.
  echo >>killed.out
done
relay --raw --from topic:V --group print --until end >>killed.out
# A line that was cut off was not committed, so it is delivered again in full.
LC_ALL=C sort -u killed.out | LC_ALL=C comm -13 - rows | cmp - /dev/null || fail "messages are missing on standard output"
: >killed.out
proved "offsets are committed after standard output: nothing is missing from it"

# One of two group members dies. The survivor must not stop at the end of its own partitions.
start_relay --raw --from topic:V --group share --rate 1000/s
within 60 test -s killed.out
kafka-relay --brokers "$KAFKA" --raw --from topic:V --group share --until end >shared.out 2>"$ERR" &
other=$!
within 60 test -s shared.out
random_sleep 900
kill_relay
echo >>killed.out
wait "$other" || fail "the surviving relay exited with $?"
cat killed.out >>shared.out
LC_ALL=C sort -u shared.out | LC_ALL=C comm -13 - rows | cmp - /dev/null || fail "messages of the dead one are missing"
proved "--until end covers the whole group, including the partitions of a dead member"

for _ in 1 2 3; do
  start_relay --raw --key id --to topic:X --eos --txn-id whole --rate 100000/s <rows
  random_sleep 900
  kill_relay
  [ "$(count X)" = 0 ] || fail "a part of a killed input can be seen"
done
expect 0 relay --raw --key id --to topic:X --eos --txn-id whole <rows
read_all X | cmp - rows || fail "X differs from the rows"
proved "an input is one transaction: a killed run leaves nothing, and a complete run writes everything"

mkfifo pipe
kafka-relay --brokers "$KAFKA" --raw --to topic:Y <pipe >"$OUT" 2>"$ERR" &
pid=$!
exec 7>pipe
head -n 1000 rows >&7
within 10 eval '[ "$(count Y)" = 1000 ]'
kill "$pid"
status=0
wait "$pid" || status=$?
exec 7>&-
[ "$status" = 3 ] || fail "status $status, not 3, for an input that was cut"
assert_stderr partial
proved "without transactions, an interrupted run reports a partial write"

# Kill the broker while messages are in flight, then send SIGTERM.
kafka-relay --brokers "$KAFKA" --timeout 1h --raw --to topic:Y <pipe >"$OUT" 2>"$ERR" &
pid=$!
exec 7>pipe
head -n 1000 rows >&7
within 10 eval '[ "$(count Y)" -ge 2000 ]'
kafka_kill "$WORK" 1
head -n 1000 rows >&7
sleep 1
kill "$pid"
within 60 eval '! kill -0 "$pid" 2>/dev/null'
status=0
wait "$pid" || status=$?
exec 7>&-
[ "$status" = 3 ] || fail "status $status, not 3, without a broker"
proved "after SIGTERM with no broker available, the relay does not wait for its --timeout"

# At a low message rate, one delivery timeout must end the run, however few messages follow it.
kafka_start "$WORK" 1
within 60 eval '[ "$(count Y)" -ge 2000 ]'
# The first producer waits until the broker can assign producer IDs.
head -n 1 rows | relay --raw --to topic:Y
count_before=$(count Y)
exec 7<>pipe
kafka-relay --brokers "$KAFKA" --raw --to topic:Y --kafka-config message.timeout.ms=8000 <pipe >"$OUT" 2>"$ERR" &
pid=$!
head -n 1 rows >&7
within 30 eval '[ "$(count Y)" -gt "$count_before" ]'
kafka_kill "$WORK" 1
within 30 eval 'head -n 1 rows >&7; sleep 1; ! kill -0 "$pid"'
status=0
wait "$pid" || status=$?
exec 7>&-
[ "$status" = 3 ] || fail "status $status, not 3, for a message that is lost"
assert_stderr partial
proved "a lost message ends the run even at a low message rate"
