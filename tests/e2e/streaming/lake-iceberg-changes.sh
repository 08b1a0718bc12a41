#!/bin/bash
# An Iceberg table equals its table in a real PostgreSQL after inserts, updates, deletes, key changes, migrations and
# truncates: fed directly and through three partitions of a real Kafka, with kills and compaction in between.
# Weight: 1
# Needs: need_pyiceberg, need_postgres, need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg databases kafka
{ need_pyiceberg && need_postgres && need_kafka; } || skip "PyIceberg, PostgreSQL or Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
postgres_up "$WORK/pg" wal_level=logical
kafka_shared "$WORK/kafka" || fail "Kafka does not start"
kafka_topic orders 3
sql() { postgres_do "$WORK/pg" -qAtc "$1"; }
sql "CREATE TABLE orders(id int PRIMARY KEY, city text, amount numeric(8,2), note text, paid timestamptz);
  ALTER TABLE orders ALTER note SET STORAGE EXTERNAL; CREATE PUBLICATION orders FOR TABLE orders"
insert() { sql "INSERT INTO orders(id, city, amount, note) SELECT g, 'c' || g % 3, g + 0.25, CASE WHEN g % 10 = 0 THEN repeat(md5(g::text), 200) END FROM generate_series($1, $2) g"; }

extract() {
  db-extract -q --url "postgres://postgres@127.0.0.1:$(cat pg/port)/postgres" --table orders --mode cdc --publication orders --slot "$1" \
    --state "$1.state" --until now --accept-schema --into "$2"
}
consume() { lake-sink --brokers "$KAFKA" --in topic:orders --until end --lake file:relayed --key id --partition city; }
# synchronize [STEP]: kills lake-sink at that link call first, if it makes so many.
synchronize() {
  local direct='lake-sink --lake file:direct --topic orders --partition city'
  local killer="strace -f -qq -o /dev/null -e trace=linkat -e inject=linkat:signal=KILL:when=${1:-99}"
  printf '#!/bin/sh\nexec $(cat killer) %s\n' "$direct" >sink.sh
  echo "$killer" >killer
  extract direct 'sh sink.sh' >"$OUT" 2>"$ERR" || true
  : >killer
  expect 0 extract direct 'sh sink.sh'
  expect 0 extract relayed "kafka-relay --raw --key id --to topic:orders --eos --txn-id lake-iceberg-changes --brokers '$KAFKA'"
  expect 0 consume
  sql "SELECT row_to_json(orders) FROM orders" >source.json
  for lake in direct relayed; do assert_table source.json $lake/orders --lake file:$lake; done
}

insert 1 300
synchronize 3
expect 0 pyiceberg describe direct/orders
assert_records '.[0] | .key == ["id"] and .fields.amount[1] == "decimal(8, 2)" and .fields.paid[1] == "timestamptz"'
proved "the snapshot arrives; key and types come from the source, also for a column without values"

sql "UPDATE orders SET city = 'moved', paid = '2026-01-01 08:00:00.000001Z' WHERE id % 5 = 0; DELETE FROM orders WHERE id % 7 = 0;
  UPDATE orders SET id = id + 1000 WHERE id BETWEEN 20 AND 50; UPDATE orders SET amount = amount + 1 WHERE id > 1000"
insert 21 22
synchronize 4
proved "updates, deletes and key changes are applied, and long values that did not change are kept"

sql "DELETE FROM orders WHERE id < 10; ALTER TABLE orders ADD coupon text, ALTER amount TYPE numeric(12,3);
  UPDATE orders SET coupon = 'SAVE', amount = amount + 0.001 WHERE id % 4 = 0"
synchronize 2
for lake in direct relayed; do expect 0 lake-sink --lake file:$lake --compact --expire --retain 0s; done
sql "DELETE FROM orders WHERE id % 11 = 0"
synchronize 1
expect 0 lake-query --lake file:direct --sql 'SELECT id FROM orders WHERE id >= 0 LIMIT 150'
assert_records 'length == 150 and all(.id % 11 != 0)'
proved "a migration while changes wait, and changes after compaction"

insert 400 450
sql "TRUNCATE orders"
insert 440 470
synchronize 3
expect 0 kafka-relay --brokers "$KAFKA" --from topic:orders --until end --raw --state raw.state --roll-bytes 4KiB \
  --into 'lake-sink --lake file:merged --topic orders --key id'
assert_table source.json merged/orders --lake file:merged
sql "TRUNCATE orders"
synchronize
proved "a truncate removes exactly the rows before it, although the partitions deliver it at different times, also as merged lines"

# Each of these inserts has over 4 MiB, so lake-sink merges it before the next statement.
insert 1 6000
sql "UPDATE orders SET id = id + 20000 WHERE id % 20 = 0; DELETE FROM orders WHERE id % 30 = 0"
insert 6001 12000
sql "UPDATE orders SET city = 'later' WHERE id % 10 = 0"
insert 30 30
synchronize
proved "a batch that is merged in parts keeps the long values, moves and deletes of its earlier parts"

kafka_topic keyless 2
send_change() { printf '{"record":"row_change","op":"%s","after":{"id":1,"v":"%s"},"src":{"lsn":"0/%s","seq":1}}\n' "${@:2}" | kcat -b "$KAFKA" -P -t keyless -p "$1"; }
send_change 1 c old 8
send_change 0 u new 9
keyless() { lake-sink --lake file:keyless --key id --brokers "$KAFKA" --in topic:keyless --until end; }
expect 0 keyless
echo '{"id":1,"v":"new"}' >want
assert_table want keyless/keyless --lake file:keyless
echo '{"op":"u","after":{"id":1,"v":"when"},"source":{"connector":"other"}}' | kcat -b "$KAFKA" -P -t keyless -p 1
expect 2 keyless
assert_stderr "no message key"
proved "changes without a key in several partitions are ordered by the log, or refused"

cat >debezium <<'END'
{"before":null,"after":{"id":1,"text":"long"},"source":{"lsn":1},"op":"r"}
{"before":null,"after":{"id":2,"text":"b"},"source":{"lsn":2},"op":"c"}
{"before":{"id":1,"text":null},"after":null,"source":{"lsn":3},"op":"d"}
{"before":null,"after":{"id":5,"text":"__debezium_unavailable_value"},"source":{"lsn":3},"op":"c"}
END
expect 2 lake-sink --lake file:foreign --topic t --in debezium
assert_stderr "--key"
expect 0 lake-sink --lake file:foreign --topic t --key id --in debezium
printf '%s\n' '{"id":2,"text":"b"}' '{"id":5,"text":"long"}' >want
assert_table want foreign/t --lake file:foreign
proved "Debezium's envelope is applied too, and needs a key"
