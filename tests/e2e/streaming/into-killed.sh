#!/bin/bash
# A source that hands its rows over is killed, and so is any program it runs, while the table grows: lake, warehouse, Redis and a topic have each row once.
# Weight: 0.75
# Needs: need_databases, need_redis, need_duckdb, need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles databases kafka stores
{ need_databases && need_redis && need_duckdb && need_kafka; } || skip "a partner is missing"
requires jq setsid pgrep
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
cd "$WORK"
trap 'ended=$?; kafka_down "$WORK/kafka"; redis_down "$WORK"; postgres_down "$WORK/pg"; end_test $ended' EXIT
postgres_up "$WORK/pg"
redis_up "$WORK"
kafka_shared "$WORK/kafka" || fail "Kafka does not come up"
kafka_topic orders 3
PG=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
ask() { postgres_do "$WORK/pg" -Atc "$1"; }

# Half of the sales are like others: equal rows are as many rows. Times go on with the numbers, so that no row is late.
ask "CREATE TABLE orders(id bigserial PRIMARY KEY, amount numeric(12,2), country text, ts timestamptz, note text, changed timestamptz NOT NULL);
  CREATE TABLE sales(amount numeric(12,2), country text)"
# come COUNT: one transaction after the other, so that none is seen late; rows that were given meanwhile change.
come() {
  ask "INSERT INTO orders(amount, country, ts, note, changed) SELECT g % 7 + 0.5, (ARRAY['DE','FR','IT'])[1 + g % 3],
    timestamptz '2026-01-01' + ((SELECT max(id) FROM orders) + g) * interval '1 s', 'new', clock_timestamp() FROM generate_series(1, $1) g;
    UPDATE orders SET note = 'changed' WHERE id % 5 = 0" >/dev/null
}
ask "INSERT INTO orders(amount, country, ts, note, changed) VALUES (1, 'DE', '2026-01-01', 'first', clock_timestamp())"

