#!/bin/bash
# Rows flow from a real PostgreSQL through a real Kafka into the lake, in two runs. DuckDB reads exactly the table's
# rows from the lake.
# Weight: 0.75
# Needs: need_postgres, need_kafka, need_duckdb
# Shares: kafka
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
uses oracles databases kafka
{ need_postgres && need_kafka && need_duckdb; } || skip "PostgreSQL, Kafka or DuckDB is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
kafka_shared "$WORK/kafka" || fail "Kafka does not start"
kafka_topic orders 3
sql() { postgres_do "$WORK/pg" -Atc "$1"; }
sql "CREATE TABLE orders(id bigserial PRIMARY KEY, amount numeric(12,2), note text)"

transfer() {
  expect 0 db-extract --url "postgres://postgres@127.0.0.1:$(cat pg/port)/postgres" --table orders --mode incremental --cursor id \
    --state orders.state --into "kafka-relay --raw --key id --to topic:orders --eos --txn-id postgres-kafka-lake --brokers '$KAFKA'"
  expect 0 lake-sink --brokers "$KAFKA" --in topic:orders --until end --lake file:lake
}
compare() {
  sql "SELECT id, amount, note FROM orders ORDER BY id" >want
  "$DUCKDB" -c "import duckdb
for row in duckdb.sql(\"SELECT id, amount::decimal(12,2), note FROM 'lake/**/*.parquet' ORDER BY id\").fetchall(): print(*row, sep='|')" >got
  diff want got >"$OUT" || fail "the lake differs from the table"
  [ "$(wc -l <got)" = "$1" ] || fail "the lake has $(wc -l <got) rows, not $1"
}

for total in 2000 4000; do
  sql "INSERT INTO orders(amount, note) SELECT g % 997 + 0.25, 'größe \"' || g || '\"' FROM generate_series(1, 2000) g"
  transfer
  compare $total
done
proved "4,000 rows of two runs are in the lake once each, value by value"

transfer
compare 4000
expect 0 lake-sink --check --lake file:lake
proved "a run without new rows adds nothing"
