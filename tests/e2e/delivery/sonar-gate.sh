#!/bin/bash
# sonar-gate against a SonarQube stand-in: it checks the quality gate of the scanner's own analysis, and does not report
# errors as failed gates.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kill "$SONAR" 2>/dev/null || true; end_test $status' EXIT

port=$(free_port)
export TOKEN=squ_of-the-tests WRONG=squ_of-somebody
python3 "$ROOT/tests/standins/sonar.py" "$port" "$TOKEN" >sonar.log 2>&1 &
SONAR=$!
within 20 is_listening "$port"

sonar() { sonar-gate --url "http://127.0.0.1:$port" --token env:TOKEN "$@"; }
# report_task ID: prints a scanner's report-task.txt. sonar-gate must not contact the server named in it.
report_task() {
  printf 'projectKey=shop\nserverUrl=http://sonar.invalid\ndashboardUrl=http://sonar.invalid/dashboard?id=shop\n'
  printf 'ceTaskId=%s\nceTaskUrl=http://sonar.invalid/api/ce/task?id=%s\n' "$1" "$1"
}

expect 0 sonar --report-task <(report_task good)
assert_records '.[0] | .status == "ok" and .analysis_id == "good" and .conditions[0].metric == "new_violations"'
proved "a passed gate passes, although the server was starting and a response was truncated"

expect 0 sonar --project shop
expect 1 sonar --report-task <(report_task bad) --junit junit.xml
assert_records '.[0] | .status == "error" and .analysis_id == "bad" and (.conditions[0] | .metric == "code_smells" and .current == "5" and .threshold == "0")'
grep -q 'message="code_smells is 5, more than 0"' junit.xml || fail "the report does not say why"
proved "the gate is that of this analysis, not of the project's last one"

for task in failed canceled; do
  expect 1 sonar --report-task <(report_task $task)
  assert_records ".[0].status == \"$task\" and .[0].analysis_id == null"
done
expect 1 sonar --report-task <(report_task unjudged)
assert_stderr 'shop has no gate'
expect 0 sonar --if-no-gate pass --report-task <(report_task unjudged)
expect 1 sonar --project new
proved "a failed or cancelled analysis fails, and --if-no-gate decides for a project without a gate"

expect 3 sonar --timeout 5s --report-task <(report_task endless)
assert_stderr "it is still IN_PROGRESS"
expect 2 sonar-gate --url "http://127.0.0.1:$port" --token env:WRONG --project shop --junit junit.xml
assert_stderr "answered 401"
grep -q '<error ' junit.xml || fail "the report shows a wrong token as a failed gate"
expect 2 sonar --project nobody
expect 2 sonar --report-task <(report_task nobody)
assert_stderr 'left by an earlier run'
expect 2 sonar --project secret
assert_stderr 'the permission Browse'
expect 0 sonar-gate --url "http://127.0.0.1:$port/sonar/" --token env:TOKEN --project shop
! grep -rq "$TOKEN\|$WRONG" "$OUT" "$ERR" junit.xml sonar.log || fail "a token leaked"
proved "a pending analysis gives status 3; a wrong token, task or project gives 2, never a failed gate"
