#!/bin/bash
# stream-agg between topics of a real broker: killed at random moments, shared by three, fenced; DuckDB judges.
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
# A row's partition is its field seven; what is broken comes in last, where any comes. Writers
# that are not idempotent, as kcat, change the order when brokers are slow.
for n in 0 1 2 3 4 5 6; do
  grep -a "\"seven\": $n," rows | grep -a '}$' >"rows.$n"
  kafka-relay --brokers "$KAFKA" --raw --to topic:V --partitioner "$n" <"rows.$n"
  kcat -b "$KAFKA" -C -t V -p "$n" -e -q | cmp - "rows.$n" || fail "partition $n is in another order"
done
grep -av '}$' rows | kcat -b "$KAFKA" -P -t V -p 0 || true

WORDS=(--window tumbling:1m --time ts --watermark 5s --key country
  --agg "n=count,sum=sum:amount,min=min:amount,max=max:amount,first=first:ts,last=last:ts,sevens=distinct:seven")
# aggregate NAME [FLAG…]: from V to the topic of that name. With EXEC=exec it takes the place of
# its shell: what is killed then is the command itself.
aggregate() {
  local name=$1
  shift
  ${EXEC:-} stream-agg "${WORDS[@]}" --brokers "$KAFKA" --from topic:V --to "topic:$name" --late "topic:$name.late" \
    --reject "topic:$name.reject" --group "$name" --until end --at-eof flush --commit-every 50ms --commit-rows 5000 "$@" \
    --kafka-config session.timeout.ms=6000 --kafka-config heartbeat.interval.ms=500
}
topics_of() { for name in "$1" "$1.late" "$1.reject"; do kafka_topic "$name" 3; done; }
# What a reader sees who sees what was committed.
read_topic() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed; }
judged() {
  local late=$1.late
  read_topic "$1" >"$1.out"
  read_topic "$late" >"$1.late"
  "$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows "$1.out" "$1.late" partitions >"$OUT" 2>&1 || return 1
  [ "$(read_topic "$1.reject" | sort | md5sum)" = "$(grep -av '}$' rows | sort | md5sum)" ] || { echo "other rows were rejected" >"$OUT" && return 1; }
}
judge() { judged "$1" || fail "not what DuckDB says"; }

topics_of once
expect 0 aggregate once
assert_stderr "$ROWS in = "
judge once
proved "DuckDB has the same groups, sums and late rows: $(cat "$OUT")"

expect 0 aggregate once
[ ! -s "$ERR" ] || fail "it found rows again"
judge once
proved "a second run finds nothing to do, and changes nothing"

kcat -b "$KAFKA" -C -t V -e -q -f '{"record":"message","topic":"%t","partition":%p,"offset":%o,"value":%s}\n' >messages
status=0
stream-agg "${WORDS[@]}" --envelope --partitions 7 --late piped.late --reject piped.reject messages >piped.out 2>"$ERR" || status=$?
[ "$status" = 0 ] || fail "status $status"
for part in out late; do
  jq -cS 'if .record then .value else . end' "piped.$part" | sort >piped.sorted
  jq -cS . "once.$part" | sort | cmp - piped.sorted || fail "on standard input $part is another"
done
proved "the same messages on standard input give equal rows, late ones included"

kills=0 halfway=0 lap=0 all=$(wc -l <once.late)
told() { read_topic "killed$lap.late" | wc -l; }
told_more() { [ "$(told)" -gt "$come" ]; }
# Each lap is a group of its own with topics of its own.
next_lap() {
  lap=$((lap + 1)) come=0
  topics_of "killed$lap"
}
lap_ends() {
  expect 0 aggregate "killed$lap" --txn-id killed
  judge "killed$lap"
}
next_lap
for round in $(seq "$ROUNDS"); do
  EXEC="exec" aggregate "killed$lap" --txn-id killed >"$OUT" 2>"$ERR" &
  pid=$!
  # Every third is killed at any moment, the others when some of their work is done.
  if [ $((round % 3)) = 0 ]; then
    random_sleep 300
  else
    pause_when "$pid" told_more || true
  fi
  if kill -KILL "$pid" 2>/dev/null; then kills=$((kills + 1)); fi
  wait "$pid" 2>/dev/null || true
  come=$(told)
  if [ "$come" -gt 0 ] && [ "$come" -lt "$all" ]; then halfway=$((halfway + 1)); fi
  if [ "$come" = "$all" ]; then
    lap_ends
    next_lap
  fi
done
lap_ends
[ "$halfway" -gt 0 ] || fail "none of $kills kills came between the first late row and the last"
proved "killed $kills times in $lap laps, $halfway of them halfway: $(cat "$OUT")"

topics_of shared
for n in 1 2 3; do
  EXEC="exec" aggregate shared --txn-id "shared$n" >"$WORK/shared$n.out" 2>"$WORK/shared$n.err" &
  PIDS+=($!)
