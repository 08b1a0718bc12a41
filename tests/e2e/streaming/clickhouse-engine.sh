#!/bin/bash
# The engine of a current ClickHouse gives its final rows, whole, with today's types, whatever the user's profile says.
# Weight: 0.5
# Needs: need_chdb
. "$(dirname "$0")/../lib.sh"
uses oracles databases clickhouse
need_chdb || skip "chdb-core is missing"
cd "$WORK"
port=$(free_port)
TZ=Asia/Tokyo job "$CHDB" -B "$ROOT/tests/standins/clickhouse_http.py" "$port" 2>server.log
trap 'status=$?; end_job "$JOB"; end_test $status' EXIT
within 120 is_listening "$port"
ch() { for sql; do curl -sS --fail-with-body --data-binary "$sql" "http://127.0.0.1:$port/"; done; }
extract() { expect 0 db-extract --url "clickhouse://reader@127.0.0.1:$port/default?sslmode=disable" --table "$1"; }

ch 'CREATE TABLE orders (id UInt32, state String, version UInt32, gone UInt8) ENGINE = ReplacingMergeTree(version, gone) ORDER BY id' \
  'CREATE TABLE sums (id UInt32, n SimpleAggregateFunction(sum, Int64)) ENGINE = AggregatingMergeTree ORDER BY id' \
  'CREATE TABLE numbers ENGINE = MergeTree ORDER BY id AS SELECT number id, NULL::Nullable(Bool) paid FROM numbers(300000)' \
  "CREATE TABLE all_orders AS orders ENGINE = Merge(default, '^orders$')" "CREATE TABLE all_numbers AS numbers ENGINE = Merge(default, '^numbers$')" \
  'SYSTEM STOP MERGES orders' 'SYSTEM STOP MERGES sums' \
  "INSERT INTO orders VALUES (1, 'new', 1, 0), (2, 'new', 1, 0)" "INSERT INTO orders VALUES (1, 'paid', 2, 0), (2, 'new', 2, 1)" \
  'INSERT INTO sums VALUES (1, 2)' 'INSERT INTO sums VALUES (1, 3)'
for table in orders all_orders; do extract $table && assert_records 'map([.id, .state]) == [[1, "paid"]]'; done
extract sums && assert_records '. == [{id: 1, n: 5}]'
extract all_numbers && assert_records 'length == 300000'
proved "replaced, deleted and partial rows are merged, also behind another table"

ch 'SET flatten_nested = 0' "CREATE TABLE kinds (last SimpleAggregateFunction(max, DateTime), times Map(String, Array(Nullable(DateTime64(3)))),
    point Tuple(x Int8, name LowCardinality(String)), items Nested(note String, at DateTime), either Variant(Array(String), Int8), anything Dynamic)
  ENGINE = MergeTree ORDER BY ()" \
  "INSERT INTO kinds SELECT 1767225600, map('a', [toDateTime64(1767225600.5, 3), NULL]), (1, 'b'), [('it''s', toDateTime(1767225600))], ['it''s'], NULL"
extract kinds
diff "$OUT" - <<'END' || fail "a value has changed"
{"last":"2026-01-01T00:00:00Z","times":{"a":["2026-01-01T00:00:00.500Z",null]},"point":{"x":1,"name":"b"},"items":[{"note":"it's","at":"2026-01-01T00:00:00Z"}],"either":"['it\\'s']","anything":null}
END
proved "nested values keep their names, and their times have a zone"

for profile in 'limit = 1000' "format_tsv_null_representation = 'none'" 'offset = 7'; do
  ch "SET $profile"
  extract numbers && assert_records 'length == 300000 and all(.paid == null)'
done
ch "SET max_result_rows = 5000, result_overflow_mode = 'break'"
expect 2 db-extract --url "clickhouse://reader@127.0.0.1:$port/default?sslmode=disable" --table numbers
assert_stderr 'Limit for result exceeded'
ch 'SET readonly = 1'
expect 2 db-extract --url "clickhouse://reader@127.0.0.1:$port/default?sslmode=disable" --table numbers
assert_stderr 'profile cuts or changes results'
proved "a profile that cuts or changes a reply is overridden, or else refused"