# flow NAME WORDS…: takes the place of its shell.
flow() {
  local name=$1
  shift
  exec db-extract --url "$PG" --table orders --mode incremental --cursor changed,id --state "$name.state" \
    --batch 100 --roll-bytes 24KiB --roll-age 100ms "$@"
}
declare -A KILLED
# struck NAME MS WORDS…: lets it run, and kills one of its programs, whichever it is, within so many milliseconds.
struck() {
  local name=$1 most=$2 pid victim kind status=0 all
  shift 2
  (export -f flow && exec setsid bash -c 'flow "$@"' flow "$name" "$@") >>"$name.out" 2>>"$name.err" &
  pid=$!
  random_sleep "$most"
  mapfile -t all < <(pgrep -s "$pid")
  if [ "${#all[@]}" -gt 0 ]; then
    victim=${all[RANDOM % ${#all[@]}]}
    kind=$(cat "/proc/$victim/comm" 2>/dev/null || true)
    if [ -n "$kind" ] && kill -KILL "$victim" 2>/dev/null; then KILLED[$kind]=$((${KILLED[$kind]:-0} + 1)); fi
  fi
  wait "$pid" 2>/dev/null || status=$?
  case $status in 0 | 3 | 137) ;; *) fail "$name: status $status: $(tail -3 "$name.err")" ;; esac
}
# killed NAME MS WORDS…: rounds of that while rows come; then all there is, without a kill.
killed() {
  local name=$1 round kinds busy
  export PG
  KILLED=()
  for ((round = 0; round < ROUNDS; round++)); do
    come 300
    come 200 &
    busy=$!
    struck "$@"
    wait "$busy" || fail "rows do not come"
  done
  shift 2
  # What a killed source has left finishes by itself, and holds the state until then.
  through() { (flow "$name" "$@") >>"$name.out" 2>"$ERR"; }
  within 60 through "$@"
  kinds=$(for kind in "${!KILLED[@]}"; do echo "$kind ${KILLED[$kind]}"; done | sort | paste -sd ,)
  [ "$(find . -maxdepth 1 -name "$name.state.*.batch" | wc -l)" = 0 ] || fail "$name: batches are left"
  WHO="killed were $kinds"
}
# held FOLDER SELECT: of the files of a lake's topic.
held() { "$DUCKDB" -c "import duckdb, sys
for row in duckdb.sql(sys.argv[2].replace('@', \"read_parquet('\" + sys.argv[1] + \"/**/*.parquet')\")).fetchall(): print(*row, sep='|')" "$@"; }
same() { diff "$1" "$2" >"$OUT" || fail "$3: $(grep -c '^<' "$OUT") are on one side, $(grep -c '^>' "$OUT") on the other: $(head -3 "$OUT")"; }
rows() { ask "SELECT count(*) FROM orders"; }

killed lake 900 --into "record-clean --rule 'trim: [country]' --rule 'drop: [note]' | lake-sink --url file:lake --topic orders"
held lake 'SELECT id FROM @ ORDER BY id' >got
ask 'SELECT id FROM orders ORDER BY id' >want
same got want lake
expect 0 lake-sink --check --url file:lake
proved "record-clean, lake: $(rows) rows, each once; $WHO"

killed table 900 --columns amount,country --into "jq -c . | warehouse-load apply --url '$PG' --table sales"
ask 'SELECT amount, country, count(*) FROM sales GROUP BY 1, 2 ORDER BY 1, 2' >got
ask 'SELECT amount, country, count(*) FROM orders GROUP BY 1, 2 ORDER BY 1, 2' >want
same got want warehouse
proved "jq, warehouse: $(rows) rows, and equal ones as often; $WHO"

killed split 1500 --into "jq -c 'del(.note)' | nosql-put --store redis --url redis://127.0.0.1:$(cat redis.port) --table orders --pk id --newer-by id" \
  --into "kafka-relay --raw --key id --to topic:orders --eos --txn-id split --brokers '$KAFKA'"
ask 'SELECT id FROM orders ORDER BY id' >want
redis_do "$WORK" --scan --pattern 'orders:*' | cut -d: -f2 | sort -n >got
same got want Redis
kafka-relay --raw --from topic:orders --until end --brokers "$KAFKA" | jq .id | sort -n >got
same got want "the topic"
proved "a split, Redis and a topic: $(rows) rows, each once in both; $WHO"

killed windows 900 --into "record-clean --rule 'drop: [note]' | stream-agg --checkpoint windows.cp --window tumbling:1m --time ts --key country \
  --agg n=count,sum:amount --watermark 0s | lake-sink --url file:minutes --topic minutes"
held minutes "SELECT strftime(window_start AT TIME ZONE 'UTC', '%Y-%m-%d %H:%M'), country, n, sum_amount::decimal(18,2) FROM @ ORDER BY 1, 2" >got
last=$(ask "SELECT to_char(date_trunc('minute', max(ts)) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') FROM orders")
ask "SELECT to_char(date_trunc('minute', ts) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') AS minute, country, count(*), sum(amount)::numeric(18,2)
  FROM orders GROUP BY 1, 2 HAVING to_char(date_trunc('minute', min(ts)) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') < '$last' ORDER BY 1, 2" >want
[ "$(wc -l <want)" -gt 20 ] || fail "only $(wc -l <want) windows are over"
same got want "the windows"
proved "record-clean, windows that stay open over batches, lake: $(wc -l <want) windows are PostgreSQL's; $WHO"

# Whoever looks at the first rows takes none of them.
expect 3 db-extract --url "$PG" --table orders --state look.state --into 'head -n 2'
[ "$(wc -l <"$OUT")" = 2 ] || fail "head shows $(wc -l <"$OUT") rows"
assert_stderr "left .* bytes unread"
db-extract --url "$PG" --table orders --state piped.state | head -n 1 >"$OUT"
[ ! -e piped.state ] || [ "$(jq .rows piped.state)" = 0 ] || fail "after | head the state has $(jq .rows piped.state) rows"
expect 0 db-extract --url "$PG" --table orders --state look.state --into cat
[ "$(wc -l <"$OUT")" = "$(rows)" ] || fail "after a look $(wc -l <"$OUT") of $(rows) rows come"
proved "a look with head takes no row from the next run"
