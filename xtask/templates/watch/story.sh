#!/bin/bash
# {{tool}} beside a small real server: each event is printed once, over several runs.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../server.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# shellcheck disable=SC2119 # it has no faults
start_http_server
http_server_request POST /events '{"what": "started"}'
expect 0 {{tool}} --url "$URL" "${LOGIN[@]}" --state events.state
assert_records '[.[].what] == ["started"]'
http_server_request POST /events '{"what": "stopped"}'
expect 0 {{tool}} --url "$URL" "${LOGIN[@]}" --state events.state
assert_records '[.[].what] == ["stopped"]'
proved "a run goes on behind the last event that was printed"

{{tool}} --url "$URL" "${LOGIN[@]}" --state events.state --every 50ms --metrics looks.prom >followed &
watcher=$!
http_server_request POST /events '{"what": "again"}'
within 20 grep -q again followed
kill "$watcher"
wait "$watcher" || fail "a signal is no failure: status $?"
grep -q '^bareplane_checks_total' looks.prom || fail "no metrics"
proved "a watcher prints what happens, and ends with yes when it is told to"

export URL
conformance {{tool}}
