#!/bin/bash
# stream-agg continues from a checkpoint only in the file that it belongs to, and its output does not depend on the
# number of threads.
# Weight: 1
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
python3 "$ROOT/tests/bench/events.py" 30000 >events
WINDOWS=(--window tumbling:10s --time ts --key country --agg "n=count,sum:amount,first:id,last:id")

# The first watermark makes some rows late; with the second, whole blocks are combined.
for watermark in 5s 130s; do
  # With --max-state, rows are processed one by one.
  stream-agg -q "${WINDOWS[@]}" --watermark "$watermark" --threads 1 --max-state 1GiB --late late events >expected 2>/dev/null
  for threads in 1 3; do
    expect 0 stream-agg "${WINDOWS[@]}" --watermark "$watermark" --threads "$threads" --late late events
    cmp "$OUT" expected || fail "$threads threads give other rows with a watermark of $watermark"
  done
done
proved "one and three threads give the rows of processing row by row"

MINUTES=(--window tumbling:1m --time ts --time-unit s --watermark 0s --agg n=count)
for run in 1 2; do
  printf '{"ts":600}\n{"ts":%s}\n{"run":%s}\n' $run $run >part
  expect 0 stream-agg "${MINUTES[@]}" --late kept.late --reject kept.bad <part
  BAREPLANE_BATCH=a-$run expect 0 stream-agg "${MINUTES[@]}" --late /dev/null --reject /dev/null --at-eof flush --out kept.out <part
done
[ "$(jq -sc 'map(.ts)' kept.late) $(jq -sc 'map(.row.run)' kept.bad)" = '[1,2] [1,2]' ] || fail "a run has removed the rows of the one before"
[ "$(wc -l <kept.out)" = 2 ] || fail "a batch has removed the result of the one before"
proved "late and rejected rows, and the results of batches, outlast the next run"

resume() { stream-agg "${WINDOWS[@]}" --watermark 130s --checkpoint checkpoint --out results "$@" rows; }
head -n 10000 events >rows
expect 0 resume --at-eof keep
# A corrected export: as long as the old one up to the checkpoint, and with the same last rows.
sed '2s/"country":"../"country":"XX/' events >rows
expect 2 resume
assert_stderr 'not the input that the checkpoint belongs to'
cp events copy
mv copy rows
expect 0 resume
cmp results expected || fail "the resumed run gives other rows"
proved "a file with a changed early row is refused; a longer copy of the old one is continued"

{ echo ts,id,amount,country && jq -r '[.ts, .id, .amount, .country] | @csv' events; } >rows
rm checkpoint results
# The first run stops at a row that is not converted; its last checkpoint is in the middle of the file.
sed -i '20000i 2026-01-01T00:02:20Z,1,2,DE,surplus' rows
expect 2 resume --checkpoint-every 1ms
assert_stderr 'line 20000'
[ -s checkpoint ] || fail "there is no checkpoint to continue from"
expect 0 resume --reject rejected
assert_stderr '30001 in = 30000 aggregated'
cmp results expected || fail "the resumed CSV file gives other rows"
[ "$(jq -r .line rejected)" = 20000 ] || fail "unexpected rejects: $(cat rejected)"
echo 2026-01-01T00:02:20Z,1,2,DE >>rows
expect 2 resume
assert_stderr 'it has grown'
proved "a CSV file is continued from its checkpoint, as long as it stays the same"
