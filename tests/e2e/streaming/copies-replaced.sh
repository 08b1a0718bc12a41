#!/bin/bash
# A PostgreSQL table or a Redis loses its rows between two loads. It is filled again from a lake, or the run fails until
# the source sends all rows again. A table that keeps its rows is not loaded twice.
# Weight: 0.5
# Needs: need_postgres, need_redis
. "$(dirname "$0")/../lib.sh"
uses databases stores
{ need_postgres && need_redis; } || skip "PostgreSQL or Redis is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; redis_down "$WORK/redis" KILL; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg"
redis_up "$WORK/redis"
url=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
sql() { postgres_do "$WORK/pg" -At "${@/#/--command=}"; }
dump() { "$(postgres_bin)/pg_dump" --clean "$url" "$@" >dump.sql; }
restore() { postgres_do "$WORK/pg" -f dump.sql >/dev/null; }
# A backup of a table's rows alone, which is restored after the statement that empties the table.
save_rows() { sql "CREATE TABLE $1_backup AS TABLE $1"; }
restore_rows() { sql "$1 $2" "INSERT INTO $2 TABLE $2_backup"; }

store() { expect 0 lake-sink --lake file:lake --topic T --source "from$1" < <(printf '{"id":%s}\n' "$@"); }
append() { warehouse-load apply --url "$url" --table facts --lake file:lake --on-empty refill; }
assert_loaded() {
  expect 0 append
  [ "$(sql 'TABLE facts ORDER BY id' | xargs)" = "$1" ] || fail "after $2, the table has $(sql 'TABLE facts' | xargs)"
}
sql 'CREATE TABLE facts(id int)'
store 1 2
assert_loaded '1 2' 'the first load'
for statement in 'DROP TABLE facts; CREATE TABLE facts(id bigint)' 'TRUNCATE facts' \
  'ALTER TABLE facts RENAME TO former; CREATE TABLE facts(LIKE former)'; do
  sql "$statement"
  assert_loaded '1 2' "$statement"
  assert_stderr 'was loaded again: it was emptied'
done
for statement in 'VACUUM FULL facts' 'ALTER TABLE facts ALTER id TYPE numeric' \
  'CREATE TABLE heir AS TABLE facts; DROP TABLE facts; ALTER TABLE heir RENAME TO facts'; do
  sql "$statement"
  assert_loaded '1 2' "$statement"
done
dump -t facts && restore
assert_loaded '1 2' 'a restore'
store 3
assert_loaded '1 2 3' 'another commit'
restore
expect 2 append
assert_stderr 'table_replaced'
sql 'TRUNCATE facts'
assert_loaded '1 2 3' 'the hint'
sql 'CREATE TABLE facts_backup AS SELECT * FROM facts WHERE id < 3'
restore_rows TRUNCATE facts
expect 2 append
assert_stderr 'table_replaced'
sql 'TRUNCATE facts'
assert_loaded '1 2 3' 'the hint'
sql 'DELETE FROM facts WHERE id < 3' 'VACUUM FULL facts'
assert_loaded 3 'the removal of old rows'
for statement in 'UPDATE facts SET id = id' 'VACUUM FULL facts' 'ALTER TABLE facts ALTER id TYPE int'; do
  sql "$statement"
  assert_loaded 3 "$statement"
done
dump && restore
assert_loaded 3 'a restore of the database'
sql 'DELETE FROM facts'
assert_loaded '' 'the removal of all rows'
proved "a table that has lost its rows is filled from the lake, and no other is loaded twice"

sql 'CREATE TABLE orders(id int PRIMARY KEY, n int, doc text)' 'ALTER TABLE orders ALTER doc SET STORAGE EXTERNAL' \
  'CREATE PUBLICATION orders FOR TABLE orders' "INSERT INTO orders SELECT n, 0, repeat('x', 3000) FROM generate_series(1, 3) n"
follow() {
  db-extract --url "$url" --table orders --mode cdc --slot orders --state state --until now "$@" \
    --into "jq -c 'select(.after.id != 99)' | warehouse-load apply --url $url --table copy --mode merge --key id" \
    --into "jq -c 'select(.after.id != 99)' | nosql-put --store redis --url redis://127.0.0.1:$(cat redis/redis.port) --table t --pk id" \
    --into 'lake-sink --lake file:changes --topic T'
}
rows() { sql "SELECT to_jsonb(t) FROM $1 t WHERE id <> 99" | jq -Sc . | sort; }
assert_followed() {
  sql 'UPDATE orders SET n = n + 1'
  expect 0 follow "$@"
  diff <(rows orders) <(rows copy) >/dev/null || fail "the table differs from its source"
  diff <(rows orders) <(redis_rows redis t | jq -Sc . | sort) >/dev/null || fail "Redis differs from its source"
}
# assert_gap COMMAND…: after COMMAND, a batch that is filtered out passes, and changes stop until all rows are sent again.
assert_gap() {
  "$@" >/dev/null
  sql 'INSERT INTO orders VALUES (99) ON CONFLICT (id) DO UPDATE SET n = 1'
  expect 0 follow
  sql 'UPDATE orders SET n = n + 1 WHERE id = 1'
  for _ in 1 2; do
    expect 2 follow
    assert_stderr 'lacks the batches'
  done
  assert_followed --resnapshot
  assert_followed
}
assert_followed
sql 'INSERT INTO orders VALUES (99)'
expect 0 follow
assert_followed
assert_gap sql 'DROP TABLE copy'
assert_gap sql 'TRUNCATE copy'
assert_gap sql 'DELETE FROM copy'
assert_gap redis_do redis FLUSHALL
dump -t copy && restore
assert_followed
assert_gap restore
dump -t copy -t 'bareplane_*'
assert_followed
assert_gap restore
save_rows copy
sql "INSERT INTO orders VALUES (4, 0, 'x')"
assert_followed
assert_gap restore_rows 'DELETE FROM' copy
sql 'VACUUM FULL copy' 'ALTER TABLE copy ALTER n TYPE numeric'
assert_followed
proved "a copy that lacks earlier batches stops, also behind a batch that was filtered out, and a new snapshot heals it"

