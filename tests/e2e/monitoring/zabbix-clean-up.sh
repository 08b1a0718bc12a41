#!/bin/bash
# The items that release 0.2.0 has left in Zabbix go after an upgrade of the template, and an open problem keeps its item.
# Weight: 0.5
# Needs: need_zabbix, need git=git
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/zabbix"; end_test $status' EXIT
cd "$WORK" && chmod a+x .
git -C "$ROOT" show 8db72d66:tools/monitoring/zbx-lld/template.yaml >earlier.yaml || skip "the history lacks 8db72d66"
api() { zabbix_do "$WORK/zabbix" "$@"; }
sql() { zabbix_sql "$WORK/zabbix" "$1"; }
items() { sql "SELECT itemid, name FROM items WHERE flags = 4 AND key_ LIKE 'bareplane.problem[%' ORDER BY name"; }
# has_items_after COUNT ID…: reports these problems, and counts the items.
has_items_after() {
  jq -nc '{host: "cp1", key: "bareplane.problems", value: $ARGS.positional | map({"{#ID}": ., "{#TITLE}": ., "{#AREA}": "rollouts",
    "{#CHECK}": "crash-loop", "{#LEVEL}": "critical", "{#COUNT}": 1, "{#PERIOD}": "150s"}) | tojson}' --args "${@:2}" |
    zbx-send --server "127.0.0.1:$(cat zabbix/port)" && sleep 2 && [ "$(items | wc -l)" = "$1" ]
}

for version in 6.0 7.0; do
  zabbix_up "$WORK/zabbix" $version || fail "Zabbix $version does not come up"
  # shellcheck disable=SC2317 # zabbix_template calls it
  (zbx-lld() { cat earlier.yaml; } && zabbix_template "$WORK/zabbix" $version)
  group=$(api hostgroup.get '{"limit": 1}' | jq '.[0].groupid')
  template=$(api template.get '{"filter": {"host": ["Bareplane platform"]}}' | jq '.[0].templateid')
  api host.create "{\"host\": \"cp1\", \"groups\": [{\"groupid\": $group}], \"templates\": [{\"templateid\": $template}]}" >/dev/null
  within 60 has_items_after 41 open pod{1..40}
  kept=$(items | grep open)
  # Four days pass, in which only one problem stays open.
  within 60 has_items_after 41 open
  sql "UPDATE item_discovery SET lastcheck = lastcheck - 4 * 86400 WHERE itemid IN (SELECT itemid FROM items WHERE flags = 4 AND name LIKE 'pod%')"
  has_items_after 41 open || fail "the earlier template deletes them too"
  zabbix_template "$WORK/zabbix" $version
  within 60 has_items_after 1 open
  [ "$(items)" = "$kept" ] || fail "the open problem has lost its item"
  proved "Zabbix $version deletes the items of 40 problems that ended four days ago"
  zabbix_down "$WORK/zabbix" && rm -r zabbix
done
