#!/bin/bash
# lake-sink --compact and --expire, in a folder and in S3 (SeaweedFS): killed at each step, and beside a writer, a rival
# and queries. DuckDB reads the folders without any option, and lake-query follows the snapshots.
# Weight: 1
# Needs: need_duckdb, need_pyiceberg, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg s3 seaweedfs
{ need_duckdb && need_pyiceberg; } || skip "DuckDB or PyIceberg is missing"
need_seaweedfs || skip "SeaweedFS is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
export TMPDIR=$WORK
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT
seaweedfs_up "$WORK"

assert_intact() {
  expect 0 lake-sink -v --check --lake "$1"
  [ ! -s "$OUT" ] || fail "$(cat "$OUT")"
  assert_stderr "$2"
}
totals='count(*) AS n, count(DISTINCT id) AS ids, CAST(sum(id) AS bigint) AS total'
query() { lake-query --lake "$1" --sql "SELECT $totals FROM rows" | jq -r '"\(.n) \(.ids) \(.total // 0)"'; }
# duckdb FOLDER…: prints the totals of each.
duckdb() {
  "$DUCKDB" -c 'import duckdb, sys
for folder in sys.argv[2:]:
    print(*duckdb.sql(f"SELECT {sys.argv[1]} FROM read_parquet($files)", params={"files": folder + "/**/*.parquet"}).fetchall()[0])' "$totals" "$@"
}

"$DUCKDB" "$ROOT/tests/oracles/lake.py" make rows 6000
good=$(wc -l <rows.good)
for url in file:every s3://lake/every; do
  expect 0 lake-sink --lake $url --partition 'dt=hour(ts)' --row-schema rows.schema --roll-bytes 64KiB --reject reject --in rows
  written=$(wc -l <"$OUT")
  expect 0 lake-sink --lake $url --compact
  assert_records "length == 1 and .[0].replaced_files == $written and .[0].written_files == 2"
  assert_intact $url " 2 files, $good rows"
  expect 0 lake-sink --lake $url --compact --expire
  assert_records '[.[0][] | numbers] | add == 0'
  expect 0 lake-sink --lake $url --expire --retain 1d --at "$(date -ud '25 hours' +%FT%TZ)"
  assert_records ".[0].purged_files >= $written and .[0].expired_rows == 0"
  expect 0 lake-sink --lake $url --partition 'dt=hour(ts)' --row-schema rows.schema --reject reject --in rows
  assert_intact $url " 2 files, $good rows"
done
mkdir got
s3_get lake got
for folder in every got/every; do
  expect 0 "$DUCKDB" "$ROOT/tests/oracles/lake.py" judge rows $folder reject
done
proved "compaction leaves one file in each folder, with every value of every type, and the input is still known"

# add URL ID…: commits rows, of which those with an even ID are from 1 January and the others from 2 January.
add() {
  local id
  for id in "${@:2}"; do echo "{\"id\":$id,\"ts\":\"2026-01-0$((id % 2 + 1))T12:00:00Z\"}"; done |
    lake-sink --lake "$1" --partition 'dt=day(ts)' --append >/dev/null
}
for url in file:days s3://lake/days; do
  add $url 1 2
  add $url 3 4
  expect 0 lake-sink --lake $url --expire --retain 1d --at 2999-01-01T00:00:00Z
  [ "$(query $url)" = '4 4 10' ] || fail "--retain has removed rows: $(query $url)"
  expect 0 lake-sink --lake $url --expire --expire-rows 1d --at 2026-01-02T23:59:59Z
  assert_records '.[0].expired_files == 0'
  expect 0 lake-sink --lake $url --expire --expire-rows 1d --at 2026-01-03T00:00:00Z
  assert_records '.[0].expired_files == 2 and .[0].expired_rows == 2'
  [ "$(query $url)" = '2 2 4' ] || fail "after expiry: $(query $url)"
  expect 0 lake-sink --lake $url --expire --expire-rows 1d --at 2026-01-04T00:00:00Z
  [ "$(query $url)" = '0 0 0' ] || fail "after the expiry of all rows: $(query $url)"
  assert_intact $url " 0 files"
done
expect 0 pyiceberg describe days/rows
assert_records '.[0].marked == [3, 4]'
echo '{"id":1,"born":"1970-01-01T00:00:00Z"}' | expect 0 lake-sink --lake file:flat
expect 0 lake-sink --lake file:flat --expire --expire-rows 1d
assert_records '.[0].expired_rows == 0'
expect 0 lake-sink --lake file:flat --expire --expire-rows 1d --at "$(date -ud '25 hours' +%FT%TZ)"
assert_records '.[0].expired_rows == 1'
proved "rows expire with the end of their day, and without one by the time of their commit; --retain keeps them"

