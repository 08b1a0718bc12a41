#!/bin/bash
# With a real Elasticsearch, efk-ship waits while the cluster is at fault and routes by field, and es-query takes no
# partial response for a whole one.
# Weight: 0.5
# Needs: need_elasticsearch
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires jq curl openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; elastic_down "$WORK"; end_test $status' EXIT
elastic_up "$WORK" || fail "Elasticsearch does not come up"
export PASSWORD=elastic-secret
server=(--user admin --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC")
ship() { efk-ship "${server[@]}" --reject dead "$@" events; }
query() { elastic_do POST /_refresh >/dev/null && es-query "${server[@]}" "$@"; }
set_cluster() { elastic_do PUT /_cluster/settings "{\"persistent\": {\"$1\": $2}}" >/dev/null; }
jq -nc '("shop", "shop", "Pay/EU", null) | {"@timestamp": "2026-01-31T12:00:00Z", "kubernetes.namespace": .}' >events

expect 0 ship --index 'logs-{kubernetes.namespace}-x'
for expected in shop:2 pay_eu:1 unknown:1; do expect 0 query --index "logs-${expected%:*}-x" --expect "${expected#*:}"; done
proved "events go to the index of their namespace"

# assert_waits INDEX TEXT
assert_waits() {
  expect 3 ship --index "$1" --retry-timeout 1s
  assert_stderr "$2"
  [ ! -s dead ] || fail "good events are rejected: $(head -1 dead)"
}
set_cluster cluster.max_shards_per_node 2
assert_waits logs-full-x 'shards open'
set_cluster cluster.max_shards_per_node null
elastic_do POST /logs-shop-x/_close >/dev/null
assert_waits logs-shop-x index_closed_exception
elastic_do POST /logs-shop-x/_open >/dev/null
elastic_do PUT /logs-piped-x '{"settings": {"default_pipeline": "geo"}}' >/dev/null
assert_waits logs-piped-x 'pipeline with id'
set_cluster action.auto_create_index false
assert_waits logs-absent-x index_not_found_exception
expect 0 ship --index 'logs-{kubernetes.namespace:absent}-x'
assert_stderr '1 of 4 events were rejected; the first: index_not_found_exception'
set_cluster action.auto_create_index null
proved "a full cluster, a closed or missing index and a missing pipeline reject nothing, unless the index is one of many"

elastic_do PUT /order-a '{"mappings": {"properties": {"@timestamp": {"type": "date_nanos"}, "n": {"type": "keyword"}}}}' >/dev/null
elastic_do PUT /order-b '{"mappings": {"properties": {"@timestamp": {"type": "date"}, "n": {"type": "long"}}}}' >/dev/null
elastic_do POST /order-a/_doc $'{\n  "@timestamp": "2026-01-31T12:00:00Z",\n  "n": "one"\n}' >/dev/null
elastic_do POST /order-b/_doc '{"@timestamp": "2026-01-31T12:00:01Z", "n": 2}' >/dev/null
expect 0 query --index 'order-*'
assert_records 'map(.n) == ["one", 2]'
[ "$(wc -l <"$OUT")" = 2 ] || fail "a document has several lines"
elastic_do PUT '/order-c?wait_for_active_shards=0' '{"settings": {"index.routing.allocation.require._name": "absent"}}' >/dev/null
expect 3 es-query "${server[@]}" --index 'order-*'
assert_stderr '1 of 3 shards did not respond'
expect 3 es-query "${server[@]}" --index 'order-*' --expect 2 --timeout 3s
proved "documents come in order of time and on one line each, and a failed shard is no pass"
