#!/bin/bash
# lake-sink and lake-query take turns with PyIceberg on tables with every type of format version 2, in the Apache
# project's REST catalog. New columns get the types that a real PostgreSQL or MariaDB, a file or Debezium declares.
# Weight: 1
# Needs: need_pyiceberg, need_iceberg_catalog, need_databases, need_fastavro
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg tabular databases
{ need_pyiceberg && need_iceberg_catalog && need_databases && need_fastavro; } || skip "PyIceberg, the catalog, fastavro or a database is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; iceberg_catalog_down; postgres_down "$WORK/pg"; mariadb_down "$WORK/my"; end_test $status' EXIT
iceberg_catalog_up "$WORK/catalog" || fail "the catalog does not start: $(tail catalog/catalog.log)"
export CATALOG
place=(--catalog "$CATALOG" --namespace shop)
oracle() { "$PYICEBERG" "$ROOT/tests/oracles/iceberg_types.py" "$@"; }
sink() { lake-sink "${place[@]}" --append --topic "$@"; }
query() { lake-query "${place[@]}" --sql "$1"; }
# compare TABLE: asserts that PyIceberg and lake-query read the rows of the file `want`.
compare() {
  query "SELECT * FROM $1" >lake-query.json 2>"$ERR" || fail "lake-query cannot read $1"
  expect 0 oracle same "$1" want lake-query.json
}
assert_types() {
  expect 0 oracle types "$1"
  assert_records ". == [$2]"
}
# change OP BEFORE AFTER [UNCHANGED]: prints a change record of db-extract.
change() {
  printf '{"record":"row_change","op":"%s","before":%s,"after":%s,"unchanged":%s,"src":{"lsn":"0/%X","seq":1}}\n' "$1" "$2" "$3" "${4:-[]}" $((++lsn))
}
lsn=0

oracle create kinds >want
oracle random kinds 300 3000 | tee -a want | expect 0 sink kinds
compare kinds
proved "every type is written and read, at any depth"

oracle evolve kinds >want
compare kinds
unchanged=$(head -1 want | jq -c 'keys - ["id", "text"]')
for id in 7 299 2999; do change u null "{\"id\":$id,\"text\":\"new\"}" "$unchanged"; done | expect 0 sink kinds --key id
sed -Ei '/^\{"id":(7|299|2999),/ s/"text":(null|"([^"\\]|\\.)*")/"text":"new"/' want
compare kinds
expect 0 lake-sink "${place[@]}" --topic kinds --compact
compare kinds
proved "updates and compaction keep nested values, also after members were renamed, replaced and promoted"

for bad in '"tags":[null]' '"tags":"a"' '"uid":"0123456789abcdef0123456789abcdef"' '"three":"AA=="' '"points":{"{}":null}' \
  '"index":{"x":{}}' '"index":{"1":{},"1":{}}' '"grid":[[1.5]]' '"clock":"25:00"'; do
  echo "{\"id\":-1,\"lines\":[],$bad}" | expect 2 sink kinds
done
echo '{"id":-1,"lines":[],"tags":["a","b"],"address":{"town":"Oslo","floor":3},"index":{"7":{}},"uid":"00000000-0000-0000-0000-0000000000FF"}' |
  tee -a want | expect 0 sink kinds
compare kinds
expect 0 query "SELECT address.floor AS floor, tags[2] AS tag, index[7] AS entry FROM kinds WHERE address.town = 'Oslo' AND uid = '00000000-0000-0000-0000-0000000000ff'"
assert_records '. == [{floor: 3, tag: "b", entry: {}}]'
proved "values that do not fit are refused, a struct gains a member, and queries reach into nested values"

oracle partition parts
oracle random parts 0 40 | tee all | expect 0 sink parts --key uid
change d "$(head -1 all | jq -c '{uid: (.uid | ascii_upcase)}')" null | expect 0 sink parts --key uid
tail -n +2 all >want
compare parts
proved "a UUID is a key, and the rarer types and a struct's member are partition sources"

oracle migrate hive >want
compare hive
expect 0 query "SELECT count(*) AS n FROM hive WHERE region = 'north' AND day = '2026-01-02'"
assert_records '. == [{n: 20}]'
change u null '{"id":25}' '["region","day","who"]' | expect 0 sink hive --key id
expect 0 lake-sink "${place[@]}" --topic hive --compact
compare hive
proved "files from a Hive table get their partition columns from the manifest, and their members by name"

postgres_up "$WORK/pg" wal_level=logical
mariadb_up "$WORK/my"
pg() { postgres_do "$WORK/pg" -qAtc "$1"; }
capture() {
  expect 0 db-extract --url "postgres://postgres@127.0.0.1:$(cat pg/port)/postgres" --table orders --mode cdc --publication orders --slot orders \
    --state orders.state --until now --accept-schema --into "lake-sink ${place[*]} --topic orders"
  pg "SELECT row_to_json(orders) FROM orders" >want
  compare orders
}
pg "CREATE TABLE orders(id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n int, at timestamp, paid timestamptz, sizes int[], prices numeric(8,2)[],
    exact numeric[], doc jsonb, ref uuid); CREATE PUBLICATION orders FOR TABLE orders;
  INSERT INTO orders(n, at, paid, sizes, doc) SELECT g, '2026-03-29 02:30', '2026-01-01Z', ARRAY[g, NULL], '[1]' FROM generate_series(1, 9) g"
