#!/bin/bash
# A PostgreSQL primary dies and its standby is promoted, while db-extract and warehouse-load use a URL with both hosts.
# No row is lost or doubled. If the standby lacks changes that were delivered, capture stops.
# Weight: 0.75
# Needs: need_recent_postgres
. "$(dirname "$0")/../lib.sh"
uses oracles databases
need_recent_postgres || skip "PostgreSQL is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; postgres_down "$WORK/a"; postgres_down "$WORK/b"; end_test $status' EXIT

postgres_up "$WORK/a" autovacuum=off
on() { postgres_do "$1" -At -c "$2"; }
on a "CREATE TABLE orders(id int PRIMARY KEY, n int); CREATE TABLE late(id int PRIMARY KEY); CREATE TABLE noise(t text);
  CREATE TABLE loaded(id int); CREATE PUBLICATION orders FOR TABLE orders; CREATE PUBLICATION late FOR TABLE late;
  CREATE VIEW role AS SELECT pg_is_in_recovery() AS is_standby; INSERT INTO orders SELECT g, 0 FROM generate_series(1, 3000) g"
postgres_standby_up "$WORK/b" "$WORK/a" hot_standby_feedback=on
A=127.0.0.1:$(cat a/port) B=127.0.0.1:$(cat b/port)
URL=postgres://postgres@$B,$A/postgres
has_replayed() { [ "$(on b "SELECT pg_last_wal_replay_lsn() >= '$1'")" = t ]; }
replicate() { within 30 has_replayed "$(on a 'SELECT pg_current_wal_flush_lsn()')"; }

# selects HOSTS ATTRS IS_STANDBY: psql and db-extract choose the same host.
selects() {
  local url="postgres://postgres@$1/postgres?target_session_attrs=$2"
  [ "$(psql -XAt "$url" -c 'SELECT is_standby::text FROM role')" = "$3" ] || fail "psql chooses another host of $url"
  expect 0 db-extract --url "$url" --table role
  assert_records "map(.is_standby) == [$3]"
}
selects "$B,$A" any true
selects "$B,$A" read-write false
selects "$B,$A" primary false
selects "$A,$B" read-only true
selects "$A,$B" standby true
selects "$A,$B" prefer-standby true
selects "$A" prefer-standby false
expect 3 db-extract --url "postgres://postgres@$A/postgres?target_session_attrs=standby" --table role
expect 3 warehouse-load apply --url "postgres://postgres@$B/postgres" --table loaded <<<'{"id":1}'
assert_stderr "hint: the server is read-only"
expect 3 db-extract --url "postgres://postgres@$B/postgres" --table orders --mode cdc --slot orders --state standby.state
assert_stderr "the server is a standby"
proved "target_session_attrs selects the host that psql selects; a standby is named as the obstacle"

# follow SLOT TABLE [URL]
follow() { db-extract --url "${3:-$URL}" --table "$2" --mode cdc --slot "$1" --publication "$2" --state "$1.state" --out "$1.rows" --until now "${@:4}"; }
follow_all() { follow current orders && follow behind orders && follow ahead late; }
# This state begins with a URL that has only the primary.
expect 0 follow current orders "postgres://postgres@$A/postgres"
# The standby copies a slot only once that has passed the WAL and the catalog rows that the standby still has.
has_copied_slots() {
  on a "INSERT INTO noise VALUES ('x')" && on a 'SELECT pg_log_standby_snapshot()' && follow_all && replicate &&
    on b 'SELECT pg_sync_replication_slots()' &&
    [ "$(on b 'SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary')" = 3 ]
}
expect 0 follow_all
within 30 has_copied_slots
on a "UPDATE orders SET n = 1 WHERE id <= 100; INSERT INTO orders VALUES (3001, 0)"
expect 0 follow_all
replicate
# From here on, the copy of the slot `behind` is older than its state, and the copy of `current` is as old as its state.
on b 'SELECT pg_sync_replication_slots()' >/dev/null
expect 0 follow uncopied orders
on a "DELETE FROM orders WHERE id <= 10"
expect 0 follow behind orders

load() { warehouse-load apply --url "$URL" --table loaded --load-id "$1" --in "$2"; }
seq 1 1000 | sed 's/.*/{"id":&}/' >first
seq 1001 300000 | sed 's/.*/{"id":&}/' >second
expect 0 load first first
replicate

# The standby receives nothing more. The primary's last transactions will be lost.
on b "ALTER SYSTEM SET primary_conninfo = ''"
on b 'SELECT pg_reload_conf()' >/dev/null
is_cut_off() { [ "$(on a 'SELECT count(*) FROM pg_stat_replication')" = 0 ]; }
within 30 is_cut_off
on a "INSERT INTO late VALUES (1); INSERT INTO noise SELECT md5(g::text) FROM generate_series(1, 2000) g"
expect 0 follow ahead late
expect 0 follow behind orders

read_table() { db-extract --url "postgres://postgres@$A,$B/postgres" --table orders --mode incremental --cursor id --state read.state --out read.rows "$@"; }
expect 3 read_table --batch 100 --rate 100 --timeout 3s
mkfifo input
load second input >load.out 2>&1 &
loader=$!
exec 7>input
head -n 280000 second >&7
is_copying() { [ "$(on a 'SELECT count(*) FROM pg_stat_progress_copy WHERE tuples_processed > 0')" = 1 ]; }
within 30 is_copying
postgres_stop "$WORK/a" immediate
exec 7>&-
status=0
wait "$loader" || status=$?
[ "$status" = 3 ] || fail "status $status of the interrupted load: $(cat load.out)"
expect 3 load second second
assert_stderr "$B: the server is read-only; $A: .*refused"
on b 'SELECT pg_promote()' >/dev/null

expect 0 load first first
assert_records '.[0].already'
expect 0 load second second
[ "$(on b 'SELECT count(*), count(DISTINCT id) FROM loaded')" = "300000|300000" ] || fail "the loaded rows do not add up"
proved "a load that the failover interrupts is loaded once, and an earlier one not again"

# These changes get LSNs that the former primary had used too.
on b "UPDATE orders SET n = 2 WHERE id % 7 = 0; INSERT INTO orders VALUES (3002, 0); INSERT INTO late VALUES (2)"
on b "INSERT INTO noise SELECT md5(g::text) FROM generate_series(1, 9000) g"
expect 0 db-extract --url "$URL" --table orders --out table
for slot in current behind; do
  expect 0 follow "$slot" orders
  expect 0 follow "$slot" orders
  expect 0 python3 "$ROOT/tests/oracles/rows.py" replay "$slot.rows" table
done
proved "capture continues on the new primary with each change once, also from a state that is ahead of the slot's copy"

expect 0 read_table
jq_check -s 'map(.id) | . == unique and .[-2992:] == [range(11; 3003)]' read.rows >/dev/null || fail "the incremental read lost or doubled rows"
proved "an incremental read continues on the other host"

expect 2 follow ahead late
assert_stderr "wal_lost: .*lacks changes that were already delivered"
expect 2 follow uncopied orders
assert_stderr "wal_lost: .*no copy of the slot"
expect 0 follow uncopied orders "$URL" --resnapshot
expect 0 follow ahead late "$URL" --resnapshot
proved "capture stops if the new primary lacks a delivered change, or the slot"
