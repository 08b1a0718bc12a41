#!/bin/bash
# Change records from a real PostgreSQL pass through record-clean and a real Kafka without leaking a secret or losing a
# delete. Steps that need plain rows refuse them.
# Weight: 1
# Needs: need_postgres, need_kafka, need_redis
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles databases kafka stores
{ need_postgres && need_kafka && need_redis; } || skip "PostgreSQL, Kafka or Redis is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; redis_down "$WORK"; end_test $status' EXIT
postgres_up "$WORK/pg"
redis_up "$WORK"
kafka_shared "$WORK/kafka" || fail "Kafka does not start"
kafka_topic patients 1
kafka_topic raw 1
sql() { postgres_do "$WORK/pg" -Atc "$1"; }
url=postgres://postgres@127.0.0.1:$(cat pg/port)/postgres
echo 'the key of this test' >key
sql "CREATE TABLE patients(insurance text PRIMARY KEY, phone text, ward text, notes text, seen timestamptz DEFAULT now());
  ALTER TABLE patients ALTER notes SET STORAGE EXTERNAL; CREATE PUBLICATION patients FOR TABLE patients;
  INSERT INTO patients VALUES ('secret-a', 'secret-11', 'east', repeat('n', 9000)), ('secret-b', 'secret-22', 'west', 'short')"
# document PHONE_COLUMN: writes the pipeline, with a mask rule for this column name.
document() {
  cat >pipeline.yaml <<END
version: 1
name: clinic
databases: {A: {url: "$url"}}
kafka: {brokers: ["$KAFKA"]}
topics: {patients: {key: [patient]}, counts: {}}
sources:
  - {name: patients, from: A, table: patients, mode: cdc, slot: patients, to: patients,
     clean: [{require: [ward, notes]}, {discard: {ward: [private]}}, {rename: {insurance: patient, notes: history}},
             {hash: {fields: [patient], key: "file:key"}}, {mask: {$1: 2}}, {dedupe: {key: [patient], last: 99}}]}
END
}
step="--pipeline pipeline.yaml --step patients"
capture() {
  db-extract --pipeline pipeline.yaml --step patients --state state --until now \
    --into "record-clean $step | kafka-relay $step --eos --txn-id clean-changes" \
    --into "kafka-relay --raw --key insurance --header ward=/ward --to topic:raw --brokers $KAFKA"
}
read_topic() { kafka-relay --brokers "$KAFKA" --from "topic:$1" --until end; }

document mobile
expect 2 capture
assert_stderr "mask: the rows have no field mobile"
[ -z "$(read_topic patients)" ] || fail "rows were written although a mask matched nothing"
document phone
expect 0 capture
proved "a mask on a missing column stops the run, and the next run delivers the same rows"

sql "UPDATE patients SET phone = 'secret-33' WHERE ward = 'east'"
sql "UPDATE patients SET ward = 'private' WHERE ward = 'west'"
expect 0 capture
sql "DELETE FROM patients WHERE ward = 'east'"
expect 0 capture
! grep -q record-clean "$ERR" || fail "a batch of one delete gets a message"
sql "ALTER TABLE patients REPLICA IDENTITY FULL; INSERT INTO patients VALUES ('secret-a', 'secret-44', 'east', 'back')"
sql "UPDATE patients SET phone = 'secret-55' WHERE ward = 'east'; TRUNCATE patients"
expect 0 capture
read_topic patients >cleaned
expect 0 cat cleaned
! grep -q secret cleaned || fail "a secret is in the topic"
assert_records '[.[].value.op] == ["r", "r", "u", "d", "d", "c", "u", "t"]'
assert_records '.[2].value | .unchanged == ["history"] and .after.phone == "*******33" and (.after | has("history") | not)'
assert_records '.[6].value | .before.phone == "*******44" and .after.phone == "*******55"'
assert_records '[.[].key] | [.[2, 4, 5, 6]] == [.[0, 0, 0, 0]] and .[3] == .[1] and .[0] != .[1] and .[7] == null'
assert_records '.[4].value.before == {patient: .[0].key}'
proved "both rows of each change are masked, and each delete arrives under the key of its row"

read_topic raw >messages
grep -q '"key":"secret-a"' messages || fail "the raw topic has no key in clear"
expect 0 record-clean --pipeline pipeline.yaml --step patients messages
! grep -q secret "$OUT" || fail "a secret is in a cleaned message"
diff <(jq -c '[.key, .value]' cleaned) <(jq -c '[.key, .value]' "$OUT") || fail "cleaning after Kafka gives other messages"
expect 0 record-clean --rule 'cast: {phone: int}' --rule 'mask: {phone: 2, insurance: 0}' --reject rejected messages
[ "$(jq -s 'map(select(.row.value.after.ward)) | length' rejected)" = 6 ] || fail "the rejected changes are not saved"
! grep -q secret rejected "$OUT" "$ERR" || fail "a secret is in a rejected change"
proved "the key of a message is cleaned with its row, and rejected changes have no secrets"

jq -c .value cleaned >changes
sql "CREATE TABLE copy(patient text, phone text, ward text, history text, seen timestamptz)"
assert_refused() {
  expect 2 "$@"
  assert_stderr "change record"
}
windows=(stream-agg --window tumbling:1h --watermark 1h --agg n=count --reject rejected)
assert_refused "${windows[@]}" --time seen changes
assert_refused "${windows[@]}" --time ts --key ward --envelope cleaned
assert_refused "${windows[@]}" --time after.seen --key ward changes
assert_refused stream-agg --window tumbling:1h --watermark 1h --agg n=count --time after.seen --key ward --brokers "$KAFKA" \
  --from topic:patients --to topic:raw --group wards --until end
expect 2 lake-sink --lake file:lake --partition ward --reject rejected --in changes
assert_stderr "the table has no key"
assert_refused warehouse-load apply --url "$url" --table copy --reject rejected --in changes
cat pipeline.yaml - >counted.yaml <<END
windows:
  - {name: wards, engine: spark, from: [patients], to: counts, time: {field: src.ts, watermark: 1m}, window: {tumbling: 1m},
     by: [ward], aggregates: {n: count}}
END
assert_refused spark-render --pipeline counted.yaml --step wards
expect 0 "${windows[@]}" --time after.seen --key op changes
assert_records '[.[].n] | add == 5'
expect 0 lake-sink --lake file:lake --keep-changes --partition op --in changes
assert_records '[.[].rows] | add == 8'
proved "steps that expect plain columns refuse change records; steps that name the envelope's fields accept them"

sql "CREATE UNIQUE INDEX ON copy (patient)"
# The first update omits the long history, and the second makes a row private.
head -4 cleaned >first
expect 0 warehouse-load apply --url "$url" --table copy --mode merge --key patient --in first
expect 0 nosql-put --store redis --url "redis://127.0.0.1:$(cat redis.port)" --table t --pk patient --messages --in first
[ "$(sql "SELECT phone, length(history) FROM copy")" = "*******33|9000" ] || fail "the warehouse differs from the source"
[ "$(redis_rows "$WORK" t | jq -r '"\(.phone)|\(.history | length)"')" = "*******33|9000" ] || fail "Redis differs from the source"
proved "the cleaned changes are applied, by the hashed key"
