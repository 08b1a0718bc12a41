#!/bin/bash
# db-extract --into and the programs that it runs are killed at random while the table grows. The lake, the warehouse,
# Redis and a Kafka topic still have each row once.
# Weight: 0.75
# Needs: need_databases, need_redis, need_duckdb, need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg databases kafka stores
{ need_databases && need_redis && need_duckdb && need_kafka; } || skip "a required server or oracle is missing"
requires jq setsid pgrep
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
cd "$WORK"
trap 'status=$?; kafka_down "$WORK/kafka"; redis_down "$WORK"; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
redis_up "$WORK"
kafka_shared "$WORK/kafka" || fail "Kafka does not come up"
kafka_topic orders 3
PG=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
sql() { postgres_do "$WORK/pg" -Atc "$1"; }

# Many sales are identical, and each must still count as a row. Timestamps grow with the IDs, so that no row is late.
sql "CREATE TABLE orders(id bigserial PRIMARY KEY, amount numeric(12,2), country text, ts timestamptz, note text, changed timestamptz NOT NULL);
  CREATE TABLE sales(amount numeric(12,2), country text)"
# insert_rows COUNT: adds rows, and updates some that were already delivered. Calls never overlap, so no transaction
# becomes visible late.
insert_rows() {
  sql "INSERT INTO orders(amount, country, ts, note, changed) SELECT g % 7 + 0.5, (ARRAY['DE','FR','IT'])[1 + g % 3],
    timestamptz '2026-01-01' + ((SELECT max(id) FROM orders) + g) * interval '1 s', 'new', clock_timestamp() FROM generate_series(1, $1) g;
    UPDATE orders SET note = 'changed' WHERE id % 5 = 0" >/dev/null
}
sql "INSERT INTO orders(amount, country, ts, note, changed) VALUES (1, 'DE', '2026-01-01', 'first', clock_timestamp())"

