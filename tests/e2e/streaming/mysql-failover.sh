#!/bin/bash
# Change capture as on a hosted MySQL: a first snapshot without the global read lock while writers run, and a failover
# to another host of the URL, also with MariaDB. No change is lost or doubled.
# Weight: 1.5
# Needs: need_databases, need_mysql
. "$(dirname "$0")/../lib.sh"
uses oracles databases
{ need_databases && need_mysql; } || skip "MySQL is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
WRITERS=()
stop_all() {
  local each
  for each in "${WRITERS[@]}"; do end_job "$each"; done
  for each in a b maria-a maria-b; do mariadb_down "$WORK/$each"; done
}
trap 'status=$?; stop_all; end_test $status' EXIT
on() { mariadb_do "$1" shop -Ne "$2"; }
echo app-secret >password
# follow USER NAME [OPTION…]: captures the table into the file NAME.
follow() {
  db-extract --url "mysql://$1@$HOSTS/shop" --password file:password --table orders --mode cdc --server-id 99 --state "$2.state" \
    --out "$2" "${@:3}"
}
assert_replays() {
  expect 0 db-extract --url "mysql://app@$HOSTS/shop" --password file:password --table orders
  cp "$OUT" table
  expect 0 python3 "$ROOT/tests/oracles/rows.py" replay "$1" table
}
# changes FIRST LAST: prints transactions that insert, update, renumber and delete rows.
changes() {
  awk -v first="$1" -v last="$2" 'BEGIN { for (i = first; i <= last; i++) printf "BEGIN; INSERT INTO orders VALUES (%d, 0); \
    UPDATE orders SET n = n + 1 WHERE id = %d; UPDATE orders SET id = -id WHERE id = %d; DELETE FROM orders WHERE id = %d; COMMIT;\n", \
    i, i - 1, i - 2, (i % 2) * (5 - i) }'
}
write() { changes "$2" "$3" | mariadb_do "$1" shop; }

mysql_up "$WORK/a"
HOSTS=127.0.0.1:$(cat a/port)
on a "CREATE TABLE orders(id int PRIMARY KEY, n int); SET cte_max_recursion_depth = 2000;
  INSERT INTO orders WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 2000) SELECT i, 0 FROM s"
for user in locker reader; do
  on a "CREATE USER $user IDENTIFIED BY 'app-secret'; GRANT SELECT ON shop.* TO $user; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO $user"
done
on a "GRANT LOCK TABLES ON shop.* TO locker; CREATE USER flusher IDENTIFIED BY 'app-secret'; GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO flusher"

# With this delay, there are nearly always transactions that the binlog has, but a snapshot does not see yet.
on a "SET GLOBAL binlog_group_commit_sync_delay = 100000, GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL log_output = 'TABLE', GLOBAL general_log = ON"
for first in 100000 200000 300000; do
  job write a "$first" $((first + 5000))
  WRITERS+=("$JOB")
done
is_written() { [ "$(on a 'SELECT count(*) FROM orders WHERE id < 0')" -ge 6 ]; }
within 30 is_written
SNAPSHOTS=(locker-1 locker-2 reader-1 reader-2 reader-3 reader-4)
for name in "${SNAPSHOTS[@]}"; do expect 0 follow "${name%-*}" "$name" --until now --batch 500; done
expect 2 follow reader keyless --until now --columns n
assert_stderr "hint: GRANT LOCK TABLES"
expect 0 follow flusher keyless-flusher --until now --columns n
for writer in "${WRITERS[@]}"; do end_job "$writer"; done
on a "SET GLOBAL binlog_group_commit_sync_delay = 0, GLOBAL general_log = OFF"
is_idle() { [ "$(on a "SELECT count(*) FROM information_schema.processlist WHERE user = 'root'")" = 1 ]; }
within 30 is_idle
for name in "${SNAPSHOTS[@]}"; do
  expect 0 follow "${name%-*}" "$name" --until now
  assert_replays "$name"
done
[ "$(on a "SELECT count(*) FROM mysql.general_log WHERE argument LIKE 'FLUSH%' AND user_host LIKE 'locker%'")" = 0 ] || fail "the global lock was requested"
proved "first snapshots under three writers add up, with only a table lock, and without any lock"

