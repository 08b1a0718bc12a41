#!/bin/bash
# es-setup against a real Elasticsearch: its templates accept irregular events, and Elasticsearch's own classes parse
# its lifecycle policies. A proxy stands in for the lifecycle API.
# Weight: 0.75
# Needs: need javac=default-jdk-headless, need_elasticsearch
# Shares: elastic
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires python3 jq curl openssl javac
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
elastic_shared "$WORK" || fail "Elasticsearch does not come up"
export PASSWORD=elastic-secret
port=$(free_port)
python3 "$ROOT/tests/standins/lifecycles.py" "$port" "$ELASTIC" elastic/tls/ca.crt &
within 20 is_listening "$port"
setup() {
  local verb=$1
  shift
  es-setup "$verb" --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD "$@"
}
cat >logs.yaml <<END
version: 1
streams:
  web: {names: [logs-web-*], keep: 30d, replicas: 0}
  orders: {names: [logs-orders-*], rollover: {size: 512MiB, age: 12h}, replicas: 0, fields: {app.ms: long, client: ip}}
END

expect 1 setup plan logs.yaml
assert_records 'map(.target) == ["_component_template/bareplane-logs", "_ilm/policy/bareplane-orders", "_index_template/bareplane-orders", "_ilm/policy/bareplane-web", "_index_template/bareplane-web"]'
expect 0 setup apply --journal undo logs.yaml
expect 0 setup undo --journal undo
assert_records 'map(.action) | unique == ["delete"]'
expect 1 setup check logs.yaml
assert_records 'all(.status == "fail")'
expect 0 setup apply --journal undo logs.yaml
expect 0 setup apply --journal undo logs.yaml
assert_records 'length == 0'
expect 0 setup check logs.yaml
assert_records 'length == 5 and all(.status == "pass")'
for name in web orders; do curl -sS "http://127.0.0.1:$port/_ilm/policy/bareplane-$name" | jq ".[] | {policy}" >"$name.json"; done
home=$ELASTIC_HOME/elasticsearch-$ELASTIC_VERSION
java -cp "$home/lib/*:$home/modules/x-pack-core/*" "$ROOT/tests/oracles/Lifecycles.java" web.json orders.json >"$OUT" 2>"$ERR" || fail "Elasticsearch cannot read a lifecycle"
proved "templates and lifecycle policies are created and undone, a second apply changes nothing, and Elasticsearch parses the policies"

# These events break an index without a template: one field with many types, more fields than the limit, and huge terms.
python3 - >rows <<'END'
import json
for n in range(3000):
    odd = [n, str(n), n % 2 == 0, {"n": n}, [n], "x" * 40000, None][n % 7]
    labels = {f"app.kubernetes.io/{n}": "a", "app": "b"}
    print(json.dumps({"_id": str(n), "@timestamp": "2026-01-31T12:00:00.123456789Z", "message": f"order {n}", "took": n if n % 2 else f"{n} ms",
                      "app": {"odd": odd, f"name{n}": n, "ms": n}, "kubernetes": {"labels": labels, "namespace_labels": labels}}))
