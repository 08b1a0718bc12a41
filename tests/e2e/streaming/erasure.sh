#!/bin/bash
# A history of migrations and edits plants markers in hidden columns and in rows, while all steps run. Some rows are then
# erased. The decompressed files of the broker, the lake and the checkpoint, and the dumps of the stores, keep only the markers
# of the other rows. SEED varies it.
# Weight: 1.5
# Needs: need_capture, need_spark, need_redis
. "$(dirname "$0")/../lib.sh"
uses capture spark stores
{ need_capture && need_spark && need_redis; } || skip "a component is missing"
STEPS=
trap 'status=$?; [ -z "$STEPS" ] || end_job "$STEPS"; spark_server_down; redis_down "$WORK"; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
KAFKA_OPTIONS=$'log.initial.task.delay.ms=0\nlog.cleaner.backoff.ms=500' kafka_up "$WORK/kafka" && postgres_up "$WORK/pg" && redis_up "$WORK"
spark_server_up
SOURCE=pg
RANDOM=${SEED:-1}
export SHOP_PASSWORD=app-secret
postgres_do pg -c 'GRANT CREATE ON DATABASE postgres TO app' -c 'CREATE DATABASE warehouse OWNER app'
pg 'CREATE TABLE users (id int PRIMARY KEY, name text, city text, password text); CREATE TABLE notes (id int PRIMARY KEY, note text)'

HIDDEN=password QUERY=names
describe() {
  local server
  server=postgres://app@127.0.0.1:$(cat pg/port)
  cat >new.yaml <<END
version: 1
name: shop
databases: {shop: {url: "$server/postgres", password: "env:SHOP_PASSWORD"}}
kafka: {brokers: ["$KAFKA"]}
topics: {users: {partitions: 1}, names: {key: [city]}}
captures: [{name: database, from: shop, tables: [users, notes], rules: {users: {clean: [{drop: [$HIDDEN]}]}}}]
queries: [{name: $QUERY, from: {users: {}}, to: names, sql: "SELECT city, concat_ws(' ', sort_array(collect_list(name))) AS names FROM users GROUP BY 1"}]
sinks:
  - {kind: lake, name: copy, capture: database, url: "file:$WORK/lake"}
  - {kind: lake, name: results, from: [names], url: "file:$WORK/results"}
  - {kind: warehouse, name: warehouse, capture: database, url: "$server/warehouse", password: "env:SHOP_PASSWORD"}
  - {kind: warehouse, name: reports, from: results, url: "$server/warehouse", password: "env:SHOP_PASSWORD", schema: reports}
  - {kind: nosql, name: cache, from: [users], store: redis, url: "redis://127.0.0.1:$(cat redis.port)", table: users, pk: id}
END
  mv new.yaml pipeline.yaml
  expect 0 kafka-topics apply pipeline.yaml
}
run_all() {
  run_steps &&
    kafka-relay --pipeline pipeline.yaml --from topic:users --until end --progress-group shop.cache.progress --state cache.state \
      --into 'nosql-put --messages --pipeline pipeline.yaml --step cache' &&
    spark-render --pipeline pipeline.yaml --step "$QUERY" >job.py && ./spark-client job.py --once --checkpoint "file:$WORK/checkpoints/$QUERY" &&
    lake-sink --pipeline pipeline.yaml --step results --in topics --until end &&
    warehouse-load apply --pipeline pipeline.yaml --step reports --until end
}

USERS=0 VERSION=0
# Each version of a user's name is a marker of its own.
change_users() {
  local id
  for _ in {1..12}; do
    id=$((RANDOM % (USERS + 1)))
    case $((USERS < 6 ? 0 : RANDOM % 3)) in
      0) echo "INSERT INTO users VALUES ($((++USERS)), 'marker-$USERS-$((++VERSION))', 'City $((RANDOM % 3))', 'marker-hidden');" ;;
      1) echo "UPDATE users SET name = 'marker-$id-$((++VERSION))' WHERE id = $id;" ;;
      2) echo "UPDATE users SET city = 'City $((RANDOM % 3))' WHERE id = $id; INSERT INTO notes VALUES ($((++VERSION)), 'open');" ;;
    esac
  done >changes.sql
  postgres_do pg -f changes.sql
}

