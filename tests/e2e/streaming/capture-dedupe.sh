#!/bin/bash
# The rules of a capture find the duplicates of an earlier run's rows, table by table. Commands: db-capture.
# Weight: 1
# Needs: need_kafka, need_databases
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases
{ need_kafka && need_databases; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
export SHOP_PASSWORD=app-secret
sql() { postgres_do "$WORK/pg" -Atc "SET ROLE app; $1"; }
RULES='{clean: [{dedupe: {key: [guest], last: 100}}]}'
cat >pipeline.yaml <<END
version: 1
name: inn
databases: {shop: {url: "postgres://app@127.0.0.1:$(cat pg/port)/postgres", password: "env:SHOP_PASSWORD"}}
kafka: {brokers: ["$KAFKA"]}
captures: [{name: all, from: shop, tables: [calls, stays], rules: {calls: $RULES, stays: $RULES}}]
END
capture() { expect 0 db-capture run --pipeline pipeline.yaml --until now; }
# assert_ids TABLE IDS
assert_ids() {
  expect 0 kcat -b "$KAFKA" -Ceq -t "$1"
  assert_records "map(.after.id // empty) == $2"
}

postgres_do "$WORK/pg" -c 'GRANT CREATE ON DATABASE postgres TO app'
sql "CREATE TABLE calls (id int PRIMARY KEY, guest text); CREATE TABLE stays (id int PRIMARY KEY, guest text);
  INSERT INTO calls VALUES (1, 'a'); INSERT INTO stays VALUES (1, 'b')"
capture
sql "INSERT INTO calls VALUES (2, 'a'), (3, 'b'); INSERT INTO stays VALUES (2, 'a'), (3, 'b')"
capture
assert_ids calls '[1, 3]'
assert_ids stays '[1, 2]'
proved "each table has the keys of its earlier rows, and not those of the other"

expect 0 db-capture resnapshot --pipeline pipeline.yaml --table calls
capture
assert_ids calls '[1, 3, 1, 3]'
proved "a snapshot starts without keys"
