#!/bin/bash
# es-setup, efk-ship and es-query against a real OpenSearch with logins and TLS, including es-setup's plan/apply/undo
# conformance checks.
# Weight: 0.75
# Needs: need_elasticsearch, need javac=default-jdk-headless, need_opensearch
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic opensearch
need_opensearch || skip "OpenSearch is missing"
requires python3 jq curl openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; opensearch_down "$WORK"; end_test $status' EXIT
opensearch_up "$WORK" || fail "OpenSearch does not come up"
export PASSWORD=elastic-secret
# This OpenSearch has no lifecycle (ISM) plugin, so a proxy stands in for that API.
port=$(free_port)
python3 "$ROOT/tests/standins/lifecycles.py" "$port" "$OPENSEARCH" opensearch/tls/ca.crt &
within 20 is_listening "$port"
setup() {
  local verb=$1
  shift
  es-setup "$verb" --kind opensearch --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD "$@"
}
ship() { efk-ship --user ship --password env:PASSWORD --ca-file opensearch/tls/ca.crt --url "$OPENSEARCH" "$@"; }
wait_for_hits() {
  es-query --user admin --password env:PASSWORD --ca-file opensearch/tls/ca.crt --url "$OPENSEARCH" --index "$1" --expect "$2" --timeout "${4:-20s}" "$3"
}
cat >logs.yaml <<END
version: 1
streams:
  web: {names: [logs-web-*], keep: 30d, replicas: 0}
  orders: {names: [logs-orders-*], rollover: {size: 512MiB, age: 12h}, replicas: 0, fields: {app.ms: long, client: ip}}
END

expect 1 setup plan logs.yaml
assert_records 'map(.target) == ["_component_template/bareplane-logs", "_plugins/_ism/policies/bareplane-orders", "_index_template/bareplane-orders", "_plugins/_ism/policies/bareplane-web", "_index_template/bareplane-web"]'
expect 0 setup apply --journal undo logs.yaml
expect 0 setup undo --journal undo
assert_records 'map(.action) | unique == ["delete"]'
expect 0 setup apply --journal undo logs.yaml
expect 0 setup apply --journal undo logs.yaml
assert_records 'length == 0'
expect 0 setup check logs.yaml
assert_records 'length == 5 and all(.status == "pass")'
expect 2 es-setup plan --url "$OPENSEARCH" --ca-file opensearch/tls/ca.crt --user admin --password env:PASSWORD logs.yaml
assert_stderr "hint: if it is the other kind of server, use --kind opensearch"
sed -i 's/keep: 30d/keep: 7d/' logs.yaml
expect 1 setup plan logs.yaml
assert_records 'map(.target) == ["_plugins/_ism/policies/bareplane-web"]'
expect 0 setup apply --journal undo logs.yaml
expect 0 setup check logs.yaml
proved "templates and lifecycle policies are created and undone, a second apply changes nothing, and a policy is replaced"

# One field with many types, more fields than the limit, and huge terms.
python3 - >rows <<'END'
import json
for n in range(3000):
    odd = [n, str(n), n % 2 == 0, {"n": n}, [n], "x" * 40000, None][n % 7]
    labels = {f"app.kubernetes.io/{n}": "a", "app": "b"}
    print(json.dumps({"_id": str(n), "@timestamp": "2026-01-31T12:00:00.123456789Z", "message": f"order {n}", "took": n if n % 2 else f"{n} ms",
                      "app": {"odd": odd, f"name{n}": n, "ms": n}, "kubernetes": {"labels": labels}}))
