#!/bin/bash
# log-tail delivers each line once under every rotation scheme, even when it lags behind. It reports the lines that
# copytruncate loses.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
requires python3 gzip
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# follow NAME OPTION…: replaces the current shell with log-tail on NAME.log.
follow() {
  local name=$1
  shift
  exec log-tail --state "$name.state" --roll-bytes 4MiB --roll-age 200ms --into "sed '/^{/d' >>$name.got" "$@" "$WORK/$name.log"
}
is_open() { grep -qxF "$WORK/$1.log" <(readlink "/proc/$TAIL_PID"/fd/*); }
start_tail() {
  : >"$1.log"
  (follow "$@") 2>>"$1.err" &
  TAIL_PID=$!
  within 60 is_open "$1"
}
# stop_and_drain NAME [STATUS]: stops log-tail with SIGTERM, then runs it once more to deliver the rest.
stop_and_drain() {
  local status=0
  kill "$TAIL_PID" && wait "$TAIL_PID" || status=$?
  case $status in 0 | "${2:-0}") ;; *) fail "$1: status $status: $(tail -3 "$1.err")" ;; esac
  (follow "$1" --until end) 2>>"$1.err" || [ $? = "${2:-0}" ] || fail "$1: $(tail -3 "$1.err")"
}
# line_counts NAME: prints the total and the unique number of delivered lines.
line_counts() { sed 's/.* line \([0-9]*\) of.*/\1/' "$1.got" | sort -n | awk '{total++} $1 != last {unique++} {last = $1} END {print total + 0, unique + 0}'; }
assert_each_line_once() {
  [ "$(line_counts "$1")" = "$2 $2" ] || fail "$1: expected $2 lines; total and unique: $(line_counts "$1"); $(tail -3 "$1.err")"
}

# check_rotation SCHEME LINES BYTES KEEP RATE
check_rotation() {
  local rotations
  start_tail "$1"
  rotations=$(READER=$TAIL_PID python3 "$ROOT/tests/oracles/rotating.py" "$1" "$1.log" "${@:2}")
  stop_and_drain "$1"
  assert_each_line_once "$1" "$2"
  proved "$1: $2 lines over $rotations rotations, each once"
}
check_rotation rename 200000 1000000 99 20
check_rotation kubelet 400000 10485760 4 30
# No reader can see a file that is deleted at once, so the writer keeps each file until log-tail has opened it.
check_rotation recreate 150000 3000000 1 5

# Rotate several times while log-tail is paused. It can find the intermediate files only by name.
start_tail behind
python3 "$ROOT/tests/oracles/rotating.py" kubelet behind.log 20000 100000000 4 >/dev/null
kill -STOP "$TAIL_PID"
python3 "$ROOT/tests/oracles/rotating.py" kubelet behind.log 40000 1000000 9 >/dev/null
kill -CONT "$TAIL_PID"
stop_and_drain behind
[ "$(line_counts behind)" = "60000 40000" ] || fail "behind: $(line_counts behind)"
proved "rotated four times while log-tail was paused: each line once"

# Rotate while log-tail is not running, and compress the older files.
python3 "$ROOT/tests/oracles/rotating.py" rename away.log 10000 100000000 9 >/dev/null
(follow away --until end) || fail "away"
sed -i 's/ line / LINE /' away.got
python3 "$ROOT/tests/oracles/rotating.py" rename away.log 50000 1000000 9 >/dev/null
gzip away.log.[2-9]
(follow away --until end) || fail "away"
[ "$(grep -c ' line ' away.got)" = 50000 ] || fail "away: $(grep -c ' line ' away.got) of 50000"
proved "rotated and compressed while nothing ran: each line once"

# SIGTERM arrives while log-tail is blocked on its output, and the log is never written again.
python3 "$ROOT/tests/oracles/rotating.py" rename still.log 200000 100000000 9 >/dev/null
mkfifo pipe
log-tail --state still.state still.log >pipe 2>still.err &
{ read -r _ && kill $! && sed '/^{/d' >still.got; } <pipe
wait $! || fail "still: $(tail -3 still.err)"
[ "$(wc -l <still.got)" -lt 200000 ] || fail "still: the first run has left nothing"
log-tail --state still.state --until end still.log 2>>still.err | sed '/^{/d' >>still.got
assert_each_line_once still 200000
proved "stopped in the middle of a file that no longer changes: the next run delivers the rest"

# The log is rotated while its last lines wait for the reader, and there is no next run.
seq -f 'the line %.0f of many' 100000 >late.log
log-tail --until end late.log >pipe 2>late.err &
{ read -r _ && mv late.log late.log.1 && echo 'the line 100001 of many' >late.log && sed '/^{/d' >late.got; } <pipe
wait $! || fail "late: $(tail -3 late.err)"
assert_each_line_once late 100001
if grep unfinished late.err; then fail "late: every line was finished"; fi
proved "rotated just before the end: the new file is read too"

start_tail copytruncate
rotations=$(python3 "$ROOT/tests/oracles/rotating.py" copytruncate copytruncate.log 150000 2000000 9 20)
stop_and_drain copytruncate 1
read -r total unique < <(line_counts copytruncate)
[ "$total" = "$unique" ] || fail "copytruncate: $((total - unique)) lines came twice"
ERR=copytruncate.err assert_stderr "was truncated: lines written between"
proved "copytruncate: nothing twice in $rotations rotations, $((150000 - unique)) lines lost, and the loss is reported"
