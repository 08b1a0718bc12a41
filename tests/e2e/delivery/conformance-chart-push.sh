#!/bin/bash
# chart-push passes the conformance suites for mutating and for scheduled commands, with real Git.
# Weight: 0.75
# Needs: need git=git
. "$(dirname "$0")/../lib.sh"
requires git
port=$(free_port)
export GIT_SERVER=http://127.0.0.1:$port GIT_ROOT=$WORK/repos TOKEN=token-of-the-tests
mkdir -p "$GIT_ROOT/shop/charts.git"
job python3 "$ROOT/tests/standins/git_server.py" "$port" "$GIT_ROOT" oauth2 "$TOKEN" >"$WORK/server.log" 2>&1
trap 'status=$?; end_job "$JOB"; end_test $status' EXIT
within 20 is_listening "$port"

conformance chart-push
