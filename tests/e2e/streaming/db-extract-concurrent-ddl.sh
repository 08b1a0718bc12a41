#!/bin/bash
# A migration commits while db-extract waits for its lock, in a real PostgreSQL, MariaDB and MySQL. The run either
# gives all rows, or gives none and ends with status 3; then the next run gives all.
# Weight: 0.5
# Needs: need_databases, need_mysql
. "$(dirname "$0")/../lib.sh"
uses oracles databases
{ need_databases && need_mysql; } || skip "a database server is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; postgres_down "$WORK/pg"; mariadb_down "$WORK/mariadb"; mariadb_down "$WORK/mysql"; end_test $status' EXIT
ROWS='[{id: 1, a: 10, b: 20}, {id: 2, a: 11, b: 21}]'
TABLE="CREATE TABLE t(id int PRIMARY KEY, a int, b int)"
INSERT="INSERT INTO t VALUES (1, 10, 20), (2, 11, 21)"

session() { if [ "$SERVER" = pg ]; then postgres_do pg -At "$@"; else mariadb_do "$SERVER" shop --unbuffered -N "$@"; fi; }
# finds POSTGRES_QUERY MYSQL_QUERY: whether the query for the current server has rows.
finds() { [ -n "$(if [ "$SERVER" = pg ]; then session -c "$1"; else session -e "$2"; fi)" ]; }
is_table_locked() {
  finds "SELECT pid FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND locktype = 'relation'" "SHOW OPEN TABLES FROM shop WHERE In_use > 0"
}
is_reader_waiting() {
  finds "SELECT pid FROM pg_locks WHERE NOT granted" "SELECT id FROM information_schema.processlist WHERE state LIKE '%metadata lock'"
}

# race BEFORE AFTER FILTER OPTION…: a session runs BEFORE, which locks the table, and AFTER once db-extract waits for
# that lock. The rows must be FILTER of $ROWS.
race() {
  local extract=(timeout 120 db-extract --url "$URL" "${@:4}") status=0 migration
  rm -f state
  {
    echo "$1;"
    wait_for 60 is_reader_waiting
    echo "$2;"
  } | session >/dev/null &
  migration=$!
  within 60 is_table_locked
  "${extract[@]}" >"$OUT" 2>"$ERR" || status=$?
  wait $migration || fail "the migration failed, or db-extract did not wait for it: $1"
  if [ $status != 0 ]; then
    [ $status = 3 ] || fail "status $status after: $1; $2"
    assert_records 'length == 0'
    expect 0 "${extract[@]}"
  fi
  assert_records "map(.after // .) == ($ROWS | map($3))"
}

postgres_up "$WORK/pg"
SERVER=pg URL=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
reset() { session -c "SET client_min_messages = error; DROP TABLE IF EXISTS t, old CASCADE; $*"; }
swap="ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b"
while IFS='|' read -r migration filter; do
  for mode in snapshot "incremental --cursor id --state state"; do
    reset "$TABLE; $INSERT"
    read -ra options <<<"$mode"
    race "BEGIN; $migration" COMMIT "$filter" --table t --mode "${options[@]}"
  done
done <<CASES
ALTER TABLE t ALTER a TYPE bigint|.
TRUNCATE t; $INSERT|.
ALTER TABLE t DROP b|del(.b)
$swap|{id, a: .b, b: .a}
ALTER TABLE t RENAME TO old; $TABLE; $INSERT|.
CASES
reset "$TABLE; $INSERT; CREATE VIEW v AS TABLE t"
race "BEGIN; TRUNCATE t; $INSERT" COMMIT . --table v
reset "$TABLE PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); CREATE TABLE t2 PARTITION OF t DEFAULT; $INSERT"
race "BEGIN; TRUNCATE t1; INSERT INTO t VALUES (1, 10, 20)" COMMIT . --table t
# Creating a slot waits for open transactions, so this migration commits before the snapshot.
reset "$TABLE; $INSERT; CREATE PUBLICATION p FOR TABLE t"
race "BEGIN; ALTER TABLE t ALTER a TYPE bigint" COMMIT . --table t --mode cdc --slot p --state state --until now --accept-schema
proved "PostgreSQL: a rewritten, refilled or swapped table does not look empty, nor does a view or partition of one"

echo app-secret >password
for SERVER in mariadb mysql; do
  "${SERVER}_up" "$WORK/$SERVER"
  URL=mysql://app@127.0.0.1:$(cat "$SERVER/port")/shop
  while IFS='|' read -r migration filter; do
    session -e "DROP TABLE IF EXISTS t; $TABLE; $INSERT"
    race "LOCK TABLES t WRITE" "$migration; UNLOCK TABLES" "$filter" --table t --password file:password
  done <<CASES
ALTER TABLE t MODIFY a bigint|.
ALTER TABLE t DROP b|del(.b)
ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a|{id, a: .b, b: .a}
CASES
  session -e "DROP TABLE t; $TABLE; $INSERT; ALTER TABLE t MODIFY b int INVISIBLE"
  expect 0 db-extract --url "$URL" --table t --password file:password
  assert_records ". == $ROWS"
  proved "$SERVER: a rebuilt table and changed columns are read as they are after the migration"
  mariadb_down "$WORK/$SERVER"
done
