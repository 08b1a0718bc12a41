#!/bin/bash
# The pipeline of docs/streaming.md begins with the previous release, and continues with today's commands. Round by
# round, it has the statuses and the tables of a twin that stays on that release.
# Weight: 1
# Needs: need_previous_release, need_postgres, need_kafka, need_pyiceberg
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses previous-release databases kafka iceberg guide-steps
{ need_previous_release && need_postgres && need_kafka && need_pyiceberg; } || skip "a component is missing"
trap 'status=$?; for twin in old new; do kafka_down "$WORK/$twin/kafka"; postgres_down "$WORK/$twin/pg"; done; end_test $status' EXIT
chmod a+x "$WORK"

sql() { postgres_do "$PWD/pg" -qAtc "$1"; }
start_servers() {
  kafka_up "$PWD/kafka" && postgres_up "$PWD/pg" || return
  printf 'export %q\n' "DATABASE=postgres://app@127.0.0.1:$(cat pg/port)/postgres?sslmode=require" SHOP_PASSWORD=app-secret \
    "BROKERS=$KAFKA" "LAKE=file:$PWD/lake" >environment
  sql "grant create on database postgres to app; set role app;
    create table orders (id serial primary key, amount numeric(8,2), updated_at timestamptz not null default to_timestamp(1767225600 + 10 * lastval()));
    create table calls (id serial primary key, at bigint default 1767225600 + 900 * lastval())"
}
guide() { bash -eo pipefail -c "$(ROOT=$RELEASE guide_step streaming "$1")" >&2; }
add_snapshot_source() {
  DOCUMENT=pipeline.yaml edit_document '.topics += {"all-calls": {key: ["id"]}, "calls-hourly": {}} |
    .sources += [{name: "all-calls", from: "shop", table: "calls", mode: "snapshot", to: "all-calls"}] |
    .windows += [{name: "calls-hourly", from: ["all-calls"], to: "calls-hourly", window: {tumbling: "1h"},
      time: {field: "at", unit: "s", watermark: "0s"}, aggregates: {last: "max(at)"}}]'
}
render() { dag-render --document "$PWD/pipeline.yaml" --state "$PWD/state" --out dag.py pipeline.yaml && mkdir -p state; }
add_rows() { sql "insert into orders (amount) select n % 97 from generate_series(1, 500) n; insert into calls select from generate_series(1, 20)"; }

tables() { for table in orders calls orders_hourly; do pyiceberg rows "$PWD/lake/$table"; done; }
# round SQL: the rows of the copy must also be those of the source, since twins can be wrong in the same way.
round() {
  both 0 sql "$1"
  both 0 add_rows
  run_twins 0 0 run_dag
  ! grep -v ' 0$' "$WORK/old.out" "$OUT" || fail "a task has failed"
  both 0 tables
  expect 0 as_twin new copy-diff pipeline.yaml
}

both 0 status_of start_servers
both 0 add_rows
both 0 guide 1
both 0 guide 2
both 0 render
round ''
round 'delete from orders where id % 7 = 0'
proved "both twins have two runs of the previous release behind them"

upgrade_twin
differ 0 2 "a window would count an edited order again" kafka-topics plan pipeline.yaml
assert_stderr never_edited
DOCUMENT=$WORK/new/pipeline.yaml edit_document '.sources[0].never_edited = true'
round 'update orders set amount = amount + 1 where id % 5 = 0'
proved "with the one line that the refusal names, today's commands continue the DAG that the previous release has rendered"

both 0 status_of guide 2
both 0 render
round "alter table calls add column note text default 'none'"
round 'delete from calls where id < 10'
proved "so does today's DAG, which imports the source's state, through a new column and deletes"

both 0 add_snapshot_source
both 0 guide 2
both 0 render
for _ in 1 2; do as_twin old run_dag && as_twin new run_dag; done >"$OUT" 2>"$ERR"
for twin in old new; do as_twin $twin run_dag; done >"$OUT" 2>"$ERR"
both 0 status_of kafka-lag --pipeline pipeline.yaml --step calls-hourly
both 0 tables
proved "a snapshot source that is added later is the same for both"