# search PATTERN: prints each place that has it.
search() {
  "$(postgres_bin)/pg_dump" -h "$WORK/pg" -p "$(cat pg/port)" -U app warehouse >warehouse.dump
  redis-cli -p "$(cat redis.port)" --scan | xargs redis-cli -p "$(cat redis.port)" mget >redis.dump
  "$PYICEBERG" -B "$ROOT/tests/oracles/stored_bytes.py" "$1" kafka/1 lake results checkpoints warehouse.dump redis.dump
}
is_nowhere() { search "$1" >"$OUT" && [ ! -s "$OUT" ]; }
assert_everywhere() {
  [ "$(search "$1" | cut -d/ -f1 | cut -d' ' -f1 | sort -u | xargs)" = 'checkpoints kafka lake redis.dump results warehouse.dump' ] ||
    fail "the search does not find $1 in every place"
}

warehouse 'CREATE SCHEMA reports'
describe
change_users && expect 0 run_all
change_users && pg "ALTER TABLE users ADD token text DEFAULT 'marker-hidden'; ALTER TABLE notes ADD author text"
HIDDEN='password, token' QUERY=people && describe
assert_records 'map(select(.check | IN("table-copy", "step-renamed")).target) == ["database/users", "people"]'
expect 0 run_all
change_users && expect 0 run_all
[ "$(files_in checkpoints/people)" = job ] || fail "the renamed query has not continued in its checkpoint"
ERASED=$((RANDOM % 3 + 1)) ALSO_ERASED=$((RANDOM % 3 + 4))
assert_everywhere "marker-$ERASED-"
proved "a renamed query continues, and the search finds a user in every place"

keep_running() { while :; do run_all || echo failed >>failed-runs; done; }
job keep_running >steps.log 2>&1
STEPS=$JOB
erase() { kafka-topics erase --pipeline pipeline.yaml --table users --timeout 10m "$@"; }
expect 2 erase --key name=x && assert_stderr 'give a value for id'
expect 2 erase --key id=$ERASED && assert_stderr 'delete it in the database first'
pg "DELETE FROM users WHERE id IN ($ERASED, $ALSO_ERASED)"
change_users
expect 0 erase --key id=$ERASED
assert_records 'map(select(.status != "pass").target) == ["cache/users/marker"] and
  (["topic/users", "topic/names", "copy/users", "warehouse/users", "results/names", "reports/names", "cache/users", "state/people"] - map(.target)) == []'
end_job "$STEPS"
STEPS=
[ ! -e failed-runs ] || fail "a step was disturbed: $(tail -n 5 steps.log)"
within 60 is_nowhere "marker-(?:hidden|$ERASED-|$ALSO_ERASED-)"
proved "no file and no store has a hidden value or an erased row"

spark_server_down && rm requests statuses && spark_server_up
change_users && expect 0 run_all
assert_everywhere "marker-$USERS-"
expect 0 differing_copies
[ "$(sort "$OUT" | xargs)" = 'copy/users warehouse/users' ] || fail "only the table with hidden columns may differ"
[ "$(warehouse 'SELECT id, name, city FROM users ORDER BY 1')" = "$(pg 'SELECT id, name, city FROM users ORDER BY 1')" ] || fail "the copy differs"
[ "$(warehouse 'SELECT city, names FROM reports.names ORDER BY 1')" = "$(pg "SELECT city, string_agg(name, ' ' ORDER BY name COLLATE \"C\") FROM users GROUP BY 1 ORDER BY 1")" ] ||
  fail "the results differ"
expect 0 kafka-lag pipeline.yaml
proved "the other rows and the results are whole, and follow later changes"
