#!/bin/bash
# Pods start, rotate and end while the server is away, and the shipper is killed: each line arrives once. When the spool
# is full, what is lost is counted, also after a restart.
# Weight: 1
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

expect 0 python3 "$ROOT/tests/oracles/outage.py" "$(free_port)" 10 40
assert_records '.[0] | .lines > 20000 and .once == .lines'
proved "each line of an outage arrives once"

mkdir logs
follow() {
  log-tail --state state --metrics metrics --roll-bytes 1KiB --max-spool-bytes 4KiB --max-deleted-bytes 0B \
    --into '{ test -e up || exit 3; cat >>taken; }' 'logs/*.log' 2>>"$ERR" &
  pid=$!
}
metric() { awk -v name="log_tail_$1" '$1 == name {print $2}' metrics 2>/dev/null; }
has_metric() { [ "$(metric "$1")" = "$2" ]; }
seq 100000 >logs/first.log
follow
within 30 has_metric spool_full 1
seq 1000 >logs/lost.log
is_open() { readlink "/proc/$pid/fd/"* | grep -q lost.log; }
within 30 is_open
rm logs/lost.log
within 30 has_metric last_loss_bytes "$(seq 1000 | wc -c)"
touch up
has_arrived() { grep -sqx 100000 taken; }
within 120 has_arrived
kill "$pid" && { wait "$pid" || [ $? = 1 ]; }
grep -v '^{' taken | cmp - logs/first.log || fail "the lines of the file that stayed differ"
assert_stderr 'reading pauses'
rm metrics
follow
within 30 has_metric last_loss_bytes "$(seq 1000 | wc -c)"
kill "$pid" && wait "$pid"
proved "a full spool pauses the reading, and the loss is in the metrics after a restart"
