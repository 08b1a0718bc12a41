#!/bin/bash
# warehouse-load applies a lake's change records to Redshift. A real PostgreSQL runs the SQL behind a stand-in for the Data
# API, and sqlglot parses it as Redshift's.
# Weight: 0.75
# Needs: need_databases, need_moto, need_duckdb, need_sqlglot
. "$(dirname "$0")/../lib.sh"
uses oracles s3 databases redshift
{ need_databases && need_moto && need_duckdb && need_sqlglot; } || skip "PostgreSQL, moto, DuckDB or sqlglot is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; redshift_down "$WORK"; postgres_down "$WORK/pg"; s3_down "$WORK"; end_test $status' EXIT
postgres_up "$WORK/pg"
s3_up "$WORK"
s3_bucket lake
redshift_up "$WORK" "$WORK/pg"
sql() { postgres_do "$WORK/pg" -At -c 'SET ROLE app' -c "$1"; }
load() { warehouse-load "$1" --url redshift://app@prod/shop --lake "s3://lake/$form" --table "$form" --mode merge --key id "${@:2}"; }
store() { lake-sink --url "s3://lake/$form" --spool "$WORK" "$@"; }
normalize() { jq -Sc '.amount += 0' | sort; }
assert_rows() { diff <(sql "SELECT to_jsonb(t) FROM $form t" | normalize) <(normalize <rows) || fail "$form differs from its source"; }

for form in debezium native; do
  python3 "$ROOT/tests/oracles/changes.py" $form 3 120 messages rows
  sql "CREATE TABLE $form(id int, amount numeric(8,2), day date, doc varchar(40))"
  # A lake stores no tombstones.
  expect 0 store --messages --reject rejected --in messages
  expect 1 load plan
  jq -r '.sql[]' "$OUT" | "$SQLGLOT" -c 'import sys, sqlglot
for sql in sys.stdin:
    assert not sqlglot.parse_one(sql, read="redshift").find(sqlglot.exp.Command), sql' || fail "not valid Redshift SQL"
  redshift_faults "$WORK" aborted
  expect 3 load apply
  redshift_faults "$WORK" lost
  expect 0 load apply
  assert_records 'length == 3 and all(.rows == .inserted + .updated + (.deleted // 0) + .unchanged + .superseded)'
  assert_rows
done
expect 0 load apply
assert_records 'length == 0'
head -30 messages | jq -c .value >replayed
expect 0 store --topic T --source replay --in replayed
expect 0 load apply
assert_records 'length == 1 and .[0].inserted + .[0].updated == 0'
assert_rows
proved "Redshift follows the changes of three partitions, after a failure too, and a replay changes nothing"

change() { printf '{"record":"row_change","op":"%s","before":null,"after":%s,"unchanged":[],"src":{"table":"orders","lsn":"1/%s","seq":1}}\n' "$2" "$3" "$1"; }
expect 0 store --topic T --source new < <(change 5 c '{"id":100}' && change 4 t null)
expect 0 load apply
[ "$(sql 'SELECT id FROM native')" = 100 ] || fail "a late truncate left $(sql 'SELECT id FROM native')"
expect 0 store --topic T --source bad < <(change 6 c '{"id":101,"amount":1}' && change 7 c '{"id":102,"amount":1.234}')
expect 2 load apply
assert_stderr 'amount: schema_changed: the value in public.native {"id":102} does not fit'
proved "a late truncate keeps later rows, and no value is rounded"

form=flat
sql "CREATE TABLE flat(id int, doc varchar(40))"
expect 0 store --topic T --source first <<<'{"id":1,"doc":"long"}'
expect 0 store --topic T --source second < <(printf '%s\n' '{"id":1,"doc":"__debezium_unavailable_value"}' '{"id":2,"doc":"new"}')
for statement in 'SELECT' 'DROP TABLE flat; CREATE TABLE flat(id bigint, doc varchar(80))' 'TRUNCATE flat'; do
  sql "$statement"
  expect 0 load apply
  [ "$(sql 'TABLE flat ORDER BY id' | xargs)" = '1|long 2|new' ] || fail "after $statement, flat has $(sql 'TABLE flat')"
done
expect 0 store --topic T --source third < <(printf '{"id":%s,"doc":null,"__deleted":"true"}\n' 1 2)
expect 0 load apply
expect 0 load apply
assert_records 'length == 0'
[ -z "$(sql 'TABLE flat')" ] || fail "flat has $(sql 'TABLE flat')"
proved "flattened changes are applied, and a table that has lost its rows is filled again"

form=edges
sql "CREATE TABLE edges(id int, day date, amount numeric(8,2))"
expect 0 store --topic T --source edges < <(change 1 c '{"id":1,"day":"infinity","amount":"NaN"}' && change 2 c '{"id":2,"day":"0000-00-00"}')
expect 0 load apply
assert_stderr 'amount: '
[ "$(sql "SELECT day > '9999-01-01', amount FROM edges ORDER BY id" | xargs)" = 't| |' ] || fail "edges has $(sql 'TABLE edges')"
proved "values that the staged file cannot hold get a substitute and a warning"