# fail_over PRIMARY REPLICA STOP: the statement STOP ends the replication.
fail_over() {
  local primary=$1 replica=$2 pid status=0
  HOSTS=127.0.0.1:$(cat "$primary/port"),127.0.0.1:$(cat "$replica/port")
  has_caught_up() { [ "$(on "$primary" 'CHECKSUM TABLE orders')" = "$(on "$replica" 'CHECKSUM TABLE orders')" ]; }
  expect 0 follow app "$primary.rows" --until now
  expect 0 follow app "$primary.early" --until now
  write "$primary" 400000 400050
  on "$primary" "FLUSH BINARY LOGS"
  follow app "$primary.rows" >follow.log 2>&1 &
  pid=$!
  write "$primary" 400051 400100
  [ "$primary" != a ] || on a "SET gtid_next = 'AUTOMATIC:batch'; INSERT INTO orders VALUES (555555, 0)"
  within 30 grep -q '"id":400100,' "$primary.rows"
  within 30 has_caught_up
  on "$replica" "$3"
  kill -KILL "$(pgrep -P "$pid" -x db-extract)"
  wait "$pid" || true
  # Only the state `ahead` gets a transaction that the replica will never have.
  on "$primary" "INSERT INTO orders VALUES (777777, 0)"
  expect 0 follow app "$primary.ahead" --until now
  follow app "$primary.ahead" >follow.log 2>&1 &
  pid=$!
  on "$primary" "INSERT INTO orders VALUES (777778, 0)"
  within 30 grep -q '"id":777778,' "$primary.ahead"
  mariadb_stop "$primary" KILL
  wait "$pid" || status=$?
  [ "$status" = 3 ] || fail "status $status when the primary dies: $(cat follow.log)"
  expect 3 follow app "$primary.ahead" --until now
  assert_stderr "wait until this replica has caught up"

  on "$replica" "SET GLOBAL read_only = OFF"
  write "$replica" 400101 400150
  expect 2 follow app "$primary.ahead" --until now
  assert_stderr "binlog_purged: "
  expect 0 follow app "$primary.ahead" --until now --resnapshot
  assert_replays "$primary.ahead"
  expect 0 follow app "$primary.rows" --until now
  # This state stops between the transactions that the new primary has from the old one.
  expect 3 follow app "$primary.early" --until now --batch 1 --rate 4 --heartbeat 1ms --timeout 4s
  write "$replica" 400151 400160
  for name in rows early; do
    expect 0 follow app "$primary.$name" --until now
    assert_replays "$primary.$name"
  done
}

mysql_up "$WORK/b" --server-id=2 --log-bin=replica
on a "SET gtid_next = 'AUTOMATIC:batch'; INSERT INTO orders VALUES (555554, 0)"
on b "DROP USER app@'127.0.0.1'; DROP DATABASE shop; RESET BINARY LOGS AND GTIDS; SET GLOBAL read_only = ON, GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 0;
  CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = $(cat a/port), SOURCE_USER = 'reader', SOURCE_PASSWORD = 'app-secret',
  SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1; START REPLICA"
fail_over a b "STOP REPLICA"
mariadb_down b
proved "MySQL: capture continues by GTID on the promoted replica, and stops if that lacks a delivered change"

mariadb_up "$WORK/maria-a"
mariadb_up "$WORK/maria-b" --server-id=2 --log-bin=replica --log-slave-updates
on maria-a "CREATE TABLE orders(id int PRIMARY KEY, n int); INSERT INTO orders SELECT seq, 0 FROM seq_1_to_2000;
  CREATE USER replica IDENTIFIED BY 'app-secret'; GRANT REPLICATION SLAVE ON *.* TO replica"
on maria-b "DROP USER app@'127.0.0.1'; DROP DATABASE shop; RESET MASTER; SET GLOBAL read_only = ON;
  CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = $(cat maria-a/port), MASTER_USER = 'replica', MASTER_PASSWORD = 'app-secret',
  MASTER_USE_GTID = slave_pos; START SLAVE"
fail_over maria-a maria-b "STOP SLAVE"
proved "MariaDB: the same"
