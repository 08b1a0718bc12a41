#!/bin/bash
# A lake step stores each topic of a real Kafka as the document implies: a snapshot replaces the table, later rows are
# appended or applied by key, and bad rows go to the reject topic. PyIceberg and lake-query read the tables.
# Weight: 1
# Needs: need_pyiceberg, need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg kafka
{ need_pyiceberg && need_kafka; } || skip "PyIceberg or Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
members=()
trap 'status=$?; kill "${members[@]}" 2>/dev/null || true; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" || fail "Kafka does not start"
cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["$KAFKA"]}
databases: {d: {url: "postgres://app@127.0.0.1:1/shop"}}
topics:
  whole: {partitions: 2}
  grown: {partitions: 2}
  edited: {partitions: 2, key: [id]}
  logged: {partitions: 2, key: [id]}
  clicks: {}
  sums: {}
sources:
  - {name: whole, from: d, table: whole, to: whole}
  - {name: grown, from: d, table: grown, to: grown, mode: incremental, cursor: [id], never_edited: true, never_deleted: true}
  - {name: edited, from: d, table: edited, to: edited, mode: incremental, cursor: [at, id], never_deleted: true}
  - {name: logged, from: d, table: logged, to: logged, mode: cdc}
windows:
  - {name: sums, from: [clicks], to: sums, by: [city], time: {field: at, watermark: 1m, lateness: 1m}, window: {tumbling: 1m},
     aggregates: {n: count}, emit: update}
sinks:
  - {kind: lake, name: lake, from: [whole, grown, edited, logged, sums], url: "file:lake", roll: {age: 1s}}
END
for topic in whole grown edited logged; do kafka_topic $topic 2; done
kafka_topic sums 1