# flow NAME OPTION…: replaces the current shell with db-extract.
flow() {
  local name=$1
  shift
  exec db-extract --url "$PG" --table orders --mode incremental --cursor changed,id --state "$name.state" \
    --batch 100 --roll-bytes 24KiB --roll-age 100ms "$@"
}
declare -A KILLED
# kill_one_process NAME MS OPTION…: starts the flow, and kills a random one of its processes within MS milliseconds.
kill_one_process() {
  local name=$1 max_delay_ms=$2 pid victim kind status=0 pids
  shift 2
  (export -f flow && exec setsid bash -c 'flow "$@"' flow "$name" "$@") >>"$name.out" 2>>"$name.err" &
  pid=$!
  random_sleep "$max_delay_ms"
  mapfile -t pids < <(pgrep -s "$pid")
  if [ "${#pids[@]}" -gt 0 ]; then
    victim=${pids[RANDOM % ${#pids[@]}]}
    kind=$(cat "/proc/$victim/comm" 2>/dev/null || true)
    if [ -n "$kind" ] && kill -KILL "$victim" 2>/dev/null; then KILLED[$kind]=$((${KILLED[$kind]:-0} + 1)); fi
  fi
  wait "$pid" 2>/dev/null || status=$?
  case $status in 0 | 3 | 137) ;; *) fail "$name: status $status: $(tail -3 "$name.err")" ;; esac
}
# run_with_kills NAME MS OPTION…: runs kill_one_process for ROUNDS while rows are inserted, then drains the table
# without a kill.
run_with_kills() {
  local name=$1 round kinds writer_pid
  export PG
  KILLED=()
  for ((round = 0; round < ROUNDS; round++)); do
    insert_rows 300
    insert_rows 200 &
    writer_pid=$!
    kill_one_process "$@"
    wait "$writer_pid" || fail "inserting rows failed"
  done
  shift 2
  # The children of a killed source finish on their own, and hold the state lock until then.
  drain() { (flow "$name" "$@") >>"$name.out" 2>"$ERR"; }
  within 60 drain "$@"
  kinds=$(for kind in "${!KILLED[@]}"; do echo "$kind ${KILLED[$kind]}"; done | sort | paste -sd ,)
  [ "$(find . -maxdepth 1 -name "$name.state.*.batch" | wc -l)" = 0 ] || fail "$name: batches are left"
  KILL_SUMMARY="kills: $kinds"
}
# query_lake DIR SQL: runs the query in DuckDB. `@` stands for the lake's Parquet files.
query_lake() { "$DUCKDB" -c "import duckdb, sys
for row in duckdb.sql(sys.argv[2].replace('@', \"read_parquet('\" + sys.argv[1] + \"/**/*.parquet')\")).fetchall(): print(*row, sep='|')" "$@"; }
assert_same() { diff "$1" "$2" >"$OUT" || fail "$3: $(grep -c '^<' "$OUT") are on one side, $(grep -c '^>' "$OUT") on the other: $(head -3 "$OUT")"; }
row_count() { sql "SELECT count(*) FROM orders"; }

run_with_kills lake 900 --into "record-clean --rule 'trim: [country]' --rule 'drop: [note]' | lake-sink --lake file:lake --topic orders"
remove_dead_files file:lake
query_lake lake 'SELECT id FROM @ ORDER BY id' >got
sql 'SELECT id FROM orders ORDER BY id' >want
assert_same got want lake
expect 0 lake-sink --check --lake file:lake
proved "record-clean, lake: $(row_count) rows, each once; $KILL_SUMMARY"

run_with_kills table 900 --columns amount,country --into "jq -c . | warehouse-load apply --url '$PG' --table sales"
sql 'SELECT amount, country, count(*) FROM sales GROUP BY 1, 2 ORDER BY 1, 2' >got
sql 'SELECT amount, country, count(*) FROM orders GROUP BY 1, 2 ORDER BY 1, 2' >want
assert_same got want warehouse
proved "jq, warehouse: $(row_count) rows, including identical ones; $KILL_SUMMARY"

run_with_kills split 1500 --into "jq -c 'del(.note)' | nosql-put --store redis --url redis://127.0.0.1:$(cat redis.port) --table orders --pk id --version-field id" \
  --into "kafka-relay --raw --key id --to topic:orders --eos --txn-id split --brokers '$KAFKA'"
sql 'SELECT id FROM orders ORDER BY id' >want
redis_do "$WORK" --scan --pattern 'orders:*' | cut -d: -f2 | sort -n >got
assert_same got want Redis
kafka-relay --raw --from topic:orders --until end --brokers "$KAFKA" | jq .id | sort -n >got
assert_same got want "the topic"
proved "a split, Redis and a topic: $(row_count) rows, each once in both; $KILL_SUMMARY"

run_with_kills windows 900 --into "record-clean --rule 'drop: [note]' | stream-agg --checkpoint windows.cp --window tumbling:1m --time ts --key country \
  --agg n=count,sum:amount --watermark 0s | lake-sink --lake file:minutes --topic minutes"
remove_dead_files file:minutes
query_lake minutes "SELECT strftime(window_start AT TIME ZONE 'UTC', '%Y-%m-%d %H:%M'), country, n, sum_amount::decimal(18,2) FROM @ ORDER BY 1, 2" >got
last=$(sql "SELECT to_char(date_trunc('minute', max(ts)) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') FROM orders")
sql "SELECT to_char(date_trunc('minute', ts) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') AS minute, country, count(*), sum(amount)::numeric(18,2)
  FROM orders GROUP BY 1, 2 HAVING to_char(date_trunc('minute', min(ts)) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') < '$last' ORDER BY 1, 2" >want
[ "$(wc -l <want)" -gt 20 ] || fail "only $(wc -l <want) windows are over"
assert_same got want "the windows"
proved "record-clean, windows that stay open over batches, lake: $(wc -l <want) windows match PostgreSQL; $KILL_SUMMARY"

# Peeking at the first rows must not advance the state.
expect 3 db-extract --url "$PG" --table orders --state look.state --into 'head -n 2'
[ "$(wc -l <"$OUT")" = 2 ] || fail "head shows $(wc -l <"$OUT") rows"
assert_stderr "left .* bytes unread"
expect 2 bash -o pipefail -c 'db-extract "$@" | head -n 1' - --url "$PG" --table orders --state piped.state
[ ! -e piped.state ] || fail "a pipe has got a state"
expect 0 db-extract --url "$PG" --table orders --state look.state --into cat
[ "$(wc -l <"$OUT")" = "$(row_count)" ] || fail "after peeking, $(wc -l <"$OUT") of $(row_count) rows arrive"
proved "peeking with head takes no row from the next run"
