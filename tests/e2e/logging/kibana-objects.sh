#!/bin/bash
# kibana-objects against stand-ins for Kibana and OpenSearch Dashboards. The queries of the shipped dashboard run on a
# real Elasticsearch.
# Weight: 0.75
# Needs: need_elasticsearch
# Shares: elastic
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires python3 jq curl openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
export PASSWORD=elastic-secret
# Elasticsearch starts slowly and the stand-ins do not need it, so start it in the background.
(if elastic_shared "$WORK"; then touch ready; else touch away; fi) >elastic-start.log 2>&1 &

# start_stand_in kibana|osd [FAULT=VALUE…]: starts a stand-in server. Sets URL.
start_stand_in() {
  local port
  port=$(free_port)
  python3 "$ROOT/tests/standins/kibana.py" "$port" "$@" >>stand-in.log 2>&1 &
  within 20 is_listening "$port"
  URL=http://127.0.0.1:$port
}
objects() {
  local verb=$1
  shift
  kibana-objects "$verb" --url "$URL" --user "${LOGIN_USER:-admin}" --password env:PASSWORD "$@"
}
# edit_manually TYPE/ID JSON: changes an object's attributes on the server, as a user would.
edit_manually() {
  curl -sSf -o answer -u "admin:$PASSWORD" -H 'kbn-xsrf: x' -H 'osd-xsrf: x' -X PUT --data "{\"attributes\": $2}" "$URL/api/saved_objects/$1"
}
cat >shop <<'END'
version: 1
name: shop
views: {logs: logs-*}
searches:
  errors: {title: Errors, query: "log.level:error"}
dashboards:
  overview:
    title: Shop
    panels:
    - {title: Requests, show: number, query: "http.response.status_code:*"}
    - {title: Events by level, show: count, by: log.level}
    - {title: Traffic, show: top, by: url.original, measure: sum(http.response.body.bytes)}
    - {show: lines, search: errors}
END

for kind in kibana osd; do
  cp shop shop.yaml
  start_stand_in $kind migrating=2
  expect 1 objects plan shop.yaml
  assert_records 'map("\(.action) \(.target)") == ["create index-pattern/bareplane.shop.logs", "create search/bareplane.shop.errors",
    "create visualization/bareplane.shop.overview.requests", "create visualization/bareplane.shop.overview.events-by-level",
    "create visualization/bareplane.shop.overview.traffic", "create dashboard/bareplane.shop.overview"]'
  expect 0 objects apply --journal $kind.undo shop.yaml
  assert_records 'length == 6'
  expect 0 objects apply --journal $kind.undo shop.yaml
  assert_records 'length == 0'
  expect 0 objects check shop.yaml
  assert_records 'length == 6 and all(.status == "pass")'
  expect 0 objects undo --journal $kind.undo
  assert_records 'map(.action) | unique == ["delete"]'
  expect 1 objects export
  [ ! -s "$OUT" ] || fail "something is left"
  expect 0 objects apply --journal $kind.undo shop.yaml
  sed 's/title: Errors, query/columns: [log.level], title: Errors, query/' shop.yaml >more.yaml
  expect 1 objects plan more.yaml
  assert_records 'map(.target) == ["search/bareplane.shop.errors"] and (.[0].diff | test("\\+ +\"log.level\""))'
  proved "$kind: objects are created and undone, a second apply changes nothing, and a change is shown as a diff"

  edit_manually visualization/bareplane.shop.overview.traffic '{"title": "Mine"}'
  edit_manually index-pattern/bareplane.shop.logs '{"fieldFormatMap": "{}"}'
  expect 1 objects check shop.yaml
  assert_records 'map(select(.status == "fail")) | length == 1 and (.[0].current | test("changed since")) and (.[0].fix | test("--overwrite"))'
  sed -i 's/query: "log.level:error"/query: "log.level:warn"/; s/logs-\*/logs-shop-*/; /Events by level/d' shop.yaml
  expect 1 objects apply --journal $kind.undo shop.yaml
  assert_records 'map("\(.record) \(.target)") == ["change search/bareplane.shop.errors", "change dashboard/bareplane.shop.overview",
    "finding index-pattern/bareplane.shop.logs", "finding visualization/bareplane.shop.overview.traffic",
    "finding visualization/bareplane.shop.overview.events-by-level"] and .[-1].status == "warn"'
  assert_stderr "no longer has visualization/bareplane.shop.overview.events-by-level"
  expect 0 objects apply --journal $kind.undo --overwrite --prune shop.yaml
  assert_records 'map("\(.action) \(.target)") == ["update index-pattern/bareplane.shop.logs", "update visualization/bareplane.shop.overview.traffic",
    "delete visualization/bareplane.shop.overview.events-by-level"]'
  expect 0 objects check --prune shop.yaml
  expect 0 objects export
  assert_records 'map(select(.type == "index-pattern").attributes.fieldFormatMap) == ["{}"]'
  expect 0 objects undo --journal $kind.undo
  expect 0 objects export
  assert_records 'map(.attributes.title) | contains(["Mine", "logs-*"])'
  expect 1 objects check shop.yaml
  assert_stderr "no longer has visualization/bareplane.shop.overview.events-by-level"
  expect 0 objects apply --overwrite --prune --journal $kind.undo shop.yaml
  proved "$kind: a manual edit is kept unless --overwrite is given, and undo restores it"

  expect 0 objects export Shop
  cp "$OUT" $kind.ndjson
  edit_manually dashboard/bareplane.shop.overview '{"title": "Shop"}'
  expect 0 objects export Shop
  cmp -s "$OUT" $kind.ndjson || fail "an export changes by itself"
  expect 1 objects export Nothing
  assert_stderr "no dashboard .Nothing."
  proved "$kind: an export is stable while the objects are unchanged"
