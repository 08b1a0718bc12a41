#!/bin/bash
# nosql-put against a stand-in for DynamoDB (moto): conditional puts, throttling, cut connections and oversized items.
# After kills at random moments, the table matches the source.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
uses oracles s3 stores
need_moto || skip "moto is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT
s3_up "$WORK"
put() { nosql-put -v --store dynamodb "$@"; }
# table NAME PK [SK]: creates a table with a string partition key and a numeric sort key.
table() {
  "$MOTO" - "$S3" "$@" <<'END'
import sys, boto3
url, name, *key = sys.argv[1:]
boto3.client("dynamodb", endpoint_url=url).create_table(
    TableName=name, BillingMode="PAY_PER_REQUEST",
    KeySchema=[{"AttributeName": part, "KeyType": kind} for part, kind in zip(key, ("HASH", "RANGE"))],
    AttributeDefinitions=[{"AttributeName": part, "AttributeType": kind} for part, kind in zip(key, "SN")])
END
}
# items NAME: prints the table's items as boto3 reads them, one per line. Omits deleted items unless ALL is set.
items() {
  "$MOTO" - "$S3" "$1" "${ALL:-}" <<'END' | LC_ALL=C sort
import decimal, json, sys, boto3
url, name, everything = sys.argv[1:]
def plain(value):
    if isinstance(value, decimal.Decimal):
        return int(value) if value == value.to_integral_value() else float(value)
    raise TypeError(value)
response = {}
table = boto3.resource("dynamodb", endpoint_url=url).Table(name)
while True:
    response = table.scan(ConsistentRead=True, **({"ExclusiveStartKey": response["LastEvaluatedKey"]} if "LastEvaluatedKey" in response else {}))
    for item in response["Items"]:
        if everything or not item.pop("_deleted", False):
            if not everything:
                item.pop("_v")
            print(json.dumps(item, default=plain, sort_keys=True, separators=(",", ":"), ensure_ascii=False))
    if "LastEvaluatedKey" not in response:
        break
END
}

table t id
put_rows() { put --table t --pk id --version-field v "$@"; }
printf '{"id":"a","v":%s,"n":12.50,"l":[1,{"é":null}]}\n' 1 3 2 3 >rows
expect 0 put_rows --in rows
assert_stderr "4 in = 1 put + 0 deleted + 1 there already + 2 older + 0 rejected"
expect 0 put_rows <rows
assert_stderr "4 in = 0 put + 0 deleted + 2 there already + 2 older + 0 rejected"
[ "$(items t)" = '{"id":"a","l":[1,{"é":null}],"n":12.5,"v":3}' ] || fail "the table has $(items t)"
{ message 9 null && message 8 '{"id":"a","old":true}'; } | expect 0 put --table t --messages --pk id
assert_stderr "2 in = 0 put + 1 deleted + 0 there already + 1 older"
message 8 '{"id":"a","old":true}' | expect 0 put --table t --messages --pk id
assert_stderr "1 older"
[ "$(ALL=1 items t)" = '{"_deleted":true,"_v":9,"id":"a"}' ] || fail "the table has $(ALL=1 items t)"
proved "only newer rows are written, a repeat changes nothing, and a tombstone blocks older rows"

table minutes country start
put_nested() { put --table minutes --pk country --sk window.start --version-field rev "$@"; }
echo '{"country":"x'\''\"#k; DROP","window":{"start":1500},"rev":"2026-01-01T00:00:00Z"}' | expect 0 put_nested
items minutes | jq_check '.start == 1500 and .window.start == 1500' >/dev/null || fail "the table has $(items minutes)"
python3 - >bad <<'END'
import json
print(json.dumps({"id": "b", "v": 1}))
print(json.dumps({"id": "large", "v": 1, "x": "x" * (400 << 10)}))
print(json.dumps({"id": "k" * 2049, "v": 1}))
print('{"id":"d","v":1,"n":0.123456789012345678901234567890123456789}')
print(json.dumps({"id": "e", "v": 1, "_v": 2}))
# The newest row of this key is invalid, so the previous one wins.
print(json.dumps({"id": "f", "v": 1}))
print(json.dumps({"id": "f", "v": 2, "x": "x" * (400 << 10)}))
END
expect 2 put_rows --in bad
assert_stderr "line 2: larger than 400 KB"
expect 0 put_rows --in bad --reject aside
assert_stderr "7 in = 1 put + 0 deleted + 1 there already + 0 older + 5 rejected"
[ "$(jq -r '"\(.line) \(.field) \(.rule)"' aside | paste -sd' ')" = "2 null size 3 id key 4 n number 5 _v name 7 null size" ] || fail "unexpected rejects: $(jq -c 'del(.row)' aside)"
echo '{"country":"x","window":{"start":"soon"},"rev":1}' | expect 2 put_nested
assert_stderr "window.start: the table's start is a number"
expect 2 put --table minutes --pk country --version-field rev --in rows
assert_stderr "the table has a sort key start"
expect 2 put --table nowhere --pk id --version-field v --in rows
assert_stderr "no_such_table"
"$MOTO" -c 'import boto3, sys; boto3.resource("dynamodb", endpoint_url=sys.argv[1]).Table("t").put_item(Item={"id": "theirs"})' "$S3"
echo '{"id":"theirs","v":1}' | expect 2 put_rows
assert_stderr "foreign: theirs was not written by nosql-put"
proved "oversized rows and unsupported numbers and keys are rejected; items of other writers are left alone"

# assert_fault MODE STATUS TEXT
assert_fault() {
  s3_faults "$WORK" "$1"
  expect "$2" put_rows --in rows --endpoint "$S3_FAULTS" --request-timeout 300ms --tries 3
  assert_stderr "$3"
  ! grep -q secret-of-the-tests "$ERR" || fail "the secret is in the message"
  kill "$(cat faults.pid)"
  wait "$(cat faults.pid)" 2>/dev/null || true
  rm faults.pid
}
assert_fault throttled 3 "throttled: ProvisionedThroughputExceededException: The level"
assert_fault crowded 3 "throttled: ThrottlingException: Rate exceeded"
assert_fault denied 2 "auth: AccessDeniedException"
assert_fault failed 3 "network: answered 500: InternalServerError"
assert_fault hanging 3 "network: no answer in time"
assert_fault broken 3 "network: "
proved "throttling or an unavailable server gives status 3, and a refusal gives 2"

messages 600 200
table many id
s3_faults "$WORK" dynamodb
put_all() { nosql-put -v --store dynamodb --table many --messages --pk id --in many --endpoint "$S3_FAULTS" --tries 20; }
kill_repeatedly nosql-put 2000 put_all
expect 0 put_all
assert_stderr "600 in = "
expect 0 put_all
assert_stderr "600 in = 0 put + 0 deleted + "
items many >got
cmp want got || fail "the table differs from the source after $KILLED kills"
grep -q throttled faults.log || fail "nothing was throttled"
proved "killed $KILLED times, and $(grep -cE '^[0-9]+ [a-z]+$' faults.log) requests throttled, cut or lost: each key has its newest row, nothing else is there"
