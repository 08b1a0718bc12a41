#!/bin/bash
# A Parquet lake of an earlier release is read, and is not written. One command converts it in place, also when it is
# killed. PyIceberg and lake-query then read its rows, and its writers continue.
# Weight: 0.75
# Needs: need_pyiceberg
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg
need_pyiceberg || skip "PyIceberg is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
STORED=$ROOT/tests/fixtures/stored
# restore SAMPLE: replaces the directory `lake`.
restore() { rm -rf lake && cp -r "$STORED/$1/lake" lake; }
count() { lake-query --lake file:lake --sql "SELECT count(*) AS n FROM $1" | jq .n; }
assert_count() { [ "$(count "$1")" = "$2" ] || fail "$1 has $(count "$1") rows, not $2"; }
convert() { lake-sink --in lake:file:lake "$@"; }
load_rows() { lake-sink --lake file:lake --topic rows --partition 'topic,dt=day(ts)' --in "$STORED/lake/rows.ndjson" "$@"; }

restore lake
find lake -type f -exec sha256sum {} + >before
expect 2 load_rows
assert_stderr 'convert it: lake-sink --in lake:file:lake$'
for option in --check --compact --expire "--messages --in $STORED/lake/messages.ndjson"; do
  # shellcheck disable=SC2086 # an option with its value
  expect 2 lake-sink --lake file:lake $option
  assert_stderr 'convert it: lake-sink --in lake:file:lake$'
done
[ "$(find lake -type f | wc -l)" = "$(wc -l <before)" ] || fail "a refused run has written files"
assert_count rows 15
proved "a Parquet lake is read, and every other run names the command that converts it"

expect 0 convert --topic V
expect 0 lake-query --lake file:lake --sql 'SELECT count(*) AS n FROM rows JOIN v ON rows.id = v.id'
assert_records '. == [{n: 11}]'
expect 0 lake-query tables --lake file:lake
assert_records 'map([.table, .rows]) | sort == [["rows", 15], ["v", 11]]'
proved "one query reads a converted topic and another one, and each is listed once"

head -15 "$STORED/lake/rows.ndjson" >first
for ((step = 1; ; step += 5)); do
  status=0
  { strace -f -qq -o /dev/null -e trace=link,linkat -e "inject=link,linkat:signal=KILL:when=$((step % 7 + 1))" \
    lake-sink --in lake:file:lake --topic rows --roll-bytes 1B >"$OUT" 2>"$ERR"; } 2>/dev/null || status=$?
  [ "$status" != 0 ] || break
  [ "$status" = 137 ] || fail "step $step: status $status"
  [ "$step" -lt 500 ] || fail "the conversion makes no progress"
  assert_count rows 15
done
[ "$step" -gt 30 ] || fail "only $((step / 5)) kills"
expect 0 convert
assert_table first lake/rows --lake file:lake
sha256sum --quiet --check before || fail "the old lake was changed"
expect 0 pyiceberg describe lake/rows
assert_records '.[0] | .partitioning == ["day"] and (.properties | has("bareplane.converting") | not) and
  (.properties."bareplane.converted" | fromjson) == {lake: "file://'"$WORK"'/lake", topic: "rows", commit: 3, sequence_number: (.operations | length)}'
expect 0 lake-query --lake file:lake --sql "SELECT dt, count(*) AS n FROM rows WHERE dt >= '2026-01-02' GROUP BY dt"
assert_records '. == [{dt: "2026-01-02", n: 5}]'
proved "after $((step / 5)) kills each row is there once, queries never saw another number, and the old files are the same"

expect 0 load_rows -v
assert_stderr '30 in = 15 written + 15 held already'
assert_table "$STORED/lake/rows.ndjson" lake/rows --lake file:lake
expect 0 lake-sink --lake file:lake --messages --in "$STORED/lake/messages.ndjson"
jq -c .value "$STORED/lake/messages.ndjson" >values
assert_table values lake/v --lake file:lake
proved "a file and a topic continue at their offsets"

# The sample's last entries are those of `events` and `batches`. Without them, their commits were interrupted.
withhold() { restore lake-inputs && rm -rf late && mkdir late && mv lake/_log/0*{6,7}.json late/; }
withhold
expect 2 convert
assert_stderr 'add --topic changes --key COLUMNS'
[ ! -e lake/changes ] || fail "a table was created without a key"
expect 0 convert --topic changes --key id
expect 0 convert
printf '%s\n' '{"id":1,"name":"edited"}' '{"id":4,"name":"d"}' >want
assert_table want lake/changes --lake file:lake
proved "change records of two partitions are applied, once their key is known"

assert_count events 6
assert_count batches 3
expect 0 pyiceberg describe lake/events
assert_records '.[0] | (.properties."bareplane.converted" | fromjson | .sequence_number) == 1 and (.operations | length) == 2'
proved "an interrupted commit of messages is completed after the conversion; a batch waits for its source"

batch() { seq -f '{"id":%g}' "$2" "$3" | BAREPLANE_BATCH=shop-$1 lake-sink --lake file:lake --topic batches; }
mv late/* lake/_log/
expect 2 batch 3 7 9
assert_stderr 'after its conversion'
expect 2 lake-sink --lake file:lake --check
expect 2 lake-query --lake file:lake --sql 'SELECT count(*) FROM batches'
expect 0 convert
expect 0 batch 2 4 6
expect 0 batch 3 7 9
seq -f '{"id":%g}' 9 >want
assert_table want lake/batches --lake file:lake
assert_count events 6
expect 0 lake-sink --lake file:lake --check
proved "a writer that commits after the conversion is noticed, and its rows are added once"

withhold
expect 0 convert --topic batches
expect 0 batch 3 7 11
mv late/* lake/_log/
expect 2 convert --topic batches
assert_stderr 'may lack those of batches-shop-3-5.parquet'
expect 0 convert --topic batches --accept-gap
assert_count batches 8
proved "if both releases have written, the files in doubt are named"

restore lake-inputs
cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["127.0.0.1:1"]}
databases: {d: {url: "postgres://app@127.0.0.1:1/shop"}}
topics: {changes: {key: [id]}, events: {}}
sources: [{name: s, from: d, table: t, mode: cdc, to: changes}]
sinks: [{kind: lake, name: lake, from: [changes, events], url: "file:lake", key: [id]}]
END
expect 2 lake-sink --pipeline pipeline.yaml --step lake --in topics --until end
read -ra command < <(sed -n 's/.*convert it: //p' "$ERR")
expect 0 "${command[@]}"
expect 0 lake-sink --pipeline pipeline.yaml --step lake --check
assert_count changes 2
[ ! -e lake/batches ] || fail "a topic of another step was converted"
proved "the command in a step's message converts its topics, with its key"

rm -rf lake && cp -r "$STORED/lake-folders/lake" lake
lake-query --lake file:lake --sql 'SELECT ts, name, n FROM it_s_p' >want
expect 0 convert
assert_table want lake/it_s_p --lake file:lake
proved "values that are escaped in the names of folders stay the same"
