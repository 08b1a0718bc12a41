#!/bin/bash
# lake-sink --check finds damage in a local lake and in S3 (SeaweedFS). For a Parquet lake, the output of
# `lake-query ddl` parses as Hive SQL and covers every partition directory.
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
sink() { lake-sink --lake "$1" --topic "it-s.P" --partition 'topic,dt=day(ts),name' --spool "$WORK" --in "$2" "${@:3}"; }
for url in file:lake s3://lake/place; do
  expect 0 sink "$url" rows
  expect 0 sink "$url" last --append
  expect 0 lake-sink -v --check --lake "$url"
  assert_stderr "24 files, 24 rows; 0 problems"
done
proved "an intact lake passes the check, locally and in S3"

# assert_damaged URL FILE
assert_damaged() {
  expect 1 lake-sink --check --lake "$1"
  jq_check -s --arg file "$2" 'length == 1 and (.[0] | .check == "file-damaged" and .status == "fail" and (.file | endswith($file)))' \
    "$OUT" >/dev/null || fail "the damage of $2 is not reported"
}
data_file=$(cd lake && find . -name '*.parquet' -printf '%P\n' | sort | sed -n 1p)
mv "lake/$data_file" intact
assert_damaged file:lake "$data_file"
head -c -1 intact >"lake/$data_file"
assert_damaged file:lake "$data_file"
head -c "$(stat -c %s intact)" /dev/zero >"lake/$data_file"
assert_damaged file:lake "$data_file"
cp intact "lake/$data_file"
expect 0 lake-sink --check --lake file:lake
echo '{"n":1}' | expect 0 lake-sink --lake s3://lake/small
data_file=$(jq -r .file "$OUT")
s3_remove lake "small/$data_file"
assert_damaged s3://lake/small "$data_file"
proved "a missing, truncated or overwritten file is reported by name"

rm -r lake
cp -r "$ROOT/tests/fixtures/stored/lake-folders"/{lake,grown,alike} .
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
assert len(found) == 1 and len(nulls) == 1, (adds, folders)
assert len(adds) - 1 == len(folders) - 1 == 5, (len(adds), len(folders))
END
proved "the statements parse as Hive SQL, and add every partition despite hostile names, or let Hive discover it"
# assert_statements LAKE KINDS: asserts the first words of the statements.
assert_statements() {
  expect 0 lake-query ddl --lake "file:grown/$1"
  [ "$(grep -oE '^(DROP|CREATE)|REPLACE COLUMNS|ADD IF' "$OUT" | xargs)" = "$2" ] || fail "other statements than $2: $(cat "$OUT")"
}
assert_statements 1 'CREATE ADD IF'
assert_statements 2 'CREATE REPLACE COLUMNS ADD IF'
[ "$(grep -c '`note` string' "$OUT")" = 2 ] || fail "the new column is missing: $(cat "$OUT")"
assert_statements 3 'DROP CREATE ADD IF'
proved "a new column is added to an existing table, and a new type creates the table and its partitions again"
expect 2 lake-query ddl --lake file:alike
assert_stderr "several topics would be the table a_b"
expect 0 lake-query ddl --lake file:alike --table a.b
grep -q "topic=a.b" "$OUT" || fail "the table belongs to another topic: $(cat "$OUT")"
proved "topics that would share a table name are refused"
