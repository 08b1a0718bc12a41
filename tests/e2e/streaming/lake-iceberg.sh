#!/bin/bash
# PyIceberg and lake-query read exactly the rows that lake-sink wrote to Iceberg tables: with every type, after schema
# changes, kills, compaction and expiry, in a directory and in S3 (SeaweedFS) with Glue (moto).
# Weight: 1
# Needs: need_pyiceberg, need_moto, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg s3 seaweedfs
{ need_pyiceberg && need_moto && need_seaweedfs; } || skip "PyIceberg, moto or SeaweedFS is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
sink() { lake-sink --table-format iceberg "$@"; }

cat >types <<'END'
{"id":-9223372036854775808,"ok":true,"x":1e-7,"small":-0.05,"wide":-12345678901234567890.123,"text":"größe \"\n/..","at":"1969-12-31T23:59:59.999999Z","day":"0001-01-01","doc":{"a":[1]}}
{"id":2,"ok":false,"x":0.30000000000000004,"small":999.99,"wide":0.001,"text":"","at":"2026-03-01T12:00:00+02:00","day":"2026-03-01","doc":[]}
{"id":3}
END
echo '{"id":"int","ok":"bool","x":"double","small":"decimal(5,2)","wide":"decimal(23,3)","text":"string","at":"timestamp","day":"date","doc":"json"}' >types.schema
expect 0 sink --lake 'file:my lake' --topic types --row-schema types.schema --partition 'ok,small,wide,text,h=hour(at),day' --in types
assert_table types 'my lake/types' --lake 'file:my lake'
for filter in 'id = 2' 'small > 0' "at >= '2026-03-01T10:00:00+00:00'" "text = ''" "day = '0001-01-01'" 'wide < 0' 'ok is null'; do
  [ "$(pyiceberg files 'my lake/types' "$filter") $(pyiceberg rows 'my lake/types' "$filter" | wc -l)" = "1 1" ] || fail "$filter does not select one file"
done
proved "every type is read back, and partitions and bounds let a scan skip files"

echo '{"id":1,"amount":12,"coupon":null}' >grow.1
echo '{"id":2,"amount":12.55,"coupon":"SAVE10","rate":0.5}' >grow.2
echo '{"id":3,"amount":123456789012345678901234.5,"rate":1.2345678901234567e-30}' >grow.3
for part in 1 2 3; do
  expect 0 sink --lake file:lake --topic grow --source $part --in grow.$part
  cat grow.$part >>grow
  assert_table grow lake/grow --lake file:lake
done
expect 0 pyiceberg describe lake/grow
assert_records '.[0].fields | .id == [1, "long"] and .coupon[1] == "string" and .rate[1] == "double" and .amount[0] > 2'
echo '{"id":1,"amount":13,"coupon":null}' >corrected
expect 2 lake-sink --lake file:lake --topic grow --source 1 --in corrected
expect 2 lake-sink --table-format parquet --lake file:lake --in corrected
assert_stderr "only Iceberg tables are written"
proved "columns are added and widened without changing a value, and another input of the same name is refused"

jq -nc 'range(6000) | {id: ., amount: (. % 97 + 0.25), ts: (1767225600 + . * 60 | todate)} + if . > 4000 then {late: "x\(.)"} else {} end' >rows
load() { lake-sink --table-format iceberg --topic rows --partition 'dt=day(ts)' --roll-bytes "${ROLL:-8KiB}" --in rows "$@"; }
# Each kind of system call by which a file or a commit becomes visible.
for step in 1 2 3 4 5 6 7 8 9 10; do
  status=0
  { strace -f -qq -o /dev/null -e trace=link,linkat,rename,renameat2,copy_file_range \
    -e "inject=link,linkat,rename,renameat2,copy_file_range:signal=KILL:when=$((step % 5 + 1))" \
    lake-sink --table-format iceberg --lake file:killed --topic rows --partition 'dt=day(ts)' --roll-bytes 8KiB --in rows >"$OUT" 2>"$ERR"; } 2>/dev/null || status=$?
  [ "$status" = 137 ] || fail "step $step: status $status, not killed"
done
kill_repeatedly lake-sink 150 load --lake file:killed
expect 0 load --lake file:killed
assert_table rows killed/rows --lake file:killed
expect 0 load --lake file:killed -v
assert_stderr "6000 in = 0 written + 6000 held already"
maintain() { lake-sink --lake file:killed --compact --expire --retain 0s; }
kill_repeatedly lake-sink 150 maintain
expect 0 lake-sink --lake file:killed --compact
expect 0 lake-sink --lake file:killed --expire --retain 0s --at "$(date -ud '4 days' +%FT%TZ)"
expect 0 lake-sink --lake file:killed --check
assert_table rows killed/rows --lake file:killed
[ "$(find killed -name '*.parquet' | wc -l)" = 5 ] || fail "not one file for each of the five days: $(find killed -name '*.parquet')"
proved "after 30 kills of loads and compactions each row is there once, and expiry leaves no other file"

rm "$(find killed -name '*.parquet' | head -1)"
expect 1 lake-sink --lake file:killed --check
expect 2 lake-query --lake file:killed --sql 'SELECT sum(amount) FROM rows'
cp -r lake copy
expect 2 lake-sink --lake file:copy --topic grow --append --in grow.1
assert_stderr "moved or copied"
proved "a missing file and a copied table are noticed"

mkdir moto
s3_up "$WORK/moto"
moto=$S3
seaweedfs_up "$WORK"
trap 'status=$?; [ -z "${glue:-}" ] || end_job "$glue" 5; s3_down "$WORK"; s3_down "$WORK/moto"; end_test $status' EXIT
s3_faults "$WORK" mixed
attempts=0
until ROLL=24KiB load --lake s3://lake/plain --endpoint "$S3_FAULTS" --request-timeout 1s >"$OUT" 2>"$ERR"; do
  [ $((++attempts)) -lt 5 ] || fail "five loads have failed"
done
assert_table rows s3://lake/plain/rows --lake s3://lake/plain
proved "in S3, with lost responses and broken connections, each row is there once"

port=$(free_port)
job python3 "$ROOT/tests/standins/glue_versions.py" "$port" "$moto" 2>glue.log
glue=$JOB
within 10 is_listening "$port"
export AWS_ENDPOINT_URL_GLUE=http://127.0.0.1:$port
catalog=(--catalog glue --namespace shop)
pids=()
for source in a b c; do
  ROLL=24KiB load --lake s3://lake/glue "${catalog[@]}" --source $source >$source.out 2>&1 &
  pids+=($!)
done
for pid in "${pids[@]}"; do wait "$pid" || fail "one of three writers failed: $(grep -hv lake-file ./?.out)"; done
expect 0 lake-sink "${catalog[@]}" --compact --expire --retain 0s
cat rows rows rows >thrice
assert_table thrice glue:shop.rows "${catalog[@]}"
proved "three writers commit to one table in Glue at once"
