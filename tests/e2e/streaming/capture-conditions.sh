#!/bin/bash
# What keeps a change out of PostgreSQL's log, or a row from its reader, ends in an equal copy or an alarm. The capture
# publishes nothing of a private table's shadow.
# Weight: 1
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
need_capture || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; postgres_down "$WORK/source"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && postgres_up "$WORK/source" wal_sender_timeout=4s
SOURCE=source
admin() { postgres_do source -Atc "$1"; }
pg() { admin "SET ROLE app; $1"; }
# assert_copied TABLE…: compares the warehouse with what a superuser reads.
assert_copied() {
  local table
  for table; do [ "$(warehouse "TABLE $table ORDER BY 1")" = "$(admin "TABLE $table ORDER BY 1")" ] || fail "the copy of $table differs"; done
}
attach='ALTER TABLE parts ATTACH PARTITION part1 FOR VALUES FROM (0) TO (100)'
admin 'GRANT CREATE ON DATABASE postgres TO app'
pg "CREATE TABLE orders (id int PRIMARY KEY, amount numeric(8,2), at timestamp); INSERT INTO orders VALUES (1, 1.5, '2026-01-01');
  CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part1 (LIKE parts); $attach;
  CREATE TABLE users (id int PRIMARY KEY, secret text) PARTITION BY LIST (id); CREATE TABLE users1 PARTITION OF users DEFAULT;
  INSERT INTO users VALUES (1, 'private')"
describe_database "postgres://app@127.0.0.1:$(cat source/port)/postgres?sslmode=verify-ca&sslrootcert=$WORK/source/tls/ca.crt&channel_binding=require"
publish_new_tables && sed -i 's/tables: \["\*"/&, "!users"/' pipeline.yaml
copy_again orders parts
pg 'INSERT INTO parts VALUES (1)'
copy_again && assert_copied parts
! grep polled "$ERR" || fail "there is no replication connection with TLS and channel binding"
admin "ALTER SYSTEM SET max_wal_senders = 0" && postgres_stop "$WORK/source" && postgres_start "$WORK/source"
pg 'INSERT INTO parts VALUES (2)'
expect 0 run_steps && assert_stderr 'the slot is polled' && assert_copied parts
admin "ALTER SYSTEM RESET max_wal_senders" && postgres_stop "$WORK/source" && postgres_start "$WORK/source"
proved "the slot is read as a stream, and polled with a warning if the server has no sender"

pg "ALTER TABLE parts DETACH PARTITION part1; INSERT INTO part1 VALUES (3); $attach"
copy_again parts && assert_copied parts
pg 'ALTER TABLE part1 SET UNLOGGED; INSERT INTO parts VALUES (4); ALTER TABLE part1 SET LOGGED'
copy_again parts && assert_copied parts
proved "the rows of a partition that was detached or unlogged for a while arrive"

postgres_stop "$WORK/source" && cp -a source/data source/backup && postgres_start "$WORK/source"
pg 'INSERT INTO parts VALUES (5)' && expect 0 run_steps
postgres_stop "$WORK/source" && rm -r source/data && mv source/backup source/data && postgres_start "$WORK/source"
pg 'INSERT INTO parts SELECT generate_series(10, 99)'
copy_again orders parts && assert_copied parts
proved "a disk that is restored on the same timeline is noticed"

warehouse "CREATE VIEW report WITH (security_barrier) AS SELECT id, amount, at FROM orders; CREATE VIEW total AS SELECT sum(amount) FROM report;
  GRANT SELECT ON total TO PUBLIC; COMMENT ON COLUMN report.id IS 'it''s ours'"
views="SELECT reloptions, has_table_privilege('public', oid, 'SELECT'), col_description(oid, 1) FROM pg_class WHERE relname IN ('report', 'total') ORDER BY relname"
before=$(warehouse "$views")
pg 'ALTER TABLE orders ALTER amount TYPE numeric(12,2), ALTER at TYPE timestamptz; INSERT INTO orders VALUES (2, 1e9)'
copy_again orders && assert_copied orders && assert_failing
[ "$(warehouse "TABLE total; $views")" = $'1000000001.50\n'"$before" ] || fail "the views have changed"
proved "a wider type and a time zone are followed under views, which keep their grants, options and comments"

pg "CREATE TABLE _users_new AS TABLE users; CREATE SCHEMA repack; CREATE TABLE repack.log_$(pg "SELECT 'users1'::regclass::oid") AS SELECT users FROM users;
  ALTER TABLE users DETACH PARTITION users1"
copy_again
expect 1 kafka-lag pipeline.yaml
assert_records 'map(select(.check == "table-stopped").target | sub("[0-9]+$"; "")) == ["database/_users_new", "database/repack.log_", "database/users"]'
for topic in $(kafka_user_topics); do kcat -b "$KAFKA" -Ceq -t "$topic"; done >messages
expect 1 grep -c private messages
pg 'DROP SCHEMA repack CASCADE; DROP TABLE _users_new, users1' 2>/dev/null
proved "neither a shadow table, nor a log table, nor a detached partition of an excluded table is published"

pg 'ALTER TABLE orders ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY, ADD paid bool DEFAULT false; ALTER TABLE parts RENAME id TO number'
copy_again
assert_failing 'table-stopped database/orders' 'table-stopped database/parts'
expect 1 copy-diff --wait 0s --table orders pipeline.yaml && assert_records 'all(.status == "unknown" and (.why | contains("row security")))'
admin 'ALTER ROLE app BYPASSRLS'
expect 0 db-capture resnapshot --pipeline pipeline.yaml --stopped
copy_again orders parts && assert_copied orders && assert_failing
proved "row security stops its table and fails the comparison, and one call repairs all stopped tables"

pg 'CREATE TABLE amounts (id int PRIMARY KEY, n numeric(78,0)); INSERT INTO amounts VALUES (1, 1)'
copy_again amounts
pg 'INSERT INTO amounts VALUES (2, 2::numeric ^ 256 - 1)'
copy_again && assert_copied amounts
assert_failing 'table-rejects copy/amounts'
pg 'DROP TABLE amounts'
proved "a value that the lake replaces raises the alarm of a reject"

job db-capture run --pipeline pipeline.yaml 2>source.log && first=$JOB
is_streaming() { admin 'SELECT 1 FROM pg_replication_slots WHERE active' | grep .; }
within 60 is_streaming
kill -STOP -- "-$first"
pg 'INSERT INTO orders VALUES (3)'
expect 0 run_steps && assert_copied orders
kill -KILL -- "-$first"
proved "a second source takes the slot from one that is frozen"
