#!/bin/bash
# A lake takes the extreme values of a real PostgreSQL, MariaDB and SQLite, in the first batch and in a later one:
# exactly, or with a substitute whose original is rejected. DuckDB reads the data files.
# Weight: 0.75
# Needs: need_databases, need_duckdb
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg databases
{ need_databases && need_duckdb; } || skip "the databases or DuckDB are missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; postgres_down "$WORK/pg"; mariadb_down "$WORK/my"; end_test $status' EXIT

# load URL TABLE LAKE [OPTION…]: adds the new rows to a lake.
load() {
  rm -f rejects
  expect 0 db-extract --url "$1" --table "$2" --mode incremental --cursor id --state "$2-$3.state" \
    --into "lake-sink --topic $2 ${*:4} --lake file:$2-$3 --reject rejects"
  remove_dead_files "file:$2-$3"
}
# assert_column TABLE COLUMN EXPECTED: compares the values after the first row, in all lakes of the table.
assert_column() {
  local found lake
  for lake in "$1"-{first,later}; do
    found=$("$DUCKDB" -c 'import duckdb, sys
duckdb.sql("SET TimeZone = UTC")
query = f"SELECT {sys.argv[2]}::text FROM read_parquet($files, hive_partitioning = false) WHERE id > 1 ORDER BY id"
print(*(value for value, in duckdb.sql(query, params={"files": sys.argv[1] + "/**/*.parquet"}).fetchall()), sep="|")' "$lake" "$2")
    [ "${found//+00/}" = "$3" ] || fail "DuckDB finds $found in $2 of $lake, not $3"
  done
}
# assert_warned COLUMN…: each column has its warnings once, and no other column has any.
assert_warned() {
  [ "$(sed -n 's/.*: column \([a-z_]*\): .*/\1/p' "$ERR" | sort -u | xargs)" = "$*" ] || fail "warnings: $(cat "$ERR")"
  [ "$(grep ': column ' "$ERR" | sort | uniq -c | awk '{print $1}' | sort -u)" = 1 ] || fail "warnings: $(cat "$ERR")"
}
# assert_rejected ID…
assert_rejected() { [ "$(jq .row.id rejects | xargs)" = "$*" ] || fail "other rows are rejected: $(cat rejects)"; }

postgres_up "$WORK/pg" wal_level=logical
PG=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
postgres_do pg -c "CREATE TABLE pg(id int PRIMARY KEY, day date, far date, ts timestamptz, price numeric(8,2));
  INSERT INTO pg VALUES (1, '2026-01-01', '2026-01-01', '2026-01-01Z', 1)"
load "$PG" pg later --partition "'dt=day(ts)'"
postgres_do pg -c "INSERT INTO pg VALUES (2, '5874897-12-31', '294246-12-31', 'infinity', 'NaN'),
  (3, '-infinity', '4713-01-01 BC', '0044-03-15 12:00Z BC', 2.5), (4, 'infinity', '10000-01-01', '294276-12-31Z', 'NaN'),
  (5, NULL, NULL, '12345-06-07 08:09:10.5Z', NULL)"
for lake in first later; do
  load "$PG" pg $lake --partition "'dt=day(ts)'"
  assert_warned day price ts
  assert_rejected 2 3 4
done
assert_column pg day '9999-12-31|0001-01-01|9999-12-31|None'
assert_column pg far '294246-12-31|4713-01-01 (BC)|10000-01-01|None'
assert_column pg ts::timestamp '9999-12-31 23:59:59.999999|0044-03-15 (BC) 12:00:00|9999-12-31 23:59:59.999999|12345-06-07 08:09:10.5'
assert_column pg price 'None|2.50|None|None'

postgres_do pg -c "CREATE TABLE digits(id int PRIMARY KEY, n numeric); INSERT INTO digits VALUES (1, 12345678901234567890.5)"
load "$PG" digits later
postgres_do pg -c "INSERT INTO digits VALUES (2, round(2, 500) / 3), (3, repeat('9', 300)::numeric), (4, 'Infinity')"
load "$PG" digits later
assert_warned n
assert_rejected 2 3 4
cp -r digits-{later,first}
assert_column digits n '0.666666667|None|None'
postgres_do pg -c "DELETE FROM digits WHERE id = 1"
load "$PG" digits alone
assert_rejected 2 3 4
proved "PostgreSQL: infinities, years before 1 and after 9999, NaN, and numbers of hundreds of digits"

postgres_do pg -c "CREATE TABLE periods(id int, until date, n int, PRIMARY KEY(id, until)); CREATE PUBLICATION periods FOR TABLE periods;
  INSERT INTO periods VALUES (1, 'infinity', 1), (2, 'infinity', 2), (3, 'infinity', 3)"
follow() {
  expect 0 db-extract --url "$PG" --table periods --mode cdc --slot periods --publication periods --state periods.state --until now \
    --into 'lake-sink --topic periods --lake file:periods --reject periods.rejects'
}
follow
postgres_do pg -c "DELETE FROM periods WHERE id = 1; UPDATE periods SET until = '2026-01-31' WHERE id = 2; UPDATE periods SET n = 4 WHERE id = 3"
follow
expect 0 lake-query --lake file:periods --sql 'SELECT * FROM periods ORDER BY id'
assert_records '. == [{id: 2, until: "2026-01-31", n: 2}, {id: 3, until: "9999-12-31", n: 4}]'
proved "a row with an infinity in its key is updated, moved and deleted"

mariadb_up "$WORK/my"
MY=mysql://root@127.0.0.1:$(cat my/port)/shop
mariadb_do my -e "CREATE TABLE shop.my(id int PRIMARY KEY, day date, ts datetime, big bigint unsigned);
  INSERT INTO shop.my VALUES (1, '2026-01-01', '2026-01-01', 1)"
load "$MY" my later
mariadb_do my -e "SET sql_mode = ''; INSERT INTO shop.my VALUES (2, '0000-00-00', '0000-00-00', 18446744073709551615),
  (3, '2026-00-15', '2026-05-00 10:00', 0), (4, '1000-01-01', '9999-12-31 23:59:59', NULL)"
for lake in first later; do
  load "$MY" my $lake
  assert_warned day ts
  assert_rejected 2 3
done
assert_column my day 'None|None|1000-01-01'
assert_column my ts::timestamp 'None|None|9999-12-31 23:59:59'
assert_column my big '18446744073709551615|0|None'
proved "MariaDB: zero dates, and unsigned numbers of 64 bits"

sqlite3 loose.db "CREATE TABLE loose(id integer PRIMARY KEY, n integer, ok boolean, ts datetime, note text);
  INSERT INTO loose VALUES (1, 1, 1, '2026-01-01 00:00:00', 'a')"
load sqlite:loose.db loose later
sqlite3 loose.db "INSERT INTO loose VALUES (2, 'many', 2, 1767225600, CAST(x'ff' AS text)), (3, 7, 'true', 'soon', 5)"
load sqlite:loose.db loose first
load sqlite:loose.db loose later
assert_warned n note ok ts
assert_column loose note '{"b64":"/w=="}|5'
proved "SQLite: values of another type than their column, and text that is not UTF-8"