capture
pg "ALTER TABLE orders ADD refs uuid[]; UPDATE orders SET refs = ARRAY[id], ref = id, prices = '{1.50}', sizes = '{}' WHERE n < 3; DELETE FROM orders WHERE n = 9"
capture
declared='{id: "uuid", n: "long", at: "timestamp", paid: "timestamptz", sizes: "list<long>", prices: "list<decimal(8, 2)>", exact: "json", doc: "json",
  ref: "uuid", refs: "list<uuid>"}'
assert_types orders "$declared"
pg "UPDATE orders SET sizes = '{{1,2},{3,4}}' WHERE n = 4; ALTER TABLE orders ALTER ref TYPE text; UPDATE orders SET ref = 'none' WHERE n = 5"
capture
assert_types orders "$declared"' + {sizes: "json", ref: "string"}'
proved "PostgreSQL's arrays, UUIDs and local times get their types; an array of two dimensions makes its column JSON"

mariadb_do my shop -e "CREATE TABLE visits(id uuid PRIMARY KEY, at datetime(6), seen timestamp); INSERT INTO visits VALUES (uuid(), now(), now())"
expect 0 db-extract --url "mysql://root@localhost/shop?host=$WORK/my/s.sock" --table visits --state visits.state --into "lake-sink ${place[*]} --topic visits"
assert_types visits '{id: "uuid", at: "timestamp", seen: "timestamptz"}'

oracle parquet nested.parquet
expect 0 lake-sink "${place[@]}" --topic parquet --in nested.parquet
assert_types parquet '{uid: "uuid", local: "timestamp", who: "struct<name: string, scores: list<double>>", stock: "map<long, boolean>"}'
echo '{"uid":"00000000-0000-0000-0000-000000000007","local":"1970-01-01T00:00","who":{"name":"Ann","scores":[1.5,null]},"stock":{"7":true}}' >want
compare parquet

"$FASTAVRO" - <<'END'
import fastavro
node = {"type": "record", "name": "node", "fields": [
    {"name": "id", "type": {"type": "string", "logicalType": "uuid"}}, {"name": "next", "type": ["null", "node"]}]}
fields = {"head": node, "counts": {"type": "map", "values": "int"}, "mixed": {"type": "array", "items": ["int", "string"]}}
last = {"id": "00000000-0000-0000-0000-000000000007", "next": None}
with open("nested.avro", "wb") as file:
    schema = {"type": "record", "name": "row", "fields": [{"name": name, "type": kind} for name, kind in fields.items()]}
    fastavro.writer(file, schema, [{"head": last | {"next": last}, "counts": {"a": 1}, "mixed": [1, "a"]}])
END
expect 0 lake-sink "${place[@]}" --topic avro --in nested.avro
assert_types avro '{head: "struct<id: uuid, next: string (JSON)>", counts: "map<string, long>", mixed: "json"}'
expect 0 query "SELECT head FROM avro"
assert_records '.[0].head.next == {id: "00000000-0000-0000-0000-000000000007", next: null}'

jq -nc '{schema: {type: "struct", fields: [{field: "after", type: "struct", fields: [{field: "id", type: "string", name: "io.debezium.data.Uuid"},
    {field: "at", type: "int64", name: "io.debezium.time.MicroTimestamp"}, {field: "labels", type: "map", keys: {type: "string"}, values: {type: "string"}},
    {field: "days", type: "array", items: {type: "int32", name: "io.debezium.time.Date"}}]}]},
  payload: {op: "c", source: {lsn: 1}, after: {id: "00000000-0000-0000-0000-000000000007", at: 1, labels: {a: null}, days: [1]}}}' | expect 0 sink debezium --key id
assert_types debezium '{id: "uuid", at: "timestamp", labels: "map<string, string>", days: "list<date>"}'
proved "MariaDB, Parquet, Avro and Debezium declare their types too"

row='{"card":"00000000-0000-0000-0000-000000000007","at":"2026-01-01T00:00:00","tags":["a"]}'
plain='{card: "string", at: "timestamptz", tags: "json"}'
echo "$row" | expect 0 sink earlier
export BAREPLANE_COLUMNS='{"columns":{"card":"string","at":"timestamp","tags":"json"},"logical_types":{"card":"uuid","at":"local-timestamp","tags":{"list":"string"}}}'
jq -c '.more = 1' <<<"$row" | expect 0 sink earlier
assert_types earlier "$plain + {more: \"long\"}"
printf '%s\n' "$row" '{"card":"***","at":"2026-01-01T00:00:00+01:00","tags":"***"}' | expect 0 sink masked
assert_types masked "$plain"
echo '{"card":"string","at":"timestamp","tags":"json"}' >schema.json
echo "$row" | expect 0 sink given --row-schema schema.json
assert_types given "$plain"
proved "existing columns, masked values and --row-schema keep the plain types"
