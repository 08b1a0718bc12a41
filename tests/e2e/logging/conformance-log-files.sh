#!/bin/bash
# log-tail, log-parse and fluent-in deliver each item once over scheduled runs, and log-tail and efk-ship lose no state.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# prints STATUS LINES OPTION…: one scheduled run.
prints() {
  expect "$1" log-tail --state state --until end "${@:3}"
  [ "$(sed '/"log-lines"/d' "$OUT" | paste -sd,)" = "$2" ] || fail "expected the lines: $2"
}

printf 'before\nhalf a ' >web.log
prints 0 '' --from end 'web.log*'
printf 'line\nafter\n' >>web.log
prints 0 'half a line,after' --from end 'web.log*'
proved "the first run with --from end saves the start of the line that is being written"

mv web.log web.log.1
prints 0 '' --from end 'web.log*'
echo rotated >web.log
prints 0 rotated --from end 'web.log*'
proved "a run between a rotation and the next line repeats nothing"

rm state web.log*
echo one >quiet.log
echo other >busy.log
into() { expect 0 log-tail --state state --until end --into 'cat >>taken' "$@"; }
into '*.log'
mv quiet.log quiet.log.1
echo more >>busy.log
into '*.log'
echo two >quiet.log
into '*.log'
echo unwanted >>quiet.log
into busy.log
[ "$(sed '/"log-lines"/d' taken | sort | paste -sd,)" = more,one,other,two ] || fail "taken: $(grep -v log-lines taken | xargs)"
proved "a log keeps its position while it has only older files, and is left when no pattern names it"

rm state
printf 'whole\nunfinished' >gone.log
echo stays >stays.log
prints 0 whole,stays gone.log stays.log
rm gone.log
prints 1 '' gone.log stays.log
assert_stderr '10 bytes were deleted before they were read'
prints 0 '' gone.log stays.log
proved "a loss is reported by one run"

# Enough events that the waiting batch fails long before the input ends.
spool() { efk-ship --spool spool --url http://127.0.0.1:1 --index logs --patience 0s; }
expect 3 spool <<<'{"message":"waiting"}'
seq -f '{"message":"event %.0f"}' 1000000 >events
expect 3 spool <events
assert_stderr '(1000001 rows) are waiting'
proved "efk-ship spools all input that is ready, also when the batch of an earlier run fails again"

conformance log-tail log-parse fluent-in
