#!/bin/bash
# nosql-put against a real MongoDB: only newer rows are written, and logins and TLS work. After kills at random moments,
# the collection matches the source.
# Weight: 0.5
# Needs: need_databases, need_mongodb
. "$(dirname "$0")/../lib.sh"
uses oracles databases stores
need_databases || skip "openssl or jq is missing"
need_mongodb || skip "MongoDB is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; mongodb_down "$WORK"; end_test $status' EXIT
mongodb_up "$WORK"
URL=mongodb://127.0.0.1:$(cat mongo/port)/shop
put() { nosql-put -v --store mongo --url "$URL" "$@"; }
# documents COLLECTION: prints the documents as pymongo reads them, one per line. Omits deleted ones unless ALL is set.
documents() {
  "$PYMONGO" - "$URL" "$1" "${ALL:-}" <<'END' | LC_ALL=C sort
import json, sys, pymongo
url, name, everything = sys.argv[1:]
for document in pymongo.MongoClient(url).get_default_database()[name].find():
    if everything or not document.pop("_deleted", False):
        if not everything:
            del document["_id"], document["_v"]
        print(json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False))
END
}

put_rows() { put --table t --pk id --version-field v "$@"; }
printf '{"id":"a","v":%s,"n":12.50,"l":[1,{"é":null}]}\n' 1 3 2 3 >rows
expect 0 put_rows --in rows
assert_stderr "4 in = 1 put + 0 deleted + 1 there already + 2 older + 0 rejected"
expect 0 put_rows <rows
assert_stderr "4 in = 0 put + 0 deleted + 2 there already + 2 older + 0 rejected"
echo '{"id":"a","v":4,"n":1}' | expect 0 put_rows
assert_stderr "1 in = 1 put"
[ "$(ALL=1 documents t)" = '{"_id":"a","_v":4,"id":"a","n":1,"v":4}' ] || fail "the collection has $(ALL=1 documents t)"
{ message 9 null && message 8 '{"id":"a","old":true}'; } | expect 0 put --table t --messages --pk id
assert_stderr "2 in = 0 put + 1 deleted + 0 there already + 1 older"
message 8 '{"id":"a","old":true}' | expect 0 put --table t --messages --pk id
assert_stderr "1 older"
[ "$(ALL=1 documents t)" = '{"_deleted":true,"_id":"a","_v":9}' ] || fail "the collection has $(ALL=1 documents t)"
{ message 1 '{"id":5}' && message 2 null; } | sed 's/"key":"a"/"key":"5"/' | expect 0 put --table numbers --messages --pk id
assert_stderr "2 in = 1 put + 1 deleted"
[ -z "$(documents numbers)" ] || fail "the row of the number 5 is still there: $(documents numbers)"
proved "only newer rows are written, a repeat changes nothing, and a tombstone blocks older rows"

put_nested() { put --table minutes --pk country --sk window.start --version-field rev "$@"; }
{
  echo '{"country":"x'\''\"$k; DROP","window":{"start":1500},"rev":"2026-01-01T00:00:00Z"}'
  echo '{"country":1,"window":{"start":"s"},"rev":1}'
  echo '{"country":1.0,"window":{"start":"s"},"rev":2}'
} | expect 0 put_nested
# 1 and 1.0 are the same key. If both rows are in one batch, the older one is not written.
assert_stderr "3 in = [23] put + 0 deleted + 0 there already + [01] older"
[ "$(ALL=1 documents minutes | jq -c ._id | paste -sd' ')" = '{"pk":"x'\''\"$k; DROP","sk":1500} {"pk":1,"sk":"s"}' ] || fail "the keys are $(ALL=1 documents minutes | jq -c ._id)"
echo '{"_id":7,"v":1,"x":"own"}' | expect 0 put --table own --pk _id --version-field v
[ "$(ALL=1 documents own)" = '{"_id":7,"_v":1,"v":1,"x":"own"}' ] || fail "the collection has $(ALL=1 documents own)"
python3 - >bad <<'END'
import json
print(json.dumps({"id": "b", "v": 1}))
print('{"id":"d","v":1,"n":0.123456789012345678901234567890123456789}')
print(json.dumps({"id": "e", "v": 1, "_v": 2}))
print(json.dumps({"id": "f", "v": 1, "$set": {"v": 2}}))
print(json.dumps({"id": "g", "v": 2 ** 63}))
# The collection's validator rejects the second row of this key, so the first one wins.
print(json.dumps({"id": "h", "v": 1, "a.b": 1}))
print(json.dumps({"id": "h", "v": 2, "x": 1}))
print(json.dumps({"id": "i", "v": 1}))
END
"$PYMONGO" -c 'import pymongo, sys
pymongo.MongoClient(sys.argv[1]).get_default_database().command("collMod", "t", validator={"x": {"$exists": False}})' "$URL"
expect 2 put_rows --in bad
assert_stderr "line 2: "
expect 0 put_rows --in bad --reject aside
assert_stderr "8 in = 2 put + 0 deleted + 1 there already + 0 older + 5 rejected"
[ "$(jq -r '"\(.line) \(.field) \(.rule)"' aside | paste -sd' ')" = "2 n number 3 _v name 4 \$set name 5 null version 7 null null" ] || fail "unexpected rejects: $(jq -c 'del(.row)' aside)"
"$PYMONGO" -c 'import pymongo, sys; pymongo.MongoClient(sys.argv[1]).get_default_database().t.insert_one({"_id": "theirs"})' "$URL"
echo '{"id":"theirs","v":1}' | expect 2 put_rows
assert_stderr "foreign: theirs was not written by nosql-put"
proved "keys stay distinct; rows that a document cannot hold are rejected; documents of other writers are left alone"

