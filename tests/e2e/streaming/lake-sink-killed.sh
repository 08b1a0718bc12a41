#!/bin/bash
# lake-sink is killed at random moments, and at every step of a commit. The lake still has each row once, locally and in
# S3 (SeaweedFS).
# Weight: 1
# Needs: need strace=strace, need_duckdb, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg s3 seaweedfs
need_duckdb || skip "DuckDB is missing"
need_seaweedfs || skip "SeaweedFS is missing"
requires strace
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
cd "$WORK"
"$DUCKDB" "$ROOT/tests/oracles/lake.py" make rows 16000
good=$(wc -l <rows.good)
verify_lake() { "$DUCKDB" "$ROOT/tests/oracles/lake.py" judge rows "$1" "$2"; }

# sink NAME URL OPTION…: writes the rows in about 30 commits. With EXEC="exec", lake-sink replaces the subshell, so that
# a kill reaches it directly.
sink() {
  local name=$1 url=$2
  shift 2
  ${EXEC:-} lake-sink --lake "$url" --topic rows --partition 'topic,dt=day(ts)' --row-schema rows.schema --roll-bytes 64KiB \
    --spool "${SPOOL:-$WORK}" --reject "$name.reject" --in rows "$@"
}

# local_copy NAME URL: prints a local directory with the current files of the lake URL/NAME. A lake in S3 is downloaded first.
local_copy() {
  remove_dead_files "$2/$1"
  case $2 in
    s3:*) rm -rf "$1.got" && mkdir "$1.got" && s3_get lake "$1.got" && echo "$1.got/$1" ;;
    *) echo "$1" ;;
  esac
}

started=$(date +%s%3N)
expect 0 sink once file:once
run_ms=$(($(date +%s%3N) - started))
commits=$(jq -s 'map(.commit) | max' "$OUT")
[ "$commits" -ge 20 ] || fail "only $commits commits: kills would find nothing to interrupt"
expect 0 verify_lake once once.reject
proved "one run: $(cat "$OUT"), in $commits commits"
expect 0 sink once file:once -v
assert_stderr "16000 in = 0 written + 16000 held already + 0 rejected"
proved "the same input again adds nothing"

# check_kills NAME URL MS: each round kills one run within MS milliseconds and one after it has committed some files,
# then lets a third run finish. The order alternates, since a late kill leaves the next run nothing to commit. On a
# busy machine a run can finish before this script stops it, so rounds are added until enough kills have hit.
check_kills() {
  local url=$2 round pid name lake_dir moment moments=(any committed) min_files halfway=0
  has_committed() { [ "$(grep -c lake-file "$OUT")" -ge "$min_files" ]; }
  for ((round = 1; round <= ROUNDS || halfway < ROUNDS / 2; round++)); do
    [ $round -le $((ROUNDS * 5)) ] || fail "only $halfway kills in $round rounds came between two commits"
    name=$1$round moments=("${moments[1]}" "${moments[0]}")
    for moment in "${moments[@]}"; do
      min_files=$((RANDOM % 8 + 1))
      : >"$OUT"
      EXEC="exec" sink "$name" "$url/$name" >"$OUT" 2>"$ERR" &
      pid=$!
      if [ "$moment" = any ]; then random_sleep "$3"; elif pause_when "$pid" has_committed; then halfway=$((halfway + 1)); fi
      kill -KILL "$pid" 2>/dev/null || true
      wait "$pid" 2>/dev/null || true
    done
    expect 0 sink "$name" "$url/$name"
    expect 0 lake-sink -v --check --lake "$url/$name"
    [ ! -s "$OUT" ] || fail "round $round: $(cat "$OUT")"
    assert_stderr "$good rows"
    # The check above rules out gaps, overlaps and a wrong count. Reading all rows is slower, so only some rounds do it.
    if [ $((round % 4)) = 1 ]; then
      lake_dir=$(local_copy "$name" "$url")
      expect 0 verify_lake "$lake_dir" "$name.reject"
    fi
    rm -rf "$name" "$name.got" "$name.reject"
  done
  proved "$1: killed $((2 * round - 2)) times, $halfway of them halfway: each row is there once"
}

check_kills folder "file:$WORK" "$run_ms"

# Files and commits become visible through link and rename calls, so inject a kill at each of those.
for step in 1 2 3 4 5 6 7 8 9 10 11 12; do
  rm -rf stepped stepped.reject
  status=0
  { strace -f -qq -o /dev/null -e "trace=link,linkat,rename,renameat2" \
    -e "inject=link,linkat,rename,renameat2:signal=KILL:when=$step" \
    lake-sink --lake file:stepped --topic rows --partition 'topic,dt=day(ts)' --row-schema rows.schema --roll-bytes 64KiB \
    --reject stepped.reject --in rows >"$OUT" 2>"$ERR"; } 2>/dev/null || status=$?
  [ "$status" = 137 ] || fail "step $step: status $status, not killed"
  # Files that no snapshot lists must not fail the check.
  ! compgen -G 'stepped/rows/metadata/v*.metadata.json' >/dev/null || expect 0 lake-sink --check --lake file:stepped
  expect 0 sink stepped file:stepped
  expect 0 lake-sink --check --lake file:stepped
  [ ! -s "$OUT" ] || fail "step $step: $(cat "$OUT")"
  remove_dead_files file:stepped
  expect 0 verify_lake stepped stepped.reject
done
proved "killed at each of twelve steps of the first commits: leftovers are removed, and each row is stored once"

seaweedfs_up "$WORK"
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT
# The first write to a bucket is slow, since SeaweedFS then creates its volumes.
expect 0 sink s3first s3://lake/s3first
started=$(date +%s%3N)
expect 0 sink s3once s3://lake/s3once
run_ms=$(($(date +%s%3N) - started))
expect 0 verify_lake "$(local_copy s3once s3://lake)" s3once.reject
check_kills s3 s3://lake "$run_ms"

# Two concurrent runs: the offsets admit only one of them. The first stops itself before its first commit.
EXEC="exec strace -D -f -qq -o two.trace -e trace=link,linkat -e inject=link,linkat:signal=STOP:when=2" sink two file:two >two.out 2>&1 &
pid=$!
within 10 grep -q "stopped by SIGSTOP" two.trace
expect 0 sink twice file:two
# strace counts the calls of each thread, so it may stop again.
while kill -CONT "$pid" 2>/dev/null; do sleep 0.1; done
status=0
wait "$pid" || status=$?
[ "$status" = 1 ] || fail "the overtaken run ended with $status: $(cat two.out)"
expect 0 verify_lake "$(local_copy two "file:$WORK")" twice.reject
mkdir elsewhere
EXEC="exec" sink two s3://lake/two >two.out 2>&1 &
pid=$!
status=0
SPOOL=elsewhere sink twice s3://lake/two >"$OUT" 2>"$ERR" || status=$?
first=0
wait "$pid" || first=$?
case "$first $status" in
  "0 0" | "0 1" | "1 0") ;;
  *) fail "two at once ended with $first and $status: $(cat two.out "$ERR")" ;;
esac
expect 0 lake-sink --check --lake s3://lake/two
cat two.reject twice.reject >both.reject
expect 0 verify_lake "$(local_copy two s3://lake)" both.reject
proved "two at once, ended with $first and $status: each row is there once"
