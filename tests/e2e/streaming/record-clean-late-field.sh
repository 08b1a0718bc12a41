#!/bin/bash
# record-clean holds back rows that may have a masked value under another name until the rule has matched, and fails on
# an endless input in which it never matches.
# Weight: 0.5
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

seq 30000 | sed 's/.*/{"id":&,"code":"1234 5678 9012"}/' >rows
expect 2 record-clean --rule 'mask: {pin: 0}' rows
[ ! -s "$OUT" ] || fail "rows were written although the mask matched nothing"
echo '{"id":0,"pin":"2580"}' >>rows
expect 0 record-clean --rule 'mask: {pin: 0}' rows
assert_records 'length == 30001 and .[0].id == 1 and .[-1].pin == "****"'
proved "a field in the last row lets all rows pass, in order"

mkfifo open-pipe
exec 3<>open-pipe
head -1 rows >&3
expect 2 timeout 60 record-clean --rule 'mask: {pin: 0}' open-pipe
assert_stderr "the rows have no field pin"
[ ! -s "$OUT" ] || fail "a row was written before the run ended"
proved "an endless input without the field ends with an error"
