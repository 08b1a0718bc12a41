#!/bin/bash
# A PostgreSQL table and a Redis follow sources whose key changes, differs from theirs, or is violated inside a
# transaction. Each copy equals its source, or the run fails and its hint leads on.
# Weight: 0.75
# Needs: need_databases, need_redis
. "$(dirname "$0")/../lib.sh"
uses databases stores
{ need_databases && need_redis; } || skip "PostgreSQL, MariaDB or Redis is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; redis_down "$WORK/redis" KILL; mariadb_down "$WORK/maria"; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
redis_up "$WORK/redis"
url=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
sql() { postgres_do "$WORK/pg" -At "${@/#/--command=}"; }
sql 'CREATE SCHEMA copy'

# start TABLE COLUMNS: creates a source, whose copies have the key id.
start() {
  table=$1 key=id prefix=$1 pk='--pk id'
  sql "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots" >/dev/null
  sql "CREATE TABLE $1($2)" "CREATE PUBLICATION $1 FOR TABLE $1"
}
extract() { db-extract --url "$url" --table "$table" --mode cdc --slot "$table" --state "$table.state" --until now "$@"; }
follow() {
  extract "$@" --into "warehouse-load apply --url $url --table copy.$table --mode merge --key $key" \
    --into "nosql-put --store redis --url redis://127.0.0.1:$(cat redis/redis.port) --table $prefix $pk"
}
rows() { sql "SELECT to_jsonb(t) - 'note' FROM $1 t" | jq -Sc . | sort; }
assert_copies() {
  diff <(rows "$table") <(rows "copy.$table") || fail "the table copy.$table differs from its source"
  diff <(rows "$table") <(redis_rows redis "$prefix" | jq -Sc . | sort) || fail "$prefix in Redis differs from its source"
}
step() { sql "$@" && expect 0 follow && assert_copies; }
assert_refused_twice() {
  [ "$(grep -c "two of its rows have the same (id)" "$ERR")" = 2 ] || fail "a sink has not refused: $(cat "$ERR")"
}

for identity in default full; do
  start "extended_$identity" 'id int PRIMARY KEY, shop int NOT NULL, item text'
  step "ALTER TABLE $table REPLICA IDENTITY $identity" "INSERT INTO $table VALUES (1, 1, 'tea'), (2, 1, 'jam')"
  sql "DELETE FROM $table WHERE id = 2" "ALTER TABLE $table DROP CONSTRAINT ${table}_pkey, ADD PRIMARY KEY (id, shop)" \
    "INSERT INTO $table VALUES (1, 2, 'oil')"
  expect 2 follow
  assert_stderr 'schema_changed: the key was (id), and is (id, shop)'
  expect 2 follow --accept-schema
  assert_refused_twice
  assert_stderr '--key id,shop'
  assert_stderr '--pk id --sk shop'
  expect 2 follow
  key=id,shop pk='--pk id --sk shop' prefix=new_$table
  if [ $identity = default ]; then
    sql "ALTER TABLE copy.$table DROP CONSTRAINT ${table}_pkey, ADD PRIMARY KEY (id, shop)"
  else
    sql "DROP TABLE copy.$table"
  fi
  expect 0 follow --resnapshot
  assert_copies
  sql "DELETE FROM $table WHERE shop = 2" "ALTER TABLE $table DROP CONSTRAINT ${table}_pkey, ADD PRIMARY KEY (id)"
  sql "UPDATE $table SET shop = 7"
  expect 0 follow --accept-schema
  assert_copies
  step "DELETE FROM $table"
done
proved "an extended key stops the source, colliding rows stop the sinks, and a wider key follows a narrower one"

start moments 'id int PRIMARY KEY, shop int NOT NULL'
expect 0 extract --into 'cat'
sql "INSERT INTO $table VALUES (1, 1)" "ALTER TABLE $table DROP CONSTRAINT ${table}_pkey, ADD PRIMARY KEY (shop, id)" \
  "INSERT INTO $table VALUES (1, 2)" "ALTER TABLE $table DROP CONSTRAINT ${table}_pkey" "INSERT INTO $table VALUES (1, 2)"
jq -c 'del(.key)' "$table.state" >old && mv old "$table.state"
show_key='(printenv BAREPLANE_COLUMNS | jq -c ".key | sort")'
expect 0 extract --accept-schema --into "$show_key"
[ "$(xargs <"$OUT")" = '[id] [id,shop] []' ] || fail "the batches have the keys $(cat "$OUT")"
proved "each batch has the key of its own moment, also after a state without one"

