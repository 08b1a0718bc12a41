#!/bin/bash
# Against stand-ins for Kibana and OpenSearch Dashboards, kibana-objects passes the plan/apply/undo conformance checks
# and preserves users' copies of objects.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; end_test $status' EXIT
export PASSWORD=kibana-secret KIBANA

start_stand_in() {
  local port
  port=$(free_port)
  python3 "$ROOT/tests/standins/kibana.py" "$port" "$1" &
  within 20 is_listening "$port"
  KIBANA=http://127.0.0.1:$port
}
objects() { kibana-objects "$1" --url "$KIBANA" --user admin --password env:PASSWORD "${@:2}"; }
api() { curl -sSf -u "admin:$PASSWORD" -H 'kbn-xsrf: x' "$KIBANA/s/$1/api/saved_objects/$2" "${@:3}"; }
import() { api "$1" '_import?overwrite=true' -F "file=@$2" | jq_check .success >/dev/null || fail "$2 is not imported"; }
saved_objects() { api "$1" _export --data '{"type": ["dashboard", "visualization", "lens"], "excludeExportDetails": true}'; }

start_stand_in kibana
cat >sales.ndjson <<'END'
{"type": "lens", "id": "revenue", "attributes": {"title": "Revenue"}, "references": []}
{"type": "dashboard", "id": "sales", "attributes": {"title": "Sales"}, "references": [{"name": "p", "type": "lens", "id": "revenue"}]}
END
head -1 sales.ndjson >revenue.ndjson
import default revenue.ndjson
sed -i 's/"Revenue"/"Revenue in euros"/' revenue.ndjson
import europe revenue.ndjson
before=$(saved_objects europe)
expect 1 objects plan --space europe sales.ndjson
assert_records 'length == 2 and all(.record == "finding")'
expect 1 objects apply --space europe --overwrite --journal undo sales.ndjson
assert_records '.[0].current | test("Revenue in euros")'
[ "$(saved_objects europe)" = "$before" ] || fail "the copy was changed: $(saved_objects europe)"
expect 1 objects apply --space asia --journal undo sales.ndjson
[ -z "$(saved_objects asia)" ] || fail "a dashboard without its chart is left: $(saved_objects asia)"
proved "a copy in a space stays, and nothing is written that would refer to it or to a missing object"

cat >ops.yaml <<'END'
version: 1
name: ops
views: {logs: logs-*}
dashboards:
  main:
    title: Ops
    panels:
    - {title: Total, show: number}
    - {title: Hosts, show: top, by: host.name}
END
expect 0 objects apply --journal undo ops.yaml
api default visualization/bareplane.ops.main.total -X PUT --data '{"attributes": {"uiStateJSON": "{\"colors\":1}"}}' >/dev/null
saved_objects default | jq -c 'select(.id == "bareplane.ops.main") | .id = "saved-as"' >copy.ndjson
import default copy.ndjson
sed -i '/Hosts/d; s/show: number/&, query: "a:b"/' ops.yaml
expect 1 objects apply --prune --overwrite --journal undo ops.yaml
assert_records 'map(select(.record == "finding") | "\(.target): \(.current)") == ["visualization/bareplane.ops.main.hosts: dashboard/saved-as (Ops) refers to it"]'
saved_objects default >"$OUT"
assert_records 'map(.id) | contains(["saved-as", "bareplane.ops.main.hosts"])'
assert_records 'any(.attributes.uiStateJSON == "{\"colors\":1}")'
api default dashboard/saved-as -X DELETE >/dev/null
expect 0 objects apply --prune --journal undo ops.yaml
assert_records 'map("\(.action) \(.target)") == ["delete visualization/bareplane.ops.main.hosts"]'
proved "--prune leaves a dashboard that was saved as new and the chart it shows, and an update keeps a user's colours"

sed 's/logs-\*/logs-ops-*/' ops.yaml >narrow.yaml
expect 0 objects apply --overwrite --journal undo narrow.yaml
jq 'del(.target, .moves[].read_back)' undo >old-journal
api default index-pattern/bareplane.ops.logs -X PUT --data '{"attributes": {"fieldFormatMap": "{\"ms\":1}"}}' >/dev/null
expect 0 objects undo --journal old-journal
expect 0 objects export Ops
assert_records 'map(select(.type == "index-pattern").attributes | [.title, .fieldFormatMap]) == [["logs-*", "{\"ms\":1}"]]'
proved "undo with a journal that has no target keeps field formats that were added later"

conformance kibana-objects

start_stand_in osd
expect 0 objects apply --header securitytenant=red --journal red ops.yaml
expect 0 objects apply --header securitytenant=blue --journal blue ops.yaml
expect 1 objects undo --header securitytenant=blue --journal red
assert_records '.[0].error == "other-target"'
expect 0 objects undo --header securitytenant=red --journal red
expect 0 objects check --header securitytenant=blue ops.yaml
proved "undo refuses another tenant"