COLUMNS_HEADER='{"columns":{"id":"int","v":"string"},"key":["id"]}'
produce() { kcat -b "$KAFKA" -P -t "$1" -p "$2" -H "bareplane.position=shop.$1 $3" -H "bareplane.columns=$COLUMNS_HEADER" "${@:4}"; }
# send TOPIC PARTITION MARKS ROW…
send() { printf '%s\n' "${@:4}" | produce "$1" "$2" "$3"; }
# mark TOPIC PARTITION MARKS: sends a bare mark.
mark() { echo bareplane.mark: | produce "$1" "$2" "$3" -K: -Z; }
row() { printf '{"id":%s,"v":"%s"}\n' "$@"; }
step() { lake-sink --pipeline pipeline.yaml --step lake "$@"; }
load() { step --in topics --group shop.lake --until end "$@"; }
# assert_rows TOPIC ID VALUE…
assert_rows() {
  if [ $# = 1 ]; then : >want; else row "${@:2}" >want; fi
  assert_table want "lake/$1" --lake file:lake
}
# Prints the metadata of the step's offset in the first partition of a topic, by an OffsetFetch request.
metadata() {
  PYTHONPATH=$ROOT/tests/servers python3 -B - "$KAFKA" "$1" <<'END'
import struct, sys
from kafka_admin import request, string, strings
response = request(sys.argv[1], 9, 1, string("shop.lake") + strings([sys.argv[2]]) + struct.pack(">ii", 1, 0))
response.number(4), response.string(), response.read(16)
print(response.string())
END
}
assert_rejected() { [ "$(metadata "$1")" = "{\"rejected\":$2}" ] || fail "the group has $(metadata "$1") for $1, not $2"; }

row 1 old 1 old | kcat -b "$KAFKA" -P -t whole -p 0
expect 0 load
assert_stderr '2 messages without marks were skipped'
send whole 0 '1 0' "$(row 1 a)"
send whole 0 '1 1 end' "$(row 2 b)"
send whole 1 '1 0' "$(row 3 c)"
expect 0 load
[ ! -e lake/whole ] || fail "an unfinished snapshot has created a table"
mark whole 1 '1 1 end'
expect 0 load
assert_rows whole 1 a 2 b 3 c
proved "a snapshot is stored once it has ended in both partitions, without the messages of an earlier release"

send whole 0 '2 0 end' "$(row 1 abandoned)"
send whole 1 '2 0' "$(row 3 abandoned)"
expect 0 load
assert_rows whole 1 a 2 b 3 c
COLUMNS_HEADER='{"columns":{"id":"string","n":"int"}}' send whole 0 '3 0 end' '{"id":"x","n":7}'
COLUMNS_HEADER='{"columns":{"id":"string","n":"int"}}' mark whole 1 '3 0 end'
expect 0 load
echo '{"id":"x","n":7}' >want
assert_table want lake/whole --lake file:lake
for partition in 0 1; do mark whole $partition '4 0 end'; done
expect 0 load
assert_rows whole
expect 0 pyiceberg describe lake/whole
assert_records '.[0].operations == ["append", "overwrite", "delete"]'
proved "an abandoned snapshot changes nothing; one with other columns and an empty one take one commit each"

for partition in 0 1; do
  mark whole $partition '5 0'
  seq -f '{"id":%.0f,"v":"big"}' $((partition * 20000 + 1)) $((partition * 20000 + 20000)) | produce whole $partition '5 1'
  mark whole $partition '5 2 end'
done
totals() { lake-query --lake file:lake --sql 'SELECT count(*) AS n, count(DISTINCT id) AS ids FROM whole' | jq -r '"\(.n) \(.ids)"'; }
for ((call = 1; ; call++)); do
  status=0
  { strace -f -qq -o /dev/null -e trace=link,linkat -e "inject=link,linkat:signal=KILL:when=$call" \
    lake-sink --pipeline pipeline.yaml --step lake --in topic:whole --until end >"$OUT" 2>"$ERR"; } 2>/dev/null || status=$?
  [ "$status" != 0 ] || break
  [ "$status" = 137 ] || fail "call $call: status $status"
  [ "$(totals)" = '0 0' ] || fail "after a kill at call $call the table has $(totals)"
done
[ "$call" -gt 3 ] || fail "only $call calls"
[ "$(totals)" = '40000 40000' ] || fail "the table has $(totals)"
proved "a kill at each step of the commit leaves the old rows, and the next run stores each new one once"

# This table starts without a key, from the messages of an earlier release.
row 1 stale 1 stale | kcat -b "$KAFKA" -P -t edited -p 0
expect 0 lake-sink --lake file:lake --brokers "$KAFKA" --in topic:edited --until end
send edited 0 '1 5' "$(row 1 once)"
expect 0 load
assert_rows edited 1 once
for topic in grown edited; do
  send $topic 0 '2 0' "$(row 2 first)"
  send $topic 0 '2 1 end' "$(row 2 second)"
  mark $topic 1 '2 0 end'
  send $topic 1 '2 1' "$(row 3 later 3 latest)"
done
expect 0 load
assert_rows grown 2 first 2 second 3 later 3 latest
assert_rows edited 2 second 3 latest
proved "a cursor's rows are appended or applied by key, also inside its snapshot and in a table that had no key"

change() { printf '{"record":"row_change","op":"%s","before":%s,"after":%s,"src":{"lsn":"0/%s","seq":1}}' "$@"; }
for partition in 0 1; do send logged $partition '1 0' "$(change t null null 90)"; done
send logged 0 '1 1 end' "$(change r null "$(row 1 a)" 90)"
send logged 1 '1 1 end' "$(change r null "$(row 2 b)" 90)"
send logged 0 '1 2' "$(change u null "$(row 1 edited)" 91)" "$(change c null "$(row 5 e)" 93)"
send logged 1 '1 2' "$(change d '{"id":2}' null 92)"
expect 0 load
assert_rows logged 1 edited 5 e
COLUMNS_HEADER='{"columns":{"id":"int","v":"string"},"key":["v"]}'
send logged 0 '2 0' "$(change t null null 10)"
send logged 0 '2 1 end' "$(change r null "$(row 1 a)" 10)"
send logged 1 '2 0 end' "$(change t null null 10)"
send logged 0 '2 2' "$(change u null "$(row 9 a)" 11)" "$(change c null "$(row 9 b)" 12)"
expect 0 load
assert_rows logged 9 a 9 b
proved "changes are applied by the key of their messages; a new snapshot brings another key, and another log"

sed 's/url: "file:lake"/&, key: [id]/; s/from: .whole, grown, edited, logged, sums./from: [logged]/' pipeline.yaml >keyed.yaml
load_keyed() { lake-sink --pipeline keyed.yaml --step lake --in topics --until end; }
expect 2 load_keyed
assert_stderr 'the key of the table is (v), not (id)'
for partition in 0 1; do send logged $partition '3 0 end' "$(change t null null 20)"; done
send logged 0 '3 1' "$(change c null "$(row 1 a)" 21)" "$(change u null "$(row 1 b)" 22)"
expect 0 load_keyed
assert_rows logged 1 b
proved "the step's key wins, from the next snapshot on"

COLUMNS_HEADER='{"columns":{"id":"int","v":"string"},"key":["id"]}'
send grown 0 '2 2' "$(row 4 lost)"
expire_topic grown
expect 2 load
assert_stderr 'were deleted before they were read'
send grown 0 '3 0 end' "$(row 4 found)"
mark grown 1 '3 0 end'
expect 0 load
assert_rows grown 4 found
expect 0 step --check
proved "expired messages are a gap until a snapshot follows them"

window() { printf '{"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-01T00:01:00Z","city":%s,"n":%s}\n' "$@"; }
for revisions in 'null 1' '"Oslo" 1 null 2' 'null 3 "Oslo" 4'; do
  read -ra pairs <<<"$revisions"
  window "${pairs[@]}" | kcat -b "$KAFKA" -P -t sums
  expect 0 load
done
window null 3 '"Oslo"' 4 >want
assert_table want lake/sums --lake file:lake
proved "a window's revisions replace each other, also where its key is null"

assert_rejected grown 0
COLUMNS_HEADER='{"columns":{"id":"int","v":"string"}}' send grown 1 '3 1' '{"id":"NaN","v":"substitute"}' '[]'
expect 0 load
send grown 0 '3 1' '{"id":[],"v":"bad"}'
for _ in 1 2; do expect 0 load; done
assert_rejected grown 3
kcat -b "$KAFKA" -C -t grown.reject -eq -f '{"key":"%k","reject":%s}\n' >"$OUT"
assert_records 'all(.key == "lake") and map(.reject.row.value) == [{id: "NaN", v: "substitute"}, [], {id: [], v: "bad"}]'
assert_rows grown 4 found null substitute
for partition in 0 1; do mark grown $partition '4 0 end'; done
expect 0 load
assert_rejected grown 0
proved "bad rows and the originals of substitutes go to the reject topic, and are counted until the next snapshot"

for member in 1 2; do
  lake-sink --pipeline pipeline.yaml --step lake --in topics --group shop.lake >"member.$member" 2>&1 &
  members+=($!)
done
has_rows() { [ "$(totals)" = "$1 $1" ]; }
for snapshot in 6 7 8; do
  [ $snapshot != 8 ] || { kill "${members[0]}" && wait "${members[0]}"; } || fail "a member has failed: $(cat member.*)"
  for partition in 0 1; do
    send whole $partition "$snapshot 0" "$(row $partition a)"
    for ((id = 1; id < snapshot; id++)); do send whole $partition "$snapshot 1" "$(row "$id$partition" b)"; done
    mark whole $partition "$snapshot 2 end"
  done
  within 90 has_rows $((2 * snapshot))
done
proved "the members of a group store whole snapshots, also after one has left"

kafka-relay --brokers "$KAFKA" --from topic:grown --until end >messages
expect 0 lake-sink -v --lake file:piped --messages --in messages --reject piped.rejects
# Two rows of the first partition have not expired, and the second has four.
assert_stderr '^lake-sink: 6 in = 5 written + 0 held already + 1 rejected'
proved "bare marks are no rows of --messages"
