#!/bin/bash
# A lake's column types come from the source's schema, or from a column's first value, and numbers that outgrow a
# decimal arrive unchanged. DuckDB reads the folder without any option.
# Weight: 0.5
# Needs: need_duckdb
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg
need_duckdb || skip "DuckDB is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# load LAKE ROW…
load() { printf '%s\n' "${@:2}" | lake-sink --lake "file:$1" --append; }
# load_batch LAKE NUMBER ROW…: loads the rows in one commit, as `db-extract --into` does.
load_batch() { printf '%s\n' "${@:3}" | BAREPLANE_BATCH=shop-$2 lake-sink --lake "file:$1"; }
# assert_duckdb LAKE COLUMNS EXPECTED
assert_duckdb() {
  local found
  remove_dead_files "file:$1"
  found=$("$DUCKDB" -c 'import duckdb, sys
print(*duckdb.sql(f"SELECT {sys.argv[2]} FROM read_parquet($files, union_by_name = true)", params={"files": sys.argv[1] + "/**/*.parquet"}).fetchall()[0])' "$1" "$2")
  [ "$found" = "$3" ] || fail "DuckDB finds $found in $1, not $3"
  expect 0 lake-sink --check --lake "file:$1"
  [ ! -s "$OUT" ] || fail "$(cat "$OUT")"
}

declared() {
  BAREPLANE_COLUMNS='{"columns":{"id":"int","coupon":"string","refund":"decimal(8,2)","ratio":"double","card":"int","at":"string"}}' "$@"
}
expect 0 declared load declared '{"id":1,"coupon":null,"refund":null,"ratio":1,"card":null}'
assert_duckdb declared 'typeof(coupon), typeof(refund), typeof(ratio)' 'VARCHAR DECIMAL(8,2) DOUBLE'
expect 0 declared load declared '{"id":2,"coupon":"2026-01-01","refund":9.5,"ratio":1e300,"card":"****"}' \
  '{"id":3,"coupon":"SAVE10","refund":120.25,"ratio":"NaN"}'
assert_duckdb declared 'max(coupon), max(refund), count_if(isnan(ratio)), max(card)' 'SAVE10 120.25 1 ****'
echo '{"at":"2026-01-31T12:00:00Z"}' | expect 0 declared lake-sink --lake file:days --partition 'dt=day(at)'
assert_records '.[0].file | startswith("rows/data/dt=2026-01-31/")'
proved "declared types apply from the first batch on, except to a masked column and to times in a text column"

"$DUCKDB" -c 'import duckdb
duckdb.sql("SELECT 1::double AS ratio, NULL::decimal(8,2) AS refund, 3::decimal(5,3) AS rate").write_parquet("export.parquet")'
expect 0 lake-sink --lake file:exported --in export.parquet
assert_duckdb exported 'typeof(ratio), typeof(refund), typeof(rate)' 'DOUBLE DECIMAL(8,2) DECIMAL(5,3)'
proved "the columns of a Parquet file keep their types"

expect 0 load piped '{"id":1,"coupon":null,"refund":null}'
expect 0 load piped '{"id":2,"coupon":"SAVE10","refund":9.5}' '{"id":3,"coupon":"SAVE10","refund":120.25}'
assert_duckdb piped "count(*), count_if(coupon = 'SAVE10'), max(refund)" '3 2 120.25'
proved "without a schema, a column that was null at first gets the type of its values"

expect 0 load fees '{"fee":12}'
expect 0 load fees '{"fee":12.55}'
assert_duckdb fees 'count(*), max(fee)' '2 12.55'
proved "when whole numbers become decimals, the earlier files follow"

expect 0 load readings '{"value":0.5}' '{"value":21.25}'
expect 0 load readings '{"value":0.30000000000000004}' '{"value":1.2345678901234566e-07}'
expect 0 load_batch batches 1 '{"value":0.5}' '{"value":21.25}'
expect 0 load_batch batches 2 '{"value":0.30000000000000004}' '{"value":1.2345678901234566e-07}'
for lake in readings batches; do
  expect 0 load $lake '{"value":1e300}'
  assert_duckdb $lake 'list(value ORDER BY value)' '[1.2345678901234566e-07, 0.30000000000000004, 0.5, 21.25, 1e+300]'
done
proved "a decimal column becomes a double when its numbers need that"

expect 0 load exact '{"n":9007199254740993}'
expect 2 load exact '{"n":1e300}'
assert_stderr 'no exact type holds both this n'
expect 0 load exact '{"n":0.33333333333333333333}'
assert_duckdb exact 'min(n), max(n)' '0.33333333333333333333 9007199254740993.00000000000000000000'
expect 0 load_batch uncommitted 1 '{"n":1}'
expect 2 load_batch uncommitted 2 '{"n":9007199254740993}' '{"n":1e300}'
assert_duckdb uncommitted 'count(*), typeof(max(n))' '1 BIGINT'
proved "a column does not become a double if that would change one of its numbers"

# The source declares the decimal only in the first run.
echo '{"id":1,"amount":12.5}' | BAREPLANE_COLUMNS='{"columns":{"id":"int","amount":"decimal"}}' expect 0 lake-sink --lake file:amounts
huge='{"id":2,"amount":1e77}'
expect 2 load amounts "$huge"
printf '%s\n' "$huge" '{"id":3,"amount":0.1}' | expect 0 lake-sink --lake file:amounts --append --reject rejects
[ "$(jq .row.id rejects)" = 2 ] || fail "other rows are rejected: $(cat rejects)"
assert_duckdb amounts 'typeof(max(amount)), sum(amount)' 'DECIMAL(38,9) 12.600000000'
proved "a declared decimal never becomes a double"

change() { printf '{"record":"row_change","op":"%s","after":{"id":%s,"doc":null},"json_nulls":%s}\n' "$@"; }
for options in '--key id' ''; do
  rm -rf nulls
  # shellcheck disable=SC2086 # an option with its value
  { change c 1 '[]' && change c 2 '["doc"]'; } |
    BAREPLANE_COLUMNS='{"columns":{"id":"int","doc":"json"}}' expect 0 lake-sink --lake file:nulls $options
  assert_duckdb nulls 'list(doc ORDER BY id)' "[None, 'null']"
done
proved "JSON's null stays apart from SQL's, with a key and without"