merge() { warehouse-load apply --url "$url" --table from_lake --mode merge --key id --lake file:changes; }
sql 'CREATE TABLE from_lake(LIKE orders INCLUDING ALL)'
expect 0 merge
dump -t from_lake
assert_followed
expect 0 merge
restore
expect 0 merge
diff <(rows orders) <(rows from_lake) >/dev/null || fail "a restored table has not caught up"
save_rows from_lake
for emptying in TRUNCATE 'DELETE FROM'; do
  assert_followed
  expect 0 merge
  restore_rows "$emptying" from_lake
  expect 0 merge
  diff <(rows orders) <(rows from_lake) >/dev/null || fail "a table that was restored after $emptying has not caught up"
  sql "INSERT INTO orders SELECT max(id) + 1, 0, 'x' FROM orders WHERE id < 99"
done
sql 'ALTER TABLE from_lake ADD note text'
assert_followed
expect 0 merge
sql 'GRANT SELECT ON from_lake TO PUBLIC' "UPDATE from_lake SET note = 'kept'"
expect 0 merge
[ "$(sql 'SELECT DISTINCT note FROM from_lake')" = kept ] || fail "an update of all rows was taken for a restore"
proved "a table that was restored to an earlier time takes the changes of its lake again"

set_price() { expect 0 warehouse-load apply --url "$url" --table prices --mode merge --key id <<<"{\"id\":1,\"price\":$1}"; }
sql 'CREATE TABLE prices(id int PRIMARY KEY, price int)'
set_price 10
save_rows prices
set_price 20
restore_rows TRUNCATE prices
set_price 20
[ "$(sql 'SELECT price FROM prices')" = 20 ] || fail "a load that the restore has undone was skipped"
proved "a merge can be repeated after a restore that has lost only updates"

sql 'CREATE TABLE cards(id int PRIMARY KEY)' 'CREATE TABLE cards_copy(id int PRIMARY KEY)' 'INSERT INTO cards VALUES (1)'
copy_cards() {
  db-extract --url "$url" --table cards --mode incremental --cursor id --state cards.state "$@" \
    --into "warehouse-load apply --url $url --table cards_copy --mode merge --key id"
}
expect 0 copy_cards
save_rows cards_copy
sql 'INSERT INTO cards VALUES (2)' && expect 0 copy_cards
restore_rows TRUNCATE cards_copy
sql 'INSERT INTO cards VALUES (3)' && expect 2 copy_cards
assert_stderr 'lacks the batches'
expect 0 copy_cards --resnapshot
[ "$(sql 'TABLE cards_copy ORDER BY id' | xargs)" = '1 2 3' ] || fail "the restored table lacks plain rows"
proved "plain rows stop at a table that was restored, until the source sends all again"

# snapshot LSN ID…: prints a snapshot of Debezium.
snapshot() { printf '%s\n' "${@:2}" | jq -c --argjson lsn "$1" '{op: "r", after: {id: .}, source: {$lsn, ts_ms: $lsn}}'; }
to_table() { warehouse-load apply --url "$url" --table seats --mode merge --key id; }
to_redis() { nosql-put --store redis --url "redis://127.0.0.1:$(cat redis/redis.port)" --table seats --pk id; }
to_lake() { lake-sink --lake file:seats --topic T --key id --append; }
sql 'CREATE TABLE seats(id int PRIMARY KEY)'
for sink in to_table to_redis to_lake; do
  expect 0 $sink < <(snapshot 10 1 2)
  expect 2 $sink < <(snapshot 20 2 3)
  assert_stderr 'another snapshot'
done
sql 'TRUNCATE seats' && redis_do redis FLUSHALL >/dev/null
for sink in to_table to_redis; do expect 0 $sink < <(snapshot 20 2 3); done
expect 0 lake-sink --lake file:seats --topic T --append --accept-gap < <(snapshot 20 2 3)
[ "$(sql 'TABLE seats ORDER BY id' | xargs); $(redis_rows redis seats | jq .id | sort | xargs)" = '2 3; 2 3' ] || fail "a copy has a deleted row"
proved "a second snapshot of Debezium stops each sink, until its copy is emptied or the gap accepted"

sql 'CREATE TABLE seeded(id int PRIMARY KEY)' 'INSERT INTO seeded VALUES (1)'
BAREPLANE_BATCH=other-7 expect 0 warehouse-load apply --url "$url" --table seeded --mode merge --key id \
  <<<'{"record":"row_change","op":"c","after":{"id":2},"src":{"lsn":"0/1","seq":1}}'
proved "a table that was filled in another way is trusted"