done

cp shop shop.yaml
start_stand_in kibana taken=bareplane.shop.errors
expect 1 objects apply --journal taken shop.yaml
assert_records 'map(select(.record == "finding")) | map("\(.target) \(.current)") == ["search/bareplane.shop.errors conflict"]'
start_stand_in kibana
expect 0 objects apply --journal ops --space ops shop.yaml
expect 0 objects apply --journal first shop.yaml
expect 0 objects check --space ops shop.yaml
expect 0 objects export --space ops
assert_records 'all(.id | endswith("@ops"))'
# The server rejects one of the objects for an unknown attribute.
jq -c 'if .type == "search" then .references = [] | .attributes.wrong = 1 else . end' kibana.ndjson >wrong.ndjson
start_stand_in kibana
expect 1 objects apply --journal wrong wrong.ndjson
assert_records 'map(select(.record == "finding").current) | length == 1 and (.[0] | test("unknown: .*attributes.wrong"))'
echo '{"type": "lens", "id": "l", "attributes": {"title": "L"}}' >lens.ndjson
expect 0 objects apply --journal lens lens.ndjson
expect 1 objects apply --journal lens --space other lens.ndjson
assert_records 'length == 1 and (.[0].current | test("another space"))'
expect 1 objects export --space other
[ ! -s "$OUT" ] || fail "a copy is left"
proved "each object that the server rejects is a finding, and each space has its own objects"

# Copy exported objects to another server repeatedly, until a user edits one there.
start_stand_in kibana
expect 0 objects apply --journal taken lens.ndjson
sed 's/"L"/"M"/' lens.ndjson >lens2.ndjson
expect 0 objects apply --journal taken lens2.ndjson
assert_records 'map(.action) == ["update"]'
expect 0 objects check lens2.ndjson
edit_manually lens/l '{"state": {"color": "blue"}}'
expect 1 objects apply --journal taken lens.ndjson
assert_records 'map(.current) == ["it was changed since kibana-objects wrote it"]'
jq -c 'select(.type != "index-pattern")' kibana.ndjson >part.ndjson
expect 2 objects apply part.ndjson
assert_stderr "refers to index-pattern/bareplane.shop.logs, which does not exist"
proved "exported objects are managed like a document, and a dangling reference is refused before anything is sent"

start_stand_in osd
expect 2 objects apply --journal new kibana.ndjson
assert_stderr "the objects are from version 8.8.0, but the server is 2.19.0"
jq -c 'del(.coreMigrationVersion)' kibana.ndjson >sly.ndjson
expect 2 objects apply --journal new sly.ndjson
assert_stderr "belongs to a more recent version"
assert_stderr "not newer than this one"
expect 1 objects apply --journal new lens.ndjson
assert_records 'map(.current) == ["unsupported_type"]'
expect 2 kibana-objects check --url "$URL" shop.yaml
assert_stderr "answered 401"
LOGIN_USER=reader expect 2 objects apply --journal reader shop.yaml
assert_stderr "answered 403: .*Unable to bulk_create"
start_stand_in kibana migrating=99
expect 3 objects check --tries 2 shop.yaml
assert_stderr "not ready yet"
proved "a newer format, a missing permission and a server that is not ready give distinct errors"

