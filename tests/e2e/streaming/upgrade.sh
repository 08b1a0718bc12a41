#!/bin/bash
# A pipeline of the previous release has a source of each mode with each kind of state, and Parquet lakes. After the
# steps of the changelog, each table equals its source, also through further changes.
# Weight: 1
# Needs: need_previous_release, need_postgres, need_kafka, need_pyiceberg
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses previous-release databases kafka iceberg guide-steps
{ need_previous_release && need_postgres && need_kafka && need_pyiceberg; } || skip "a component is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
chmod a+x "$WORK"
kafka_up "$WORK/kafka"
postgres_up "$WORK/pg"
mkdir "$WORK/new"
cd "$WORK/new"
export SHOP_PASSWORD=app-secret
TABLES=({snapshot,incremental,cdc}_{file,kafka})

sql() { postgres_do "$WORK/pg" -qAtc "$1"; }
sql 'GRANT CREATE ON DATABASE postgres TO app'
for table in "${TABLES[@]}"; do
  sql "SET ROLE app; CREATE TABLE $table (id serial PRIMARY KEY, amount numeric(8,2), note text); CREATE PUBLICATION $table FOR TABLE $table"
done

jq -n --arg url "postgres://app@127.0.0.1:$(cat "$WORK/pg/port")/postgres?sslmode=require" --arg broker "$KAFKA" --arg lake "file:$PWD/lake" '
  [$ARGS.positional[] | split("_") as [$mode, $state] | {table: ., name: "\($mode)-\($state)", $mode, $state}] as $sources |
  {version: 1, name: "shop", databases: {shop: {$url, password: "env:SHOP_PASSWORD"}}, kafka: {brokers: [$broker]}, schedule: {every: "5m"},
    topics: ($sources | map({(.name): {key: ["id"]}}) | add),
    sources: ($sources | map(. + {from: "shop", to: .name} + ({incremental: {cursor: ["id"]}, cdc: {slot: .table, publication: .table}}[.mode] // {}))),
    sinks: [{kind: "lake", name: "lake", from: ($sources | map(.name)), url: $lake}]}' --args "${TABLES[@]}" >pipeline.yaml

# change_rows ROUND: a cursor on the key sees no edits, so its tables only grow.
change_rows() {
  local table
  for table in "${TABLES[@]}"; do
    sql "INSERT INTO $table (amount, note) SELECT n / 4.0, 'round $1' FROM generate_series(1, 200) n"
    [[ $table = incremental* ]] || sql "UPDATE $table SET amount = amount + 1 WHERE id % 5 = $1; DELETE FROM $table WHERE id % 11 = $1"
  done
}
render() { dag-render --document "$PWD/pipeline.yaml" --state "$PWD/state" --out dag.py pipeline.yaml && mkdir -p state; }
run_pipeline() {
  expect 0 as_twin new run_dag
  ! grep -v ' 0$' "$OUT" || fail "a task has failed"
}
assert_copies() {
  local table
  for table in "${TABLES[@]}"; do
    diff <(pyiceberg rows "$PWD/lake/$table") <(sql "SELECT to_json(row) FROM $table row" | pyiceberg json) >difference ||
      fail "$table differs from its source: $(head -n 5 difference)"
  done
}
old_files() { (cd lake && sha256sum --quiet --check ../old-files); }

expect 0 as_twin new kafka-topics apply pipeline.yaml
expect 0 as_twin new render
for round in 1 2; do
  change_rows $round
  # That release left this source out of the DAG. Its unit ran this command, without an end.
  expect 0 as_twin new db-extract --pipeline pipeline.yaml --step cdc-file --state state/cdc-file.state --until now \
    --into 'kafka-relay --raw --pipeline pipeline.yaml --step cdc-file --eos --txn-id shop.cdc-file'
  run_pipeline
done
(cd lake && find . -type f -exec sha256sum {} +) >old-files
grep -q _log/ old-files || fail "the previous release has written no Parquet lake"
proved "the previous release has filled a Parquet lake from six sources"

change_rows 3
upgrade_twin
expect 1 as_twin new kafka-topics plan pipeline.yaml
convert() { expect 0 as_twin new lake-sink --in "lake:file:$PWD/lake" --pipeline pipeline.yaml --step lake "$@"; }
for topic in cdc-file cdc-kafka; do convert --topic $topic --key id; done
convert
expect 0 as_twin new kafka-topics apply pipeline.yaml
expect 0 as_twin new render
run_pipeline
assert_copies
old_files || fail "the upgrade has changed files of the old lake"
proved "after the changelog's steps, each table equals its source, with the changes of the time between"

change_rows 4
run_pipeline
assert_copies
expect 0 as_twin new kafka-lag pipeline.yaml
[ "$(sql 'SELECT count(*) FROM pg_replication_slots')" = 2 ] || fail "the sources have not kept their two slots"
proved "the tables follow further changes, and the pipeline's own check passes"
