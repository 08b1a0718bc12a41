#!/bin/bash
# warehouse-load loads each row of a lake once into a real PostgreSQL: from a directory and from S3 (SeaweedFS), by
# options and by a pipeline document, and across kills.
# Weight: 0.75
# Needs: need_databases, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles s3 seaweedfs databases
need_databases || skip "PostgreSQL is missing"
need_seaweedfs || skip "SeaweedFS is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; postgres_down "$WORK/pg"; s3_down "$WORK"; end_test $status' EXIT
postgres_up "$WORK/pg"
seaweedfs_up "$WORK"
URL=postgres://app@127.0.0.1:$(cat pg/port)/postgres
(umask 077 && echo app-secret >pw)
pg() { postgres_do "$WORK/pg" -At "$@"; }
columns='(id bigint PRIMARY KEY, country text, amount numeric(12,2), ts timestamptz, d date, ok boolean, note jsonb)'
pg -c 'SET ROLE app' -c "CREATE TABLE folder$columns" -c "CREATE TABLE bucket$columns" -c "CREATE TABLE step$columns"
echo '{"id":"int","country":"string","amount":"decimal(12,2)","ts":"timestamp","d":"date","ok":"bool","note":"json"}' >row-schema
# part FROM TO: prints the rows with these numbers.
part() {
  python3 - "$@" <<'END'
import json, sys
for n in range(int(sys.argv[1]), int(sys.argv[2])):
    print(json.dumps({"id": n % 9000, "country": "DEFRIT"[n % 3 * 2:][:2], "amount": float(f"-{n % 100}.{n % 10}5"), "ts": f"2026-01-0{n % 3 + 1}T10:00:00.00{n % 10}Z",
                      "d": None if n % 7 == 0 else "2026-02-28", "ok": n % 2 == 0, "note": {"n": n, "é": ["\"'\\", None]}}, ensure_ascii=False))
END
}
write_lake() { lake-sink --lake "$1" --topic P --row-schema row-schema --partition 'dt=day(ts),country' --spool "$WORK" --source "$2" --in "$3"; }
load() { warehouse-load apply --url "$URL" --password file:pw --mode merge --key id "$@"; }
# Prints the source's newest row of each key.
want() { cat "$@" | jq -Sc . | awk -F'"id":' '{id = $2; sub(/,.*/, "", id); last[id] = $0} END {for (id in last) print last[id]}' | sort; }
got() {
  pg -c "SET TimeZone = 'UTC'" -c "SELECT json_build_object('id', id, 'country', country, 'amount', amount, 'ts', to_char(ts, 'YYYY-MM-DD\"T\"HH24:MI:SS.MS\"Z\"'), 'd', d, 'ok', ok, 'note', note) FROM $1" |
    jq -Sc . | sort
}

part 0 5000 >one
part 5000 20000 >two
for table in folder bucket; do
  lake=file:lake
  [ "$table" = folder ] || lake=s3://lake/agg
  expect 0 write_lake "$lake" a one
  expect 1 warehouse-load plan --url "$URL" --password file:pw --table $table --mode merge --key id --lake "$lake" --topic P
  assert_records '.[0] | .rows == 5000 and (.sql | length) > 3'
  expect 0 load --table $table --lake "$lake"
  assert_records 'length == 1 and (.[0] | (.load_id | startswith("iceberg:P/")) and .inserted == 5000)'
  expect 0 write_lake "$lake" b two
  expect 0 load --table $table --lake "$lake"
  assert_records 'length == 1 and (.[0] | .rows == 15000 and .superseded == 6000 and .inserted + .updated == 9000)'
  expect 0 load --table $table --lake "$lake"
  [ ! -s "$OUT" ] || fail "unexpected load: $(cat "$OUT")"
  # Within a commit, the last file wins for a repeated key. Across commits, the later commit wins.
  [ "$(pg -c "SELECT count(*), count(DISTINCT id) FROM $table")" = "9000|9000" ] || fail "$table has $(pg -c "SELECT count(*) FROM $table")"
done
got folder >folder.got
got bucket >bucket.got
cmp folder.got bucket.got || fail "folder and bucket differ"
cat one two | jq -Sc . | sort >source
[ "$(comm -23 folder.got source | wc -l)" = 0 ] || fail "rows that are not in the source: $(comm -23 folder.got source | head -2)"
proved "a local lake and one in a bucket are loaded incrementally, and every value comes from the source"

cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["127.0.0.1:9092"]}
topics: {P: {}}
sinks:
  - {kind: lake, name: lake, from: [P], url: "file:lines"}
  - {kind: warehouse, name: wh, from: lake, url: "$URL", password: "file:pw", table: step, key: [id]}
END
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
commits=0
commit() {
  part $((commits * 1000)) $((commits * 1000 + 1500)) >"lines-$commits"
  expect 0 lake-sink --lake file:lines --topic P --row-schema row-schema --source "s$commits" --in "lines-$commits"
  commits=$((commits + 1))
}
for ((n = 0; n < ROUNDS; n++)); do commit; done
killed=0
for ((max_delay_ms = 100; ; max_delay_ms += max_delay_ms / 3)); do
  warehouse-load apply --pipeline pipeline.yaml --step wh >"$OUT" 2>"$ERR" &
  pid=$!
  random_sleep "$max_delay_ms"
  kill -KILL "$pid" 2>/dev/null || true
  status=0
  wait "$pid" 2>/dev/null || status=$?
  case $status in
    0)
      [ "$killed" -lt "$ROUNDS" ] || break
      # The run finished before the kill, so add work and shorten the delay.
      commit
      commit
      max_delay_ms=$((max_delay_ms / 3 + 1))
      ;;
    137) killed=$((killed + 1)) ;;
    3) assert_stderr locked ;;
    *) fail "status $status" ;;
  esac
done
expect 0 warehouse-load apply -v --pipeline pipeline.yaml --step wh
[ ! -s "$OUT" ] || fail "unexpected load: $(cat "$OUT")"
got step >step.got
for ((n = 0; n < commits; n++)); do cat "lines-$n"; done | jq -Sc . |
  jq -nc 'reduce inputs as $row ({}; .[$row.id | tostring] = $row) | .[]' | sort >step.want
cmp step.want step.got || fail "the table differs from the source after $killed kills"
[ "$(pg -c "SELECT sum(rows) FROM bareplane_loads WHERE target = 'public.step'")" = $((commits * 1500)) ] || fail "the ledger has unexpected loads"
proved "killed $killed times, by the document: the table matches the source, each row is in the ledger once"

pg -c 'CREATE TABLE gone(id bigint, country text)' -c 'ALTER TABLE gone OWNER TO app'
expect 2 warehouse-load apply --url "$URL" --password file:pw --table gone --lake file:lines --fixed-columns
assert_stderr "amount: schema_changed"
file=$(find lines/p/data -name '*.parquet' | sort | head -n 1)
truncate -s -1 "$file"
pg -c 'TRUNCATE step'
expect 2 warehouse-load apply --pipeline pipeline.yaml --step wh
assert_stderr "shorter than its manifest says"
rm "$file"
expect 2 warehouse-load apply --pipeline pipeline.yaml --step wh
assert_stderr "${file##*/}"
[ "$(pg -c 'SELECT count(*) FROM step')" = 0 ] || fail "rows of a broken commit are there"
proved "an extra column, a truncated file and a missing file are reported, and nothing of them is loaded"