# Run the shipped dashboard's queries on events from the real pipeline.
within 240 test -e ready -o -e away
[ -e ready ] || fail "Elasticsearch does not come up: $(tail -3 elastic-start.log)"
ELASTIC=https://127.0.0.1:$(cat elastic/port)
port=$(free_port)
python3 "$ROOT/tests/standins/lifecycles.py" "$port" "$ELASTIC" elastic/tls/ca.crt &
within 20 is_listening "$port"
printf 'version: 1\nstreams: {web: {names: [logs-web-*], replicas: 0}}\n' >logs.yaml
expect 0 es-setup apply --journal setup --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD logs.yaml
mkdir -p pods/shop_web-1_11111111-2222-3333-4444-555555555555/web
python3 - >pods/shop_web-1_11111111-2222-3333-4444-555555555555/web/0.log <<'END'
import datetime
now = datetime.datetime.now(datetime.UTC)
for n in range(1000):
    time = (now - datetime.timedelta(minutes=n)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    level = ("error", "info", "INFO", "warn")[n % 4]
    line = f'{{"level":"{level}","msg":"order {n}"}}'
    if n % 2:
        status = 500 if n % 10 == 1 else 200
        line = f'10.0.0.7 - - [31/Jan/2026:12:00:00 +0100] "GET /{n % 7} HTTP/1.1" {status} 612 "-" "curl/8"'
    print(time, "stdout F", line)
END
log-tail --until end 'pods/*/*/*.log' | log-parse | efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" --index logs-web-shop
elastic_do POST /logs-web-shop/_refresh >/dev/null
kibana-objects render "$ROOT/scripts/logs-dashboards.yaml" >shipped.ndjson
python3 "$ROOT/tests/oracles/panels.py" shipped.ndjson >panels
while read -r panel; do
  title=$(jq -r .title <<<"$panel")
  for field in $(jq -r '.fields[]' <<<"$panel"); do
    # Only syslog events and hosts without pods have host.name.
    [ "$field" = host.name ] || elastic_do GET "/logs-web-shop/_field_caps?fields=$field" | jq_check --arg field "$field" '.fields | has($field)' >/dev/null ||
      fail "$title: there is no field $field"
  done
  elastic_do POST "/$(jq -r .index <<<"$panel")/_search" "$(jq -c .question <<<"$panel")" |
    jq -c --arg title "$title" '{title: $title, hits: .hits.total.value, buckets: [.aggregations[]?.buckets? | length]}'
done <panels >"$OUT"
# The errors are the 250 JSON lines of that level and the 100 requests with status 500.
assert_records 'map({(.title): .hits}) | add == {"Events": 1000, "Errors": 350, "Requests": 500, "Requests that failed": 100, "Events by level": 1000,
  "Requests by status": 500, "Pods that log most": 1000, "What fails": 100}'
assert_records 'all(.buckets == [] or .buckets[0] > 0)'
# kibana-objects finds a document's objects by a token in their descriptions. Check that search on a text field, which
# is how the servers map descriptions.
elastic_do PUT /descriptions '{"mappings": {"properties": {"description": {"type": "text"}}}}' >/dev/null
jq -c 'select(.attributes.description) | {create: {}}, {description: .attributes.description}' shipped.ndjson >described
curl -sSf --cacert elastic/tls/ca.crt -u "admin:$PASSWORD" -H 'content-type: application/x-ndjson' --data-binary @described "$ELASTIC/descriptions/_bulk?refresh=true" >answer
token=$(jq -r 'select(.type == "dashboard").attributes.description | capture("\\(logs (?<token>[0-9a-f]{8}) ").token' shipped.ndjson)
[ "$(elastic_do POST /descriptions/_count "{\"query\": {\"simple_query_string\": {\"query\": \"$token\", \"fields\": [\"*\"], \"lenient\": true}}}" | jq .count)" = "$(($(wc -l <described) / 2))" ] ||
  fail "objects are not found by $token"
proved "each panel of the shipped dashboard gets the expected hits from a real Elasticsearch"
