#!/bin/bash
# A real Trino reads the nested columns, UUIDs and local timestamps that lake-sink writes, and its filters find them.
# Weight: 1
# Needs: need_trino
. "$(dirname "$0")/../lib.sh"
uses oracles trino
need_trino || skip "Trino is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; trino_down; end_test $status' EXIT
trino_start "$WORK/trino"
export BAREPLANE_COLUMNS='{"columns":{"id":"string","at":"timestamp","lines":"json","stock":"json","who":"json"},"logical_types":{"id":"uuid",
  "at":"local-timestamp","lines":{"list":{"struct":{"n":"int"}}},"stock":{"map":["int",{"list":"bool"}]},"who":{"struct":{"name":"string"}}}}'
low=00000000-0000-0000-8000-000000000001 middle=7fffffff-0000-0000-0000-000000000002 high=ffffffff-0000-0000-0000-000000000003
sink() { expect 0 lake-sink --lake file:lake --table-format iceberg --topic orders --key id --append; }
sink <<END
{"id":"$low","at":"2026-03-29T02:30:00","lines":[{"n":1},null,{}],"stock":{"7":[true,null],"8":null},"who":{"name":"Ann"}}
{"id":"$middle","lines":[],"stock":{},"who":{"name":"old"}}
{"id":"$high"}
END
sink <<<"{\"id\":\"$middle\",\"lines\":[],\"stock\":{},\"who\":{\"age\":30}}"

wait_for 300 trino_ready || fail "Trino does not start: $(tail trino/trino.log)"
expect 0 trino "CREATE SCHEMA lake.shop"
expect 0 trino "CALL lake.system.register_table('shop', 'orders', 'file://$WORK/lake/orders', 'v$(cat lake/orders/metadata/version-hint.text).metadata.json')"
expect 0 trino "SELECT cast(at AS varchar), lines, stock, who FROM lake.shop.orders ORDER BY cast(id AS varchar)"
assert_records '. == [["2026-03-29 02:30:00.000000", [[1], null, [null]], {"7": [true, null], "8": null}, ["Ann", null]],
  [null, [], {}, [null, 30]], [null, null, null, null]]'
for condition in "id = UUID '$low'" "id = UUID '$middle'" "id = UUID '$high'" "who.age = 30" "who.name IS NOT NULL" "who IS NULL" "lines IS NULL" \
  "cardinality(lines) = 0 AND cardinality(stock) = 0" "element_at(lines, 1).n = 1 AND element_at(lines, 2) IS NULL" "element_at(stock, 7)[1]"; do
  expect 0 trino "SELECT count(*) FROM lake.shop.orders WHERE $condition"
  [ "$(cat "$OUT")" = '[1]' ] || fail "Trino does not find one row with $condition"
done
proved "Trino reads and filters them, and a local time is the same in every zone"
