#!/bin/bash
# lake-sink reads topics of a real Kafka and is killed at random moments. The lake has each message once, without a
# consumer group.
# Weight: 0.75
# Needs: need_duckdb, need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg kafka
need_duckdb || skip "DuckDB is missing"
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
trap 'status=$?; kafka_down "$WORK"; end_test $status' EXIT
kafka_shared "$WORK" || fail "Kafka does not come up"
cd "$WORK"
"$DUCKDB" "$ROOT/tests/oracles/lake.py" make rows 16000
good=$(wc -l <rows.good)
verify_lake() { "$DUCKDB" "$ROOT/tests/oracles/lake.py" judge rows "$1" "$2"; }
kafka_topic R 4
kcat -b "$KAFKA" -P -t R -l rows -X batch.num.messages=500

# sink NAME OPTION…
sink() {
  local name=$1
  shift
  ${EXEC:-} lake-sink --in topic:R --brokers "$KAFKA" --lake "file:$name" --partition 'topic,dt=day(ts)' --row-schema rows.schema \
    --roll-bytes 16KiB --reject "$name.reject" "$@"
}

started=$(date +%s%3N)
expect 0 sink once --until end -v
assert_stderr "16000 in = $good written + 0 held already + $((16000 - good)) rejected"
run_ms=$(($(date +%s%3N) - started))
expect 0 verify_lake once once.reject
expect 0 sink once --until end -v
assert_stderr "0 in = 0 written"
proved "four partitions, one run: each message is there once; the next run has nothing to do"

halfway=0 moments=(any committed)
has_committed() { [ "$(grep -c lake-file "$OUT")" -ge "$min_files" ]; }
# See check_kills in lake-sink-killed.sh for the order of the kills and the number of rounds.
for ((round = 1; round <= ROUNDS || halfway < ROUNDS / 2; round++)); do
  [ $round -le $((ROUNDS * 5)) ] || fail "only $halfway kills in $round rounds came between two commits"
  moments=("${moments[1]}" "${moments[0]}")
  for moment in "${moments[@]}"; do
    min_files=$((RANDOM % 8 + 1))
    : >"$OUT"
    EXEC="exec" sink killed --until end >"$OUT" 2>"$ERR" &
    pid=$!
    if [ "$moment" = any ]; then random_sleep "$run_ms"; elif pause_when "$pid" has_committed; then halfway=$((halfway + 1)); fi
    kill -KILL "$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
  done
  expect 0 sink killed --until end
  expect 0 lake-sink -v --check --lake file:killed
  [ ! -s "$OUT" ] || fail "round $round: $(cat "$OUT")"
  assert_stderr "$good rows"
  if [ $((round % 4)) = 1 ]; then
    remove_dead_files file:killed
    expect 0 verify_lake killed killed.reject
  fi
  rm -rf killed killed.reject
done
proved "killed $((2 * round - 2)) times, $halfway of them halfway: each message is there once"

# Piping the messages from kafka-relay gives the same rows and offsets.
kafka-relay --from topic:R --until end --brokers "$KAFKA" >messages 2>"$ERR"
expect 0 lake-sink --messages --in messages --lake file:piped --partition 'topic,dt=day(ts)' --row-schema rows.schema \
  --roll-bytes 16KiB --reject piped.reject
expect 0 verify_lake piped piped.reject
expect 0 sink piped --until end -v
assert_stderr "0 in = 0 written"
proved "piping through kafka-relay gives the same lake, and a direct read resumes from its offsets"

EXEC="exec" sink live --roll-age 200ms >live.out 2>"$ERR" &
pid=$!
within 30 test -s live.out
kcat -b "$KAFKA" -P -t R -l rows
within 30 eval '[ "$(lake-sink -v --check --lake file:live 2>&1 | sed -n "s/.* files, \([0-9]*\) rows.*/\1/p")" = $((2 * good)) ]'
kill "$pid"
status=0
wait "$pid" || status=$?
[ "$status" = 0 ] || fail "status $status, not 0, after a signal to a run without end"
expect 0 lake-sink --check --lake file:live
proved "without --until, lake-sink keeps consuming until a signal"
expect 3 lake-sink --in topic:R --until end --brokers 127.0.0.1:1 --lake file:nobody --timeout 2s
expect 2 lake-sink --in topic:Z --until end --brokers "$KAFKA" --lake file:nobody
assert_stderr no_such_topic
proved "an unreachable broker gives status 3, and a missing topic gives 2"
