#!/bin/bash
# stream-agg is killed at ten random moments: windows, late rows and rejects are those of one run, and DuckDB's.
# Weight: 1
# Needs: need time=time, need_duckdb
. "$(dirname "$0")/../lib.sh"
uses oracles
need_duckdb || skip "DuckDB is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
"$DUCKDB" "$ROOT/tests/oracles/windows.py" make rows 400000

WORDS=(--window tumbling:1m --time ts --watermark 5s --key country
  --agg "n=count,sum=sum:amount,min=min:amount,max=max:amount,first=first:id,last=last:id,sevens=distinct:seven" rows)
# What a run of that name writes, and where it keeps its state.
outputs() { echo --out "$1.out" --late "$1.late" --reject "$1.reject"; }
state() { echo --checkpoint "$1.cp" --checkpoint-every 20ms; }
# shellcheck disable=SC2046 # words without spaces
aggregate() { stream-agg "${WORDS[@]}" $(outputs "$1"); }
# shellcheck disable=SC2046
kept() { stream-agg "${WORDS[@]}" $(outputs "$1") $(state "$1"); }

expect 0 aggregate once
expect 0 "$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows once.out once.late
proved "DuckDB has the same groups, sums and late rows: $(cat "$OUT")"

expect 0 kept whole
cmp once.out whole.out || fail "checkpoints change the output"

# When a file was put in its place; nothing if there is none.
put_at() { stat -c %z "$1" 2>/dev/null || true; }

# Killed soon after a new checkpoint is there.
halfway=0
newer() { [ "$(put_at killed.cp)" != "$before" ]; }
for _ in 1 2 3 4 5 6 7 8 9 10; do
  before=$(put_at killed.cp)
  # shellcheck disable=SC2046
  stream-agg "${WORDS[@]}" $(outputs killed) $(state killed) >"$OUT" 2>"$ERR" &
  pid=$!
  pause_when "$pid" newer || true
  kill -KILL "$pid" 2>/dev/null || true
  wait "$pid" 2>/dev/null || true
  if [ -s killed.cp ] && [ "$(stat -c %s killed.out)" -lt "$(stat -c %s once.out)" ]; then halfway=$((halfway + 1)); fi
done
[ "$halfway" -ge 1 ] || fail "only $halfway of ten kills came between the first checkpoint and the end"
expect 0 kept killed
assert_stderr "400000 in = "
for output in out late reject; do cmp "once.$output" "killed.$output" || fail "$output differs after ten kills"; done
expect 0 "$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows killed.out killed.late
proved "killed ten times, $halfway of them halfway: byte for byte what one run makes"

before=$(stat -c '%Y %s' killed.out)
expect 0 kept killed
[ "$(stat -c '%Y %s' killed.out)" = "$before" ] || fail "a run after the last one changed the output"
proved "a run that was complete changes nothing"

kept held >"$WORK/held.log" 2>&1 &
pid=$!
within 10 test -e held.cp.lock
if kill -0 "$pid" 2>/dev/null; then
  status=0
  kept held >"$OUT" 2>"$ERR" || status=$?
  if kill -0 "$pid" 2>/dev/null; then [ "$status" = 3 ] || fail "status $status, not 3, with the checkpoint held"; fi
fi
wait "$pid" || fail "the run that held the checkpoint failed: $(cat "$WORK/held.log")"
cmp once.out held.out || fail "two runs at once spoilt the output"
proved "of two runs at once one has the checkpoint, the other is told so"

head -c 20000000 rows >growing
grown() {
  stream-agg --window session:200ms --time ts --watermark 5s --key country --agg n=count,sum=sum:amount \
    --reject grown.reject --out grown.out --checkpoint grown.cp "$@" growing
}
expect 0 grown --at-eof keep
tail -c +20000001 rows >>growing
expect 0 grown --at-eof keep
expect 0 grown
expect 0 stream-agg --window session:200ms --time ts --watermark 5s --key country --agg n=count,sum=sum:amount \
  --reject whole.reject --out sessions.out rows
