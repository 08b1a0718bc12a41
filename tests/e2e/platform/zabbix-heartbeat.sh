#!/bin/bash
# A real Zabbix confirms values although it has lost its database, its alerters hang, or its proxy has lost the server. Each
# time a control plane says so, the outside service gets no more calls, and the end is reported too. A heartbeat
# whose problem is older than its action is no outage. The four run side by side.
# Commands: bareplane monitor, zbx-sync.
# Weight: 1
# Needs: root, need_zabbix_proxy
. "$(dirname "$0")/../lib.sh"
uses reporter
{ is_root && need_zabbix_proxy; } || skip "root or Zabbix is missing"
if [ $# = 0 ]; then
  children=() status=0
  for fault in database alerters server action; do unshare --mount --net bash "$0" $fault & children+=($!); done
  for child in "${children[@]}"; do wait_child 1500 "$child" || status=1; done
  exit $status
fi
alerters() { pgrep -g "$(cat zabbix/server.job)" -f 'alerter #'; }
trap 'status=$?; zabbix_end "$WORK/site/proxy.job"; reporter_down; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK" && reporter_isolate && reporter_up 'heartbeat: {webhook: "env:PING"}'

if [ "$1" = server ]; then
  zabbix_proxy "$WORK/site" "$ZABBIX"
  proxy=$(zabbix_do zabbix proxy.create '{"name": "site", "operating_mode": 0}' | jq '.proxyids[0]')
  zabbix_do zabbix host.massupdate "$(zabbix_do zabbix host.get '{"output": ["hostid"], "filter": {"host": ["cp1", "cluster lab"]}}' |
    jq -c --argjson proxy "$proxy" '{hosts: ., monitored_by: 1, proxyid: $proxy}')" >/dev/null
  sed -i "s/server: \"127.0.0.1:[0-9]*/server: \"127.0.0.1:$(cat site/port)/" platform.yaml && reporter_install
fi
heartbeat_action() { zabbix_do zabbix action.get '{"search": {"name": "heartbeat"}}' | jq -c 'map(.actionid)'; }
has_heartbeat_problem() { zabbix_do zabbix problem.get '{"search": {"name": "Heartbeat"}}' | jq_check 'length == 1'; }
has_pings() { [ "$(wc -l <pings)" -ge "$1" ]; }

# Zabbix reads its configuration every ten seconds.
[ "$1" != action ] || { expect 0 zabbix_do zabbix action.delete "$(heartbeat_action)" && sleep 15; }
reporter_runs &
if [ "$1" = action ]; then
  within 180 has_heartbeat_problem
  expect 0 zbx-sync notify apply --platform platform.yaml
fi
# A heartbeat that the host cannot read would be reported by now.
within 600 has_pings 7
! has_message '.subject | test("Zabbix does not|Heartbeat")' || fail "$1: a message, although Zabbix works"
[ "$1" != action ] || { proved "the heartbeat starts although its problem is older than its action" && exit; }

since=$EPOCHSECONDS
case $1 in
  database) postgres_stop "$ZABBIX/db" ;;
  alerters) alerters | xargs kill -STOP ;;
  server) zabbix_server_down "$ZABBIX" ;;
esac
sleep 5 && pings=$(wc -l <pings)
within 900 has_message '.subject | startswith("Problem: Zabbix does not")'
record_time "Zabbix without its $1" $((EPOCHSECONDS - since)) 600
! has_pings $((pings + 1)) || fail "$1: the outside service is still called"

case $1 in
  database) postgres_start "$ZABBIX/db" ;;
  alerters) alerters | xargs kill -CONT ;;
  server) zabbix_server "$ZABBIX" 7.0 ;;
esac
within 400 has_message '.subject | startswith("Resolved: Zabbix does not")'
within 120 has_pings $((pings + 1))
proved "Zabbix without its $1 is reported, and so is its return"
