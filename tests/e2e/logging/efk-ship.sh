#!/bin/bash
# The chain beside a real Elasticsearch: its refusals, a way there that breaks, and kills of every stage: each line is one document.
# Weight: 0.75
# Needs: need_elasticsearch
# Shares: elastic
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires python3 jq curl setsid pgrep openssl
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10 LINES=60000
# Each stage is to be killed a hundred times, and log-parse is seldom there.
[ -z "${SOAK:-}" ] || ROUNDS=600 LINES=600000
cd "$WORK"
PIDS=()
trap 'status=$?; kill "${PIDS[@]}" 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
elastic_shared "$WORK" || fail "Elasticsearch does not come up"
export PASSWORD=elastic-secret
ship() { efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "${TO:-$ELASTIC}" "$@"; }
count() {
  elastic_do POST "/$1/_refresh" >/dev/null
  elastic_do GET "/$1/_count${2:+?q=$2}" | jq .count
}
# faults MODE: a way to the server that misbehaves; $AWRY is its URL.
faults() {
  local port
  port=$(free_port)
  python3 "$ROOT/tests/oracles/bulk_faults.py" "$port" "$ELASTIC" elastic/tls/ca.crt "$1" >"$1.faults" &
  PIDS+=($!)
  within 20 is_listening "$port"
  AWRY=http://127.0.0.1:$port
}
# events COUNT: the kubelet's lines as log-parse makes events of them.
events() { python3 "$ROOT/tests/oracles/rotating.py" rename "$1.log" "$1" 1000000000 1 >/dev/null && log-tail --until end "$1.log" | log-parse; }

events 20000 >rows
expect 0 ship --index logs-plain-x rows
expect 0 ship --index logs-plain-x --gzip -v rows
assert_stderr "20000 in = 0 put + 20000 there already"
[ "$(count logs-plain-x)" = 20000 ] || fail "$(count logs-plain-x) documents"
proved "20,000 events are there, and the same again does nothing"

expect 2 efk-ship --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index logs-plain-x rows
assert_stderr "answered 401"
expect 2 ship --index other rows
assert_stderr "auth: security_exception"
expect 2 efk-ship --url "$ELASTIC" --index logs-plain-x rows
assert_stderr certificate
proved "who is nobody, or may not, is told so, and a certificate nobody knows is not believed"

# One in a thousand does not fit.
elastic_do PUT /logs-bad-x '{"mappings":{"properties":{"n":{"type":"long"}}}}' >/dev/null
python3 -c 'for n in range(20000): print("{\"_id\":\"%d\",\"n\":%s}" % (n, "\"x\"" if n % 1000 == 7 else n))' >some
expect 0 ship --index logs-bad-x --reject dead some
[ "$(count logs-bad-x) $(wc -l <dead)" = "19980 20" ] || fail "$(count logs-bad-x) documents, $(wc -l <dead) rejected"
jq -es 'all(.row.n == "x" and (.error | test("document_parsing_exception.*failed to parse field .n. of type .long.")))' dead >/dev/null || fail "$(head -1 dead)"
jq -c '.row | .n = 7' dead | ship --index logs-bad-x
[ "$(count logs-bad-x)" = 20000 ] || fail "$(count logs-bad-x) documents"
expect 2 ship --index logs-bad-x some
assert_stderr "line 8: document_parsing_exception"
proved "each bad document is put aside once, with the server's reason, and comes back mended"

faults mixed
TO=$AWRY expect 0 ship --index logs-faults-x --bulk 50KiB --attempt 5s -v rows
assert_stderr "+ 0 rejected + 0 not sent"
[ "$(count logs-faults-x)" = 20000 ] || fail "$(count logs-faults-x) documents"
[ "$(cut -d' ' -f2 mixed.faults | sort -u | wc -l)" = 5 ] || fail "not every fault came: $(sort -k2 mixed.faults | uniq -c -f1)"
proved "$(wc -l <mixed.faults) requests refused, cut or not answered: each document is there once"

faults outage
elastic_do PUT /logs-full-x '{"settings":{"index.blocks.write":true}}' >/dev/null
(TO=$AWRY ship --index logs-full-x rows) 2>"$ERR" &
sleep 12
elastic_do PUT /logs-full-x/_settings '{"index.blocks.write":false}' >/dev/null
wait $! || fail "status $?"
[ "$(count logs-full-x)" = 20000 ] || fail "$(count logs-full-x) documents"
TO=http://127.0.0.1:1 expect 3 ship --index logs-full-x --patience 1s rows
assert_stderr "20000 in = 0 put"
proved "a server that is away and an index that is read-only are waited for"

# Every stage is killed while the log is written and rotated.
chain() {
  exec log-tail --state state --roll-bytes 300KiB --roll-age 100ms "$@" "$WORK/web.log" \
    --into "log-parse --checkpoint parsed | efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url $ELASTIC --index logs-web-x --reject dead2"
}
export -f chain
export WORK
declare -A KILLED=()
kinds=(log-tail log-parse efk-ship)
python3 "$ROOT/tests/oracles/rotating.py" rename web.log "$LINES" 400000 99 0.3 >rotations &
writer=$!
for ((round = 0; round < ROUNDS; round++)); do
  kind=${kinds[round % 3]} victim='' pid='' until=$((SECONDS + 5))
  random_sleep 300
  # In the end nobody has anything to do.
  while [ -z "$victim" ] && [ -e "/proc/$writer" ] && [ "$SECONDS" -lt "$until" ]; do
    # What a killed one has left finishes by itself, and holds the state until then.
    if [ -z "$pid" ] || [ ! -e "/proc/$pid" ]; then
      setsid bash -c chain 2>>"$ERR" &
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
through() { (chain --until end) 2>"$ERR"; }
within 60 through
[ "$(count logs-web-x)" = "$LINES" ] || fail "$(count logs-web-x) of $LINES documents are there: $(tail -3 "$ERR")"
[ ! -s dead2 ] || fail "rejected: $(head -1 dead2)"
expect 0 es-query --user admin --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index logs-web-x --limit "$LINES"
[ "$(jq -r .message "$OUT" | sort -u | wc -l)" = "$LINES" ] || fail "$(jq -r .message "$OUT" | sort -u | wc -l) of $LINES lines are there"
proved "$LINES lines over $(cat rotations) rotations are one document each; killed were $(for kind in "${!KILLED[@]}"; do echo "$kind ${KILLED[$kind]}"; done | sort | paste -sd,)"
