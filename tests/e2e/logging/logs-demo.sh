#!/bin/bash
# The logging demo: scripts/logs-up ships a rotating log to a real Elasticsearch while each command is killed.
# Weight: 1
# Needs: need_elasticsearch
. "$(dirname "$0")/../lib.sh"
expect 2 "$ROOT/scripts/logs-up"
assert_stderr "--url is missing"
expect 0 "$ROOT/tests/demo/logs-demo"
[ "$(grep -c '^kill -9' "$OUT")" = 3 ] || fail "not every command was killed"
grep -q '^200000 documents are there: each line once' "$OUT" || fail "lines are missing"
proved "$(tail -n 1 "$OUT")"
