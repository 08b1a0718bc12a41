#!/bin/bash
# A table's columns decide how later files are read; times of Go and with a space are partitioned
# by day. DuckDB reads the data files.
# Weight: 0.5
# Needs: need_duckdb
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg
need_duckdb || skip "DuckDB is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

sink() { lake-sink --lake "file:$1" "${@:2}"; }
# csv LAKE NAME LINES [OPTION…]: the lines are separated by spaces.
csv() { tr ' ' '\n' <<<"$3" >"$2.csv" && sink "$1" --source "$2" --in "$2.csv" "${@:4}"; }
# assert_duckdb LAKE COLUMNS EXPECTED
assert_duckdb() {
  local found
  remove_dead_files "file:$1"
  found=$("$DUCKDB" -c 'import duckdb, sys
query = f"SELECT {sys.argv[2]} FROM read_parquet($files, union_by_name = true)"
print(*duckdb.sql(query, params={"files": sys.argv[1] + "/**/*.parquet"}).fetchall()[0])' "$1" "$2")
  [ "$found" = "$3" ] || fail "DuckDB finds $found in $1, not $3"
}
"$DUCKDB" -c "import duckdb
duckdb.sql(\"SELECT * FROM (VALUES (6, '4.5'), (7, 'open')) t(id, amount)\").write_parquet('export.parquet')"

expect 0 csv codes first 'id,code,ok 1,A7,true'
n=1
for code in 1.50 007 TRUE 03/04/2026 1e3; do
  n=$((n + 1))
  expect 0 csv codes "day$n" "id,code,ok $n,$code,1"
  expect 0 csv codes "day$n" "id,code,ok $n,$code,1"
done
printf 'id,code\n7,2.50\n' | record-clean --rule 'require: [id]' | expect 0 sink codes --source cleaned
assert_duckdb codes "string_agg(code, ' ' ORDER BY id), count_if(ok)" 'A7 1.50 007 TRUE 03/04/2026 1e3 2.50 6'

expect 0 csv refunds first 'id,refund,due 1,,'
expect 0 csv refunds second 'id,refund,due 2,9.50,31.01.2026 3,120.25,'
expect 0 csv refunds first 'id,refund,due 1,,'
assert_duckdb refunds 'count(*), max(refund), typeof(max(due))' '3 120.25 DATE'
expect 0 csv regions first 'id,region 1,' --partition region
proved "digits keep their spelling in a text column, and an empty column gets its type later"

expect 0 csv sales first 'id,amount,day 1,9.50,2026-01-01 2,120.25,2026-01-01'
expect 2 csv sales second 'id,amount,day 3,7.25,2026-01-02 4,open,2026-01-02 5,1,soon'
assert_stderr 'line 3: column amount: .open. is not a number'
expect 0 sink sales --source second --in second.csv --reject rejects
[ "$(jq -c .line rejects | xargs)" = '3 4' ] || fail "other rows are rejected: $(cat rejects)"
record-clean -q --rule 'require: [id]' second.csv | expect 0 sink sales --source cleaned --reject rejects
[ "$(jq -r .field rejects | tail -2 | xargs)" = 'amount day' ] || fail "other fields are blamed: $(cat rejects)"
expect 0 sink sales --source export --in export.parquet --reject rejects
assert_duckdb sales 'count(*), sum(amount), typeof(max(day))' '5 148.75 DATE'
expect 0 csv sales third 'id,amount 8,open' --column-type amount=string
expect 0 sink sales --source first --in first.csv
[ ! -s "$OUT" ] || fail "a file is loaded again after its column became text"
proved "a word among numbers is one bad row, unless text is requested"

printf '{"at":"2026-05-0%sT23:59:59.999999999Z"}\n' 1 2 >go.ndjson
expect 0 sink exact --in go.ndjson
assert_duckdb exact 'max("at")' 2026-05-02T23:59:59.999999999Z
expect 2 sink days --in go.ndjson --partition 'dt=day(at)'
assert_stderr 'with --reject, digits below a microsecond are cut off'
expect 0 sink days --in go.ndjson --partition 'dt=day(at)' --reject originals
jq -c .row originals | cmp - go.ndjson || fail "the originals are not kept"
assert_records 'map(.file | capture("dt=(?<day>[^/]*)").day) | sort == ["2026-05-01", "2026-05-02"]'
[ "$(grep -c 'column at: digits below a microsecond' "$ERR")" = 1 ] || fail "not one warning: $(cat "$ERR")"
expect 0 sink days --in go.ndjson --partition 'dt=day(at)'
echo '{"at":"2026-05-01 08:00:00"}' | expect 0 sink spaced
assert_duckdb spaced 'max(epoch_us("at"))' 1777622400000000
expect 2 sink spaced --append --in go.ndjson
assert_stderr 'finer than a microsecond'
proved "times lose their nanoseconds only in a partition column, and only if the original is kept"

fields='{"field":"id","type":"int32"},{"field":"day","type":"int32","name":"org.apache.kafka.connect.data.Date"}'
echo '{"schema":{"type":"struct","fields":['"$fields"']},"payload":{"id":1,"day":20574}}' >connect.ndjson
for _ in first again; do
  expect 0 sink connect --in connect.ndjson --partition 'dt=day(day)'
  [ ! -s "$ERR" ] || fail "a warning: $(cat "$ERR")"
done
assert_duckdb connect 'count(*), max(id), max(day)' '1 1 2026-05-01'
echo '{"schema":{},"payload":{}}' | expect 0 sink wrapped
expect 0 sink wrapped --append --in connect.ndjson
assert_duckdb wrapped "max(payload::json ->> 'day')" 20574
proved "a row is taken out of Kafka Connect's wrapper, unless the lake has the wrapper's columns"
