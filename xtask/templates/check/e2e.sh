#!/bin/bash
# Tests {{tool}} against a small real HTTP server, whose response decides the exit status.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../server.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

start_http_server 503 429 cut
expect 0 {{tool}} --url "$URL" "${LOGIN[@]}"
assert_records '.[0].record == "finding" and .[0].status == "pass"'
proved "a healthy server passes, after transient errors are retried"

http_server_request PUT /health '{"disk_percent": 97}'
expect 1 {{tool}} --url "$URL" "${LOGIN[@]}"
assert_records '.[0] | .status == "fail" and .current == "97 %" and .fix != null'
proved "a full disk exits 1, with a fix"

expect 2 {{tool}} --url "$URL"
assert_stderr "answered 401"
assert_stderr "^hint: "
proved "missing credentials exit 2, with a hint"
