#!/bin/bash
# What db-extract knows of a table of a real SQLite, PostgreSQL and MariaDB: the types that it passes to --into, and
# whether it is still the table that the cursor belongs to.
# Weight: 0.5
# Needs: need_databases
. "$(dirname "$0")/../lib.sh"
uses databases
need_databases || skip "the databases are missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; postgres_down "$WORK/pg"; mariadb_down "$WORK/my"; end_test $status' EXIT
postgres_up "$WORK/pg"
mariadb_up "$WORK/my"
declare -A URL=([lite]=sqlite:a.db [pg]="postgres://postgres@127.0.0.1:$(cat pg/port)/postgres" [my]="mysql://root@localhost/shop?host=$WORK/my/s.sock")
pg() { postgres_do pg -At -c "$1"; }
my() { mariadb_do my shop -N -e "$1"; }
lite() { sqlite3 a.db "$1"; }
extract() { timeout 120 db-extract --url "${URL[$kind]}" "$@"; }
# shellcheck disable=SC2016 # the shell of --into expands it
PRINT_COLUMNS='echo "$BAREPLANE_COLUMNS"'

lite "CREATE TABLE kinds(id INTEGER PRIMARY KEY, a NUMERIC, b BOOLEAN, c DATETIME, d BLOB, e, f DOUBLE PRECISION, g JSON, h DATE)"
pg "CREATE DOMAIN price AS numeric(7,2); CREATE TABLE kinds(id bigint PRIMARY KEY, a numeric, b bool, c timestamptz, d bytea, e price, f real, g int[], h date, i numeric(2,-3))"
my "CREATE TABLE kinds(id int PRIMARY KEY, a decimal(65,2), b bit(1), c datetime(3), d blob, e bigint unsigned, f float, g json, h date, i time)"
declare -A OWN_TYPES=([lite]='{b: "bool"}' [pg]='{b: "bool", e: "decimal(7,2)", i: "decimal(5,0)"}' [my]='{b: "int", e: "decimal(20,0)", i: "string"}')
declare -A LOGICAL=([lite]='{}' [pg]='{logical_types: {g: {list: "int"}}}' [my]='{logical_types: {c: "local-timestamp"}}')
for kind in lite pg my; do
  expect 0 extract --table kinds --describe
  assert_records '. == [{key: ["id"], columns: ({id: "int", a: "decimal", c: "timestamp", d: "string", f: "double", g: "json", h: "date"} + '"${OWN_TYPES[$kind]})} + ${LOGICAL[$kind]}]"
  expect 0 extract --table kinds --columns a --describe
  assert_records '. == [{columns: {a: "decimal"}, key: []}]'
done
kind=lite
expect 0 extract --table kinds --columns a,e --describe row-schema
assert_records '. == [{a: "decimal(38,18)", e: "json"}]'
proved "--describe has the catalog's types, and the key if it is selected"

for job in lite:incremental pg:incremental my:incremental pg:cdc my:cdc; do
  kind=${job%:*} table=refunds_${job#*:}
  case $job in
    *:incremental) mode=(--mode incremental --cursor id) ;;
    *) mode=(--mode cdc --slot refunds --server-id 7 --until now) ;;
  esac
  $kind "CREATE TABLE $table(id integer PRIMARY KEY, amount decimal(8,2)); INSERT INTO $table VALUES (1, NULL)"
  [ "$job" != pg:cdc ] || pg "CREATE PUBLICATION refunds FOR TABLE $table"
  expect 3 extract --table "$table" "${mode[@]}" --state "$job.state" --into false
  $kind "ALTER TABLE $table ADD reason text; INSERT INTO $table VALUES (2, NULL, NULL)"
  expect 0 extract --table "$table" "${mode[@]}" --state "$job.state" --accept-schema --into "$PRINT_COLUMNS"
  assert_records '{id: "int", amount: "decimal(8,2)"} as $old | . == [{columns: $old, key: ["id"]}, {columns: ($old + {reason: "string"}), key: ["id"]}]'
done
kind=pg
pg "CREATE TABLE codes(id int PRIMARY KEY, code text NOT NULL UNIQUE); ALTER TABLE codes REPLICA IDENTITY USING INDEX codes_code_key;
  CREATE PUBLICATION codes FOR TABLE codes"
for id in 1 2; do
  pg "INSERT INTO codes VALUES ($id, 'c$id')"
  expect 0 extract --table codes --mode cdc --slot codes --until now --state codes.state --into "$PRINT_COLUMNS"
  assert_records 'map(.key) == [["code"]]'
