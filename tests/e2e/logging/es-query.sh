#!/bin/bash
# es-query --expect when its time ends in the middle of a question.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
requires python3
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; end_test $status' EXIT
port=$(free_port)
python3 "$ROOT/tests/oracles/falls_silent.py" "$port" '{"count": 7}' 2>"$WORK/server.log" &
within 20 is_listening "$port"

expect 1 es-query --url "http://127.0.0.1:$port" --index brief --expect 8 --timeout 9s
assert_stderr "found 7 documents, expected"
proved "a last question that is cut short leaves the number that was found: status 1"

expect 3 es-query --url "http://127.0.0.1:$port" --index long --expect 8 --timeout 21s --attempt 1m
assert_stderr "no answer in time"
proved "a server that has been silent for long is status 3"
