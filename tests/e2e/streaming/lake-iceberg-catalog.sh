#!/bin/bash
# Tables in the Apache project's REST catalog stay whole when PyIceberg renames them, puts others beside them or rolls
# them back, and are reached with the settings and the credentials that a catalog hands out.
# Weight: 1
# Needs: need_pyiceberg, need_iceberg_catalog, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg s3 seaweedfs
{ need_pyiceberg && need_iceberg_catalog && need_seaweedfs; } || skip "PyIceberg, the REST catalog or SeaweedFS is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; [ -z "${front:-}" ] || end_job "$front" 5; iceberg_catalog_down; s3_down "$WORK"; end_test $status' EXIT
iceberg_catalog_up "$WORK/catalog" || fail "the catalog does not start: $(tail catalog/catalog.log)"
seaweedfs_up "$WORK" || fail "SeaweedFS does not start"
export CATALOG

# admin STATEMENTS: runs Python in which `catalog` is PyIceberg's client.
admin() {
  "$PYICEBERG" -c "import os, pyarrow as pa; from pyiceberg.catalog import load_catalog
catalog = load_catalog('rest', type='rest', uri=os.environ['CATALOG'])
def roll_back(name, index):
    table = catalog.load_table(name)
    table.manage_snapshots().rollback_to_snapshot(table.snapshots()[index].snapshot_id).commit()
$1"
}
sink() { lake-sink --catalog "$CATALOG" --lake file:tables --namespace "$@"; }
rows() { jq -nc "range($1; $2 + 1) | {id: .}"; }
# assert_rows NAMESPACE TABLE FIRST LAST
assert_rows() { rows "$3" "$4" >want && assert_table want "rest:$1.$2" --catalog "$CATALOG" --namespace "$1"; }
later=(--at "$(date -ud '9 days' +%FT%TZ)")

rows 1 2 | expect 0 sink shop.eu --topic orders
admin "catalog.rename_table('shop.eu.orders', 'shop.eu.archive')
catalog.create_namespace('crm')
catalog.create_table('crm.orders', pa.schema([('id', pa.int64())]), location=catalog.load_table('shop.eu.archive').location())"
rows 3 4 | expect 0 sink shop.eu --topic orders
rows 5 6 | expect 0 sink crm --topic orders
expect 0 sink crm --topic orders --expire "${later[@]}"
expect 0 sink shop.eu --expire "${later[@]}"
assert_rows shop.eu archive 1 2
assert_rows shop.eu orders 3 4
assert_rows crm orders 5 6
proved "in a nested namespace, expiry spares a renamed table, its successor, and a table in the same folder"

rows 1 1 | expect 0 sink days --topic sales --source monday
rows 2 2 | expect 0 sink days --topic sales --source tuesday
admin "roll_back('days.sales', 0); catalog.load_table('days.sales').append(pa.table({'id': [3]}))"
expect 0 sink days --expire --retain 0s
rows 1 1 | expect 0 sink days --topic sales --source monday
rows 2 2 | expect 0 sink days --topic sales --source tuesday
assert_rows days sales 1 3
echo '{"id":0.5}' | expect 0 sink days --topic sales --source wednesday
admin "roll_back('days.sales', -2)"
expect 0 sink days --compact
assert_rows days sales 1 3
proved "after a rollback, another writer and expiry, exactly the missing rows are loaded again, and a retyped column keeps its values"

# change BATCH OP ID
change() {
  echo "{\"record\":\"row_change\",\"op\":\"$2\",\"after\":{\"id\":$3},\"src\":{\"lsn\":\"0/$1\",\"seq\":1}}" |
    BAREPLANE_BATCH=stream.1-$1 sink cdc --topic items --key id
}
expect 0 change 1 c 1
expect 0 change 2 c 2
admin "roll_back('cdc.items', 0)"
expect 2 change 3 c 3
assert_stderr "--resnapshot"
expect 0 change 2 c 2
expect 0 change 3 c 3
assert_rows cdc items 1 3
admin "catalog.drop_table('cdc.items')"
expect 2 change 4 c 4
BAREPLANE_ACCEPT_GAPS=1 expect 0 change 4 c 4
assert_stderr "lacks the batches 1 to 3"
proved "a batch is refused if a rollback or a drop has taken earlier ones away"

admin "catalog.create_table('crm.people', pa.schema([('id', pa.int64())]), properties={'write.data.path': 's3://lake/data'})"
port=$(free_port)
job python3 "$ROOT/tests/standins/catalog_front.py" "$port" "$CATALOG" 2>front.log
front=$JOB
within 10 is_listening "$port"
hosted() {
  env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY -u AWS_ENDPOINT_URL CLIENT=app:secret \
    "$1" --catalog "http://127.0.0.1:$port?warehouse=shop" --catalog-credential env:CLIENT --namespace crm "${@:2}"
}
rows 1 3 | expect 0 hosted lake-sink --topic people --key id
rows 3 4 | expect 0 hosted lake-sink --topic people --append
expect 0 hosted lake-sink --topic people --compact --expire --retain 0s
expect 0 hosted lake-query --sql 'SELECT count(*) AS n FROM people'
assert_records '.[0].n == 4'
assert_rows crm people 1 4
s3_get lake bucket
[ "$(find bucket/data -type f | wc -l)" = 1 ] || fail "the table's data path has not just the compacted file: $(find bucket -type f)"
proved "the catalog's URL, token and storage credentials are used and renewed; a table keeps its data path and its key"

rows 1 2 | expect 0 lake-sink --lake file:plain --table-format iceberg --topic t
version=plain/t/metadata/v2.metadata.json
jq '.["format-version"] = 1 | .schema = .schemas[0] | .["partition-spec"] = []
  | del(.schemas, .["current-schema-id"], .["partition-specs"], .["default-spec-id"])' $version | gzip >packed
mv packed $version
expect 0 lake-query --lake file:plain --sql 'SELECT sum(id) AS n FROM t'
assert_records '.[0].n == 3'
proved "compressed metadata of version 1 is read"