END
ship() { efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" "$@"; }
wait_for_hits() {
  es-query --user admin --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index "$1" --expect "$2" --timeout 20s "$3"
}
expect 0 ship --index logs-web-shop rows
expect 0 ship --index logs-orders-shop rows
expect 0 wait_for_hits logs-web-shop 3000 'message:order'
expect 0 wait_for_hits logs-web-shop 1 'app.name7:7'
expect 0 wait_for_hits logs-web-shop 3000 'kubernetes.labels.app:b'
expect 0 wait_for_hits logs-orders-shop 1000 'app.ms:>=2000'
elastic_do GET /logs-web-shop/_mapping | jq_check '[.. | objects | select(has("type") and (.type | type == "string"))] | length < 20' >/dev/null || fail "application fields are added to the mapping"
elastic_do GET /_data_stream >/dev/null 2>&1 || elastic_do GET /logs-web-shop | jq_check 'keys[0] | startswith(".ds-logs-web-shop-")' >/dev/null || fail "it is no data stream"
proved "3,000 events with varying field names, types and lengths are all indexed and found"

# As text, 60 is above 500 and 1000 is below it. `took` is a keyword, and a number only in odd events.
expect 0 wait_for_hits logs-web-shop 2499 'app.ms:>500'
expect 0 wait_for_hits 'logs-*-shop' 22 'app.ms:[95 TO 105]'
expect 0 wait_for_hits logs-web-shop 5 'took:<10'
expect 0 wait_for_hits logs-orders-shop 1 'app.name70:>8'
expect 0 es-query --user admin --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index logs-web-shop 'app.ms:(>=9 AND <1500)'
assert_records 'map(.app.ms) | sort == [range(9; 1500)]'
proved "es-query compares numbers as numbers in fields without a numeric type"

proxy() {
  curl -sSf -u "admin:$PASSWORD" -X "$1" "http://127.0.0.1:$port$2" ${3:+-H 'content-type: application/json' --data "$3"}
}
# assert_failed_checks JSON: asserts the list of failed checks, each with its target.
assert_failed_checks() { assert_records "map(select(.status == \"fail\") | \"\\(.check) \\(.target)\") == $1"; }
expect 0 setup check logs.yaml
sed 's/keep: 30d/rollover: {age: 1d}/' logs.yaml >for-ever.yaml
expect 1 setup check for-ever.yaml
expect 0 setup apply --journal undo for-ever.yaml
proxy GET /_ilm/policy/bareplane-web >"$OUT"
assert_records '.[0][].policy.phases | keys == ["hot"]'
expect 0 setup undo --journal undo
expect 0 setup check logs.yaml
proved "removing keep removes the delete phase, and undo restores it"

sed '/orders:/s/replicas: 0/shards: 2/; s/, client: ip//' logs.yaml >later.yaml
expect 1 setup apply --journal undo later.yaml
assert_failed_checks '["index-settings logs-orders-shop", "index-settings logs-orders-shop", "index-mapping logs-orders-shop"]'
assert_stderr "1 fixed, 3 need you"
# Each finding's fix is a request that resolves it.
jq -r 'select(.record == "finding").fix' "$OUT" | sort -u >fixes
while read -r -u 3 method path body; do proxy "$method" "$path" "$body" >/dev/null; done 3<fixes
expect 0 setup check later.yaml
cp later.yaml logs.yaml
proved "indexes with the old shards, replicas and field types are findings until their fixes are run"

proxy PUT /_index_template/vendor '{"index_patterns": ["logs-w*"], "priority": 900, "data_stream": {}}' >/dev/null
expect 1 setup apply --journal undo logs.yaml
assert_failed_checks '["priority _index_template/bareplane-web"]'
proxy POST /logs-web-shop/_rollover >/dev/null
proxy DELETE /_index_template/vendor >/dev/null
expect 1 setup check logs.yaml
assert_records 'any(.check == "index-policy" and .target == "logs-web-shop" and (.current | test("000002: none")))'
proxy PUT /logs-web-shop/_settings '{"index.lifecycle.name": "bareplane-web"}' >/dev/null
proxy PUT /logs-web-shop/_settings '{"index.number_of_replicas": 0}' >/dev/null
proxy POST /logs-web-shop/_rollover >/dev/null
expect 0 setup check logs.yaml
proved "a template with higher priority is a finding, and so is the index that it left without a policy"

proxy PUT /logs-early >/dev/null
printf 'version: 1\nstreams:\n  early: {names: [logs-early*]}\n' >early.yaml
expect 1 setup apply --journal undo early.yaml
assert_failed_checks '["data-stream logs-early*"]'
assert_records 'map(select(.check == "left-over") | "\(.status) \(.target)") | sort == ["warn _index_template/bareplane-orders", "warn _index_template/bareplane-web"]'
expect 0 setup undo --journal undo
printf 'version: 1\nstreams:\n  web: {names: [logs-blog-*], keep: 1d}\n' >blog.yaml
expect 1 setup apply --journal undo blog.yaml
assert_failed_checks '["made _ilm/policy/bareplane-web", "made _index_template/bareplane-web", "index-policy logs-web-shop"]'
expect 0 setup check logs.yaml
proved "a plain index is a finding, and another document cannot shorten this one's retention"

sed -i 's/keep: 30d/keep: 7d/; s/  orders: .*/  orders:/' logs.yaml
expect 1 setup check logs.yaml
assert_records 'map(select(.status == "fail").target) == ["_index_template/bareplane-orders", "_ilm/policy/bareplane-web"]'
expect 2 setup apply --journal undo logs.yaml
assert_stderr "in use by a data stream"
proved "drift is reported, and a template that a data stream uses is not deleted"
