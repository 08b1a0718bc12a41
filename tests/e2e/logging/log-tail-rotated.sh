#!/bin/bash
# Logs are rotated in every way there is, while nobody keeps up: each line comes once; what copytruncate loses is told.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
requires python3 gzip
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# follow NAME WORDS…: takes the place of its shell.
follow() {
  local name=$1
  shift
  exec log-tail --state "$name.state" --roll-bytes 4MiB --roll-age 200ms --into "sed '/^{/d' >>$name.got" "$@" "$WORK/$name.log"
}
is_open() { grep -qxF "$WORK/$1.log" <(readlink "/proc/$FOLLOWS"/fd/*); }
begin() {
  : >"$1.log"
  (follow "$@") 2>>"$1.err" &
  FOLLOWS=$!
  within 60 is_open "$1"
}
# finish NAME: a signal ends it, and the next run gives what is left.
finish() {
  local status=0
  kill "$FOLLOWS" && wait "$FOLLOWS" || status=$?
  case $status in 0 | "${2:-0}") ;; *) fail "$1: status $status: $(tail -3 "$1.err")" ;; esac
  (follow "$1" --until end) 2>>"$1.err" || [ $? = "${2:-0}" ] || fail "$1: $(tail -3 "$1.err")"
}
# numbers NAME: how many lines came, and how many different ones.
numbers() { sed 's/.* line \([0-9]*\) of.*/\1/' "$1.got" | sort -n | awk '{all++} $1 != last {one++} {last = $1} END {print all + 0, one + 0}'; }
whole() {
  [ "$(numbers "$1")" = "$2 $2" ] || fail "$1: of $2 lines came, and were different: $(numbers "$1"); $(tail -3 "$1.err")"
}

# way NAME LINES BYTES KEEP RATE
way() {
  local rotations
  begin "$1"
  rotations=$(READER=$FOLLOWS python3 "$ROOT/tests/oracles/rotating.py" "$1" "$1.log" "${@:2}")
  finish "$1"
  whole "$1" "$2"
  proved "$1: $2 lines over $rotations rotations, each once"
}
way rename 200000 1000000 99 20
way kubelet 400000 10485760 4 30
# Who is deleted at once nobody can have seen: these live until they are open.
way recreate 150000 3000000 1 5

# Twice while nobody looks; the one in the middle is found by its name alone.
begin behind
python3 "$ROOT/tests/oracles/rotating.py" kubelet behind.log 20000 100000000 4 >/dev/null
kill -STOP "$FOLLOWS"
python3 "$ROOT/tests/oracles/rotating.py" kubelet behind.log 40000 1000000 9 >/dev/null
kill -CONT "$FOLLOWS"
finish behind
[ "$(numbers behind)" = "60000 40000" ] || fail "behind: $(numbers behind)"
proved "rotated four times while nobody looked: each line once"

# And while nothing runs at all; older files are compressed by then.
python3 "$ROOT/tests/oracles/rotating.py" rename away.log 10000 100000000 9 >/dev/null
(follow away --until end) || fail "away"
sed -i 's/ line / LINE /' away.got
python3 "$ROOT/tests/oracles/rotating.py" rename away.log 50000 1000000 9 >/dev/null
gzip away.log.[2-9]
(follow away --until end) || fail "away"
[ "$(grep -c ' line ' away.got)" = 50000 ] || fail "away: $(grep -c ' line ' away.got) of 50000"
proved "rotated and compressed while nothing ran: each line once"

# The signal comes while it waits for its reader, and nobody writes to the log again.
python3 "$ROOT/tests/oracles/rotating.py" rename still.log 200000 100000000 9 >/dev/null
mkfifo pipe
log-tail --state still.state still.log >pipe 2>still.err &
{ read -r _ && kill $! && sed '/^{/d' >still.got; } <pipe
wait $! || fail "still: $(tail -3 still.err)"
[ "$(wc -l <still.got)" -lt 200000 ] || fail "still: the first run has left nothing"
log-tail --state still.state --until end still.log 2>>still.err | sed '/^{/d' >>still.got
whole still 200000
proved "ended in the middle of a file that changes no more: the next run gives the rest"

# The log is rotated while its last lines wait for the reader, and there is no next run.
seq -f 'the line %.0f of many' 100000 >late.log
log-tail --until end late.log >pipe 2>late.err &
{ read -r _ && mv late.log late.log.1 && echo 'the line 100001 of many' >late.log && sed '/^{/d' >late.got; } <pipe
wait $! || fail "late: $(tail -3 late.err)"
whole late 100001
if grep unfinished late.err; then fail "late: every line was finished"; fi
proved "rotated just before the end: the new file is read too"

begin copytruncate
rotations=$(python3 "$ROOT/tests/oracles/rotating.py" copytruncate copytruncate.log 150000 2000000 9 20)
finish copytruncate 1
read -r all one < <(numbers copytruncate)
[ "$all" = "$one" ] || fail "copytruncate: $((all - one)) lines came twice"
ERR=copytruncate.err assert_stderr "was truncated: lines written between"
proved "copytruncate: nothing twice in $rotations rotations, $((150000 - one)) lines lost, and it says so"
