#!/bin/bash
# A team changes the service of docs/nifi.md, in an order that SEED chooses, while its rows change too. After each change
# the lake and the warehouse equal SQL on the sources, or a task has failed and named the remedy. NiFi and Spark are real; the
# tasks of the DAG run without Airflow. Commands: kafka-topics, dag-render, nifi-flow, spark-render, lake-sink, warehouse-load.
# Weight: 1.5
# Needs: root, need_analyses
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses analyses
need_analyses || skip "a component is missing"
trap 'status=$?; spark_server_down; analyses_down; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
RANDOM=${SEED:-1} PATH=$BAREPLANE_BIN:$PATH
kafka_shared "$WORK/kafka" && spark_server_up && analyses_up
export BROKERS=$KAFKA LAKE=file:$WORK/lake PAGE=file:$WORK/shop.html SPARK_SUBMIT=$WORK/spark-client
write_guide_document && sed -i '/^spark:/d; s/^schedule: .*/schedule: {every: 1m, timeout: 100s}/' pipeline.yaml

# run_dag: prints the tasks that fail. Their messages are in tasks.log.
run_dag() {
  kafka-topics apply pipeline.yaml >tasks.log 2>&1 || fail "the plan is refused: $(cat tasks.log)"
  dag-render -q --document "$WORK/pipeline.yaml" --state "$WORK/state" pipeline.yaml | sed '/^import/,$d' >dag.py
  python3 -B - 2>>tasks.log <<'END'
import subprocess, sys
from dag import STEPS
unfinished = set()
for step in STEPS:
    if step.get("when") != "all_done" and unfinished.intersection(step["after"]):
        unfinished.add(step["id"])
    elif subprocess.run(step["programs"][0], stdin=subprocess.DEVNULL, stdout=sys.stderr, check=False).returncode:
        unfinished.add(step["id"])
        print(step["id"])
END
}
# assert_run [TASK…]: runs the DAG, in which exactly these tasks fail.
assert_run() {
  local failed
  failed=$(run_dag | xargs)
  [ "$failed" = "$*" ] || { grep -v '"status":"pass"\|^{"record":"\(la\|step\|change\)' tasks.log | tail -n 30 | cut -c1-500 && fail "these tasks have failed: $failed"; }
}
assert_remedy() { grep -q -- "$1" tasks.log || fail "no task says: $1"; }
edit() { cp pipeline.yaml before.yaml && sed -i "$@" pipeline.yaml; ! cmp -s before.yaml pipeline.yaml || fail "nothing to edit: $*"; }
RESULTS=(revenue methods pages shortages)

edited_aggregate() { edit 's/sum(amount) AS paid/max(amount) AS paid/'; }
edited_columns_and_key() {
  edit 's/SELECT day, country, sum(amount) AS total\(.*\) GROUP BY 1, 2/SELECT day, count(*) AS total\1 GROUP BY 1/; s/key: \[day, country\]/key: [day]/
    s/day, country, total/day, total/'
}
new_column_in_a_snapshot() {
  in_postgres shop 'alter table orders add weight int default 2; update orders set weight = id % 3'
  edit 's/AS total FROM orders/& WHERE weight > 0/; s/amount, email\]/amount, email, weight]/'
}
new_column_behind_a_cursor() {
  in_postgres web 'alter table views add seconds int default 7' && change_rows && assert_run
  edit 's/count(\*) AS visits/sum(seconds) AS visits/'
  assert_run pages && assert_remedy 'give the source views a new name'
  edit 's/name: views,/name: views-again,/'
}
renamed_steps() { edit 's/name: methods,/name: paid,/; s/name: warehouse,/name: reports,/'; }
removed_step() {
  edit '/name: stock,\|name: shortages,\|^  stock:\|^  shortages:\|Running out/d; s/, shortages\]/]/'
  RESULTS=(revenue methods pages)
}
more_partitions() {
  edit 's/payments: {partitions: 2/payments: {partitions: 5/; s/  methods: {/&partitions: 3, /'
  expect 0 kafka-topics apply --allow-partition-increase pipeline.yaml
}
database_outage() {
  mariadb_stop "$WORK/maria" && change_rows && assert_run payments
  expect 0 stores_equal_sql revenue pages
  mariadb_start "$WORK/maria"
}
dropped_table_and_expired_results() {
  in_postgres warehouse 'drop table revenue' && assert_run && expect 0 stores_equal_sql revenue
  # Results expire only if the document asks for that.
  edit 's/^  revenue: {/&config: {cleanup.policy: delete}, /' && expect 0 kafka-topics apply pipeline.yaml
  in_postgres warehouse 'drop table revenue' && expire_topic revenue && change_rows
}

assert_run && expect 0 stores_equal_sql "${RESULTS[@]}"
[ "$(in_postgres warehouse 'select pg_typeof(day), pg_typeof(total) from revenue limit 1')" = 'date|numeric' ] || fail "the table lacks the query's types"
proved "the first run creates and fills all tables"
read -ra changes <<<"${CHANGES:-edited_aggregate edited_columns_and_key new_column_in_a_snapshot new_column_behind_a_cursor renamed_steps removed_step \
more_partitions database_outage dropped_table_and_expired_results}"
while [ ${#changes[@]} -gt 0 ]; do
  index=$((RANDOM % ${#changes[@]})) && change=${changes[index]} && changes=("${changes[@]:0:index}" "${changes[@]:index+1}")
  "$change"
  change_rows && assert_run && expect 0 stores_equal_sql "${RESULTS[@]}"
  proved "${change//_/ }"
done
