#!/bin/bash
# A reader of PostgreSQL's log takes no part in the server's commits, and does not hold up its shutdown.
# Weight: 0.5
# Needs: need_databases
. "$(dirname "$0")/../lib.sh"
uses databases
need_databases || skip "PostgreSQL is missing"
trap 'status=$?; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
postgres_up "$WORK/pg"
export PASSWORD=app-secret
admin() { postgres_do pg -Atc "$1"; }
# The test's own commits wait for no standby.
write() { admin "SET synchronous_commit = local; SET ROLE app; $1"; }
follow() {
  exec db-extract --url "postgres://app@127.0.0.1:$(cat pg/port)/postgres" --password env:PASSWORD --table orders --mode cdc \
    --slot orders --publication orders --state state "$@"
}
has_row() { grep -q "\"id\":$1," rows; }
is_streaming() { [ "$(admin "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")" = 1 ]; }

write "CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders VALUES (1, '')"
admin 'CREATE PUBLICATION orders FOR TABLE orders'
job follow >rows 2>said && reader=$JOB
within 60 has_row 1 && within 60 is_streaming
admin "ALTER SYSTEM SET synchronous_standby_names = '*'" && admin 'SELECT pg_reload_conf()' >/dev/null
job admin "INSERT INTO orders VALUES (2, '')" && commit=$JOB
within 60 has_row 2
write "INSERT INTO orders VALUES (3, '')"
end=$(admin 'SELECT pg_current_wal_lsn()')
is_confirmed() { [ "$(admin "SELECT confirmed_flush_lsn >= '$end' FROM pg_replication_slots")" = t ]; }
within 60 has_row 3 && within 60 is_confirmed
[ "$(admin "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")" = 1 ] || fail "the reader has released a commit"
grep -q synchronous_standby_names said || fail "the polling is not explained"
admin 'ALTER SYSTEM RESET synchronous_standby_names' && admin 'SELECT pg_reload_conf()' >/dev/null
wait_child 60 "$commit"
end_job "$reader"
proved "with * as the synchronous standby, a commit waits for a real one, while the reader goes on and confirms"

mkfifo pipe
exec 3<>pipe
follow_and_stall() { follow --ack < <(sleep 600) >&3; }
job follow_and_stall 2>said && reader=$JOB
within 60 is_streaming
write "INSERT INTO orders SELECT n, repeat('x', 1000) FROM generate_series(10, 30000) n"
head -n 1 <&3 >/dev/null
postmaster=$(head -n 1 pg/data/postmaster.pid)
kill -INT "$postmaster"
within 30 test ! -e pg/data/postmaster.pid
kill -KILL -- "-$reader" 2>/dev/null || true
proved "a fast shutdown ends while nobody takes the reader's rows"
