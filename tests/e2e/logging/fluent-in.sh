#!/bin/bash
# fluent-in receives each event once from the real Node.js, Go and Python loggers, in every Forward protocol mode, and
# with a shared key, a password and TLS.
# Weight: 0.75
# Needs: need_fluent_loggers
. "$(dirname "$0")/../lib.sh"
uses oracles fluent
need_fluent_loggers || skip "the loggers are missing"
requires python3 jq openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
PORT=$(free_port)

# listen OPTION…: replaces the current shell with fluent-in. Events go to the file `got`.
listen() { exec fluent-in --listen "127.0.0.1:$PORT" --host ours --state state --roll-age 100ms --into 'cat >>got' "$@"; }
start_receiver() {
  : >got
  (listen "$@") 2>in.err &
  RECEIVER_PID=$!
  within 20 is_listening "$PORT"
}
stop_receiver() {
  local status=0
  kill "$RECEIVER_PID" && wait "$RECEIVER_PID" || status=$?
  [ $status = 0 ] || fail "fluent-in: status $status: $(tail -3 in.err)"
}
# assert_events COUNT FILTER: asserts that COUNT events arrived and that each matches the jq filter.
assert_events() { jq_check -s "length == $1 and all(.[]; $2)" got >/dev/null || fail "$(wc -l <got) of $1 events, such as $(tail -n 1 got); $(tail -3 in.err)"; }

start_receiver
for mode in Message Forward PackedForward CompressedPackedForward; do
  : >got
  expect 0 fluent_js send "$PORT" "$mode" 500
  [ "$(cat "$OUT")" = 500 ] || fail "$mode: $(cat "$OUT") of 500 are acknowledged"
  within 10 eval '[ "$(wc -l <got)" = 500 ]'
  assert_events 500 ".text == \"event \(.n) €\" and .deep == [{n: (.n / 4)}] and .\"fluent.tag\" == \"js.$mode\" and
    .\"@timestamp\" == ((1769860800 + .n | todate | rtrimstr(\"Z\")) + \".123456789Z\")"
done
proved "npm's logger: 500 events in each of four modes, acknowledged and exact to the nanosecond"

: >got
expect 0 "$ORACLES/fluent-logger" "$PORT" 100
within 10 eval '[ "$(wc -l <got)" = 100 ]'
assert_events 100 '.log == "line \(."@timestamp"[20:29] | sub("^0*(?=.)"; ""))" or (.log == "line 0" and ."@timestamp" == "2026-01-31T12:00:00Z")'
: >got
expect 0 "$FLUENT_PYTHON" "$ROOT/tests/oracles/fluent_send.py" "$PORT" 50
within 10 eval '[ "$(wc -l <got)" = 50 ]'
assert_events 50 '.raw == "€" and ."fluent.tag" == "py.app" and ."@timestamp" == (if .n % 2 == 0 then "2026-01-31T12:00:00Z" else "2026-01-31T12:00:00.500Z" end)'
stop_receiver
proved "events arrive from Docker's Go logger, which waits for acknowledgements, and from Python's, which does not"

# Send unusual and invalid messages, one per connection. Check the responses and the resulting events.
start_receiver --max-chunk 1MiB
expect 0 "$FLUENT_PYTHON" "$ROOT/tests/oracles/fluent_edge_cases.py" "$PORT"
assert_records 'all(.[]; .got == .want)'
for message in 'this is text' 'this is TLS' 'this is JSON' 'in the middle of a message, after 9 bytes' 'not a list of a time and a record' \
  'longer than 1048576 bytes' 'compressed with lz4' 'declares 7 events, but has 1' 'raise --max-chunk'; do
  grep -q -- "$message" in.err || fail "missing error: $message: $(cat in.err)"
done
within 10 grep -q last got
stop_receiver
jq -r .case got | sort >came
jq -r '.case as $case | range(.events) | $case' "$OUT" | sort | diff - came || fail "unexpected events arrived"
jq_check -s 'all(.[]; {milliseconds: "00.500Z", float: "00.500Z", "msgpack\u0027s time": "00.500Z", "no time": "now", zero: "now"}[.case] as $want |
  if $want == "now" then ."@timestamp" > "2026-02" else ."@timestamp" == "2026-01-31T12:00:" + ($want // "00Z") or .case == "same name" end)' got >/dev/null || fail "$(cat got)"
proved "unusual events are accepted, a bad message closes only its connection and is reported, and a repeated chunk is stored once"

# A client needs both the shared key and the password, and the connection is encrypted.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=localhost -addext 'subjectAltName=IP:127.0.0.1' \
  -keyout tls.key -out tls.crt 2>/dev/null
export KEY=secret PASSWORD=hunter2
start_receiver --shared-key env:KEY --login web=env:PASSWORD --cert-file tls.crt --key-file tls.key
LOGIN=web CA=tls.crt expect 0 fluent_js send "$PORT" PackedForward 10
[ "$(cat "$OUT")" = 10 ] || fail "$(cat "$OUT") of 10 are acknowledged"
LOGIN=web CA=tls.crt KEY=guess expect 1 fluent_js send "$PORT" PackedForward 10
assert_stderr "shared_key mismatch"
LOGIN=web CA=tls.crt PASSWORD=guess expect 1 fluent_js send "$PORT" PackedForward 10
assert_stderr "username/password mismatch"
within 10 grep -q 'username/password mismatch (js-client)' in.err
stop_receiver
assert_events 10 .text
proved "over TLS, a client with the key and password is accepted, and one with a wrong key or password learns which"
