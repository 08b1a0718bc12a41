#!/bin/bash
# A lake's column types widen as rows arrive, also within a batch and with a second source. lake-query, DuckDB and
# warehouse-load read both old and new files.
# Weight: 0.75
# Needs: need_duckdb, need_databases
. "$(dirname "$0")/../lib.sh"
uses databases oracles iceberg
{ need_duckdb && need_databases; } || skip "DuckDB or a database is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
PG=postgres://app@127.0.0.1:$(cat pg/port)/postgres
(umask 077 && echo app-secret >pw)

sink() { lake-sink --topic fees --lake file:lake "$@"; }
echo '{"id":1,"fee":7}' >one
printf '%s\n' '{"id":2,"fee":2.5}' '{"id":3,"fee":0.125,"shop":"north"}' >two
printf '%s\n' '{"id":4,"fee":12345678901234567.5,"shop":null,"paid":true}' >three
for rows in one two three; do expect 0 sink --append --in "$rows"; done
echo '{"id":5,"fee":1}' | expect 0 sink --source other
echo '{"id":6,"fee":"much"}' >bad
expect 2 sink --append --in bad
assert_stderr 'fee: the column has'
expect 0 lake-sink --check --lake file:lake

sums="SELECT count(*) AS n, CAST(sum(fee) AS text) AS fees, count(shop) AS shops, count(paid) AS paid FROM"
lake-query --lake file:lake --sql "$sums fees" >result
jq_check '.n == 5 and (.fees | tonumber) == 12345678901234578 and .shops == 1 and .paid == 1 and (.fees | startswith("12345678901234578.125"))' result >/dev/null ||
  fail "lake-query finds something else: $(cat result)"
remove_dead_files file:lake
"$DUCKDB" -c "import duckdb
print(*duckdb.sql(\"$sums read_parquet('lake/**/*.parquet', union_by_name = true)\").fetchall()[0])" >found
grep -q '^5 12345678901234578.125[0-9]* 1 1$' found || fail "DuckDB finds something else: $(cat found)"
postgres_do "$WORK/pg" -c 'CREATE TABLE fees(id int PRIMARY KEY, fee numeric, shop text, paid boolean); ALTER TABLE fees OWNER TO app'
expect 0 warehouse-load apply --url "$PG" --password file:pw --table fees --lake file:lake --topic fees
[ "$(postgres_do "$WORK/pg" -At -c 'SELECT count(*), sum(fee), max(shop), bool_and(paid) FROM fees')" = '5|12345678901234578.125|north|t' ] ||
  fail "the warehouse has other rows"
proved "integers widen to decimals, new fields are added, and every reader gets all rows"
