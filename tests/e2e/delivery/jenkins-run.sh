#!/bin/bash
# jenkins-run streams each byte of a build log once and never starts a build twice. It runs against a real Hudson, from
# which Jenkins was forked, and a Jenkins stand-in that injects faults.
# Weight: 0.75
# Needs: need_hudson
. "$(dirname "$0")/../lib.sh"
uses oracles hudson
requires python3 jq curl
need_hudson || skip "Hudson is missing"
trap 'status=$?; hudson_down "$WORK"; [ -z "${JENKINS:-}" ] || kill "$JENKINS"; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
# Hudson is slow to start, so start it in the background.
(hudson_up "$WORK") 2>hudson.err &
HUDSON_START_PID=$!

PORT=$(free_port)
mkdir state
python3 "$ROOT/tests/standins/jenkins.py" "$PORT" state 2>jenkins.log &
JENKINS=$!
within 20 is_listening "$PORT"
export PASSWORD=secret
RUN=(jenkins-run --url "http://127.0.0.1:$PORT" --user story --password env:PASSWORD --every 200ms --retry-timeout 30s --timeout 5m --job)
run() { "${RUN[@]}" "$@"; }
# request_count PATTERN: prints the number of matching requests that the stand-in received.
request_count() { grep -c -- "$1" state/asked || true; }

run shop/api --param RUN=1 --idempotency-param RUN --follow --out log1 >one 2>err1 &
FIRST_RUN_PID=$!
within 20 grep -q queue/item/101/ state/asked
# Simulate a user who presses "Retry" while the build runs.
expect 0 run shop/api --param RUN=1 --idempotency-param RUN --follow --out log2
assert_records 'length == 1 and .[0].attached and .[0].result == "success" and .[0].number == 1'
cmp log2 state/log || fail "the second log is not the build's"
wait "$FIRST_RUN_PID" || fail "status $?: $(cat err1)"
cmp log1 state/log || fail "the log is not the build's"
jq_check -s '.[0] | .queue_id == 101 and .number == 1 and .result == "success" and (.attached | not)' one >/dev/null || fail "$(cat one)"
[ "$(request_count 'api/2/')" = 0 ] || fail "another build was made"
proved "despite 503s, closed connections and truncated responses, each log byte arrives once; a rerun attaches to the same build"

# assert_build_result STATUS RESULT END ARG…: runs a build that ends as END, and expects STATUS and RESULT. Uses its own
# output files, so calls can run in parallel.
assert_build_result() {
  OUT=$WORK/out-$2$1 ERR=$WORK/err-$2$1
  expect "$1" run shop/api --param "RUN=$2$1" --param "END=$3" --idempotency-param RUN --follow --out "log-$2$1" "${@:4}"
  assert_records ".[0].result == \"$2\""
}
assert_build_result 1 failure FAILURE &
BUILD_PIDS=$!
assert_build_result 1 unstable UNSTABLE &
BUILD_PIDS+=" $!"
assert_build_result 0 unstable UNSTABLE --allow-unstable &
BUILD_PIDS+=" $!"
for pid in $BUILD_PIDS; do wait "$pid" || fail "a build ended with another status"; done
expect 2 run shop/none --follow
assert_stderr 'no such job'
expect 2 run shop/off
assert_stderr 'the job is disabled'
expect 2 run shop/api --param RUM=1
assert_stderr 'hint: it has END, RUN'
proved "each build result has its exit status, and an unknown job or parameter is reported"

expect 2 run shop
assert_stderr 'name one of its jobs, such as shop/api, shop/off'
[ "$(request_count 'POST /job/shop/build')" = 0 ] || fail "the project was asked to scan for branches"
expect 2 run shop/blocked
assert_stderr 'the server queued no build'
proved "a multibranch project is not a job, and a redirect is not a queued build"

expect 2 run shop/typed --param STAGE=prd
assert_stderr 'STAGE must be one of "test", "prod"'
expect 2 run shop/typed --param TICKET=x --idempotency-param TICKET
assert_stderr 'an invalid value of TICKET'
# The first request lacks the crumb.
[ "$(request_count 'typed/buildWithParameters')" = 2 ] || fail "an invalid request was sent or repeated"
proved "an invalid parameter is status 2, and is not retried"

# The server accepts a build, but the response is lost.
expect 3 run shop/api --param RUN=5 --param END=LOST
assert_stderr 'the build may have started'
expect 0 run shop/api --param RUN=6 --param END=LOST --idempotency-param RUN
[ "$(request_count 'RUN=6')" = 2 ] || fail "requested $(request_count 'RUN=6') times"
proved "with --idempotency-param, a lost response does not start a second build"

# cancel_by_signal RUN PATTERN: starts a build, and sends SIGTERM once the server has a request that matches PATTERN.
cancel_by_signal() {
  "${RUN[@]}" shop/api --param "RUN=$1" --follow --cancel-on-signal --out log >ended 2>err &
  local pid=$! status=0
  within 20 grep -q "$2" state/asked
  kill "$pid"
  wait "$pid" || status=$?
  [ "$status" = 1 ] || fail "status $status: $(cat err)"
}
cancel_by_signal 7 queue/item/107/
cancel_by_signal 8 api/8/logText
jq_check -s '.[0].result == "aborted"' ended >/dev/null || fail "$(cat ended)"
proved "a signal cancels the build, whether queued or running"

for count in 1 2; do
  expect 1 run shop/api --param RUN=9 --param END=LOST_FAILURE --idempotency-param RUN --follow --out log
  [ "$(grep -c 'RUN=9' state/built)" = $count ] || fail "run $count has led to these builds: $(cat state/built)"
done
expect 3 jenkins-run --url "http://127.0.0.1:$PORT" --user story --password env:PASSWORD --every 200ms --retry-timeout 1s \
  --job shop/api --param RUN=10 --param END=UNLISTED --idempotency-param RUN
assert_stderr 'accepted the request, but lists no build'
proved "a run whose own build fails at once starts no second one; an accepted request is not reported as rejected"

wait "$HUDSON_START_PID" || fail "Hudson does not start: $(tail -n 3 hudson.err)"
HUDSON=$(cat "$WORK/hudson/url")
hudson_job lines 'for n in 1 2 3 4 5; do echo "$n: grün → €€€ $WHO"; sleep 0.7; done; printf "no line end"'
expect 0 jenkins-run --url "$HUDSON" --job lines --param RUN=1 --param 'WHO=a & b "c"' --idempotency-param RUN --every 300ms --timeout 5m --follow --out log
cmp log "$WORK/hudson/jobs/lines/builds/1/log" || fail "the log is not the build's"
grep -qxF '5: grün → €€€ a & b "c"' log || fail "$(cat log)"
expect 0 jenkins-run --url "$HUDSON" --job lines --param RUN=1 --idempotency-param RUN --timeout 5m --follow
assert_records '.[0].attached and .[0].number == 1'
cmp "$ERR" log || fail "standard error has another log"
hudson_job broken 'exit 4'
expect 1 jenkins-run --url "$HUDSON" --job broken --param RUN=1 --idempotency-param RUN --every 300ms --timeout 5m --follow --out log
assert_records '.[0].result == "failure"'
proved "a real Hudson's log arrives byte for byte, even with split UTF-8 characters, and its build results are reported"
