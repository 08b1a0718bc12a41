#!/bin/bash
# log-tail, log-parse and efk-ship store each line as one document in a real Elasticsearch, despite rejected documents,
# network faults and kills of every stage.
# Weight: 0.75
# Needs: need_elasticsearch
# Shares: elastic
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires python3 jq curl setsid pgrep openssl
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10 LINES=60000
# The soak test aims at 100 kills per stage. log-parse runs only briefly, so that takes many rounds.
[ -z "${SOAK:-}" ] || ROUNDS=600 LINES=600000
cd "$WORK"
PIDS=()
trap 'status=$?; kill "${PIDS[@]}" 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
elastic_shared "$WORK" || fail "Elasticsearch does not come up"
export PASSWORD=elastic-secret
ship() { efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "${TARGET_URL:-$ELASTIC}" "$@"; }
count() {
  elastic_do POST "/$1/_refresh" >/dev/null
  elastic_do GET "/$1/_count${2:+?q=$2}" | jq .count
}
# start_fault_proxy MODE: starts a proxy to the server that injects faults. Sets PROXY_URL.
start_fault_proxy() {
  local port
  port=$(free_port)
  python3 "$ROOT/tests/standins/bulk_faults.py" "$port" "$ELASTIC" elastic/tls/ca.crt "$1" >"$1.faults" &
  PIDS+=($!)
  within 20 is_listening "$port"
  PROXY_URL=http://127.0.0.1:$port
}
# events COUNT: prints COUNT kubelet log lines, parsed into events by log-parse.
events() { python3 "$ROOT/tests/oracles/rotating.py" rename "$1.log" "$1" 1000000000 1 >/dev/null && log-tail --until end "$1.log" | log-parse; }

events 20000 >rows
expect 0 ship --index logs-plain-x rows
expect 0 ship --index logs-plain-x --gzip -v rows
assert_stderr "20000 in = 0 put + 20000 there already"
[ "$(count logs-plain-x)" = 20000 ] || fail "$(count logs-plain-x) documents"
proved "20,000 events are stored, and shipping them again adds no duplicates"

expect 2 efk-ship --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index logs-plain-x rows
assert_stderr "answered 401"
expect 2 ship --index other rows
assert_stderr "auth: security_exception"
expect 2 efk-ship --url "$ELASTIC" --index logs-plain-x rows
assert_stderr certificate
proved "a missing login, a missing permission and an untrusted certificate are each reported"

# One document in a thousand violates the mapping.
elastic_do PUT /logs-bad-x '{"mappings":{"properties":{"n":{"type":"long"}}}}' >/dev/null
python3 -c 'for n in range(20000): print("{\"_id\":\"%d\",\"n\":%s}" % (n, "\"x\"" if n % 1000 == 7 else n))' >some
expect 0 ship --index logs-bad-x --reject dead some
[ "$(count logs-bad-x) $(wc -l <dead)" = "19980 20" ] || fail "$(count logs-bad-x) documents, $(wc -l <dead) rejected"
jq_check -s 'all(.row.n == "x" and (.error | test("document_parsing_exception.*failed to parse field .n. of type .long.")))' dead >/dev/null || fail "$(head -1 dead)"
jq -c '.row | .n = 7' dead | ship --index logs-bad-x
[ "$(count logs-bad-x)" = 20000 ] || fail "$(count logs-bad-x) documents"
expect 2 ship --index logs-bad-x some
assert_stderr "line 8: document_parsing_exception"
proved "each bad document goes to the reject file once, with the server's reason, and can be fixed and resent"

start_fault_proxy mixed
TARGET_URL=$PROXY_URL expect 0 ship --index logs-faults-x --bulk 50KiB --request-timeout 5s -v rows
assert_stderr "+ 0 rejected + 0 not sent"
[ "$(count logs-faults-x)" = 20000 ] || fail "$(count logs-faults-x) documents"
[ "$(cut -d' ' -f2 mixed.faults | sort -u | wc -l)" = 5 ] || fail "not every fault occurred: $(sort -k2 mixed.faults | uniq -c -f1)"
proved "$(wc -l <mixed.faults) requests were refused, cut off or left unanswered: each document is stored once"

start_fault_proxy outage
elastic_do PUT /logs-full-x '{"settings":{"index.blocks.write":true}}' >/dev/null
(TARGET_URL=$PROXY_URL ship --index logs-full-x rows) 2>"$ERR" &
sleep 12
elastic_do PUT /logs-full-x/_settings '{"index.blocks.write":false}' >/dev/null
wait $! || fail "status $?"
[ "$(count logs-full-x)" = 20000 ] || fail "$(count logs-full-x) documents"
grep -q ' 401$' outage.faults || fail "no login was rejected after the outage"
TARGET_URL=http://127.0.0.1:1 expect 3 ship --index logs-full-x --retry-timeout 1s rows
assert_stderr "20000 in = 0 put"
proved "efk-ship retries through a server outage, the start after it, and a read-only index"

# Every stage is killed while the log is written and rotated.
run_pipeline() {
  exec log-tail --state state --roll-bytes 300KiB --roll-age 100ms "$@" "$WORK/web.log" \
    --into "log-parse --checkpoint parsed | efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url $ELASTIC --index logs-web-x --reject dead2"
}
export -f run_pipeline
export WORK
declare -A KILLED=()
kinds=(log-tail log-parse efk-ship)
python3 "$ROOT/tests/oracles/rotating.py" rename web.log "$LINES" 400000 99 0.3 >rotations &
writer=$!
for ((round = 0; round < ROUNDS; round++)); do
  kind=${kinds[round % 3]} victim='' pid='' deadline=$((SECONDS + 5))
  random_sleep 300
  # Once the writer has finished, no stage runs that could be killed.
  while [ -z "$victim" ] && [ -e "/proc/$writer" ] && [ "$SECONDS" -lt "$deadline" ]; do
    # The children of a killed process finish on their own, and hold the state lock until then.
    if [ -z "$pid" ] || [ ! -e "/proc/$pid" ]; then
      setsid bash -c run_pipeline 2>>"$ERR" &
      pid=$!
    fi
    victim=$(pgrep -s "$pid" -x "$kind" | head -1) || true
  done
  if [ -n "$victim" ] && kill -KILL "$victim" 2>/dev/null; then KILLED[$kind]=$((${KILLED[$kind]:-0} + 1)); fi
  [ -z "$pid" ] || kill "$pid" 2>/dev/null || true
  wait "$pid" 2>/dev/null || true
done
wait "$writer"
[ "${#KILLED[@]}" -gt 0 ] || fail "nothing was killed"
drain() { (run_pipeline --until end) 2>"$ERR"; }
within 60 drain
[ "$(count logs-web-x)" = "$LINES" ] || fail "$(count logs-web-x) of $LINES documents are there: $(tail -3 "$ERR")"
[ ! -s dead2 ] || fail "rejected: $(head -1 dead2)"
expect 0 es-query --user admin --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index logs-web-x --limit "$LINES"
[ "$(jq -r .message "$OUT" | sort -u | wc -l)" = "$LINES" ] || fail "$(jq -r .message "$OUT" | sort -u | wc -l) of $LINES lines are there"
proved "$LINES lines over $(cat rotations) rotations are one document each; kills: $(for kind in "${!KILLED[@]}"; do echo "$kind ${KILLED[$kind]}"; done | sort | paste -sd,)"