start keyless 'id int PRIMARY KEY, item text'
step "ALTER TABLE $table REPLICA IDENTITY FULL" "INSERT INTO $table VALUES (1, 'tea')"
sql "ALTER TABLE $table DROP CONSTRAINT ${table}_pkey" "INSERT INTO $table VALUES (2, 'jam')"
expect 0 follow --accept-schema
step "DELETE FROM $table WHERE id = 2" "INSERT INTO $table VALUES (2, 'oil')"
sql "INSERT INTO $table VALUES (1, 'twin')"
expect 2 follow
assert_refused_twice
sql "UPDATE $table SET id = 3 WHERE item = 'twin'"
expect 0 follow --resnapshot
assert_copies
proved "a source without a key is followed while its rows stay apart"

start by_day 'id int, day date, item text, PRIMARY KEY (id, day)'
step "INSERT INTO $table VALUES (1, '2026-01-01', 'tea'), (2, '2026-01-01', 'jam')"
step "UPDATE $table SET day = day + 1" "DELETE FROM $table WHERE id = 2" "INSERT INTO $table VALUES (2, '2026-02-02', 'oil')"
proved "a part of the source's key works while it is unique"

start by_index 'id int PRIMARY KEY, mail text NOT NULL UNIQUE, doc text'
step "ALTER TABLE $table REPLICA IDENTITY USING INDEX ${table}_mail_key, ALTER doc SET STORAGE EXTERNAL" \
  "INSERT INTO $table SELECT n, 'm' || n, repeat(n::text, 3000) FROM generate_series(1, 5) n"
step "UPDATE $table SET id = 11 WHERE id = 1" "UPDATE $table SET id = 12, mail = 'new' WHERE id = 2" \
  "INSERT INTO $table VALUES (1, 'again', '')" "UPDATE $table SET id = 21 WHERE id = 1" "DELETE FROM $table WHERE id = 3"
step "DELETE FROM $table WHERE id IN (11, 21)" "UPDATE $table SET id = id + 100"
start by_mail 'id int PRIMARY KEY, mail text NOT NULL UNIQUE'
key=mail pk='--pk mail'
step "INSERT INTO $table VALUES (1, 'a'), (2, 'b'), (3, 'c')"
step "UPDATE $table SET mail = 'z' WHERE id = 1" "DELETE FROM $table WHERE id = 2" "UPDATE $table SET mail = 'a' WHERE id = 3"
proved "a copy whose key is not the replica identity follows key changes and deletes"

start deferred 'id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, item text'
step "ALTER TABLE $table REPLICA IDENTITY FULL" "INSERT INTO $table SELECT n, 'i' || n FROM generate_series(1, 6) n"
step "UPDATE $table SET id = id + 1"
step "UPDATE $table SET id = 5 - id WHERE id IN (2, 3)"
step "BEGIN; INSERT INTO $table VALUES (4, 'twin'); DELETE FROM $table WHERE item = 'twin';
  INSERT INTO $table VALUES (5, 'heir'); DELETE FROM $table WHERE item = 'i4'; COMMIT"
proved "a deferrable key may be violated inside a transaction"

start seats 'id int PRIMARY KEY, seat int UNIQUE DEFERRABLE'
sql "CREATE TABLE copy.seats(id int PRIMARY KEY, seat int UNIQUE, note text DEFAULT 'new')" \
  'CREATE TABLE copy.tickets(id int REFERENCES copy.seats)'
step "INSERT INTO $table SELECT n, n FROM generate_series(1, 4) n"
sql "UPDATE copy.seats SET note = 'own'" 'INSERT INTO copy.tickets VALUES (1)'
step "UPDATE $table SET seat = 5 - seat"
merge() { warehouse-load apply --url "$url" --mode merge --key id --table "$@"; }
expect 0 merge copy.seats < <(printf '{"id":%s,"seat":%s}\n' 1 3 2 4 3 2 5 5)
assert_records '.[0] | [.updated, .unchanged, .inserted] == [2, 1, 1]'
[ "$(sql 'TABLE copy.seats ORDER BY id' | xargs)" = '1|3|own 2|4|own 3|2|own 4|1|own 5|5|new' ] || fail "$(sql 'TABLE copy.seats')"
change() { printf '{"record":"row_change","op":"u","after":{"id":%s,"seat":%s},"src":{"lsn":"9/1","seq":%s}}\n' "$@"; }
expect 0 merge copy.seats < <(change 1 4 1 && for n in $(seq 2 50005); do change 5 5 "$n"; done && change 2 3 60000)
expect 2 merge copy.seats < <(change 1 5 70000)
assert_stderr 'drop that index'
proved "rows exchange the values of another unique column, also far apart in a load, and keep the copy's own columns"

