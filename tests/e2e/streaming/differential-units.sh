#!/bin/bash
# Each copy equals its source, or the health check names the table and the command that repairs it. The rendered units run
# untouched under systemd, for a PostgreSQL and a MariaDB database. Meanwhile rows change, tables are migrated, created and
# dropped, topics expire or get foreign messages, and every server restarts. psql, mariadb and PyIceberg read the results.
#
# Commands: bareplane, dag-render, db-capture, lake-sink, warehouse-load, kafka-lag, copy-diff.
#
# It has each disturbance once, and with SOAK=1 goes on for half an hour. To run it for a chosen time:
#
#   SEED=7 MINUTES=30 tests/e2e/streaming/differential-units.sh
# Weight: 1.5
# Needs: root, need_cluster_hosts, need_stream_site, need_capture
. "$(dirname "$0")/../lib.sh"
uses stream-site capture
is_root || skip "hosts need root"
{ need_stream_site && need_capture; } || skip "a component is missing"
trap 'status=$?; [ $status = 0 ] || hosts exec w1 journalctl -n 80 -u "bareplane-*" || true; cluster_down; stream_site_down; mariadb_down "$WORK/my"; end_test $status' EXIT
cd "$WORK"
cluster document small "$KUBERNETES_VERSION" >platform.yaml
hosts up platform.yaml
stream_site_up
mariadb_up "$WORK/my" && expose 3306 "127.0.0.1:$(cat my/port)"
sql 'DROP TABLE private, orders' && sql 'CREATE DATABASE warehouse OWNER app'
hosts exec w1 find /opt/bareplane/ -maxdepth 1 -type f -executable -exec ln -st /usr/local/bin {} +
on_machine() { hosts exec w1 bash -eo pipefail -c "cd /root; $(declare -p DATABASE SHOP_PASSWORD BROKERS); LAKE=file:/var/lib/bareplane/shop/lake; $1"; }
my() { mariadb_do "$WORK/my" --default-character-set=utf8mb4 shop -e "$1"; }
both() { pg "$1" && my "${2:-$1}"; }
RANDOM=${SEED:-1} TABLES=() NUMBER=0

create_table() {
  TABLES+=("t$((++NUMBER))")
  local start="CREATE TABLE t$NUMBER (id bigint PRIMARY KEY, n int, amount decimal(12,2), note text, c int); INSERT INTO t$NUMBER SELECT seq, 0, seq / 8.0, 'a', seq FROM"
  both "$start generate_series(1, 3000) seq" "$start seq_1_to_3000"
  echo "${TABLES[*]}" >table-names
}
for _ in 1 2 3 4 5; do create_table; done
expect 0 on_machine "$(guide_step streaming 1 | head -2)"
hosts exec w1 cat /root/pipeline.yaml >pipeline.yaml
# shellcheck disable=SC2016 # for jq
DOCUMENT=pipeline.yaml edit_document '.databases.my = .databases.shop + {$url} | .captures += [.captures[0] + {name: "my", from: "my", prefix: "my_"}] |
  .sinks[0].roll.age = "5s" | .sinks += [{kind: "warehouse", name: "warehouse", capture: "database"} + (.databases.shop | .url |= sub("/postgres[?]"; "/warehouse?"))] |
  .sinks += [.sinks[] | .name = "my-" + .name | .capture = "my"] | .watch.lag_for = "30s"' --arg url "mysql://app@$SITE_ADDRESS/shop?ssl-mode=REQUIRED"
on_machine 'cat >pipeline.yaml' <pipeline.yaml
expect 0 on_machine "$(guide_step streaming 3)"

