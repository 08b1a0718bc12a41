#!/bin/bash
# kafka-relay and Confluent's serializers read each other's Avro and Protobuf, with a real Kafka and a real schema registry.
# A bad message is rejected; a registry that fails costs no message.
# Weight: 1.5
# Needs: need_kafka, need_schema_registry, need_serdes, need_protoc, need socat=socat
. "$(dirname "$0")/../lib.sh"
uses oracles tabular kafka schema-registry tls_front
{ need_kafka && need_schema_registry; } || skip "Kafka or the schema registry is missing"
{ need_serdes && need_protoc && need socat=socat; } || skip "Confluent's serializers, protoc or socat are missing"
PATH=$BAREPLANE_BIN:$PATH
SCHEMAS=$ROOT/tests/fixtures/schemas
trap 'status=$?; tls_fronts_down; schema_registry_down; kafka_down "$WORK"; end_test $status' EXIT
schema_registry_start "$WORK"
kafka_up "$WORK" || fail "Kafka does not come up"
cd "$WORK"
for topic in {avro,proto,json,changes,linked}-in {avro,proto}-out mixed latest sums; do kafka_topic "$topic" 1; done
"$PROTOC" -m grpc_tools.protoc -I "$SCHEMAS" --include_imports --descriptor_set_out=order.pb shop/order.proto
within 180 schema_registry_ready

serdes() { "$SERDES" "$ROOT/tests/oracles/serdes.py" "$1" "$KAFKA" "$SCHEMA_REGISTRY" "$SCHEMAS" order.pb; }
relay() { kafka-relay --brokers "$KAFKA" --schema-registry "${REGISTRY:-$SCHEMA_REGISTRY}" "$@"; }
read_topic() { relay --until end --from "topic:$1" "${@:2}"; }
assert_output() { diff - "$OUT" || fail "$1"; }

cat >avro.ndjson <<'END'
{"id":1,"at":"2026-05-01T08:00:00.000250Z","price":12.50,"state":"PAID","note":"Müller","tags":{"a":[0.1,-2.0]}}
{"id":9223372036854775807,"at":"2026-05-01T08:00:00.000250Z","price":-0.07,"state":"NEW","note":7,"tags":{}}
END
cat >proto.ndjson <<'END'
{"id":18446744073709551615,"at":"2026-05-01T08:00:00.000250Z","unit_price":{"currency":"EUR","cents":-5},"state":"PAID","seals":["AP8="]}
{"id":0,"at":null,"unit_price":null,"state":"NEW","seals":[]}
END

serdes write
expect 0 read_topic avro-in --raw
assert_output "Avro is decoded to other rows" <avro.ndjson
expect 0 read_topic proto-in --raw
assert_output "Protobuf is decoded to other rows" <proto.ndjson
expect 0 read_topic linked-in
assert_records '.[0].value == {order: {id: 3}}'
expect 0 read_topic json-in
assert_records '.[0].value == {a: [1, "é"]}'
proved "what Confluent's serializers wrote is read, with references, nested message types and JSON Schema"

expect 0 read_topic changes-in
assert_records '{id: 7, day: "2026-05-01", at: "2026-05-01T08:00:00.000001", total: 3.1} as $row |
  map(.key | fromjson) == [{id: 7}, {id: 7}, {id: 7}] and
  map(.value | values | [.op, .before, .after]) == [["c", null, $row], ["d", $row, null]] and .[2].value == null'
proved "Debezium's Avro envelope comes out as its JSON envelope, with its keys and its tombstone"

expect 0 relay --raw --to topic:avro-out --key id --key-schema "$SCHEMAS/key.avsc" --value-schema "$SCHEMAS/order.avsc" <avro.ndjson
expect 0 relay --raw --to topic:proto-out --value-schema "$SCHEMAS/shop/order.proto" --message-type Events.Order <proto.ndjson
serdes check || fail "Confluent's deserializers read other messages"
expect 0 read_topic proto-out --raw
assert_output "a schema with our references is read differently" <proto.ndjson
proved "Confluent's deserializers read what kafka-relay wrote"

expect 2 relay --raw --to topic:latest --value-schema latest <avro.ndjson
assert_stderr "no subject latest-value"
expect 2 relay --raw --to topic:latest --value-schema "$SCHEMAS/order.avsc" --no-register <avro.ndjson
assert_stderr "does not have this schema"
{ cat avro.ndjson && head -1 avro.ndjson | sed 's/12.50/12.505/'; } >three.ndjson
expect 0 relay --raw --to topic:latest --value-schema latest --subject avro-out-value --reject unfit.ndjson <three.ndjson
grep -q 'field price: a number does not fit: expected decimal(8,2)' unfit.ndjson || fail "a price is rounded: $(cat unfit.ndjson)"
expect 0 read_topic latest --raw
assert_output "the latest schema gives other rows" <avro.ndjson
curl -sf -o /dev/null -X PUT -H 'content-type: application/json' -d '{"compatibility":"BACKWARD"}' "$SCHEMA_REGISTRY/config/avro-out-value"
sed 's/"name": "id", "type": "long"/"name": "id", "type": "boolean"/' "$SCHEMAS/order.avsc" >changed.avsc
expect 2 relay --raw --to topic:avro-out --value-schema changed.avsc <avro.ndjson
assert_stderr "not compatible"
proved "a subject's latest schema is used, and neither a row nor a schema that does not fit is written"

