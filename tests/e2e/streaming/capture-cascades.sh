#!/bin/bash
# MariaDB's tables with cascading foreign keys follow the log, and equal their source after a seeded history. SEED chooses it.
# Weight: 1
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
need_capture || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/maria"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/maria"
SOURCE=$WORK/maria RANDOM=${SEED:-1}
my() { mariadb_do "$SOURCE" shop -e "$1"; }
is_copied() {
  local table
  for table in tasks notes; do
    [ "$(warehouse "SELECT concat_ws(',', id, parent) FROM $table ORDER BY id")" = "$(my "SELECT concat_ws(',', id, parent) FROM $table ORDER BY id" | grep '^[0-9]')" ] || return
  done
}

my "CREATE TABLE projects (name text, id int PRIMARY KEY); INSERT INTO projects SELECT '', seq FROM seq_1_to_20;
  CREATE TABLE tasks (id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES projects (id) ON DELETE CASCADE ON UPDATE CASCADE);
  CREATE TABLE notes (id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES tasks (id) ON DELETE SET NULL);
  INSERT INTO tasks SELECT seq, 1 + seq % 20 FROM seq_1_to_60; INSERT INTO notes SELECT seq, 1 + seq % 60 FROM seq_1_to_120"
describe_database "mysql://app@127.0.0.1:$(cat maria/port)/shop"
# The log has the changes of a parent that is not published too.
sed -i 's/tables: .*/tables: [tasks, notes]/' pipeline.yaml
expect 0 db-capture check --pipeline pipeline.yaml && assert_records 'all(.status == "pass")'
copy_again notes tasks
my "INSERT INTO projects VALUES ('', 21); UPDATE projects SET name = 'a'; INSERT INTO tasks VALUES (61, 21); UPDATE notes SET parent = 61 WHERE id < 5;
  DELETE FROM notes WHERE id = 9"
copy_again
is_copied || fail "the changes of the log have not arrived"
my 'DELETE FROM tasks WHERE id = 7'
copy_again notes
my 'DELETE FROM projects WHERE id = 21'
copy_again notes tasks
is_copied || fail "a cascade through two tables is missing"
proved "only a parent's delete copies a table again; its own changes come from the log"

# edit NUMBER: makes one random change, whose new keys have that number.
edit() {
  local row="ORDER BY rand($RANDOM) LIMIT 1"
  case $((RANDOM % 6)) in
    0) my "DELETE FROM projects $row" ;;
    1) my "UPDATE projects SET id = $1 $row" ;;
    2) my "REPLACE INTO tasks SELECT * FROM tasks $row" ;;
    3) my "INSERT INTO tasks SELECT $1, id FROM projects $row; INSERT INTO notes SELECT $1, id FROM tasks $row" ;;
    4) my "ALTER TABLE projects ADD c$1 int FIRST; UPDATE projects SET id = $1 $row" ;;
    5) my "SET binlog_format = STATEMENT; DELETE FROM projects WHERE id = $((1 + RANDOM % 20))" ;;
  esac
}
for number in $(seq 1000 1011); do
  edit "$number"
  expect 0 run_source
  expect 0 warehouse-load apply --pipeline pipeline.yaml --step warehouse --until end
  is_copied || fail "the copies differ after edit $number of seed ${SEED:-1}"
done
proved "the copies equal their tables after each edit of a history"

job warehouse-load apply --pipeline pipeline.yaml --step warehouse 2>sink.log && sink=$JOB
for number in 2000 2010; do
  job db-capture run --pipeline pipeline.yaml 2>>source.log
  for offset in 1 2 3 4; do edit $((number + offset)) && random_sleep 1000; done
  kill -KILL -- "-$JOB"
done
job db-capture run --pipeline pipeline.yaml 2>>source.log && source=$JOB
within 60 is_copied
my 'DELETE FROM projects WHERE id IN (SELECT parent FROM tasks) LIMIT 1'
within 60 is_copied
end_job "$source" && end_job "$sink"
proved "a service brings the cascades by itself, also after kills"