# Statements fail while a server or a table is away, as an application's would.
keep_writing() {
  local tables table id
  while [ ! -e closed ]; do
    read -ra tables <table-names || continue
    table=${tables[RANDOM % ${#tables[@]}]} id=$((RANDOM % 3000))
    set -- "UPDATE $table SET n = n + 1, amount = -amount WHERE id % 97 = $((id % 97)); DELETE FROM $table WHERE id IN ($id, -$id - 1, $id + 1);
      INSERT INTO $table (id, n, note) VALUES ($id, 0, NULL), ($id + 1, 0, 'it''s \"odd\"	😀 \\\\N'); UPDATE $table SET id = -id - 1 WHERE id = $id"
    pg "$1; UPDATE $table SET note = (SELECT string_agg(md5(s::text), '') FROM generate_series(1, 200) s) WHERE id = $id + 2" || true
    my "$1" || true
    sleep 0.3
  done
}

DISTURBANCES=(add-column add-default widen retype drop-column rename change-key truncate create drop recreate foreign-message expire
  delete-topic empty-copy lose-slot restart-kafka restart-postgres restart-mariadb power-cut)
disturb() {
  local table=${TABLES[RANDOM % ${#TABLES[@]}]} column=c$((++NUMBER)) last topic
  last=$(pg "SELECT max(attname) FROM pg_attribute WHERE attrelid = '$table'::regclass AND attname ~ '^c[0-9]*$'")
  echo "$(date +%T) $1 $table"
  [ -n "$last" ] || { last=c && both "ALTER TABLE $table ADD c int"; }
  case $1 in
    add-column) both "ALTER TABLE $table ADD $column int; UPDATE $table SET $column = id WHERE id < 50" ;;
    add-default) both "ALTER TABLE $table ADD $column int DEFAULT 7" ;;
    widen) both "ALTER TABLE $table ALTER amount TYPE decimal(20,4)" "ALTER TABLE $table MODIFY amount decimal(20,4)" ;;
    retype) both "ALTER TABLE $table ALTER $last TYPE text" "ALTER TABLE $table MODIFY $last text" ;;
    drop-column) both "ALTER TABLE $table DROP $last" ;;
    rename) both "ALTER TABLE $table RENAME COLUMN $last TO $column" ;;
    change-key) both "ALTER TABLE $table DROP CONSTRAINT ${table}_pkey, ADD PRIMARY KEY (id, n)" "ALTER TABLE $table DROP PRIMARY KEY, ADD PRIMARY KEY (id, n)" ;;
    truncate) both "TRUNCATE $table" ;;
    create) create_table ;;
    drop) both "DROP TABLE ${TABLES[0]}" && TABLES=("${TABLES[@]:1}") && echo "${TABLES[*]}" >table-names ;;
    recreate) both "DROP TABLE $table; CREATE TABLE $table (id bigint PRIMARY KEY, n int, amount decimal(20,4), note text)" ;;
    foreign-message) for topic in {,my_}"$table"; do within 180 has_topic "$topic" && echo just-a-test | kcat -b "$KAFKA" -P -t "$topic"; done ;;
    expire)
      sql 'ALTER DATABASE warehouse ALLOW_CONNECTIONS false' && sql "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = 'warehouse'"
      both "UPDATE $table SET amount = 1" && within 180 is_silent warehouse
      for topic in {,my_}"$table"; do within 180 has_topic "$topic" && expire_topic "$topic"; done
      sql 'ALTER DATABASE warehouse ALLOW_CONNECTIONS true'
      ;;
    delete-topic) within 180 has_topic "$table" && kafka_admin delete-topic "$table" ;;
    empty-copy) warehouse "DROP TABLE IF EXISTS $table" && on_machine "mv /var/lib/bareplane/shop/lake/my_$table /var/tmp/$column || true" ;;
    lose-slot) within 180 pg "SELECT pg_drop_replication_slot('bareplane_shop_database')" ;;
    restart-kafka) kafka_kill "$WORK/kafka" 1 && random_sleep 40000 && kafka_start "$WORK/kafka" 1 && within 120 kafka_ready ;;
    restart-postgres) postgres_stop "$WORK/pg" immediate && postgres_start "$WORK/pg" ;;
    restart-mariadb) mariadb_stop "$WORK/my" && within 180 is_silent my && mariadb_start "$WORK/my" ;;
    power-cut) hosts kill w1 && hosts on w1 ;;
  esac
}
has_topic() { ! kafka_lacks_topic "$1"; }
health() { kafka-lag pipeline.yaml >health.ndjson || [ $? = 1 ]; }
is_silent() { sleep 3 && health && jq_check -s "any(.check == \"step-silent\" and .status == \"fail\" and .target == \"$1\")" health.ndjson; }

# differing SOURCE [PREFIX]. Iceberg's metadata has absolute paths.
differing() {
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount sh -c 'mount --bind "$0" /var/lib && exec "$@"' "$CLUSTER_STATE/disks/w1/root/var/lib" \
    "$PYICEBERG" -B "$ROOT/tests/oracles/captured_tables.py" "$1" pg /var/lib/bareplane/shop/lake "${@:2}" | cut -d/ -f2
}
# Whether all that still differs is named with a command, and the health check waits for nothing.
has_settled() {
  sleep 5 && health && jq_check -s 'none(.[]; .record == "finding" and (.check | IN("table-limit", "copy-proven") | not) and
    (.status != "fail" or (.fix | test("^(db-capture|remove the cause,)") | not)))' health.ndjson &&
    { differing pg | sed 's/^/database --table /' && differing my my_ | sed 's/^/my --table /'; } >differences &&
    ! grep -vxFf <(remedies <health.ndjson | sed 's/.* --step //') differences
}
is_repaired() { has_settled && [ -z "$(remedies <health.ndjson)" ]; }

end=$((SECONDS + 60 * ${MINUTES:-$((${SOAK:-0} * 30))})) count=0 repairs=0
until [ $count -gt 0 ] && [ $SECONDS -ge $end ]; do
  mapfile -t round < <(python3 -c 'import random, sys; print(*random.Random(sys.argv[1]).sample(sys.argv[2:], len(sys.argv) - 2), sep="\n")' "${SEED:-1}.$count" "${DISTURBANCES[@]}")
  for first in 0 5 10 15; do
    rm -f closed && site_job keep_writing && writer=$JOB
    for name in "${round[@]:first:5}"; do disturb "$name" || fail "$name has failed"; random_sleep 8000; done
    touch closed && wait_child 60 "$writer"
    eventually 240 has_settled
    remedies <health.ndjson | tee repair
    count=$((count + 5)) repairs=$((repairs + $(wc -l <repair)))
    [ ! -s repair ] || { expect 0 sh -e repair && eventually 240 is_repaired; }
  done
done
expect 0 hosts exec w1 systemctl start bareplane-shop.{maintain.{,my-}copy,check.lag}.service
expect 0 on_machine 'copy-diff pipeline.yaml'
proved "after $count disturbances and $repairs commands that the health check named, every copy equals its source"
