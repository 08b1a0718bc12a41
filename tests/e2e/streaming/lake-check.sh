#!/bin/bash
# lake-sink --check finds damage in a local lake and in S3 (SeaweedFS). The output of `lake-query ddl` parses as Hive SQL and
# covers every partition directory.
# Weight: 1
# Needs: need_seaweedfs, need_sqlglot
. "$(dirname "$0")/../lib.sh"
uses oracles s3 seaweedfs
need_seaweedfs || skip "SeaweedFS is missing"
need_sqlglot || skip "sqlglot is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT
seaweedfs_up "$WORK"

row() { printf '{"ts":"2026-01-%02dT00:00:00Z","name":"%s","n":%d}\n' "$1" "$2" "$1"; }
for day in 1 2 3; do for name in "it's" 'a/b=c' 'x`y' 'back\\\\slash' é ''; do row "$day" "$name"; done; done >rows
tail -6 rows >last
sink() { lake-sink --url "$1" --topic "it-s.P" --partition 'topic,dt=day(ts),name' --spool "$WORK" --in "$2" "${@:3}"; }
for url in file:lake s3://lake/place; do
  expect 0 sink "$url" rows
  expect 0 sink "$url" last --append
  expect 0 lake-sink -v --check --url "$url"
  assert_stderr "2 commits, 24 files, 24 rows; 0 problems"
done
proved "an intact lake passes the check, locally and in S3"

# assert_finding CHECK FILE: asserts that checking the lake `broken` reports this finding, then removes that lake.
assert_finding() {
  expect 1 lake-sink --check --url file:broken
  jq_check -s --arg check "$1" --arg file "$2" \
    'any(.[]; .check == $check and .status == "fail" and (.file // .target | endswith($file)))' "$OUT" >/dev/null ||
    fail "no $1 of $2 is reported"
  rm -rf broken
}
copy_lake() { cp -r lake broken; }
data_file=$(cd lake && find . -name '*-0-17.parquet' -printf '%P\n' | sort | sed -n 1p)
copy_lake && rm "broken/$data_file" && assert_finding file-missing "$data_file"
copy_lake && truncate -s -1 "broken/$data_file" && assert_finding file-size "$data_file"
copy_lake && size=$(stat -c %s "broken/$data_file") && truncate -s 0 "broken/$data_file" && truncate -s "$size" "broken/$data_file" && assert_finding file-rows "$data_file"
copy_lake && echo x >broken/stray.parquet && assert_finding file-unknown stray.parquet
first=_log/00000000000000000001.json second=_log/00000000000000000002.json third=_log/00000000000000000003.json
copy_lake && rm "broken/$first" && assert_finding log-gap "commit 1"
copy_lake && head -c 100 "lake/$second" >"broken/$second" && assert_finding log-damaged "$second"
copy_lake && sed 's/"from":18,/"from":20,/' "lake/$second" >"broken/$second" && assert_finding offsets-gap "it-s.P 0"
copy_lake && sed 's/"number":2/"number":3/' "lake/$second" >"broken/$third" && assert_finding offsets-overlap "it-s.P 0"
copy_lake && sed 's/"number":2/"number":3/' "lake/$second" >"broken/$third" && assert_finding file-twice "$(cd lake && find . -name '*-18-23.parquet' -printf '%P\n' | sort | sed -n 1p)"
s3_remove lake "place/$first"
expect 1 lake-sink --check --url s3://lake/place
jq_check -s 'any(.[]; .check == "log-gap")' "$OUT" >/dev/null || fail "a missing entry in S3 is not reported"
proved "missing, truncated, overwritten, unknown, duplicated and out-of-order files are each reported by name"

expect 0 lake-query ddl --database 'my`db' --lake file:lake
"$SQLGLOT" - "$OUT" <<'END' || fail "not valid Hive SQL: $(cat "$OUT")"
import os, sys, sqlglot
statements = sqlglot.parse(open(sys.argv[1]).read(), read="hive")
create, adds = statements[0], [s for s in statements[1:] if s is not None]
assert isinstance(create, sqlglot.exp.Create), create
table = create.find(sqlglot.exp.Table)
assert (table.db, table.name) == ("my`db", "it_s_P"), table
columns = [(c.name, c.kind.sql("hive").lower()) for c in create.this.expressions]
assert columns == [("ts", "timestamp"), ("n", "bigint")], columns
folders = {os.path.relpath(d, "lake") for d, _, files in os.walk("lake") if any(f.endswith(".parquet") for f in files)}
# Partitions with null values cannot be added by name, so MSCK REPAIR has to find them.
found = [s for s in adds if "REPAIR" in s.sql("hive")]
nulls = [f for f in folders if "__HIVE_DEFAULT_PARTITION__" in f]
assert len(found) == 1 and len(nulls) == 3, (adds, folders)
assert len(adds) - 1 == len(folders) - 3 == 15, (len(adds), len(folders))
END
proved "the statements parse as Hive SQL, and add every partition despite hostile names, or let Hive discover it"
# assert_statements ROW KINDS: adds the row, and asserts the first words of the statements.
assert_statements() {
  echo "$1" | expect 0 lake-sink --url file:grown --partition shop --append
  expect 0 lake-query ddl --lake file:grown
  [ "$(grep -oE '^(DROP|CREATE)|REPLACE COLUMNS|ADD IF' "$OUT" | xargs)" = "$2" ] || fail "other statements than $2: $(cat "$OUT")"
}
assert_statements '{"shop":"a","fee":1}' 'CREATE ADD IF'
assert_statements '{"shop":"a","fee":1,"note":"x"}' 'CREATE REPLACE COLUMNS ADD IF'
[ "$(grep -c '`note` string' "$OUT")" = 2 ] || fail "the new column is missing: $(cat "$OUT")"
assert_statements '{"shop":"a","fee":1.5}' 'DROP CREATE ADD IF'
proved "a new column is added to an existing table, and a new type creates the table and its partitions again"
for topic in a.b A-b; do echo '{"n":1}' | lake-sink --url file:alike --topic "$topic" --partition topic >/dev/null; done
expect 2 lake-query ddl --lake file:alike
assert_stderr "several topics would be the table a_b"
expect 0 lake-query ddl --lake file:alike --table a.b
grep -q "topic=a.b" "$OUT" || fail "the table belongs to another topic: $(cat "$OUT")"
proved "topics that would share a table name are refused"
