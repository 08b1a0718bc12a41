#!/bin/bash
# es-query --expect reports the right status when its timeout expires during a request. Uses a stand-in that stops
# responding.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
requires python3
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; end_test $status' EXIT
port=$(free_port)
python3 "$ROOT/tests/standins/respond_once.py" "$port" '{"count": 7, "_shards": {"total": 1, "successful": 1, "failed": 0}}' 2>"$WORK/server.log" &
within 20 is_listening "$port"

expect 1 es-query --url "http://127.0.0.1:$port" --index brief --expect 8 --timeout 9s
assert_stderr "found 7 documents, expected"
proved "if only the last request times out, the previous count is reported with status 1"

expect 3 es-query --url "http://127.0.0.1:$port" --index long --expect 8 --timeout 21s --request-timeout 1m
assert_stderr "no answer in time"
proved "a server that has not responded for long gives status 3"