done
# One of them dies on the way, another comes.
within 60 eval '[ "$(read_topic shared.late | wc -l)" -gt 0 ]'
{ kill -KILL "${PIDS[0]}" && wait "${PIDS[0]}"; } 2>/dev/null || true
aggregate shared --txn-id shared4 >"$OUT" 2>"$ERR" || fail "the fourth fails"
for n in 2 3; do
  status=0
  wait "${PIDS[n - 1]}" || status=$?
  [ "$status" = 0 ] || fail "number $n ends with status $status: $(cat "$WORK/shared$n.err")"
done
judge shared
proved "shared by three, one of them killed, a fourth in its place: $(cat "$OUT")"

for topic in J seen; do kafka_topic "$topic" 1; done
# seen SECOND: the same row once more, and a run that reads it.
seen() {
  printf '{"id":1,"ts":"2026-01-01T00:00:%sZ"}\n' "$1" | kcat -b "$KAFKA" -P -t J -p 0
  stream-agg --window tumbling:1h --time ts --watermark 1m --agg n=count --dedupe id:10m --brokers "$KAFKA" --from topic:J --to topic:seen \
    --group seen --until end -v
}
expect 0 seen 01
expect 0 seen 02
assert_stderr "1 in = 0 aggregated + 0 late + 1 duplicate"
echo '{"version":1,"partitions":[{"topic":"J","partition":0,"offset":-1}]}' >all.json
kafka_tool DeleteRecordsCommand --offset-json-file all.json >/dev/null
expect 0 seen 03
proved "a duplicate is known to the next run; rows that were deleted hold nobody up"

for topic in long short; do kafka_topic "$topic" 1; done
kafka_tool ConfigCommand --alter --entity-type topics --entity-name long --add-config max.message.bytes=5000000 >/dev/null
head -c 3000000 /dev/zero | tr '\0' x | kafka-relay --brokers "$KAFKA" --raw --max-bytes 4MiB --to topic:long
expect 0 stream-agg "${WORDS[@]}" --brokers "$KAFKA" --from topic:long --to topic:short --reject topic:short --group long --until end
assert_stderr "1 in = 0 aggregated + 0 late + 1 rejected"
[ "$(read_topic short)" = "$(head -c 1024 /dev/zero | tr '\0' x)" ] || fail "the topic of bad rows has not the beginning of the row"
proved "a row longer than any other topic takes ends aside, its beginning at least"

# One of two partitions has no row, and runs come to their end sooner than it is idle.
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
proved "a partition that was silent between two runs is idle in the second; what comes from it too late is told"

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
proved "a partition that speaks and falls silent between two commits closes its windows"

for minute in 10 12 14 16; do
  printf '{"ts":"2026-01-01T00:%s:30Z"}\n' "$minute" $((minute + 1)) | kcat -b "$KAFKA" -P -t eager.in -p 0
  expect 0 minutes eager --until end --commit-rows 1
  has_windows eager $((minute - 9)) || fail "a run has ended before its windows were written: $(read_topic eager)"
done
proved "a run that commits at every row ends only when it has written the windows that its rows close"

topics_of twins
twin() {
  ${EXEC:-} stream-agg "${WORDS[@]}" --brokers "$KAFKA" --from topic:V --to topic:twins --late topic:twins.late --reject topic:twins.reject \
    --txn-id twin --commit-every 100ms "$@"
}
# On a busy machine its transaction must not run out first: that is status 3.
EXEC="exec" twin --group twin1 --kafka-config transaction.timeout.ms=120000 >"$WORK/twin.out" 2>"$WORK/twin.err" &
PIDS=($!)
within 60 eval '[ "$(read_topic twins.late | wc -l)" -gt 0 ]'
# The group fences it for a reader of its name, as it may when a coordinator dies.
timeout 100 kcat -b "$KAFKA" -G twin1 -X group.instance.id=twin -X enable.auto.commit=false -X enable.auto.offset.store=false V >/dev/null 2>&1 &
within 60 grep -q 'joining again' "$WORK/twin.err"
expect 0 twin --group twin2 --until end
grep -m1 '"seven": 1,' rows | kcat -b "$KAFKA" -P -t V -p 1
status=0
wait "${PIDS[0]}" || status=$?
PIDS=()
[ "$status" = 1 ] || fail "status $status, not 1, of one that was fenced: $(cat "$WORK/twin.err")"
grep -q 'fenced' "$WORK/twin.err" || fail "it does not say that it was fenced: $(cat "$WORK/twin.err")"
proved "one that only its group fences goes on; one with the same transactional id is fenced: status 1"

expect 2 aggregate once
assert_stderr 'came after its windows were closed'
expect 2 stream-agg "${WORDS[@]}" --brokers "$KAFKA" --from topic:none --to topic:once --group g
assert_stderr 'no topic none'
expect 2 stream-agg --window tumbling:2m --time ts --watermark 5s --agg n=count --brokers "$KAFKA" --from topic:V --to topic:once --group once --until end
assert_stderr 'another --group starts over'
kafka_kill "$WORK/kafka" 1
expect 3 stream-agg "${WORDS[@]}" --brokers "$KAFKA" --from topic:V --to topic:once --group g --timeout 2s
proved "no such topic, another question and rows after the end are status 2, brokers that are gone status 3"
