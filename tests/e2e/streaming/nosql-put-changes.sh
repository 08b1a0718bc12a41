#!/bin/bash
# nosql-put applies the change records of db-extract and Debezium to a real Redis, a real Redis Cluster, a real MongoDB and
# a stand-in for DynamoDB (moto). Each store equals the source table, also after replays and kills.
# Weight: 0.75
# Needs: need_redis, need_mongodb, need_moto
. "$(dirname "$0")/../lib.sh"
uses oracles databases s3 stores
{ need_redis && need_mongodb && need_moto; } || skip "Redis, MongoDB or moto is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; for dir in single n0 n1; do redis_down "$WORK/$dir" KILL; done; mongodb_down "$WORK"; s3_down "$WORK"; end_test $status' EXIT
redis_up "$WORK/single"
for n in 0 1; do
  mkdir n$n
  free_port >n$n/bus.port
  redis_up "$WORK/n$n" --cluster-enabled yes --cluster-port "$(cat n$n/bus.port)"
  redis_do n$n CLUSTER SET-CONFIG-EPOCH $((n + 1))
  redis_do n$n CLUSTER ADDSLOTSRANGE $((n * 8192)) $((n * 8192 + 8191))
done >/dev/null
redis_do n0 CLUSTER MEET 127.0.0.1 "$(cat n1/redis.port)" "$(cat n1/bus.port)" >/dev/null
mongodb_up "$WORK"
s3_up "$WORK"
is_healthy() { redis_do "$1" CLUSTER INFO | grep cluster_state:ok >/dev/null; }
for n in 0 1; do within 60 is_healthy n$n; done
mongo_url=mongodb://127.0.0.1:$(cat mongo/port)/shop

# use STORE TABLE: sets `put` to the command that writes to this table, and creates it.
use() {
  store=$1 table=$2
  case $store in
    redis) put=(--store redis --url "redis://127.0.0.1:$(cat single/redis.port)") ;;
    cluster) put=(--store redis --url "redis://127.0.0.1:$(cat n0/redis.port)") ;;
    mongo) put=(--store mongo --url "$mongo_url") ;;
    dynamodb)
      put=(--store dynamodb)
      "$MOTO" -c 'import sys, boto3
boto3.client("dynamodb", endpoint_url=sys.argv[1]).create_table(TableName=sys.argv[2], BillingMode="PAY_PER_REQUEST",
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}], AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "N"}])' "$S3" "$table"
      ;;
  esac
  put=(nosql-put -v "${put[@]}" --table "$table" --pk id)
}
stored_rows() {
  case $store in
    redis) redis_rows single "$table" ;;
    cluster) redis_rows n0 "$table" && redis_rows n1 "$table" ;;
    mongo) "$PYMONGO" -c 'import json, sys, pymongo
for row in pymongo.MongoClient(sys.argv[1]).shop[sys.argv[2]].find(): print(json.dumps(row))' "$mongo_url" "$table" ;;
    dynamodb) "$MOTO" -c 'import json, sys, boto3
for row in boto3.resource("dynamodb", endpoint_url=sys.argv[1]).Table(sys.argv[2]).scan()["Items"]: print(json.dumps(row, default=float))' "$S3" "$table" ;;
  esac
}
normalize() { jq -Sc 'select(._deleted | not) | del(._id, ._v, ._pos) | map_values(numbers += 0)' | sort; }
assert_rows() { diff <(stored_rows | normalize) <(normalize <"$1") || fail "$table in $store differs from its source"; }
change() { printf '{"record":"row_change","op":"%s","before":%s,"after":%s,"src":{"table":"%s","lsn":"1/%s","seq":1}}\n' "$2" "$3" "$4" "${5:-orders}" "$1"; }

