#!/bin/bash
# Runs that append to one table at the same time all store their rows, in a directory and from several hosts in
# S3. Maintenance leaves the files of other tables and of users alone. DuckDB reads the folders.
# Weight: 1
# Needs: need_duckdb, need_moto
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg s3
{ need_duckdb && need_moto; } || skip "DuckDB or moto is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT

rows() { seq "$1" "$2" | sed 's/.*/{"id":&,"region":"eu"}/'; }
# assert_ids URL DIRECTORY COUNT: the files have the IDs 1 to COUNT, each once, and the metadata agrees.
assert_ids() {
  local found
  remove_dead_files "$1"
  [[ $1 != s3:* ]] || { mkdir got && s3_get lake got; }
  found=$("$DUCKDB" -c 'import duckdb, sys
print(*duckdb.sql("SELECT count(*), count(DISTINCT id), max(id) FROM read_parquet($1)", params=[sys.argv[1] + "/rows/data/*.parquet"]).fetchall()[0])' "$2")
  [ "$found" = "$3 $3 $3" ] || fail "count, distinct and maximum in $1 are $found, not $3"
  expect 0 lake-sink -v --check --lake "$1"
  assert_stderr " $3 rows"
}
# append HOST URL FIRST LAST [OPTION…]: repeats the run while it ends with 3.
append() {
  local status
  mkdir -p "$1"
  for _ in {1..200}; do
    rows "$3" "$4" | lake-sink --lake "$2" --spool "$1" --append "${@:5}" >/dev/null 2>"$1/messages" && return
    status=$?
    [ $status = 3 ] || fail "status $status: $(cat "$1/messages")"
    sleep 0.1
  done
  fail "an append never gets its turn"
}
# race URL: four hosts append 6 inputs of 50 rows each, some in several commits.
race() {
  local host pids=() pid
  for host in 0 1 2 3; do
    (for run in 0 1 2 3 4 5; do
      append "host$host" "$1" $((host * 300 + run * 50 + 1)) $((host * 300 + run * 50 + 50)) --roll-bytes $((run % 2 ? 100 : 100000))B
    done) &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || fail "an append has failed"; done
}

mkfifo slow
lake-sink --lake file:overlap --append --in slow >/dev/null &
slow=$!
exec 3>slow
rows 4 6 | expect 0 lake-sink --lake file:overlap --append
rows 1 3 >&3
exec 3>&-
wait $slow || fail "the run that started first and ended last has failed"
assert_ids file:overlap overlap 6
race file:raced
assert_ids file:raced raced 1200
s3_up "$WORK"
s3_bucket lake
race s3://lake/raced
assert_ids s3://lake/raced got/raced 1200
proved "overlapping appends store each row once"

# fill URL TOPIC [OPTION…]: leaves a compacted file and a small one.
fill() {
  for _ in 1 2; do rows 1 2 | expect 0 lake-sink --lake "file:$1" --topic "$2" --append "${@:3}"; done
  expect 0 lake-sink --lake "file:$1" --topic "$2" --compact
  rows 1 2 | expect 0 lake-sink --lake "file:$1" --topic "$2" --append "${@:3}"
}
fill lake/inner orders
fill lake/orders/inner orders
fill lake-2 orders
fill lake orders-1 --partition region
mkdir -p lake/orders/data/region=eu
cp lake/inner/orders/data/*.parquet lake/orders/data/region=eu/
touch lake/orders/data/mine.parquet
find lake lake-2 -type f -exec sha256sum {} + >before
rows 7 9 | expect 0 lake-sink --lake file:lake --topic orders --partition region --source own
rows 7 9 | expect 0 lake-sink --lake file:lake --topic orders --partition region --source own --append
expect 0 lake-sink --lake file:lake --topic orders --compact
expect 0 lake-sink --lake file:lake --topic orders --expire --retain 1d --expire-rows 1d --at 2999-01-01T00:00:00Z
assert_records '.[0].expired_rows == 6'
sha256sum --quiet --check before || fail "maintenance has removed files that are not its table's"
proved "compaction and expiry leave nested lakes, other topics and users' files alone"