message() { jq -nc --argjson key "$3" '{record: "message", partition: 0, offset: $n, key: ($key | tojson),
  value: {op: $op, (if $op == "d" then "before" else "after" end): $key, source: {lsn: $n}}}' --argjson n "$1" --arg op "$2"; }
put() { nosql-put --store redis --url "redis://127.0.0.1:$(cat redis/redis.port)" --pk id --table "$@"; }
sql 'CREATE TABLE copy.topic(id int PRIMARY KEY, shop int)' 'CREATE TABLE copy.plain(id int PRIMARY KEY, shop int)'
{ message 1 c '{"id":1,"shop":1}' && message 2 d '{"id":1,"shop":1}' && message 3 c '{"id":1,"shop":2}'; } >moved
for sink in 'merge copy.topic' 'put topic'; do
  read -ra sink <<<"$sink"
  expect 0 "${sink[@]}" --in moved
  expect 0 "${sink[@]}" < <(cat moved moved)
  expect 2 "${sink[@]}" < <(message 4 c '{"id":1,"shop":3}')
  assert_stderr 'the key of the source is (id, shop)'
done
for sink in 'merge copy.plain' 'put plain --version-field shop'; do
  read -ra sink <<<"$sink"
  BAREPLANE_COLUMNS='{"columns":{},"key":["id","shop"],"former_keys":[["id"]]}' expect 0 "${sink[@]}" <<<'{"id":1,"shop":1}'
  BAREPLANE_COLUMNS='{"columns":{},"key":["id","shop"],"former_keys":[["id"]]}' expect 2 "${sink[@]}" <<<'{"id":1,"shop":2}'
  BAREPLANE_COLUMNS='{"columns":{},"key":["id","shop"]}' expect 0 "${sink[@]}" <<<'{"id":1,"shop":3}'
done
proved "the key of Debezium's messages and that of plain rows are compared too"

sqlite3 a.db 'CREATE TABLE t(id INT NOT NULL PRIMARY KEY, shop INT NOT NULL); INSERT INTO t VALUES (1, 1)'
increment() { db-extract --url sqlite:a.db --table t --mode incremental --cursor id,shop --state sqlite.state "$@"; }
expect 0 increment
sqlite3 a.db 'CREATE TABLE n(id INT NOT NULL, shop INT NOT NULL, PRIMARY KEY (id, shop)); INSERT INTO n SELECT * FROM t;
  DROP TABLE t; ALTER TABLE n RENAME TO t'
expect 2 increment
assert_stderr 'the key was (id), and is (id, shop)'
expect 0 increment --accept-schema
expect 0 increment --resnapshot --into '(printenv BAREPLANE_COLUMNS)'
assert_records '.[0].former_keys == [["id"]]'

mariadb_up "$WORK/maria"
maria() { mariadb_do "$WORK/maria" shop -Ne "$1"; }
echo app-secret >password
binlog() {
  db-extract --url "mysql://app@127.0.0.1:$(cat maria/port)/shop?ssl-mode=disabled" --password file:password --table "$table" \
    --mode cdc --server-id 7 --state "$table.state" --until now --into "$show_key" "$@"
}
for metadata in FULL NO_LOG; do
  table=t_$metadata
  maria "SET GLOBAL binlog_row_metadata = '$metadata'; CREATE TABLE $table(id int PRIMARY KEY, shop int NOT NULL)"
  expect 0 binlog
  maria "INSERT INTO $table VALUES (1, 1); ALTER TABLE $table DROP PRIMARY KEY, ADD PRIMARY KEY (id, shop);
    INSERT INTO $table VALUES (1, 2)"
  expect 2 binlog
  assert_stderr 'the key was (id), and is (id, shop)'
  [ "$(xargs <"$OUT")" = '[id]' ] || fail "$metadata: the first batch has the key $(cat "$OUT")"
  maria "ALTER TABLE $table ADD INDEX (shop); INSERT INTO $table VALUES (2, 2)"
  expect 0 binlog --accept-schema
  [ "$(xargs <"$OUT")" = '[id,shop]' ] || fail "$metadata: the second batch has the key $(cat "$OUT")"
  maria "INSERT INTO $table VALUES (3, 3); ALTER TABLE $table DROP PRIMARY KEY; INSERT INTO $table VALUES (3, 3)"
  expect 0 binlog --accept-schema
  [ "$(xargs <"$OUT")" = '[id,shop] []' ] || fail "$metadata: the last batches have the keys $(cat "$OUT")"
  table=prefix_$metadata
  maria "CREATE TABLE $table(name text NOT NULL, PRIMARY KEY (name(8)))"
  expect 0 binlog
  maria "INSERT INTO $table VALUES ('a')"
  expect 0 binlog
done
proved "SQLite and MariaDB report a changed key, with and without metadata in the log"
