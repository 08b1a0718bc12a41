#!/bin/bash
# stream-agg between topics of a real Kafka: killed at random moments, run as a group of three, and fenced. DuckDB
# computes the expected results.
# Weight: 1
# Needs: need_duckdb, need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_duckdb || skip "DuckDB is missing"
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
PIDS=()
trap 'status=$?; stop_all; kafka_down "$WORK/kafka"; end_test $status' EXIT
stop_all() { [ ${#PIDS[@]} = 0 ] || kill -KILL "${PIDS[@]}" 2>/dev/null || true; }
cd "$WORK"
ROWS=${ROWS:-200000} ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
"$DUCKDB" "$ROOT/tests/oracles/windows.py" make rows "$ROWS"
kafka_up "$WORK/kafka"
kafka_topic V 7
# A row's partition is its field `seven`, and any malformed rows come last. Produce with kafka-relay: kcat is not
# idempotent, so it reorders messages when the brokers are slow.
for n in 0 1 2 3 4 5 6; do
  grep -a "\"seven\": $n," rows | grep -a '}$' >"rows.$n"
  kafka-relay --brokers "$KAFKA" --raw --to topic:V --partitioner "$n" <"rows.$n"
  kcat -b "$KAFKA" -C -t V -p "$n" -e -q | cmp - "rows.$n" || fail "partition $n is in another order"
done
grep -av '}$' rows | kcat -b "$KAFKA" -P -t V -p 0 || true

OPTIONS=(--window tumbling:1m --time ts --watermark 5s --key country
  --agg "n=count,sum=sum:amount,min=min:amount,max=max:amount,first=first:ts,last=last:ts,sevens=distinct:seven")
# aggregate NAME [FLAG…]: aggregates V into the topic NAME. With EXEC=exec, stream-agg replaces the subshell, so that a
# kill reaches it directly.
aggregate() {
  local name=$1
  shift
  ${EXEC:-} stream-agg "${OPTIONS[@]}" --brokers "$KAFKA" --from topic:V --to "topic:$name" --late "topic:$name.late" \
    --reject "topic:$name.reject" --group "$name" --until end --at-eof flush --commit-every 50ms --commit-rows 5000 "$@" \
    --kafka-config session.timeout.ms=6000 --kafka-config heartbeat.interval.ms=500
}
create_topics() { for name in "$1" "$1.late" "$1.reject"; do kafka_topic "$name" 3; done; }
# Prints a topic's committed messages.
read_topic() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed; }
matches_duckdb() {
  local late=$1.late
  read_topic "$1" >"$1.out"
  read_topic "$late" >"$1.late"
  "$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows "$1.out" "$1.late" partitions >"$OUT" 2>&1 || return 1
  [ "$(read_topic "$1.reject" | sort | md5sum)" = "$(grep -av '}$' rows | sort | md5sum)" ] || { echo "other rows were rejected" >"$OUT" && return 1; }
}
assert_matches_duckdb() { matches_duckdb "$1" || fail "the results differ from DuckDB"; }

create_topics once
expect 0 aggregate once
assert_stderr "$ROWS in = "
assert_matches_duckdb once
proved "DuckDB has the same groups, sums and late rows: $(cat "$OUT")"

expect 0 aggregate once
[ ! -s "$ERR" ] || fail "it found rows again"
assert_matches_duckdb once
proved "a second run finds nothing to do, and changes nothing"

kcat -b "$KAFKA" -C -t V -e -q -f '{"record":"message","topic":"%t","partition":%p,"offset":%o,"value":%s}\n' >messages
status=0
stream-agg "${OPTIONS[@]}" --envelope --partitions 7 --late piped.late --reject piped.reject messages >piped.out 2>"$ERR" || status=$?
[ "$status" = 0 ] || fail "status $status"
for part in out late; do
  jq -cS 'if .record then .value else . end' "piped.$part" | sort >piped.sorted
  jq -cS . "once.$part" | sort | cmp - piped.sorted || fail "on standard input $part differs"
done
proved "the same messages on standard input give equal rows, late ones included"

kills=0 halfway=0 lap=0 total_late_rows=$(wc -l <once.late)
count_late_rows() { read_topic "killed$lap.late" | wc -l; }
has_more_late_rows() { [ "$(count_late_rows)" -gt "$late_rows" ]; }
# Each lap has its own group and topics.
next_lap() {
  lap=$((lap + 1)) late_rows=0
  create_topics "killed$lap"
}
finish_lap() {
  expect 0 aggregate "killed$lap" --txn-id killed
  assert_matches_duckdb "killed$lap"
}
next_lap
for round in $(seq "$ROUNDS"); do
  EXEC="exec" aggregate "killed$lap" --txn-id killed >"$OUT" 2>"$ERR" &
  pid=$!
  # Kill every third run at a random moment, and the others after they have made progress.
  if [ $((round % 3)) = 0 ]; then
    random_sleep 300
  else
    pause_when "$pid" has_more_late_rows || true
  fi
  if kill -KILL "$pid" 2>/dev/null; then kills=$((kills + 1)); fi
  wait "$pid" 2>/dev/null || true
  late_rows=$(count_late_rows)
  if [ "$late_rows" -gt 0 ] && [ "$late_rows" -lt "$total_late_rows" ]; then halfway=$((halfway + 1)); fi
  if [ "$late_rows" = "$total_late_rows" ]; then
    finish_lap
    next_lap
  fi
done
finish_lap
[ "$halfway" -gt 0 ] || fail "none of $kills kills came between the first late row and the last"
proved "killed $kills times in $lap laps, $halfway of them halfway: $(cat "$OUT")"

create_topics shared
for n in 1 2 3; do
  EXEC="exec" aggregate shared --txn-id "shared$n" >"$WORK/shared$n.out" 2>"$WORK/shared$n.err" &
  PIDS+=($!)
done
# Kill one member during the run, and add a new one.
within 60 eval '[ "$(read_topic shared.late | wc -l)" -gt 0 ]'
{ kill -KILL "${PIDS[0]}" && wait "${PIDS[0]}"; } 2>/dev/null || true
aggregate shared --txn-id shared4 >"$OUT" 2>"$ERR" || fail "the fourth fails"
for n in 2 3; do
  status=0
  wait "${PIDS[n - 1]}" || status=$?
  [ "$status" = 0 ] || fail "number $n ends with status $status: $(cat "$WORK/shared$n.err")"
done
assert_matches_duckdb shared
proved "shared by three, one of them killed, a fourth in its place: $(cat "$OUT")"

for topic in J seen; do kafka_topic "$topic" 1; done
# send_duplicate SECOND: produces a row with the same id again, and aggregates it.
send_duplicate() {
  printf '{"id":1,"ts":"2026-01-01T00:00:%sZ"}\n' "$1" | kcat -b "$KAFKA" -P -t J -p 0
  stream-agg --window tumbling:1h --time ts --watermark 1m --agg n=count --dedupe id:10m --brokers "$KAFKA" --from topic:J --to topic:seen \
    --group seen --until end -v
}
expect 0 send_duplicate 01
expect 0 send_duplicate 02
assert_stderr "1 in = 0 aggregated + 0 late + 1 duplicate"
echo '{"version":1,"partitions":[{"topic":"J","partition":0,"offset":-1}]}' >all.json
kafka_tool DeleteRecordsCommand --offset-json-file all.json >/dev/null
expect 0 send_duplicate 03
proved "the next run recognises a duplicate, and deleted rows do not block it"

kafka_topic spread 2
for partition in 0 1; do kcat -b "$KAFKA" -P -t spread -p $partition <<<'{"id":1,"ts":"2026-01-01T00:00:01Z"}'; done
expect 2 stream-agg --window tumbling:1h --time ts --watermark 1m --agg n=count --dedupe id:10m --brokers "$KAFKA" --from topic:spread \
  --to topic:seen --group spread --until end --at-eof flush
assert_stderr "duplicate of one in another partition"
[ -z "$(read_topic seen)" ] || fail "a result counts the duplicate"
proved "a duplicate in another partition ends the run before it is counted"

for topic in long short; do kafka_topic "$topic" 1; done
kafka_tool ConfigCommand --alter --entity-type topics --entity-name long --add-config max.message.bytes=5000000 >/dev/null
head -c 3000000 /dev/zero | tr '\0' x | kafka-relay --brokers "$KAFKA" --raw --max-bytes 4MiB --to topic:long
expect 0 stream-agg "${OPTIONS[@]}" --brokers "$KAFKA" --from topic:long --to topic:short --reject topic:short --group long --until end
assert_stderr "1 in = 0 aggregated + 0 late + 1 rejected"
[ "$(read_topic short)" = "$(head -c 1024 /dev/zero | tr '\0' x)" ] || fail "the topic of bad rows has not the beginning of the row"
proved "a row that is too long for the reject topic is truncated to fit"

# One of two partitions is empty, and each run ends before the --idle time has passed.
kafka_topic I 2
kafka_topic idle 1
idle() {
  stream-agg --window tumbling:1m --time ts --watermark 5s --agg n=count --brokers "$KAFKA" --from topic:I --to topic:idle --group idle \
    --idle 3s --until end
}
printf '{"ts":"2026-01-01T00:%s:00Z"}\n' 01 09 | kcat -b "$KAFKA" -P -t I -p 0
expect 0 idle
sleep 3
expect 0 idle
has_windows() { [ "$(read_topic "$1" | wc -l)" = "$2" ]; }
has_windows idle 1 || fail "an empty partition holds windows up: $(read_topic idle)"
printf '{"ts":"2026-01-01T00:01:30Z"}\n' | kcat -b "$KAFKA" -P -t I -p 1
expect 0 idle
assert_stderr "1 more rows came from a partition that windows had not waited"
proved "a partition that was silent between two runs is idle in the second, and its late rows are reported"

# minutes NAME [FLAG…]: counts by the minute, from the topic NAME.in.
minutes() {
  local name=$1
  shift
  ${EXEC:-} stream-agg --window tumbling:1m --time ts --watermark 5s --agg n=count --brokers "$KAFKA" --from "topic:$name.in" \
    --to "topic:$name" --group "$name" --txn-id "$name" "$@"
}
for topic in brief brief.in eager eager.in; do kafka_topic "$topic" 1; done
printf '{"ts":"2026-01-01T00:%s:00Z"}\n' 01 09 | kcat -b "$KAFKA" -P -t brief.in -p 0
EXEC="exec" minutes brief --idle 100ms --commit-every 3s >"$OUT" 2>"$ERR" &
PIDS=($!)
wait_for 60 has_windows brief 1 || fail "rows that came just before the silence have closed no window"
kill "${PIDS[0]}" && wait "${PIDS[0]}"
proved "a partition that gets rows and goes idle between two commits closes its windows"

for minute in 10 12 14 16; do
  printf '{"ts":"2026-01-01T00:%s:30Z"}\n' "$minute" $((minute + 1)) | kcat -b "$KAFKA" -P -t eager.in -p 0
  expect 0 minutes eager --until end --commit-rows 1
  has_windows eager $((minute - 9)) || fail "a run has ended before its windows were written: $(read_topic eager)"
done
proved "a run that commits at every row ends only when it has written the windows that its rows close"

create_topics twins
twin() {
  ${EXEC:-} stream-agg "${OPTIONS[@]}" --brokers "$KAFKA" --from topic:V --to topic:twins --late topic:twins.late --reject topic:twins.reject \
    --txn-id twin --commit-every 100ms "$@"
}
# Raise the transaction timeout. On a busy machine it could expire first, which gives status 3.
EXEC="exec" twin --group twin1 --kafka-config transaction.timeout.ms=120000 >"$WORK/twin.out" 2>"$WORK/twin.err" &
PIDS=($!)
within 60 eval '[ "$(read_topic twins.late | wc -l)" -gt 0 ]'
# A consumer with the same instance ID makes the group fence it, as can happen when a coordinator dies.
timeout 100 kcat -b "$KAFKA" -G twin1 -X group.instance.id=twin -X enable.auto.commit=false -X enable.auto.offset.store=false V >/dev/null 2>&1 &
within 60 grep -q 'joining again' "$WORK/twin.err"
expect 0 twin --group twin2 --until end
grep -m1 '"seven": 1,' rows | kcat -b "$KAFKA" -P -t V -p 1
status=0
wait "${PIDS[0]}" || status=$?
PIDS=()
[ "$status" = 1 ] || fail "status $status, not 1, of one that was fenced: $(cat "$WORK/twin.err")"
grep -q 'fenced' "$WORK/twin.err" || fail "it does not say that it was fenced: $(cat "$WORK/twin.err")"
proved "a run that only its group fences continues; one fenced by its transactional id exits with 1"

expect 2 aggregate once
assert_stderr 'came after its windows were closed'
expect 2 stream-agg "${OPTIONS[@]}" --brokers "$KAFKA" --from topic:none --to topic:once --group g
assert_stderr 'no topic none'
expect 2 stream-agg --window tumbling:2m --time ts --watermark 5s --agg n=count --brokers "$KAFKA" --from topic:V --to topic:once --group once --until end
assert_stderr 'another --group starts over'
kafka_kill "$WORK/kafka" 1
expect 3 stream-agg "${OPTIONS[@]}" --brokers "$KAFKA" --from topic:V --to topic:once --group g --timeout 2s
proved "a missing topic, changed window options and rows after the end give status 2; dead brokers give 3"
