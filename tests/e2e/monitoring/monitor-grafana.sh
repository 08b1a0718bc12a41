#!/bin/bash
# A real Prometheus returns data for each query of the Grafana dashboard, from the output of redfish-metrics and
# snmp-metrics.
# Weight: 0.5
# Needs: need prometheus=prometheus, need ipmitool=ipmitool ipmi_sim=openipmi, need_net_snmp
. "$(dirname "$0")/../lib.sh"
uses oracles
need_net_snmp || skip "net-snmp is missing"
need prometheus=prometheus curl=curl || skip "Prometheus is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; { kill $(jobs -p); wait; } 2>/dev/null || true; end_test $status' EXIT
background() { "${@:2}" >"$1.log" 2>&1 </dev/null & }

bmc=$(free_port) agent=127.0.0.1:$(free_port) pages=$(free_port) port=$(free_port)
export BMC=calvin SNMP_PERSISTENT_DIR=$WORK/agent MIBS=''
background bmc python3 "$ROOT/tests/standins/bmc.py" "$bmc"
printf 'agentAddress udp:%s\nrocommunity public 127.0.0.1\n' "$agent" >snmpd.conf
background snmpd snmpd -f -Lo -C -c snmpd.conf
mkdir www
background www python3 -m http.server --bind 127.0.0.1 --directory www "$pages"
cat >prometheus.yaml <<END
global: {scrape_interval: 1s}
scrape_configs:
$(for page in redfish snmp old; do
  echo "- {job_name: $page, honor_labels: true, metrics_path: /$page.prom, static_configs: [{targets: ['127.0.0.1:$pages']}]}"
done)
END
within 20 snmpget -v2c -c public -r0 "$agent" 1.3.6.1.2.1.1.3.0
within 20 is_listening "$bmc"
# An incomplete scrape also shows up in a panel.
redfish-metrics --user root --password env:BMC --target "web1=http://127.0.0.1:$bmc" --out www/redfish.prom
snmp-metrics --target "web2=$agent" --out www/snmp.prom
# An older BMC, with fans and voltages.
cp -r "$ROOT/tests/fixtures/examples/bmc" web3
chassis=web3/redfish/v1/Chassis/1
jq '.Power = {"@odata.id": "/redfish/v1/Chassis/1/Power"}' $chassis/index.json >with && mv with $chassis/index.json
mkdir $chassis/Power
echo '{"Voltages": [{"MemberId": "0", "Name": "12V", "ReadingVolts": 12.1, "Status": {"State": "Enabled"}}]}' >$chassis/Power/index.json
redfish-metrics --replay web3 --out www/old.prom
jq -r '.panels[].targets[].expr' "$ROOT/scripts/monitor-grafana.json" >queries
grep -oh 'bareplane_[a-z_]*' queries | sort -u >names
while read -r name; do grep -qh "^${name}{" www/*.prom || fail "no command writes $name"; done <names
proved "the commands write all $(wc -l <names) metrics that the dashboard uses"

background prometheus prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address="127.0.0.1:$port"
# query PROMQL: runs the query with Grafana's variables filled in.
query() { curl -sS "http://127.0.0.1:$port/api/v1/query" --data-urlencode "query=$(sed 's/$target/.*/g; s/$__rate_interval/1m/g' <<<"$1")"; }
has_results() { query "$1" | jq_check '.status == "success" and (.data.result | length > 0)'; }
while read -r promql; do
  case $promql in
    # A query that lists problems must be valid, but may return nothing.
    *' > 0' | *' == 0') within 20 has_results "${promql% [>=]* 0}" && query "$promql" | jq_check '.status == "success"' >/dev/null ;;
    *) within 20 has_results "$promql" ;;
  esac || fail "Prometheus has no answer: $promql"
done <queries
proved "Prometheus answers $(wc -l <queries) panels"
