#!/bin/bash
# Runs the short demo tour in the background, as a script would. Each part prints its result, and the HTML page shows
# all of them.
# Weight: 2
# Needs: root, need_lab, need_registry, need git=git
. "$(dirname "$0")/../lib.sh"
can_namespace || skip "network namespaces need root"
requires haproxy keepalived socat docker-registry htpasswd git jq python3

expect 2 "$ROOT/scripts/demo" --only nothing
assert_stderr "no such chapter"
expect 2 "$ROOT/scripts/demo" --runs 0
assert_stderr "expected a positive number"

mkdir "$WORK/tmp"
TMPDIR=$WORK/tmp nohup "$ROOT/scripts/demo" --page "$WORK/page.html" >"$OUT" 2>"$ERR" &
demo=$!
trap 'status=$?; has_exited $demo || { kill $demo && wait_child 120 $demo; } || true; end_test $status' EXIT
wait_child 600 $demo || fail "the tour ended with status $?"

[ "$(grep -cE ' ms, [0-9]+ failed .* from lb[12] to lb[12]$' "$OUT")" = 3 ] || fail "the address did not fail over three times"
proved "the address fails over"
grep -q 'An image with 3.0.9-1: refused, 4 known' "$OUT" || fail "no image was refused"
grep -qE 'passed, pushed as sha256:[0-9a-f]{64}' "$OUT" || fail "no image was pushed"
grep -qE '^ +\+ +tag: "1.0.2" +# set by the pipeline' "$OUT" || fail "the version did not reach the chart"
proved "an image is refused, a fixed one is pushed, and its version reaches the chart"
grep -qE '^[1-9][0-9]* commands were killed. Every count adds up' "$OUT" || fail "the stream's counts are missing"
proved "rows reach the lake while commands are killed"

for text in 'haproxy killed' 'CVE-2023-5363' 'reached a chart in Git' 'Orders of a day'; do
  grep -qF "$text" "$WORK/page.html" || fail "the page does not show: $text"
done
grep -q '^What to try next' "$OUT" || fail "the tour does not say what to try next"
[ -z "$(files_in "$WORK/tmp")" ] || fail "the tour left files behind: $(files_in "$WORK/tmp")"
proved "the page shows all three parts, and no files are left behind"
