#!/bin/bash
# Steps 1 and 2 of docs/nifi.md with real Airflow, NiFi and Spark: from the document to the page, and an edit of a running
# query. Commands: kafka-topics, dag-render, nifi-flow, spark-render, lake-sink, warehouse-load, kafka-lag, lake-query.
# Weight: all
# Needs: root, need_analyses, need_airflow
. "$(dirname "$0")/../lib.sh"
uses analyses airflow
{ need_analyses && need_airflow; } || skip "a component is missing"
end_jobs() { local pid; for pid in $(pgrep -f "$WORK/state/"); do kill "$pid" 2>/dev/null || true; done; }
trap 'status=$?; [ $status = 0 ] || grep -rh "\"level\":\"error\"" airflow/logs | grep -v " INFO " | cut -c1-400 | tail -n 30 || true
  airflow_down "$WORK/airflow"; end_jobs; analyses_down; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
RANDOM=${SEED:-1} PATH=$BAREPLANE_BIN:$PATH:$AIRFLOW
kafka_up "$WORK/kafka" && analyses_up && spark_submit "$WORK/spark-submit"
export BROKERS=$KAFKA LAKE=file:$WORK/lake PAGE=file:$WORK/shop.html SPARK_SUBMIT=$WORK/spark-submit
airflow_home "$WORK/airflow"
AIRFLOW__CORE__PARALLELISM=6 airflow_serve "$WORK/airflow"

write_guide_document
[ "$(guide_step nifi 2 | wc -l)" -le 5 ] || fail "the guide has more than five commands"
expect 0 bash -ec "$(guide_step nifi 2)"
eventually 600 stores_equal_sql revenue methods pages shortages
# The lab's orders and views have rows that their rules reject. Nothing else is wrong.
findings() { sed -n 's|^<article.*<em>\(.*\)</em> \(.*\)</h3>|\1 \2|p' shop.html | xargs; }
page_is_whole() {
  [ "$(grep -c '<svg' shop.html)" = 3 ] && grep -q 'item &quot;' shop.html &&
    [ "$(findings)" = 'warn shop.orders/orders.reject warn shop.views/views.reject' ]
}
eventually 300 page_is_whole
[ -z "${KEEP_PAGE:-}" ] || cp shop.html "$KEEP_PAGE"
proved "four commands lead from the document to four results in both stores, and to their page"

change_rows && sed -i 's/sum(amount) AS total/max(amount) AS total, count(*) AS n/' pipeline.yaml
expect 0 bash -ec "$(guide_step nifi 2)"
eventually 600 stores_equal_sql revenue methods pages shortages
proved "the jobs follow edited rows and edited SQL"