# A valid message, one that is cut off, one of an unknown schema, and plain JSON.
kcat -b "$KAFKA" -q -C -t avro-in -c 1 -f %s >valid.bin
head -c 12 valid.bin >cut.bin
printf '\0\0\1\0\0x' >unknown.bin
printf '{"id":5}' >plain.bin
for file in valid cut unknown plain; do kcat -b "$KAFKA" -q -P -t mixed "$file.bin"; done
{ head -1 avro.ndjson && echo '{"id":5}'; } >mixed.ndjson
expect 2 read_topic mixed --raw
assert_stderr "does not fit schema"
expect 0 read_topic mixed --raw --reject bad.ndjson
assert_output "the valid messages are not passed on" <mixed.ndjson
{ grep -q 'ends too early' bad.ndjson && grep -q 'no schema 65536' bad.ndjson; } || fail "other rejects: $(cat bad.ndjson)"
proved "damaged messages and unknown schemas are rejected"

FRONT_PORT=$(free_port)
python3 "$ROOT/tests/standins/registry_front.py" "$FRONT_PORT" "$SCHEMA_REGISTRY_PORT" 2>/dev/null &
FRONT_PIDS+=($!)
within 20 is_listening "$FRONT_PORT"
make_ca ca
make_certificate registry ca subjectAltName=IP:127.0.0.1
tls_front registry "$FRONT_PORT"
secure=https://127.0.0.1:$TLS_PORT/apis/ccompat/v6
export PASSWORD=sesame TOKEN=t0ken
login=(--registry-ca-file ca.crt --registry-user app --registry-password env:PASSWORD)
consume() { REGISTRY=$1 read_topic avro-in --raw --group careful --reject never.ndjson --registry-timeout 2s "${@:2}"; }
echo 1000 >failures
expect 3 consume "$secure" "${login[@]}"
echo 0 >failures
expect 3 consume "http://127.0.0.1:$(free_port)"
expect 2 consume "$secure"
assert_stderr --registry-ca-file
expect 2 consume "$secure" --registry-ca-file ca.crt
assert_stderr --registry-user
expect 2 consume "http://127.0.0.1:$SCHEMA_REGISTRY_PORT/apis/elsewhere"
assert_stderr "not as a schema registry does"
[ ! -s never.ndjson ] || fail "a message is rejected because of the registry: $(cat never.ndjson)"
expect 0 consume "http://127.0.0.1:$(free_port),$secure" "${login[@]}"
assert_output "messages were committed while the registry failed" <avro.ndjson
echo 2 >failures
rm requests
REGISTRY=$secure expect 0 read_topic avro-in --raw --registry-ca-file ca.crt --registry-token env:TOKEN
assert_output "a retry gives other rows" <avro.ndjson
[ "$(wc -l <requests)" -le 4 ] || fail "schemas are not cached: $(cat requests)"
proved "logins, TLS, retries and failover work, and a failing registry costs no message"

expect 0 stream-agg --brokers "$KAFKA" --schema-registry "$SCHEMA_REGISTRY" --from topic:avro-in --to topic:sums --group sums \
  --until end --at-eof flush --time at --window tumbling:1m --watermark 0s --agg total=sum:price
expect 0 read_topic sums --raw
assert_records 'map(.total) == [12.43]'
proved "stream-agg reads Avro"

assert_price_type() {
  jq_check '.schemas[0].fields | any(.name == "price" and .type == "decimal(8, 2)")' "$1/avro_in/metadata/v1.metadata.json" >/dev/null ||
    fail "the price does not have its schema's type"
}
sink() { lake-sink --brokers "$KAFKA" --until end "$@"; }
expect 2 sink --in topic:avro-in --lake file:lake
assert_stderr --schema-registry
expect 0 sink --schema-registry "$SCHEMA_REGISTRY" --in topic:avro-in,mixed --lake file:lake --reject lake.reject
assert_records 'map([.topic, .rows]) | sort == [["avro-in", 2], ["mixed", 2]]'
assert_price_type lake
expect 0 sink --schema-registry "$SCHEMA_REGISTRY" --in topic:changes-in --lake file:tables --table-format iceberg --key id -v
assert_stderr "3 in = 2 written + 1 held already"
assert_records 'length == 0'
proved "lake-sink takes its types from the registry, and applies Debezium's insert, delete and tombstone"

kafka-relay --brokers "$KAFKA" --until end --from topic:avro-in >framed.messages
expect 2 lake-sink --messages --in framed.messages --lake file:piped
assert_stderr --schema-registry
expect 0 lake-sink --messages --in framed.messages --lake file:piped --schema-registry "$SCHEMA_REGISTRY"
assert_records 'map(.rows) == [2]'
assert_price_type piped
kafka-relay --brokers "$KAFKA" --until end --from topic:changes-in |
  expect 0 lake-sink --messages --lake file:piped-tables --table-format iceberg --key id --schema-registry "$SCHEMA_REGISTRY" -v
assert_stderr "3 in = 2 written + 1 held already"
assert_records 'length == 0'
proved "lake-sink decodes the same messages when kafka-relay passes them on in Base64"
