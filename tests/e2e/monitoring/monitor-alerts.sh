#!/bin/bash
# promtool evaluates the alert rules on the pages of a healthy and of a failing server. A real Prometheus then scrapes
# `--listen`, while one BMC hangs.
# Weight: 0.5
# Needs: need prometheus=prometheus promtool=prometheus
. "$(dirname "$0")/../lib.sh"
uses redfish-tree
requires prometheus promtool
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; { kill $(jobs -p); wait; } 2>/dev/null || true; end_test $status' EXIT
RULES=$ROOT/scripts/monitor-alerts.yaml
export BMC=calvin

redfish_tree healthy
redfish_tree failing '
  .["/Chassis/1/Thermal"] |= (.Fans[0].Status.Health = "Critical" | .Fans[0].Reading = 100 | .Fans[1] |= (del(.Status.Health) | .Reading = 200)
    | .Temperatures[0] |= (del(.Status.Health) | .ReadingCelsius = 50) | .Temperatures[1].ReadingCelsius = null)
  | .["/Chassis/1/Power"].Redundancy[0].Status.Health = "Warning"
  | .["/Systems/1/Storage/0/Drives/0"].FailurePredicted = true | del(.["/Systems/1/Storage/0/Drives/1"])'
expect 0 redfish-metrics --replay healthy --out healthy.prom
expect 1 redfish-metrics --replay failing --out failing.prom
expect 3 redfish-metrics --user root --password env:BMC --target dead=http://127.0.0.1:1 --tries 1 --format prometheus
cp "$OUT" dead.prom
promtool check metrics <failing.prom 2>lint || ! grep -v 'suffix\|abbreviated\|unit' lint || fail "the page is invalid"

# assert_alerts MINUTE ALERTS: with the pages unchanged since minute 0, exactly these alerts fire. Each is
# "ALERT TARGET NAME". The page of `healthy` is never written again.
assert_alerts() {
  grep -hv '^#' ./*.prom | jq -Rs --arg rules "$RULES" --arg minute "$1" --argjson alerts "$2" '
    def values: if (.series | test("timestamp") | not) then "\(.value)+0x30" elif .series | test("healthy") then "0+0x30" else "0+60x30" end;
    {rule_files: [$rules], evaluation_interval: "1m", tests: [{interval: "1m",
      input_series: [split("\n")[] | capture("(?<series>.*) (?<value>[^ ]+)$") | {series, values: values}],
      promql_expr_test: [{expr: "count by (alertname, target, name) (ALERTS{alertstate=\"firing\"})", eval_time: "\($minute)m",
        exp_samples: [$alerts[] | capture("(?<alert>[^ ]+) (?<target>[^ ]+) ?(?<name>.*)")
          | {value: 1, labels: "{alertname=\"\(.alert)\", target=\"\(.target)\"\(if .name == "" then "" else ", name=\"\(.name)\"" end)}"}]}]}]}' >rules-test.json
  promtool test rules rules-test.json || fail "other alerts fire in minute $1"
}
at_once='["HardwareCritical failing Fan 1", "DriveFailurePredicted failing Drive 0"]'
soon=$(jq -c '. + ["HardwareWarning failing Supplies", "SensorAboveLimit failing Inlet", "SensorBelowLimit failing Fan 2", "MachineUnreachable dead"]' <<<"$at_once")
assert_alerts 1 "$at_once"
assert_alerts 6 "$soon"
assert_alerts 16 "$(jq -c '. + ["SensorUnreadable failing CPU", "ScrapeIncomplete failing", "ScrapeStale healthy"]' <<<"$soon")"
proved "each fault raises one alert after its delay; a healthy server raises none until its page is stale"

bmc=$(free_port) stuck=$(free_port) exporter=127.0.0.1:$(free_port) port=$(free_port)
python3 "$ROOT/tests/standins/bmc.py" "$bmc" tree=healthy/redfish/v1 >bmc.log 2>&1 &
python3 "$ROOT/tests/standins/bmc.py" "$stuck" hang=/Chassis >stuck.log 2>&1 &
within 20 is_listening "$bmc"
within 20 is_listening "$stuck"
redfish-metrics --user root --password env:BMC --target "web1=http://127.0.0.1:$bmc" --target "stuck=http://127.0.0.1:$stuck" \
  --every 1s --timeout 3s --listen "$exporter" >exporter.out 2>exporter.log &
exporter_pid=$!
cat >prometheus.yaml <<END
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: ['$RULES']
scrape_configs: [{job_name: bmc, static_configs: [{targets: ['$exporter']}]}]
END
prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address="127.0.0.1:$port" >prometheus.log 2>&1 &
has_result() { curl -sS "http://127.0.0.1:$port/api/v1/query" --data-urlencode "query=$1" | jq_check '.data.result | length == 1'; }
within 60 has_result 'bareplane_temperature_celsius{target="web1", name="Inlet"} == 21'
within 60 has_result 'ALERTS{alertname="MachineUnreachable", target="stuck"}'
! has_result 'count(ALERTS{target="web1"})' >/dev/null || fail "a healthy server has an alert"
curl -sSf -o /dev/null -X PUT -u root:calvin -d '{"Status": {"State": "Enabled", "Health": "Critical"}}' "http://127.0.0.1:$bmc/redfish/v1/Systems/1/Storage/0/Drives/1"
within 60 has_result 'ALERTS{alertname="HardwareCritical", alertstate="firing", target="web1", name="Drive 1"}'
curl -sSf "http://$exporter/metrics?target=web1" >page
{ grep -q 'target="web1"' page && ! grep -q stuck page; } || fail "the page of one target has others"
[ "$(curl -s -o /dev/null -w '%{http_code}' "http://$exporter/metrics?target=other")" = 404 ] || fail "an unknown target has a page"
kill -TERM "$exporter_pid"
wait_child 60 "$exporter_pid" || true
for server in "$bmc" "$stuck"; do curl -sSf "http://127.0.0.1:$server/counts" | jq_check '.sessions == 0' >/dev/null || fail "a session is left"; done
proved "Prometheus gets the cached readings and fires for a failed drive, while another BMC hangs"
