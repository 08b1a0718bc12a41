#!/bin/bash
# Tests {{tool}} against a small real HTTP server: plan, apply, a second apply, and undo.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../server.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
get_object() { curl -sS -u "story:$PASSWORD" "$URL/objects/$1"; }

# shellcheck disable=SC2119 # no faults are injected
start_http_server
http_server_request PUT /objects/old '{"size": 1}'
echo '{"a": {"size": 3}, "old": null}' >wanted.json
expect 1 {{tool}} check --url "$URL" "${LOGIN[@]}" wanted.json
assert_records '[.[].status] == ["fail", "fail"]'
expect 1 {{tool}} plan --url "$URL" "${LOGIN[@]}" wanted.json
assert_records '[.[] | "\(.action) \(.target)"] == ["create a", "delete old"]'
get_object a | grep -q "not found" || fail "plan changed something"
proved "plan lists the changes and makes none"

expect 0 {{tool}} apply --url "$URL" "${LOGIN[@]}" --journal undo.json wanted.json
assert_records 'length == 2'
expect 0 {{tool}} apply --url "$URL" "${LOGIN[@]}" --journal undo.json wanted.json
assert_records 'length == 0'
expect 0 {{tool}} check --url "$URL" "${LOGIN[@]}" wanted.json
proved "a second apply changes nothing"

http_server_request PUT /objects/a '{"size": 4}'
expect 1 {{tool}} undo --url "$URL" "${LOGIN[@]}" --journal undo.json
assert_stderr "a was changed since"
http_server_request PUT /objects/a '{"size": 3}'
expect 0 {{tool}} undo --url "$URL" "${LOGIN[@]}" --journal undo.json
{ get_object a | grep -q "not found" && get_object old | grep -q '"size": 1'; } || fail "undo did not restore the objects"
proved "undo restores the objects, but refuses to overwrite a later change"

OTHER_URL=$URL other_server=$SERVER SERVER=''
trap 'status=$?; stop_http_server; SERVER=$other_server stop_http_server; end_test $status' EXIT
# shellcheck disable=SC2119 # no faults are injected
start_http_server
export URL OTHER_URL
conformance {{tool}}
