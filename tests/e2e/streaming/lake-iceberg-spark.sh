#!/bin/bash
# Spark and lake-sink take turns on the same Iceberg tables, in the Apache project's REST catalog and in a directory.
# Each of them, PyIceberg and lake-query then read the same rows.
# Weight: 1.5
# Needs: need_pyiceberg, need_iceberg_spark, need_iceberg_catalog
. "$(dirname "$0")/../lib.sh"
uses oracles iceberg
{ need_pyiceberg && need_iceberg_spark && need_iceberg_catalog; } || skip "PyIceberg, Spark or the catalog is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; exec 4>&-; [ -z "${front:-}" ] || end_job "$front" 5; iceberg_catalog_down; end_test $status' EXIT
iceberg_catalog_up "$WORK/catalog" || fail "the catalog does not start: $(tail catalog/catalog.log)"
export CATALOG
mkfifo statements answers
iceberg_spark serve <statements >answers 2>spark.log &
exec 4>statements 5<answers

spark() {
  local line
  echo "$1" >&4
  while read -r -u 5 line; do
    [ "$line" != end ] || return 0
    echo "$line"
  done
  fail "Spark failed: $1: $(grep -m3 -iE 'exception|error' spark.log)"
}
# compare KIND TABLE: all three read the rows of the file `want`.
compare() {
  case $1 in
    rest) assert_table want "rest:shop.$2" --catalog "$CATALOG" --namespace shop ;;
    local) assert_table want "shop/$2" --lake file:shop ;;
  esac
  spark "SELECT * FROM $1.shop.$2" | diff want.rows - | head >"$OUT" || fail "Spark reads other rows from $1.shop.$2"
}
# edit FILTER: changes the expected rows.
edit() { jq -c "$1" want >next && mv next want; }

jq -nc 'range(400) | {id: ., amount: (. % 97), note: "n\(.)", ts: (1767225600 + . * 600 | todate)}' >rows
for kind in rest local; do
  place=(--lake file:shop --table-format iceberg)
  [ $kind = local ] || place=(--catalog "$CATALOG" --namespace shop)
  load() { lake-sink "${place[@]}" --topic orders --key id "$@"; }
  change() { expect 0 load --append --source changes; }
  kill_repeatedly lake-sink 100 load --partition 'dt=day(ts)' --in rows
  expect 0 load --partition 'dt=day(ts)' --in rows
  cp rows want
  jq -c 'select(.id % 3 == 0) | {op: "d", before: {id}, source: {}}' rows | change
  echo '{"id":1,"amount":12.55,"ts":"2026-02-01T00:00:00Z","shop":"north"}' | expect 0 load --source wide --partition 'h=hour(ts)'
  jq -c 'select(.id % 5 == 0) | {op: "d", before: {id}, source: {}}' rows | change
  edit 'select(.id % 3 != 0 and .id % 5 != 0) | if .id == 1 then {id, amount: 12.55, ts: "2026-02-01T00:00:00Z", shop: "north"} else . end'
  compare $kind orders
  proved "$kind: Spark reads our deletes, new columns, a new type and a new partitioning"

  spark "ALTER TABLE $kind.shop.orders SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read', 'write.delete.granularity' = 'partition')"
  spark "DELETE FROM $kind.shop.orders WHERE id % 7 = 0"
  spark "ALTER TABLE $kind.shop.orders DROP COLUMN shop"
  spark "ALTER TABLE $kind.shop.orders RENAME COLUMN note TO shop"
  spark "ALTER TABLE $kind.shop.orders ADD COLUMN note string"
  echo '{"op":"u","after":{"id":2,"amount":0,"ts":"2026-01-01T00:20:00Z"},"unchanged":["shop"],"record":"row_change"}' | change
  edit 'select(.id % 7 != 0) | {id, amount, ts, shop: .note} | if .id == 2 then .amount = 0 else . end'
  compare $kind orders
  expect 0 lake-sink "${place[@]}" --compact --expire --retain 0s
  compare $kind orders
  [ "$(spark "SELECT count(*) AS n FROM $kind.shop.orders.delete_files")" = '{"n": "0 as a number"}' ] || fail "delete files are left"
  spark "CALL $kind.system.rewrite_data_files(table => 'shop.orders', options => map('rewrite-all', 'true'))" >/dev/null
  spark "CALL $kind.system.expire_snapshots('shop.orders', TIMESTAMP '2100-01-01 00:00:00')" >/dev/null
  expect 0 load --in rows -v
  assert_stderr "400 held already"
  compare $kind orders
  proved "$kind: we follow Spark's deletes and renamed columns by field ID, and our offsets survive its maintenance"
done

spark "CREATE TABLE rest.shop.theirs (id int NOT NULL, amount decimal(9,2), note string, ts timestamp_ntz) USING iceberg \
  PARTITIONED BY (bucket(4, id), month(ts), truncate(2, note))"
expect 0 lake-sink --catalog "$CATALOG" --namespace shop --topic theirs --in rows
cp rows want
compare rest theirs
spark "INSERT INTO rest.shop.theirs SELECT * FROM rest.shop.theirs"
[ "$(spark 'SELECT DISTINCT file_count FROM rest.shop.theirs.partitions')" = '{"file_count": "2 as a number"}' ] ||
  fail "Spark puts the same rows into other partitions"
echo '{"id":2147483648}' | expect 2 lake-sink --catalog "$CATALOG" --namespace shop --topic theirs --append
assert_stderr "32 bits"
proved "a table that Spark made is written with its types, and its rows get the partitions that Spark gives them"

port=$(free_port)
job python3 "$ROOT/tests/standins/catalog_front.py" "$port" "$CATALOG" 2>front.log
front=$JOB
within 10 is_listening "$port"
hosted() { lake-sink --catalog "http://127.0.0.1:$port?warehouse=shop" --namespace shop --topic hosted --roll-bytes 512B --in rows "$@"; }
expect 2 hosted
assert_stderr --catalog-credential
CLIENT=app:wrong expect 2 hosted --catalog-credential env:CLIENT
CLIENT=app:secret expect 0 hosted --catalog-credential env:CLIENT
assert_records 'length >= 6'
compare rest hosted
proved "with a login that expires, a prefix and lost responses to commits, each row is there once"
