#!/bin/bash
# Tests {{tool}} against a small real HTTP server: each event is printed once, across several runs.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../server.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# shellcheck disable=SC2119 # no faults are injected
start_http_server
http_server_request POST /events '{"what": "started"}'
expect 0 {{tool}} --url "$URL" "${LOGIN[@]}" --state events.state
assert_records '[.[].what] == ["started"]'
http_server_request POST /events '{"what": "stopped"}'
expect 0 {{tool}} --url "$URL" "${LOGIN[@]}" --state events.state
assert_records '[.[].what] == ["stopped"]'
proved "a run resumes after the last printed event"

{{tool}} --url "$URL" "${LOGIN[@]}" --state events.state --every 50ms --metrics metrics.prom >followed &
watcher=$!
http_server_request POST /events '{"what": "again"}'
within 20 grep -q again followed
kill "$watcher"
wait "$watcher" || fail "expected status 0 after a signal, got $?"
grep -q '^bareplane_checks_total' metrics.prom || fail "no metrics"
proved "a watcher prints new events, and exits 0 on SIGTERM"

export URL
conformance {{tool}}
