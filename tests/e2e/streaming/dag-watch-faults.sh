#!/bin/bash
# dag-watch against a faulty stand-in for Airflow: transient errors are retried, and permanent ones end the run.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
PID=""
end_stand_in() { [ -z "$PID" ] || { kill "$PID" && wait "$PID"; } 2>/dev/null || true; }
trap 'status=$?; end_stand_in; end_test $status' EXIT
cd "$WORK"
echo secret-of-the-tests >token
# airflow RESPONSES: restarts the stand-in with this comma-separated sequence of responses. Sets URL.
airflow() {
  local port
  end_stand_in
  port=$(free_port)
  URL=http://127.0.0.1:$port
  python3 "$ROOT/tests/standins/airflow_faults.py" "$port" "$1" >stand-in.log 2>&1 &
  PID=$!
  within 20 curl -s -o /dev/null -X POST "$URL/up"
}
# With EXEC=exec, dag-watch replaces the subshell, so that a signal reaches it directly.
watch() { ${EXEC:-} dag-watch --url "$URL" --dag shop --trigger --key "$1" --token-file token --every 10ms "${@:2}"; }

airflow queued,503,429,cut,garbled,401,running,503,success
expect 0 watch a --timeout 60s
assert_records '.[-1] | .record == "dag-run" and .state == "success" and .error == null and .polls_failed == 6 and .polls_failed_in_a_row == 5'
assert_records '[.[] | select(.record == "dag-state") | .state] == ["queued", "running", "success"]'
proved "503, 429, a truncated or garbled response and a transient 401 are retried, and counted"

airflow failed
expect 1 watch b
assert_records '.[-1].error == "dag_failed"'
airflow failed,failed,success
expect 0 watch c --retry-failed 2
assert_records '.[-1] | .cleared == 2 and .error == null'
airflow failed
expect 1 watch d --retry-failed 3
assert_records '.[-1].cleared == 3'
proved "failed tasks are cleared at most --retry-failed times"

airflow 401
expect 2 watch e
assert_stderr "auth"
airflow 404
expect 2 watch f
assert_stderr "no_such_run"
proved "a token that is rejected from the start, and an unknown run, give status 2"

airflow paused,paused,paused,running,success
expect 0 watch p --timeout 60s
[ "$(grep -c "the DAG is paused" "$ERR")" = 1 ] || fail "the paused DAG is not reported exactly once"
assert_stderr "hint: airflow dags unpause shop"
airflow paused
expect 3 watch q --timeout 5s
assert_stderr "hint: airflow dags unpause shop; run this again"
proved "a paused DAG is reported once, with a hint, and dag-watch keeps waiting"

airflow running
expect 3 watch g --timeout 1s
assert_records '.[-1].error == "deadline"'
airflow 503
expect 3 watch h --fail-after 2
assert_records '.[-1] | .error == "network" and .polls_failed_in_a_row == 2'
# The state file records the run, and its lock keeps a second watcher out.
airflow running
EXEC="exec" watch i --state state >first 2>"$ERR" &
first=$!
within 20 test -s state
expect 3 watch i --state state
kill -TERM "$first"
status=0
wait "$first" || status=$?
[ "$status" = 3 ] || fail "status $status after a signal"
[ "$(tail -n 1 first | jq -r .error)" = interrupted ] || fail "it does not say that it was interrupted"
! grep -rq secret-of-the-tests state first "$OUT" "$ERR" || fail "the token was leaked"
proved "the deadline, an unavailable server, a signal and a second watcher give status 3"