# stored.hex has the documents that the client before the official driver wrote for rows.ndjson.
samples=$ROOT/tests/fixtures/mongo
bytes() {
  "$PYMONGO" -c 'import sys, bson.raw_bson, pymongo
raw = bson.raw_bson.RawBSONDocument
shop = pymongo.MongoClient(sys.argv[1], document_class=raw).shop
for line in sys.argv[3:]:
    shop[sys.argv[2]].insert_one(raw(bytes.fromhex(line)))
print(*sorted(document.raw.hex() for document in shop[sys.argv[2]].find()), sep="\n")' "$URL" "$@"
}
mapfile -t stored <"$samples/stored.hex"
bytes earlier "${stored[@]}" >/dev/null
expect 0 put --table fresh --pk id --version-field v --in "$samples/rows.ndjson"
bytes fresh | cmp - "$samples/stored.hex" || fail "the stored form has changed"
expect 0 put --table earlier --pk id --version-field v --in "$samples/rows.ndjson"
assert_stderr "6 in = 0 put + 0 deleted + 6 there already"
sed 's/"v":1/"v":2/' "$samples/rows.ndjson" | expect 0 put --table earlier --pk id --version-field v
assert_stderr "6 in = 6 put"
[ "$(bytes earlier | wc -l)" = 6 ] || fail "an earlier document was not replaced"
# An update that omits a long value copies it from the stored row, also if it looks like extended JSON.
jq -nc '{op: "c", after: {id: 1, n: 1, long: {"$numberLong": "5"}}, source: {lsn: 1}}' | expect 0 put --table copied --pk id
jq -nc '{op: "u", after: {id: 1, n: 2, long: "__debezium_unavailable_value"}, source: {lsn: 2}}' | expect 0 put --table copied --pk id
bytes copied | grep -q "$(printf '%s' "\$numberLong" | od -An -tx1 | tr -d ' \n')" || fail "the copied value has changed"
python3 -c 'for key in range(3): print("""{"id":%d,"v":1,"x":"%s"}""" % (key, "x" * (16_776_000 if key == 1 else 3_000_000)))' >large
expect 0 put --table large --pk id --version-field v --in large
sed 's/"v":1/"v":2/' large | expect 0 put --table large --pk id --version-field v
assert_stderr "3 in = 3 put"
proved "documents keep the bytes of earlier releases and replace theirs, and may have almost 16 MB"

messages 3000 300
put_all() { put --table many --messages --pk id --in many; }
kill_repeatedly nosql-put 500 put_all
expect 0 put_all
assert_stderr "3000 in = "
expect 0 put_all
assert_stderr "3000 in = 0 put + 0 deleted + "
documents many >got
cmp want got || fail "the collection differs from the source after $KILLED kills"
proved "killed $KILLED times: each key has its newest row, nothing else is there"

# An unreachable server, TLS and logins.
mongodb_down "$WORK"
expect 3 put_rows --in rows
assert_stderr "network: connection refused"
mongodb_up "$WORK" secure
URL="mongodb://app@127.0.0.1:$(cat mongo/port)/shop?authSource=shop&tls=true"
(umask 077 && echo app-secret >pw && echo wrong >wrong)
expect 2 put_rows --in rows --password file:pw
assert_stderr "tls: "
URL="$URL&tlsCAFile=$WORK/mongo/tls/ca.crt"
expect 2 put_rows --in rows --password file:wrong
assert_stderr "auth: "
! grep -q wrong "$ERR" || fail "the password is in the message"
expect 0 put_rows --in rows --password file:pw
assert_stderr "4 in = "
proved "TLS is verified, and SCRAM-SHA-256 accepts only the right password"
