#!/bin/bash
# dag-render's DAG in a real Airflow: what is tried again, and what becomes of a stream when the watcher, the API, the scheduler and its workers are killed.
# Weight: 1
# Needs: root, need_airflow
. "$(dirname "$0")/../lib.sh"
uses oracles airflow
need_airflow || skip "Airflow is missing"
trap 'status=$?; airflow_down "$WORK/airflow"; end_test $status' EXIT
cd "$WORK"

# Here it is about Airflow: steps have nothing to do, but for the lake's, which finishes only when the file is gone,
# whatever it is told. scripts/stream-up runs the real ones.
mkdir bin
printf '#!/bin/sh\n' >bin/stream-agg
cat >bin/kafka-topics <<SH
#!/bin/sh
[ -e "\$3" ] || exec "$BAREPLANE_BIN/kafka-topics" "\$@"
SH
cat >bin/lake-sink <<SH
#!/bin/sh
[ "\$1" != --check ] || exit 0
trap 'echo told >>$WORK/stream' TERM
echo begun >>$WORK/stream
while [ -e $WORK/hold ]; do sleep 0.1; done
echo ended >>$WORK/stream
SH
chmod +x bin/*
PATH=$WORK/bin:$BAREPLANE_BIN:$PATH
cat >shop.yaml <<'YAML'
version: 1
name: shop
kafka: {brokers: ["127.0.0.1:9"]}
topics: {V: {}, P: {}}
windows:
  - {name: minutes, from: [V], to: P, time: {field: ts, watermark: 5s}, window: {tumbling: 1m}, aggregates: {n: count}}
sinks:
  - {kind: lake, name: lake, from: [P], url: "file:lake"}
schedule: {cron: "0 0 29 2 *", retries: 20, delay: 1s, backoff: 1, timeout: 5m}
YAML
airflow_home "$WORK/airflow"
dag-render --document "$WORK/shop.yaml" --state "$WORK/state" --out airflow/dags/shop.py shop.yaml
sed "s/^name: shop/name: broken/" shop.yaml | dag-render --document "$WORK/nowhere.yaml" --state "$WORK/broken" --out airflow/dags/broken.py
airflow_serve "$WORK/airflow" &
serving=$!

# Without a database and a network; hostile names are data, and answers are judged.
cat >hostile.yaml <<'YAML'
version: 1
name: hostile
kafka: {brokers: ["127.0.0.1:9"]}
databases: {A: {url: "sqlite:a.db"}}
topics: {V: {}, P: {}}
sources:
  - {name: a, from: A, table: "x'\"\"\"); import os; os.system('touch owned') #{{ ti }}$(touch owned)`touch owned`\\", to: V}
windows:
  - {name: w, from: [V], to: P, time: {field: "\"\"\"\\", watermark: 1s}, window: {tumbling: 1m}, by: ["{{ 1/0 }}"], aggregates: {"'; touch owned": count}}
YAML
dag-render --document "{{ 1/0 }}'\"\$(touch owned)" --state "$WORK/hostile" --out hostile.py hostile.yaml
cat >judge.py <<'PY'
import sys
sys.path.insert(0, "..")
import hostile
from airflow.sdk.exceptions import AirflowException, AirflowFailException


def judged(ours, status, before=0):
    try:
        hostile.judge({"ours": ours, "programs": [["a"], ["b"]]}, [before, status])
        return "done"
    except AirflowFailException:
        return "failed"
    except AirflowException:
        return "again"


print(hostile.STEPS[1]["programs"][0][2])
# A folder nobody can make.
hostile.STATE = "/proc/none"
try:
    hostile.run.function(0)
except AirflowFailException:
    print("no lock, no other try")
print(*(judged(ours, status) for ours in (True, False) for status in (0, 1, 2, 126, 127, 3, 143, -9)))
# One that was killed left half a line to the other.
print(judged(True, 2, before=-9))
PY
mkdir empty
(cd empty && export AIRFLOW_HOME=$WORK/empty AIRFLOW__DATABASE__SQL_ALCHEMY_CONN=sqlite:////nowhere/none.db &&
  unshare -n "$AIRFLOW/python" ../judge.py) >"$OUT" 2>"$ERR" || fail "importing it fails"
if [ -e owned ] || [ -e empty/owned ]; then fail "a name became code"; fi
[ "$(head -n 1 "$OUT")" = "{{ 1/0 }}'\"\$(touch owned)" ] || fail "the document's path is another"
[ "$(sed -n 2p "$OUT")" = "no lock, no other try" ] || fail "a lock that cannot be made is tried again"
[ "$(sed -n 3p "$OUT")" = "done failed failed failed failed again again again done again again again again again again again" ] || fail "statuses are judged otherwise"
[ "$(tail -n 1 "$OUT")" = again ] || fail "what a killed program leaves behind is taken for an answer"
proved "it is imported without a database and a network, hostile names are data, and only 3 and signals are tried again"

wait "$serving" || fail "Airflow does not start"
within 120 airflow_has shop broken
errors=$(airflow_api importErrors | jq -r '.import_errors[].stack_trace')
[ -z "$errors" ] || fail "$errors"
runs() { airflow_api "dags/$1/dagRuns" | jq .total_entries; }
tries() { airflow_api "dags/$1/dagRuns/$2/taskInstances/$3/tries" | jq -c '[.task_instances[].state]'; }
# With EXEC=exec it takes the place of its shell: what is killed then is the command itself.
watch() { ${EXEC:-} dag-watch --url "$AIRFLOW_URL" --token-file airflow/token --every 200ms "$@"; }
follow() { EXEC="exec" watch --dag shop --trigger --key monday --state watch.state >"$1" 2>"$ERR"; }

touch hold
follow killed.out &
watcher=$!
expect 1 watch --dag broken --trigger --key monday
assert_records '.[-1] | .error == "dag_failed" and .cleared == 0'
broken=$(jq -rs '.[-1].run' "$OUT")
[ "$(tries broken "$broken" check.topics)" = '["failed"]' ] || fail "an invalid step is tried $(tries broken "$broken" check.topics)"
expect 1 watch --dag broken --run "$broken" --retry-failed 1
assert_records '.[-1] | .cleared == 1 and .error == "dag_failed"'
[ "$(tries broken "$broken" check.topics)" = '["failed","failed"]' ] || fail "it was tried $(tries broken "$broken" check.topics)"
proved "a step that is invalid fails with one try, and with one more for each time it is cleared"

within 60 test -s stream
{ kill -KILL "$watcher" && wait "$watcher"; } 2>/dev/null || true
follow followed.out &
watcher=$!
within 30 grep -q '"task":"lake","state":"running"' followed.out
# The machine of Airflow goes: API, scheduler and workers at once. The stream is told, and has something to finish.
airflow_kill airflow api-server scheduler
within 20 grep -q told stream
# A scheduler that begins takes up what those that are gone have left.
export AIRFLOW__SCHEDULER__SCHEDULER_HEALTH_CHECK_THRESHOLD=10 AIRFLOW__SCHEDULER__ORPHANED_TASKS_CHECK_INTERVAL=2
airflow_start airflow api-server scheduler
refused() { grep -rqs 'lake of another run is still at work' airflow/logs; }
within 120 refused
[ "$(xargs <stream)" = "begun told" ] || fail "beside the stream that is left: $(xargs <stream)"
rm hold
status=0
wait "$watcher" || status=$?
[ "$status" = 0 ] || fail "status $status of the second watcher"
cp followed.out "$OUT"
assert_records '.[-1] | .attached and .state == "success" and .polls_failed > 0'
[ "$(runs shop)" = 1 ] || fail "there are $(runs shop) runs"
[ "$(xargs <stream)" = "begun told ended begun ended" ] || fail "the stream: $(xargs <stream)"
proved "a dag-watch that was killed takes up the same run; a killed worker's stream is told to end, and no second runs beside it"

expect 0 watch --dag shop --trigger --key monday
assert_records '.[-1] | .attached and .state == "success"'
[ "$(runs shop)" = 1 ] || fail "the same key began a second run"
expect 2 watch --dag nothing --trigger
assert_stderr no_such_dag
expect 2 watch --dag shop --run nothing
assert_stderr no_such_run
echo wrong >wrong
expect 2 dag-watch --url "$AIRFLOW_URL" --token-file wrong --dag shop --run one
assert_stderr auth
proved "the same key is the same run; no such DAG or run and a wrong token are status 2"