END
# When `app` is mapped as a single field, Lucene's limit on term length applies. When one of its subfields has a type,
# the others are stored but not indexed.
huge_terms=$(grep -c xxx rows)
expect 0 ship --index logs-web-shop --reject dead rows
[ "$(jq -r 'select(.error | test("immense term in field=.app")) | .row._id' dead | sort -u | wc -l)" = "$huge_terms" ] || fail "not all huge terms are reported: $(cut -c1-300 dead | head -2)"
expect 0 ship --index logs-orders-shop rows
expect 0 ship --index logs-orders-shop -v rows
assert_stderr "3000 in = 0 put + 3000 there already"
expect 0 wait_for_hits logs-web-shop $((3000 - huge_terms)) 'message:order'
expect 0 wait_for_hits logs-web-shop 1 'app.name7:7'
expect 0 wait_for_hits logs-web-shop $((3000 - huge_terms)) 'kubernetes.labels.app:b'
expect 0 wait_for_hits logs-orders-shop 1000 'app.ms:>=2000'
expect 2 wait_for_hits logs-web-shop '>0' 'app.ms:>500'
assert_stderr 'app.ms: it has no numeric type'
expect 1 wait_for_hits logs-orders-shop '>3000' 'message:order' 10s
opensearch_do GET /_data_stream/logs-web-shop | jq_check '.data_streams[0].template == "bareplane-web"' >/dev/null || fail "the data stream does not use the bareplane-web template"
opensearch_do GET /logs-web-shop/_mapping | jq_check '[.. | objects | select(has("type") and (.type | type == "string"))] | length < 20' >/dev/null || fail "application fields are added to the mapping"
proved "3,000 events with varying field names, types and lengths are indexed once and found; $huge_terms with huge terms go to the reject file"

proxy() {
  curl -sSf -u "admin:$PASSWORD" -X "$1" "http://127.0.0.1:$port$2" ${3:+-H 'content-type: application/json' --data "$3"}
}
retentions() { proxy GET /_plugins/_ism/explain/logs-web-shop | jq -r '[.. | .min_rollover_age? // empty] | join(",")'; }
proxy POST /logs-web-shop/_rollover >/dev/null
sed 's/keep: 7d/keep: 400d/' logs.yaml >longer.yaml
expect 0 setup apply --journal undo longer.yaml
[ "$(retentions)" = 400d,400d ] || fail "existing indexes are kept for $(retentions)"
expect 0 setup undo --journal undo
[ "$(retentions)" = 7d,7d ] || fail "after undo they are kept for $(retentions)"
proxy PUT /_test '{"ism_paused": true}' >/dev/null
expect 1 setup apply --journal undo longer.yaml
assert_records '.[-1] | .check == "index-policy" and (.current | test("keep 7d")) and (.want | test("keep 400d"))'
expect 1 setup check longer.yaml
proxy PUT /_test '{"ism_paused": false}' >/dev/null
expect 0 setup check longer.yaml
proxy POST /_plugins/_ism/remove/logs-web-shop >/dev/null
expect 1 setup apply --journal undo logs.yaml
read -r method path body < <(jq -r 'select(.check == "index-policy").fix | split(";")[0]' "$OUT")
proxy "$method" "$path" "$body" >/dev/null
expect 0 setup check logs.yaml
proved "existing indexes follow a new keep and its undo, and are findings until ISM has switched them"

expect 2 efk-ship --ca-file opensearch/tls/ca.crt --url "$OPENSEARCH" --index logs-web-shop rows
assert_stderr "answered 401"
expect 2 ship --index other rows
assert_stderr "auth: security_exception"
expect 2 efk-ship --user ship --password env:PASSWORD --url "$OPENSEARCH" --index logs-web-shop rows
assert_stderr certificate
proved "a missing login, a missing permission and an untrusted certificate are each reported"

echo 'ready' >web.log
"$ROOT/scripts/logs-up" --kind opensearch --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD --index logs-web-up --setup logs.yaml --state state "$WORK/web.log" >up.log 2>&1 &
up=$!
within 60 test -e state/proved
expect 0 wait_for_hits logs-web-up 2 '*' 60s
kill "$up"
expect 0 wait_for_hits logs-web-up 1 'message:ready'
proved "logs-up ships a log to OpenSearch"

LIFECYCLES=http://127.0.0.1:$port SERVER_KIND=opensearch conformance es-setup
