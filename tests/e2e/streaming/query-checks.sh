#!/bin/bash
# The plan refuses SQL that cannot run, a query follows the clock, and the comparison finds wrong results in a store and in a topic.
# Weight: 1.5
# Needs: need_capture, need_spark
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture spark
{ need_capture && need_spark; } || skip "a component is missing"
trap 'status=$?; spark_server_down; kafka_down "$WORK/kafka"; mariadb_down "$WORK/maria"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
spark_server_up && kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/maria"
export SHOP_PASSWORD=app-secret
postgres_do pg -c 'CREATE DATABASE warehouse OWNER app'
shop() { mariadb_do maria --default-character-set=utf8mb4 -BN shop -e "$1"; }
shop "CREATE TABLE offers (id int PRIMARY KEY, city varchar(20), ends timestamp) COLLATE utf8mb4_general_ci;
  INSERT INTO offers VALUES (1, 'Lund', now()), (2, 'LUND ', now()), (3, 'Graz', now())"

describe() {
  cat >pipeline.yaml <<END
version: 1
name: shop
databases: {shop: {url: "mysql://app@127.0.0.1:$(cat maria/port)/shop", password: "env:SHOP_PASSWORD"}}
kafka: {brokers: ["$KAFKA"]}
captures: [{name: database, from: shop, tables: ["*"]}]
queries: [{name: cities, key: [city], sql: "$1"}]
sinks: [{kind: warehouse, name: warehouse, url: "postgres://app@127.0.0.1:$(cat pg/port)/warehouse", password: "env:SHOP_PASSWORD"}]
END
}
# assert_plan SQL STATUS PATTERN
assert_plan() {
  describe "$1"
  expect 1 kafka-topics plan pipeline.yaml
  assert_records "map(select(.check == \"query-sql\")) | length == 1 and .[0].status == \"$2\" and (.[0].current | test(\"$3\"))"
}
assert_plan 'SELECT town FROM offers' warn 'not analysed'
export SPARK_SUBMIT=$WORK/spark-client
assert_plan 'SELECT town FROM offers' fail 'town'
assert_plan 'SELECT city FROM offers WHERE id =' fail 'PARSE_SYNTAX_ERROR'
assert_plan 'SELECT city FROM ofers' fail 'no table for ofers'
assert_plan 'SELECT id FROM offers' fail 'lack city'
assert_plan 'SELECT max(name) AS city FROM (SELECT upper(city) AS name FROM offers)' fail 'sorts offers.city'
assert_plan "SELECT city FROM offers WHERE city = 'Gießen'" fail 'U.00DF'
assert_plan "SELECT max(city COLLATE UTF8_BINARY) AS city FROM offers WHERE city COLLATE UTF8_LCASE LIKE 'l%'" pass 'analysed'
assert_plan 'SELECT city, count(*) AS n FROM offers GROUP BY city ORDER BY city' pass 'analysed'
proved "the plan names what Spark refuses, and says when it has not asked"

run_query() { spark-render --pipeline pipeline.yaml --step cities >job.py && ./spark-client job.py --once --checkpoint "file:$WORK/cities"; }
load() { warehouse-load apply --pipeline pipeline.yaml --step warehouse-results --until end; }
assert_results() {
  expect 0 run_source && expect 0 run_query && expect 0 load
  [ "$(warehouse 'SELECT upper(trim(city)), n FROM cities ORDER BY 1' | xargs)" = "$*" ] || fail "the results are $(warehouse 'TABLE cities')"
}
failures() { jq -r 'select(.status == "fail") | "\(.check) \(.target)"' "$OUT" | xargs; }
expect 0 kafka-topics apply pipeline.yaml
assert_results 'GRAZ|1' 'LUND|2'
expect 0 copy-diff --step cities pipeline.yaml && assert_records 'map(.status) == ["pass", "pass"]'
warehouse "UPDATE cities SET n = 7 WHERE city = 'Graz'"
expect 1 copy-diff --step cities pipeline.yaml && assert_records 'any(.status == "fail" and (.current | test("1 different: .*Graz")))'
warehouse 'DROP TABLE cities'
echo 'Oslo|{"city":"Oslo","n":1}' | kcat -b "$KAFKA" -P -t cities -K '|'
expect 0 load && expect 1 copy-diff --step cities pipeline.yaml
[ "$(failures)" = 'results-equal cities' ] || fail "the foreign message is not noticed"
assert_results 'GRAZ|1' 'LUND|2'
expect 1 kafka-lag --step cities pipeline.yaml
[ "$(failures)" = 'results-differ cities' ] || fail "the repair is no finding"
proved "a wrong row in a store and a foreign result in the topic are found, and the job repairs its topic"

shop "INSERT INTO offers VALUES (4, 'Gießen', now())"
expect 0 run_source && expect 1 run_query && assert_stderr 'U+00DF as the collation of offers.city'
shop "DELETE FROM offers WHERE id = 4; UPDATE offers SET ends = now() + interval 1 day WHERE id = 3"
describe "SELECT 'all' AS city, unix_millis(now()) AS n FROM offers WHERE ends > now()"
expect 0 run_source && expect 0 run_query
started_ms=$(date +%s%3N)
expect 0 run_query && expect 0 load
[ "$(warehouse "SELECT n > $started_ms FROM cities")" = t ] || fail "the result stands still"
proved "a character that Spark would compare otherwise stops the job, and a query by the clock runs without a change"
