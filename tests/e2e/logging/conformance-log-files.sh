#!/bin/bash
# log-tail, log-parse and fluent-in deliver each item once across scheduled runs, and log-tail and efk-ship lose no
# state.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# assert_run_prints STATUS LINES OPTION…: runs log-tail once, and asserts its status and its comma-joined lines.
assert_run_prints() {
  expect "$1" log-tail --state state --until end "${@:3}"
  [ "$(sed '/"log-lines"/d' "$OUT" | paste -sd,)" = "$2" ] || fail "expected the lines: $2"
}

printf 'before\nhalf a ' >web.log
assert_run_prints 0 '' --from end 'web.log*'
printf 'line\nafter\n' >>web.log
assert_run_prints 0 'half a line,after' --from end 'web.log*'
proved "the first run with --from end saves the start of the line that is being written"

mv web.log web.log.1
assert_run_prints 0 '' --from end 'web.log*'
echo rotated >web.log
assert_run_prints 0 rotated --from end 'web.log*'
proved "a run between a rotation and the next line repeats nothing"

rm state web.log*
echo one >quiet.log
echo other >busy.log
tail_into_file() { expect 0 log-tail --state state --until end --into 'cat >>taken' "$@"; }
tail_into_file '*.log'
mv quiet.log quiet.log.1
echo more >>busy.log
tail_into_file '*.log'
echo two >quiet.log
tail_into_file '*.log'
echo unwanted >>quiet.log
tail_into_file busy.log
[ "$(sed '/"log-lines"/d' taken | sort | paste -sd,)" = more,one,other,two ] || fail "taken: $(grep -v log-lines taken | xargs)"
proved "a log keeps its position while only rotated files exist, and is dropped when no pattern matches it"

rm state
printf 'whole\nunfinished' >gone.log
echo stays >stays.log
assert_run_prints 0 whole,stays gone.log stays.log
rm gone.log
assert_run_prints 1 '' gone.log stays.log
assert_stderr '10 bytes were deleted before they were read'
assert_run_prints 0 '' gone.log stays.log
proved "lost data is reported once"

# Use enough events that the spooled batch fails long before the input ends.
ship_with_spool() { efk-ship --spool spool --url http://127.0.0.1:1 --index logs --retry-timeout 0s; }
expect 3 ship_with_spool <<<'{"message":"waiting"}'
seq -f '{"message":"event %.0f"}' 1000000 >events
expect 3 ship_with_spool <events
assert_stderr '(1000001 rows) are waiting'
proved "efk-ship spools all input that is ready, also when the batch of an earlier run fails again"

conformance log-tail log-parse fluent-in