# Two commits, a gap of more than a tenth of the age, and two more. One of them changes a column's type.
commit() { echo "{\"id\":$1,\"fee\":$2}" | expect 0 lake-sink --lake file:aged --append; }
age() { expect 0 lake-sink --lake file:aged --compact --expire --expire-rows 30s --at "$(date -ud "@$1" +%FT%T.%3NZ)"; }
commit 1 1
commit 2 1
between=$(date +%s.%3N)
sleep 3.5
commit 3 1.5
commit 4 1
for _ in 1 2; do age "$between"; done
[ "$(query file:aged)" = '4 4 10' ] || fail "after compaction: $(query file:aged)"
age "$((${between%.*} + 31))"
[ "$(query file:aged)" = '2 2 7' ] || fail "after the expiry of the first rows: $(query file:aged)"
proved "rows keep their age through compaction and a new type"

echo '{"id":1,"ts":"2026-01-01T00:00:00Z"}' >row
expect 0 lake-sink --lake file:keyed --key id --in row
expect 2 lake-sink --lake file:keyed --expire --expire-rows 1d
assert_stderr "its rows have no age"
expect 0 lake-sink --lake file:keyed-days --key id --partition 'dt=day(ts)' --in row
expect 0 lake-sink --lake file:keyed-days --expire --expire-rows 1d --at 2026-01-03T00:00:00Z
assert_records '.[0].expired_rows == 1'
jq -c '{op: "c", after: ., source: {lsn: 1}}' row | expect 0 lake-sink --lake file:followed --key id --partition 'dt=day(ts)'
expect 2 lake-sink --lake file:followed --expire --expire-rows 1d
assert_stderr "follows the changes of its source"
proved "rows with a key expire only by their partition, and those of a copy never"

# Files appear by link and disappear by unlink, so inject a kill at each of those calls.
maintain=(--compact --expire --expire-rows 1d --at 2026-01-03T00:00:00Z)
for calls in link,linkat unlink,unlinkat; do
  for ((step = 1; ; step++)); do
    lake=killed-${calls%,*}-$step
    add "file:$lake" 1 2
    add "file:$lake" 3 4
    status=0
    { strace -f -qq -o /dev/null -e "trace=$calls" -e "inject=$calls:signal=KILL:when=$step" \
      lake-sink --lake "file:$lake" "${maintain[@]}" >"$OUT" 2>"$ERR"; } 2>/dev/null || status=$?
    [ "$status" != 0 ] || break
    [ "$status" = 137 ] || fail "$lake: status $status"
    [[ $(query "file:$lake") =~ ^(4\ 4\ 10|2\ 2\ 4)$ ]] || fail "$lake: lake-query finds $(query "file:$lake")"
    expect 0 lake-sink --check --lake "file:$lake"
    add "file:$lake" 5
    expect 0 lake-sink --lake "file:$lake" "${maintain[@]}"
    assert_intact "file:$lake" " 1 files, 3 rows"
    remove_dead_files "file:$lake"
  done
  [ "$step" -gt 5 ] || fail "only $step calls of $calls"
  rm -r "$lake"
done
[ "$(duckdb killed-* | sort -u)" = '3 3 9' ] || fail "DuckDB finds other rows: $(duckdb killed-*)"
proved "killed at each step: queries see each row once, and the next run cleans up"

compact_until_done() {
  local status
  mkdir -p "spool-$2"
  until [ -e finished ]; do
    status=0
    timeout -s KILL "0.$((RANDOM % 9 + 1))" lake-sink --lake "$1" --compact --spool "spool-$2" >>compactions 2>>errors || status=$?
    case $status in 0 | 3 | 137) ;; *) return 1 ;; esac
  done
}
for url in file:busy s3://lake/busy; do
  rm -f finished compactions
  add $url 1
  compact_until_done $url a 2>/dev/null &
  first=$!
  compact_until_done $url b 2>/dev/null &
  second=$!
  for ((id = 2; id <= 12; id++)); do
    add $url $id
    found=$(query $url)
    [ "$found" = "$id $id $((id * (id + 1) / 2))" ] || fail "$url: $found after $id rows"
    expect 0 lake-sink --check --lake $url
  done
  touch finished
  { wait $first && wait $second; } || fail "a compaction failed: $(tail -3 errors)"
  expect 0 lake-sink --lake $url --compact
  assert_intact $url " 2 files, 12 rows"
  remove_dead_files $url
done
s3_get lake got
[ "$(duckdb busy got/busy | sort -u)" = '12 12 78' ] || fail "DuckDB finds other rows: $(duckdb busy got/busy)"
proved "two compactions that are killed at random, a writer, queries and checks run side by side"