for form in native debezium; do python3 "$ROOT/tests/oracles/changes.py" $form 2 200 $form rows; done
jq -sc 'map(.value) | sort_by(.src.lsn | [length, .]) | .[]' native >in-order
for name in redis cluster mongo dynamodb; do
  for form in native debezium; do
    use $name $form
    expect 0 "${put[@]}" --messages --in $form
    assert_stderr "$(wc -l <$form) in = "
    head -60 $form >part
    expect 0 "${put[@]}" --messages --in part
    assert_rows rows
  done

  use $name killed
  # Each run is killed at a later request, until one completes.
  kills=0
  for ((requests = 3; ; requests += requests / 2)); do
    [ $name = redis ] || [ $name = cluster ] || break
    ! strace -f -o /dev/null -e trace=sendto,write -e "inject=sendto,write:signal=KILL:when=$requests" "${put[@]}" --in in-order 2>/dev/null || break
    kills=$((kills + 1))
    [ $kills -lt 30 ] || fail "no run completes"
  done 2>/dev/null
  [ $name != redis ] || [ $kills -gt 3 ] || fail "only $kills runs were killed"
  split -l 70 in-order batch.
  for batch in batch.* batch.aa; do expect 0 "${put[@]}" --in "$batch"; done
  assert_rows rows

  use $name late
  expect 0 "${put[@]}" --version-field v < <(echo '{"id":9,"v":99}')
  expect 0 "${put[@]}" < <(change 1 c null '{"id":1}' && change 5 c null '{"id":2}' && change 6 d '{"id":3}' null)
  expect 0 "${put[@]}" < <(change 4 t null null && change 2 c null '{"id":4}' && change 5 c null '{"id":3}')
  expect 2 "${put[@]}" < <(change 7 t null null public.orders_2026)
  assert_stderr "does not say which rows"
  expect 0 "${put[@]}" --reject rejected < <(change 7 d '{"other":1}' null && change 8 u null '{"id":77}' | jq -c '.unchanged = ["doc"]')
  assert_stderr "2 rejected"
  assert_rows <(echo '{"id":2}')
  expect 0 "${put[@]}" --messages < <(echo '{"record":"message","offset":0,"key":"{\"schema\":null,\"payload\":{\"id\":2}}","value":null}')
  assert_rows /dev/null
  proved "$name follows changes from partitions, replays and late truncates, and refuses what it cannot apply"

  use $name rewound
  at() { jq -c --arg time "2026-01-01T$1:00Z" '.src.ts = $time'; }
  expect 0 "${put[@]}" < <(change 8 c null '{"id":1,"doc":"old"}' | at 08:00)
  expect 0 "${put[@]}" < <(change A u null '{"id":1}' | jq -c '.unchanged = ["doc"]' | at 08:01)
  expect 2 "${put[@]}" < <(change 9 u null '{"id":1,"doc":"new"}' | at 08:01)
  assert_stderr "doc: a later change that omits this value came first"
  expect 2 "${put[@]}" < <(change 2 d '{"id":1}' null | at 09:00)
  assert_stderr "another server's log"
  proved "$name refuses a change that comes too late to be applied, and one from a shorter log"

  use $name ties
  quiet=(nosql-put "${put[@]:2}" --version-field at)
  balance() { printf '{"n":%s,"id":1,"at":"2026-03-02T10:00:00Z"}\n' "$@"; }
  expect 2 "${quiet[@]}" < <(balance 100.50 40)
  assert_stderr "line 2: .*another row of the same version"
  expect 0 "${quiet[@]}" --reject "$name.ties" < <(balance 40 100.50)
  assert_stderr "2 in = .* 1 there already .* 1 rejected"
  jq_check -s 'length == 1 and .[0].line == 1' "$name.ties" >/dev/null || fail "the row that has lost the tie is not kept"
  expect 0 "${quiet[@]}" < <(balance 100.50 100.50)
  [ ! -s "$ERR" ] || fail "a repeated row gets a message"
  expect 0 "${quiet[@]}" --reject rejected < <(echo '{"id":2,"at":"02.03.2026"}')
  assert_stderr "1 in = .* 1 rejected"
  proved "$name: a row that ties with another is a bad row, and rejected rows are counted in a message"
done

# Every run stores its latest position under the same key.
use redis shared
pids=()
for partition in 1 2; do
  for n in $(seq 100); do "${put[@]}" < <(change "$n$partition" c null "{\"id\":$n$partition}"); done 2>"run$partition" &
  pids+=($!)
done
for pid in "${pids[@]}"; do wait "$pid" || fail "$(tail -n 2 run1 run2)"; done
[ "$(stored_rows | normalize | wc -l)" = 200 ] || fail "rows are missing"
proved "two runs apply the changes of different keys to one table at once"

use redis stored
expect 0 "${put[@]::${#put[@]}-1}" after.id --version-field src.seq < <(change 1 c null '{"id":1}')
[ "$(stored_rows | jq -r .op)" = c ] || fail "the record is not stored as it is"
use redis sheet
expect 0 "${put[@]}" --version-field rev < <(printf '%s\n' 'id;rev;zip' '1;1;01067' '1;2;00184')
assert_rows <(echo '{"id":1,"rev":2,"zip":"00184"}')
proved "a key in the record stores records as they are, and CSV is read"
