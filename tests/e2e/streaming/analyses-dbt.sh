#!/bin/bash
# Steps 1 to 3 of docs/analyses.md with real PostgreSQL, Spark, Airflow and dbt: from a capture to the results, the models and their
# page. Commands: db-capture, kafka-topics, dag-render, dag-watch, lake-sink, warehouse-load, copy-diff, kafka-lag, lake-query.
# Weight: all
# Needs: root, need_capture, need_spark, need_airflow, need_dbt
. "$(dirname "$0")/../lib.sh"
uses capture spark airflow dbt guide-steps
{ need_capture && need_spark && need_airflow && need_dbt; } || skip "a component is missing"
trap 'status=$?; [ $status = 0 ] || grep -rh "\"level\":\"error\"" airflow/logs | grep -v " INFO " | cut -c1-400 | tail -n 30 || true
  airflow_down "$WORK/airflow"; spark_server_down; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
PATH=$BAREPLANE_BIN:$PATH:$AIRFLOW:$DBT
spark_server_up && kafka_up "$WORK/kafka" && postgres_up "$WORK/pg"
postgres_do pg -c 'GRANT CREATE ON DATABASE postgres TO app' -c 'CREATE DATABASE warehouse OWNER app'
pg "CREATE TABLE customers (id int PRIMARY KEY, name text, country text, email text, password text, \"{{ 1 / 0 }}\" int);
  CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customers, day date, amount numeric, paid boolean);
  INSERT INTO customers SELECT n, 'Customer ' || n, 'C' || n % 3, 'a@example.org', 'secret' FROM generate_series(1, 9) n;
  INSERT INTO orders SELECT n, 1 + n % 9, current_date - 7 * (n % 10), n * 1.25, n % 3 = 0 FROM generate_series(1, 60) n"
SERVER=postgres://app@127.0.0.1:$(cat pg/port)
export SHOP=$SERVER/postgres WAREHOUSE=$SERVER/warehouse SHOP_PASSWORD=app-secret BROKERS=$KAFKA LAKE=file:$WORK/lake PAGE=file:$WORK/shop.html
export SPARK_SUBMIT=$WORK/spark-client
airflow_home "$WORK/airflow"
airflow_serve "$WORK/airflow"

expect 0 bash -ec "$(guide_step analyses 1)"
[ "$(wc -l <pipeline.yaml)" -le 35 ] || fail "the document has more than 35 lines"
[ "$(grep -c 'pass.*query-sql' "$OUT")" = 3 ] || fail "the plan has not analysed the queries"

# The schedule would start further runs.
sed -i 's/^schedule: .*/schedule: {retries: 0}/' pipeline.yaml
run_dag() {
  expect 0 bash -ec "$(guide_step analyses 2)"
  expect "$1" dag-watch --url "$AIRFLOW_URL" --token-file airflow/token --dag shop --trigger --key "run-$RANDOM" --timeout 15m
}
assert_table() { diff <(pg "$2" | sort) <(warehouse "SELECT $1" | sort) >"$OUT" || fail "$1 differs from the database"; }
run_dag 0
assert_table 'day, trim_scale(total) FROM revenue' 'SELECT day, trim_scale(sum(amount)) FROM orders GROUP BY 1'
assert_table 'country, orders FROM countries' 'SELECT country, count(*) FROM orders JOIN customers c ON c.id = customer GROUP BY 1'
assert_table 'id FROM overdue' 'SELECT id FROM orders WHERE NOT paid AND day < current_date - 30'
[[ $(grep -c '<svg' shop.html) = 2 && $(warehouse 'TABLE customers') != *secret* ]] || fail "a chart is missing, or a hidden column is not"
expect 0 copy-diff pipeline.yaml
assert_records 'length == 13 and all(.status == "pass")'
proved "one document of $(wc -l <pipeline.yaml) lines leads to copies, results and a page, which are all proven"

expect 0 bash -ec "$(guide_step analyses 3)"
pg 'UPDATE orders SET amount = 1000 WHERE id = 5'
run_dag 0
assert_table 'name, total FROM models.best_customers' 'SELECT name, sum(amount) FROM orders JOIN customers c ON c.id = customer GROUP BY 1'
grep -q 'Customer 6' shop.html || fail "the page lacks the model"
proved "the DAG builds the model after the copies, and the page shows it"

cat >profiles.yml <<END
own: {target: own, outputs: {own: {type: postgres, host: 127.0.0.1, port: $(cat pg/port), user: app, password: app-secret, dbname: warehouse, schema: models}}}
END
check_freshness() { dbt source freshness --no-send-anonymous-usage-stats --project-dir dbt --profiles-dir . --profile own; }
expect 0 check_freshness
warehouse "UPDATE bareplane_copies SET fresh_at = fresh_at - interval '2 days' WHERE name = 'orders'"
expect 1 check_freshness
[ "$(jq -r '.results[] | select(.status != "pass").unique_id' dbt/target/sources.json)" = source.shop.shop.orders ] || fail "another source is stale"
proved "dbt finds the copy that is stale"

failures() { kafka-lag pipeline.yaml 2>/dev/null | jq -r 'select(.status == "fail") | "\(.check) \(.target | split(".")[:3] | join("."))"'; }
pg 'UPDATE customers SET name = NULL WHERE id = 2'
expect 0 run_source && expect 0 warehouse-load apply --pipeline pipeline.yaml --step warehouse --until end
expect 1 warehouse-load dbt-build --pipeline pipeline.yaml
[ "$(failures)" = 'dbt-node test.shop.not_null_best_customers_name' ] || fail "the failed test is no finding: $(failures)"
echo "{{ ref('missing') }}" >dbt/models/broken.sql
expect 1 warehouse-load dbt-build --pipeline pipeline.yaml
[ "$(failures)" = 'dbt-build dbt' ] || fail "a project that does not compile is no finding: $(failures)"
sed -i 's/project: dbt/&, schema: public/' pipeline.yaml
expect 2 warehouse-load dbt-build --pipeline pipeline.yaml && assert_stderr 'has the copies'
proved "a failed test and a broken project are findings of the health check, and no model can replace a copy"
