#!/bin/bash
# stream-page takes each kind of record that kafka-lag and dag-watch print, alone and together, and shows what is wrong.
# Weight: 0.5
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
AT=2026-03-01T10:00:00.000Z
lag() {
  jq -nc --arg at "$AT" '{record: "lag", $at, group: "billing", topic: "invoices", partition: 0, committed: 4, begin: 0, end: 4, lag: 0,
    age_ms: null, newest_age_ms: null, state: "caught_up"} + '"$1"
}
finding() {
  jq -nc '{record: "finding", tool: "kafka-lag", target: "shop.mask/T", check: "rows-rejected", status: "fail", severity: "high", file: null,
    line: null, current: "70 of 90 rows", want: null, why: "rows are dropped", fix: "correct the rules", ref: null} + '"$1"
}
task() { jq -nc --arg at "$AT" '{record: "dag-state", $at, dag: "shop", run: "r1", task: "load", state: null, try_number: null, started_at: null, ended_at: null} + '"$1"; }
# assert_page TEXT…: the page of the records on standard input has these texts.
assert_page() {
  tee -a all | expect 0 "$ROOT/tests/demo/stream-page"
  for text; do grep -qF "$text" "$OUT" || fail "the page lacks: $text"; done
}

lag '{}' | assert_page 'No problems.' billing
lag '{state: "behind", end: 9, lag: 5, age_ms: 70}' | assert_page 'Warnings: How far'
lag '{state: "uncommitted", committed: null, lag: null}' | assert_page 'Warnings: How far'
for state in expired ahead; do
  { lag '{state: "behind", partition: 1}' && lag "{state: \"$state\", lag: null}"; } | assert_page 'Failing: How far' $state
done
finding '{}' | assert_page 'Failing: Findings' '70 of 90 rows' 'correct the rules'
finding '{tool: "db-capture", status: "warn", current: null, fix: null}' | assert_page 'Warnings: Findings'
{ finding '{status: "unknown"}' && lag '{}'; } | assert_page 'Not checked: Findings'
echo '{"record":"step","step":"ask","ok":false,"elapsed_ms":9,"error":"no_such_group"}' | assert_page 'Not checked: Findings' no_such_group
{ echo '{"record":"page-part","title":"Orders"}{"n":1}' && finding '{}' && finding '{current: "80 of 90 rows"}'; } | assert_page 'Failing: Findings' '80 of 90'
! grep -q '70 of 90' "$OUT" || fail "a repeated finding is shown twice"
proved "each record of kafka-lag gives a page, whose summary names what is wrong"

task '{}' | assert_page 'Warnings: Run r1: unknown'
echo '{"record":"dag-run","dag":"shop","run":"r2","state":null,"error":"timeout","elapsed_ms":900}' | assert_page 'Run r2: unknown' timeout
{
  task "{state: \"failed\", try_number: 1, started_at: \"$AT\", ended_at: \"2026-03-01T10:00:07Z\"}"
  echo '{"record":"dag-run","dag":"shop","run":"r1","state":"failed","error":null,"elapsed_ms":9000}'
} | assert_page 'Failing: Run r1: failed' '1 tries that failed'
lag '{at: "2026-03-01T10:00:10.000Z", end: 54}' | cat all - >records
assert_page 'Findings' 'How fast topics grow' 'Run r2' <records
proved "so does a run without tries or without an end, and all records together"
