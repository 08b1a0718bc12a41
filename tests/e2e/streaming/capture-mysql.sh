#!/bin/bash
# db-capture reads whole databases of MariaDB and MySQL through their migrations, and copies those of SQLite by snapshots.
# Weight: 1
# Needs: need_capture, need_mysql
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
{ need_capture && need_mysql; } || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/mariadb"; mariadb_down "$WORK/mysql"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
my() { mariadb_do "$SOURCE" shop -e "$1"; }
start_over() {
  local topic
  for topic in $(kafka_user_topics); do kafka_admin delete-topic "$topic"; done
  within 60 kafka_is_empty
  rm -r lake pipeline.yaml && postgres_do pg -c 'DROP DATABASE warehouse'
}

for server in mariadb mysql; do
  SOURCE=$WORK/$server
  if [ $server = mariadb ]; then
    mariadb_up "$SOURCE" --binlog-row-metadata=NO_LOG
  else
    mysql_up "$SOURCE" --binlog-transaction-compression
    my "REVOKE LOCK TABLES ON shop.* FROM app@'127.0.0.1'"
  fi
  my "CREATE TABLE orders (id int PRIMARY KEY, amount decimal(8,2), at datetime(3), mood enum('a', 'b')); INSERT INTO orders VALUES (1, 1.5, now(3), 'b'), (2, 0, NULL, 'a');
    CREATE TABLE items (id int PRIMARY KEY, o int, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE); INSERT INTO items VALUES (1, 2);
    CREATE TABLE names (name varchar(9) PRIMARY KEY, n int); INSERT INTO names VALUES ('a', 1)"
  describe_database "mysql://app@127.0.0.1:$(cat "$SOURCE/port")/shop" && publish_new_tables
  copy_again items names orders
  my "DELETE FROM orders WHERE id = 2; TRUNCATE names; INSERT INTO names VALUES ('b', 2); UPDATE names SET name = 'B'; FLUSH BINARY LOGS;
    ALTER TABLE orders ADD coupon text; CREATE INDEX i ON orders (amount); UPDATE orders SET coupon = 'c'"
  copy_again items && assert_equal_except
  my "DROP TABLE items; ALTER TABLE orders ADD level int DEFAULT 5; UPDATE orders SET amount = 2;
    CREATE TABLE ghost LIKE names; INSERT INTO ghost VALUES ('c', 3); RENAME TABLE names TO old, ghost TO names; DROP TABLE old"
  copy_again names orders && assert_equal_except && assert_failing
  my "ALTER TABLE names RENAME COLUMN n TO m; UPDATE orders SET level = 6"
  copy_again && assert_equal_except names && assert_failing 'table-stopped database/names'
  remedies <"$OUT" | sh -e
  my "XA START 'x'; UPDATE orders SET level = 7; XA END 'x'; XA PREPARE 'x'"
  copy_again names orders
  my "XA COMMIT 'x'"
  copy_again orders && assert_equal_except
  my "UPDATE names SET m = 9; FLUSH BINARY LOGS"
  is_purged() { my 'PURGE BINARY LOGS BEFORE now() + INTERVAL 1 DAY' && [ "$(my 'SHOW BINARY LOGS' | grep -c '\.0')" = 1 ]; }
  within 60 is_purged
  copy_again names orders && assert_equal_except && assert_failing
  expect 0 copy-diff --wait 0s pipeline.yaml
  proved "$server: cascades, migrations, a swapped table, XA and a purged log end in equal copies"
  my "CREATE TABLE notes (id int PRIMARY KEY, o int); INSERT INTO notes VALUES (1, 1), (2, 1), (3, 1); CREATE TABLE bücher (id int PRIMARY KEY);
    INSERT INTO bücher VALUES (1); CREATE TABLE codes (code int NOT NULL, UNIQUE KEY own (code)); INSERT INTO codes VALUES (1); SET GLOBAL sql_select_limit = 2"
  expect 0 run_steps
  [ "$(warehouse 'SELECT count(*) FROM notes')" = 3 ] || fail "sql_select_limit cuts a snapshot"
  my "SET GLOBAL sql_select_limit = DEFAULT; ALTER TABLE notes ADD CONSTRAINT plain FOREIGN KEY (o) REFERENCES orders (id)"
  expect 0 run_steps
  ! grep 'copying notes' "$ERR" || fail "a foreign key without an action causes a snapshot"
  my "ALTER TABLE notes DROP FOREIGN KEY plain; ALTER TABLE notes ADD FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE; DELETE FROM orders;
    DROP INDEX own ON codes"
  mariadb_do "$SOURCE" shop --default-character-set=latin1 -e $'TRUNCATE b\xfccher'
  expect 0 run_steps
  assert_failing 'table-stopped database/codes'
  expect 0 copy-diff --wait 0s --table notes --table bücher pipeline.yaml
  proved "$server: a limit of SELECT, a later cascade, a dropped key and a statement in Latin-1 leave no wrong copy"
  long=$(printf 'c%.0s' {1..64})
  my "DROP TABLE codes; CREATE TABLE boxes (id int PRIMARY KEY, xmin int, $long int); INSERT INTO boxes VALUES (1, 2, 3);
    CREATE TABLE audit (id int PRIMARY KEY); CREATE TRIGGER audited AFTER INSERT ON boxes FOR EACH ROW INSERT INTO audit VALUES (NEW.id)"
  kafka_topic boxes 3 >/dev/null
  expect 0 run_steps && assert_stderr 'topic boxes has existed before'
  my "SET binlog_format = STATEMENT; INSERT INTO boxes VALUES (4, 5, 6)"
  expect 0 run_steps && expect 0 copy-diff --wait 0s --table boxes --table audit pipeline.yaml
  if [ $server = mariadb ]; then my 'CREATE TABLE packed (id int PRIMARY KEY, note text COMPRESSED)'; else my 'CREATE TABLE packed (id int PRIMARY KEY, note json); SET GLOBAL binlog_row_value_options = PARTIAL_JSON'; fi
  expect 0 run_steps && assert_stderr 'packed: only snapshots copy it'
  proved "$server: a trigger of a logged statement, column names that PostgreSQL lacks, and values that the log encodes leave no wrong copy"
  mariadb_down "$SOURCE" && start_over
done

sqlite3 a.db "CREATE TABLE sales (id INTEGER PRIMARY KEY, anything, at DATETIME); INSERT INTO sales VALUES (1, 'a', '2026-01-01 08:00:00'), (2, 7, NULL), (3, 0, NULL);
  CREATE VIEW total AS SELECT count(*) n FROM sales"
describe_database sqlite:a.db
sed -i 's/tables: \["\*"/&, total/' pipeline.yaml
copy_again sales total
sqlite3 a.db 'DELETE FROM sales WHERE id = 3'
copy_again sales total && assert_failing
[ "$(warehouse 'SELECT anything FROM sales ORDER BY id; TABLE total')" = $'"a"\n7\n2' ] || fail "the warehouse has other rows"
expect 0 copy-diff --wait 0s pipeline.yaml
proved "without a log, snapshots copy tables and views, and their deletes"
