#!/bin/bash
# monitor-bmc raises alarms in real Zabbix 6.0 and 7.0 for a BMC that is never read completely, for a supply that
# disappears, and for a host that sends nothing.
# Weight: 0.5
# Needs: need_zabbix
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix redfish-tree
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/6.0"; zabbix_down "$WORK/7.0"; end_test $status' EXIT
cd "$WORK" && chmod a+x .
export PASSWORD=$ZABBIX_PASSWORD BMC=calvin
supplies() { jq -nc --arg first "$1" '{PowerSupplies: [{Name: "PS1", Status: {State: $first, Health: "OK"}}, {Name: "PS2", Status: {State: "Enabled", Health: "Critical"}}]}'; }
redfish_tree tree 'del(."/Systems/1/Storage/0/Drives/1") | ."/Chassis/1/Power" = '"$(supplies Enabled)"

check_server() {
  local dir=$WORK/$1 OUT=$WORK/$1/out ERR=$WORK/$1/err port
  zabbix_up "$dir" "$1" || fail "Zabbix $1 does not come up"
  zabbix_template "$dir" "$1" || fail "the template does not go into $1"
  cd "$dir"
  port=$(free_port)
  python3 "$ROOT/tests/standins/bmc.py" "$port" "tree=$WORK/tree/redfish/v1" >bmc.log 2>&1 &
  # shellcheck disable=SC2064 # the pid of now
  trap "kill $!" EXIT
  within 20 is_listening "$port"
  jq -nc '("partial", "silent") as $name | {cluster: "prod", $name, roles: ["worker"], ip: "10.0.0.1", labels: {}, kubernetes: "1.35.0", ssh: {port: 22}}' >hosts
  # shellcheck disable=SC2016 # Zabbix's macro
  expect 0 zbx-sync apply --url "$(cat url)" --user Admin --password env:PASSWORD --template "Bareplane machine" --group Machines \
    --macro '{$BAREPLANE.SILENCE}=40s' --journal undo hosts
  poll() {
    jq -nc --arg address "http://127.0.0.1:$port" '{name: "partial", $address}' |
      "$ROOT/scripts/monitor-bmc" --server "127.0.0.1:$(cat port)" --user root --password env:BMC --state state >>polls 2>&1 || true
  }
  problems() {
    zabbix_do "$dir" host.get "{\"filter\": {\"host\": [\"$1\"]}}" | jq -c '{hostids: map(.hostid)}' >query
    zabbix_do "$dir" problem.get "$(cat query)" | jq -c --arg name "$2" 'map(select(.name | startswith($name)))'
  }
  has_problem() { poll && [ "$(problems "$1" "$2")" != '[]' ]; }

  within 60 has_problem partial 'PS2 is in a critical state'
  jq_check -s 'map(select(.record == "scrape").complete) == [false]' state/readings >/dev/null || fail "the BMC was read completely"
  proved "$1: the failed supply of a BMC that is never read completely is an alarm"

  poll
  curl -sSf -o /dev/null -X PUT -d "$(supplies Absent)" "http://127.0.0.1:$port/redfish/v1/Chassis/1/Power"
  within 30 has_problem partial 'PS1 has disappeared'
  poll
  zabbix_do "$dir" event.acknowledge "$(problems partial PS1 | jq -c '{eventids: map(.eventid), action: 1}')" >/dev/null
  is_closed() { ! has_problem partial 'PS1 has disappeared'; }
  within 30 is_closed

  within 120 has_problem silent 'No complete reading'
  within 120 has_problem partial 'No complete reading'
  is_closed || fail "the acknowledged alarm came back"
  proved "$1: a supply that disappears is an alarm until it is closed; silent and partial hosts are alarms too"

  curl -sSf -o /dev/null -X PUT -d '{"Drives": []}' "http://127.0.0.1:$port/redfish/v1/Systems/1/Storage/0"
  # shellcheck disable=SC2317 # called by within
  is_complete() { ! has_problem partial 'No complete reading'; }
  within 120 is_complete
  curl -sSf "http://127.0.0.1:$port/counts" | jq_check '.logins == 1' >/dev/null || fail "the session was not reused"
  proved "$1: a complete reading ends that alarm, and all polls shared one login"
}

(check_server 6.0) &
zabbix_6_pid=$!
(check_server 7.0)
wait "$zabbix_6_pid" || fail "the checks failed with Zabbix 6.0"