cmp grown.out sessions.out || fail "an input that grew gives other sessions"
proved "sessions over an input that grew, cut in the middle of a line, are those of the whole"

printf '%s\n' '{"ts":"2026-01-02T00:00:00Z"}' >>growing
expect 2 grown
assert_stderr "new rows came after its windows were closed"
sed -i '1s/SE/XX/;1s/DE/XX/;1s/FR/XX/' rows && truncate -s 100 rows
expect 2 kept killed
assert_stderr "not the input that the checkpoint belongs to"
proved "an input that is another one, or that grew after its end, is refused"

# Through a pipe rows come as soon as they are final; a signal ends the run.
mkfifo pipe
stream-agg --window tumbling:1s --time t --time-unit s --watermark 0s --agg count --out piped pipe 2>"$ERR" &
pid=$!
exec 7>pipe
printf '{"t":0}\n{"t":5}\n' >&7
within 5 test -s piped
kill "$pid"
status=0
wait "$pid" || status=$?
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
assert_stderr interrupted
proved "rows come out while the input goes on; a signal is told"

# By id every row is two groups of its own.
"$DUCKDB" "$ROOT/tests/oracles/windows.py" make many.rows 200000
need time=time || skip "time is missing"
MANY=(stream-agg --window 'hop:1h,30m' --time ts --watermark 5s --key id --agg "n=count,sum:amount,first:country" many.rows)
# measured FILE FLAG…: prints the windows; the memory it took goes into the file.
measured() { /usr/bin/time -f %M -o "$1" "${MANY[@]}" --threads 1 --reject /dev/null "${@:2}" 2>"$ERR"; }
measured whole.kib >in-memory
measured spilled.kib --max-state 2MiB >spilled
cmp in-memory spilled || fail "spilled windows are others"
[ "$(($(cat spilled.kib) * 2))" -lt "$(cat whole.kib)" ] || fail "$(cat spilled.kib) KiB with spilling, $(cat whole.kib) without"
proved "windows that do not fit: the same rows in $(cat spilled.kib) KiB that take $(cat whole.kib) in memory"

# With a checkpoint what was spilled stays, too: killed soon after a new one is there, again and again.
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
spilling=("${MANY[@]}" --threads 2 --max-state 2MiB --checkpoint spilled.cp --checkpoint-every 50ms --out spilled.out --reject spilled.reject)
went_on() { [ -s spilled.cp.spool ] && [ "$(put_at spilled.cp)" != "$before" ]; }
HALVED=("${MANY[@]}" --checkpoint half.cp --out half.out --reject half.reject)
spilled=0
for _ in $(seq "$ROUNDS"); do
  before=$(put_at spilled.cp)
  "${spilling[@]}" 2>"$ERR" &
  pid=$!
  pause_when "$pid" went_on || true
  kill -KILL "$pid" 2>/dev/null || true
  wait "$pid" 2>/dev/null || true
  [ -s spilled.cp.spool ] || continue
  spilled=$((spilled + 1))
  # The first checkpoint that needs the file beside it is kept.
  [ ! -e half.spool ] || continue
  for part in cp out reject; do cp "spilled.$part" "half.$part"; done
  cp spilled.cp.spool half.cp.spool
  status=0
  "${HALVED[@]}" >"$OUT" 2>"$ERR" || status=$?
  [ "$status" = 0 ] || mv half.cp.spool half.spool
done
[ "$spilled" -ge 1 ] || fail "nothing was spilled at any of $ROUNDS kills"
[ -e half.spool ] || fail "no checkpoint of $ROUNDS needs what was spilled"
: >half.cp.spool
expect 2 "${HALVED[@]}"
assert_stderr "use the same --max-state as before"
expect 2 "${HALVED[@]}" --max-state 2MiB
assert_stderr "not the file that the checkpoint belongs to"
expect 0 "${spilling[@]}"
cmp in-memory spilled.out || fail "spilled windows are others after $ROUNDS kills"
proved "spilled windows and checkpoints: killed $ROUNDS times, $spilled of them with something spilled, the rows are the same"