done
proved "--into gets the types in every mode, a waiting batch those of its own time, and the key that deletes have"

new_rows() { extract --table items --mode incremental --cursor id --state "$kind.state" "$@"; }
# fill NAME FIRST LAST
fill() { $kind "INSERT INTO items(id, name) VALUES $(seq "$2" "$3" | sed "s/.*/(&, '$1 &')/" | paste -sd,)"; }
CREATE="CREATE TABLE items(id integer PRIMARY KEY, name text)"
assert_new_rows() {
  expect 0 new_rows "${@:2}"
  assert_records "map(.id) == $1"
  [ ! -s "$ERR" ] || fail "an unexpected message"
}
for kind in lite pg my; do
  $kind "$CREATE"
  fill old 1 50
  assert_new_rows '[range(1; 51)]' --batch 7
  $kind "DELETE FROM items WHERE id <= 30"
  case $kind in
    lite) lite "VACUUM INTO 'copy.db'" && mv copy.db a.db ;;
    pg) pg "VACUUM FULL items" ;;
    my) my "ALTER TABLE items FORCE" ;;
  esac
  fill old 51 52
  assert_new_rows '[51, 52]'
  $kind "DROP TABLE items; $CREATE"
  fill new 1 60
  expect 2 new_rows
  assert_records '. == []'
  assert_stderr "table_replaced: "
  assert_new_rows '[range(1; 61)]' --resnapshot
  $kind "DROP TABLE items; $CREATE"
  fill later 61 62
  assert_new_rows '[61, 62]'
  $kind "DROP TABLE items; CREATE TABLE items(id integer PRIMARY KEY, name text, note text)"
  fill other 1 63
  expect 2 new_rows --accept-schema
  assert_stderr "table_replaced: "
  expect 0 new_rows --accept-schema --accept-gaps
  assert_records 'map(.id) == [63]'
  $kind "DELETE FROM items"
  fill again 1 5
  expect 2 new_rows
  assert_stderr "table_replaced: .*filled again"
  assert_new_rows '[range(1; 6)]' --resnapshot
  $kind "UPDATE items SET name = 'edited'"
  expect 0 new_rows
  assert_stderr "were changed or replaced, and are not read again"
  $kind "CREATE TABLE backup(id integer PRIMARY KEY, name text, note text); INSERT INTO backup SELECT * FROM items WHERE id < 5;
    DROP TABLE items; ALTER TABLE backup RENAME TO items"
  fill restored 5 6
  expect 2 new_rows
  assert_stderr "table_replaced: .*restored"
done
kind=lite
rm a.db lite.state
lite "$CREATE"
fill old 1 3
assert_new_rows '[1, 2, 3]'
rm a.db
lite "$CREATE"
fill new 1 5
expect 2 new_rows
assert_stderr "table_replaced: "
proved "a table or file that was made again is refused if the cursor would skip its rows; a rebuilt or copied one continues"

kind=pg mode=(--table backlog --mode cdc --slot backlog --until now --state backlog.state --batch 10 --roll-age 1h --into 'wc -l')
pg "CREATE TABLE backlog(id int PRIMARY KEY); CREATE PUBLICATION backlog FOR TABLE backlog"
expect 0 extract "${mode[@]}"
seq -f 'INSERT INTO backlog VALUES (%g);' 100 | postgres_do pg
expect 0 extract "${mode[@]}"
assert_records '. == [100]'
proved "a backlog of many reads becomes one batch of --into, without waiting for its age"

for kind in pg my; do
  mode=(--table docs --mode cdc --slot docs --server-id 7 --until now --state "$kind.docs")
  $kind "CREATE TABLE docs(id int PRIMARY KEY, a json, b json); INSERT INTO docs VALUES (1, 'null', NULL), (2, NULL, '[null]')"
  [ $kind != pg ] || pg "CREATE PUBLICATION docs FOR TABLE docs"
  expect 0 extract "${mode[@]}"
  assert_records 'map([.after.a, .json_nulls]) == [[null, ["a"]], [null, null]]'
  $kind "INSERT INTO docs VALUES (3, ' null ', 'null'); UPDATE docs SET a = NULL WHERE id = 1; UPDATE docs SET a = '\"null\"' WHERE id = 3"
  expect 0 extract "${mode[@]}"
  assert_records 'map(.json_nulls) == [["a", "b"], null, ["b"]]'
done
proved "JSON's null stays apart from SQL's, in existing rows and in changes"
