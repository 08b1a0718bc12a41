#!/bin/bash
# zbx-send delivers to a real proxy group of Zabbix 7.0, whichever of its proxies is named, also after one has failed.
# Weight: 0.5
# Needs: need_zabbix_proxy
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix_proxy || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_end "$WORK/a/proxy.job"; zabbix_end "$WORK/b/proxy.job"; zabbix_down "$WORK/server"; end_test $status' EXIT
cd "$WORK" && chmod a+x .

zabbix_up "$WORK/server" 7.0 ProxyConfigFrequency=1 || fail "Zabbix does not come up"
group=$(zabbix_do server proxygroup.create '{"name": "site", "failover_delay": "10s", "min_online": "1"}' | jq '.proxy_groupids[0]')
for name in a b; do
  zabbix_proxy "$WORK/$name" "$WORK/server"
  zabbix_do server proxy.create "$(jq -nc --arg name "$name" --argjson group "$group" --argjson port "$(cat "$name/port")" \
    '{$name, operating_mode: 0, proxy_groupid: $group, local_address: "127.0.0.1", local_port: "\($port)"}')" >/dev/null
done
are_online() { zabbix_do server proxy.get '{"output": ["state"]}' | jq_check 'map(.state) == ["2", "2"]'; }
within 120 are_online
zabbix_do server host.create "$(jq -nc --argjson group "$group" '[range(4) | {host: "m\(.)", groups: [{groupid: "2"}], monitored_by: 2, proxy_groupid: $group}]')" >hosts
zabbix_do server item.create "$(jq -c '.hostids | map({hostid: ., name: "k", key_: "k", type: 2, value_type: 3})' hosts)" >/dev/null
# are_on_proxies COUNT: whether all hosts are assigned, to this many proxies.
are_on_proxies() { [ "$(zabbix_sql "$WORK/server" 'SELECT count(*), count(DISTINCT proxyid) FROM host_proxy')" = "4|$1" ]; }
within 120 are_on_proxies 2

values() { jq -nc --argjson value "$1" 'range(4) | {host: "m\(.)", key: "k", $value}'; }
send() { values "$2" | zbx-send --server "$1" --tries 1; }
is_stored_once() { [ "$(zabbix_sql "$WORK/server" "SELECT count(*), count(DISTINCT itemid) FROM history_uint JOIN items USING (itemid) WHERE key_ = 'k' AND value = $1")" = '4|4' ]; }
a=127.0.0.1:$(cat a/port) b=127.0.0.1:$(cat b/port)
within 120 send "$a" 0
within 120 send "$b" 0
expect 0 send "$a" 1
expect 0 send "$b" 2
within 60 is_stored_once 1
within 60 is_stored_once 2
{ values 3 && echo '{"host": "m0", "key": "other", "value": 3}'; } | expect 1 zbx-send --server "$a"
assert_records 'map(.key) == ["other"]'
within 60 is_stored_once 3
proved "each host's values reach its proxy once, and an unknown item is still named"

zabbix_end a/proxy.job
within 120 are_on_proxies 1
within 120 send "$a;$b" 0
expect 0 send "$a;$b" 4
within 60 is_stored_once 4
proved "after a proxy has failed, the other one takes its hosts"
