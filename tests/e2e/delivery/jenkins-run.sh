#!/bin/bash
# jenkins-run beside a real Hudson, from which Jenkins was forked, and a server with Jenkins' moods: each byte of a log comes once, and no build twice.
# Weight: 0.75
# Needs: need_hudson
. "$(dirname "$0")/../lib.sh"
uses oracles hudson
requires python3 jq curl
need_hudson || skip "Hudson is missing"
trap 'status=$?; hudson_down "$WORK"; [ -z "${JENKINS:-}" ] || kill "$JENKINS"; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
# Hudson takes its time to be there.
(hudson_up "$WORK") 2>hudson.err &
UP=$!

PORT=$(free_port)
mkdir state
python3 "$ROOT/tests/oracles/jenkins.py" "$PORT" state 2>jenkins.log &
JENKINS=$!
within 20 is_listening "$PORT"
export PASSWORD=secret
RUN=(jenkins-run --url "http://127.0.0.1:$PORT" --user story --password env:PASSWORD --every 200ms --patience 30s --timeout 5m --job)
run() { "${RUN[@]}" "$@"; }
# asked PATTERN: how many requests were like it.
asked() { grep -c -- "$1" state/asked || true; }

run shop/api --param RUN=1 --once RUN --follow --out log1 >one 2>err1 &
ONE=$!
within 20 grep -q queue/item/101/ state/asked
# Somebody presses "Retry" while it runs.
expect 0 run shop/api --param RUN=1 --once RUN --follow --out log2
assert_records 'length == 1 and .[0].attached and .[0].result == "success" and .[0].number == 1'
cmp log2 state/log || fail "the second log is not the build's"
wait "$ONE" || fail "status $?: $(cat err1)"
cmp log1 state/log || fail "the log is not the build's"
jq -es '.[0] | .queue_id == 101 and .number == 1 and .result == "success" and (.attached | not)' one >/dev/null || fail "$(cat one)"
[ "$(asked 'api/2/')" = 0 ] || fail "another build was made"
proved "through 503, closed connections and answers that break off each byte of the log comes once; the same again follows the same build"

# ends STATUS RESULT END WORD…: beside others.
ends() {
  OUT=$WORK/out-$2$1 ERR=$WORK/err-$2$1
  expect "$1" run shop/api --param "RUN=$2$1" --param "END=$3" --once RUN --follow --out "log-$2$1" "${@:4}"
  assert_records ".[0].result == \"$2\""
}
ends 1 failure FAILURE &
ENDS=$!
ends 1 unstable UNSTABLE &
ENDS+=" $!"
ends 0 unstable UNSTABLE --allow-unstable &
ENDS+=" $!"
for pid in $ENDS; do wait "$pid" || fail "a build ended with another status"; done
expect 2 run shop/none --follow
assert_stderr 'no such job'
expect 2 run shop/off
assert_stderr 'the job is disabled'
expect 2 run shop/api --param RUM=1
assert_stderr 'hint: it has END, RUN'
proved "each end has its status, and a job or a parameter that is not there is told"

# The server takes a build, and its answer is lost.
expect 3 run shop/api --param RUN=5 --param END=LOST
assert_stderr 'the build may have started'
expect 0 run shop/api --param RUN=6 --param END=LOST --once RUN
[ "$(asked 'RUN=6')" = 2 ] || fail "asked $(asked 'RUN=6') times"
proved "an answer that is lost starts no second build where --once names what makes it this one"

# A signal ends the build as well, wherever it is.
signalled() {
  "${RUN[@]}" shop/api --param "RUN=$1" --follow --cancel-on-signal --out log >ended 2>err &
  local pid=$! status=0
  within 20 grep -q "$2" state/asked
  kill "$pid"
  wait "$pid" || status=$?
  [ "$status" = 1 ] || fail "status $status: $(cat err)"
}
signalled 7 queue/item/107/
signalled 8 api/8/logText
jq -es '.[0].result == "aborted"' ended >/dev/null || fail "$(cat ended)"
proved "a signal ends the build, in the queue or at work"

wait "$UP" || fail "Hudson does not start: $(tail -n 3 hudson.err)"
HUDSON=$(cat "$WORK/hudson/url")
hudson_job lines 'for n in 1 2 3 4 5; do echo "$n: grün → €€€ $WHO"; sleep 0.7; done; printf "no line end"'
expect 0 jenkins-run --url "$HUDSON" --job lines --param RUN=1 --param 'WHO=a & b "c"' --once RUN --every 300ms --timeout 5m --follow --out log
cmp log "$WORK/hudson/jobs/lines/builds/1/log" || fail "the log is not the build's"
grep -qxF '5: grün → €€€ a & b "c"' log || fail "$(cat log)"
expect 0 jenkins-run --url "$HUDSON" --job lines --param RUN=1 --once RUN --timeout 5m --follow
assert_records '.[0].attached and .[0].number == 1'
cmp "$ERR" log || fail "standard error has another log"
hudson_job broken 'exit 4'
expect 1 jenkins-run --url "$HUDSON" --job broken --param RUN=1 --once RUN --every 300ms --timeout 5m --follow --out log
assert_records '.[0].result == "failure"'
proved "a real Hudson: its log, byte for byte, with letters cut in the middle, and how its builds end"
