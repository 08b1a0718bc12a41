#!/bin/bash
# zbx-sync passes the plan/apply/undo conformance checks against the real API of Zabbix 6.0 and 7.0, and reports
# settings that it cannot change or restore.
# Weight: 1
# Needs: need_zabbix
# shellcheck disable=SC2016 # Zabbix's macros
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
export ZABBIX_6=$WORK/6.0 ZABBIX_7=$WORK/7.0 PASSWORD=$ZABBIX_PASSWORD
trap 'status=$?; zabbix_down "$ZABBIX_6"; zabbix_down "$ZABBIX_7"; end_test $status' EXIT
cd "$WORK" && chmod a+x .

# The API needs only the database and the web frontend, not the Zabbix server.
for version in 6.0 7.0; do
  mkdir "$version" && zabbix_port >"$version/port"
  { zabbix_database "$WORK/$version" "$version" && zabbix_ui "$WORK/$version" "$version"; } || fail "Zabbix $version does not come up"
done

api() { zabbix_do "$zabbix" "$@"; }
sync() { zbx-sync "$1" --url "$(cat "$zabbix/url")" --user Admin --password env:PASSWORD "${@:2}"; }
apply() { sync apply --journal journal --interfaces snmp "$@"; }
# hosts NAME…: prints a host record for each name.
hosts() {
  jq -nc '$ARGS.positional[] | {cluster: "lab", name: ., roles: [], ip: "10.1.0.1", labels: (if . == "db1" then {rack: "r3"} else {} end),
    kubernetes: "1.35.0", ssh: {port: 22}}' --args "$@"
}
# edit HOST FIELDS: updates a host through the API, as a user would.
edit() { api host.update "$(api host.get "{\"filter\": {\"host\": \"$1\"}}" | jq -c ".[0] | {hostid} + $2")" >/dev/null; }
secret() { zabbix_sql "$zabbix" "SELECT value FROM hostmacro WHERE macro = '{\$BMC}'"; }

for zabbix in "$ZABBIX_6" "$ZABBIX_7"; do
  hosts db1 >one && hosts db1 db2 >two
  expect 2 apply --group 'Racks/{rack}' two
  assert_stderr 'db2: the group `Racks/` has an empty part'
  BMC='' expect 2 apply --macro '{$BMC}=env:BMC' one
  [ "$(api host.get '{"filter": {"host": "db1"}}')" = '[]' ] || fail "a refused apply has created a host"
  proved "${zabbix##*/}: empty values are refused before anything is changed"

  BMC=first expect 0 apply --macro '{$BMC}=env:BMC' --macro '{$EMPTY}' --macro '{$UNSET}=' one
  assert_stderr 'the value of {$UNSET} is empty'
  BMC=second expect 0 apply --macro '{$BMC}=env:BMC' one
  [ "$(secret)" = first ] || fail "a secret is written that the plan does not show"
  BMC=second expect 0 apply --macro '{$BMC}=env:BMC' --renew-secrets one
  assert_records '.[0].diff | contains("renew")'
  [ "$(secret)" = second ] || fail "the secret is not renewed"
  expect 0 apply one
  expect 1 sync undo --journal journal
  assert_records '.[0].current == "restored without {$BMC}"'
  proved "${zabbix##*/}: a secret is written when the plan shows it, and one that undo cannot restore is a finding"

  expect 0 apply two
  edit db2 '{description: "ask Kim", ipmi_username: "monitor", inventory_mode: 0, inventory: {location: "Hall 2"}}'
  expect 0 apply one
  assert_records 'map([.target, .check, .status]) == [["db2", "left-over", "warn"]]'
  expect 0 apply --prune one
  expect 0 sync undo --journal journal
  api host.get '{"filter": {"host": "db2"}, "selectInventory": ["location"]}' >"$OUT"
  assert_records '.[0][0] | [.description, .ipmi_username, .inventory.location] == ["ask Kim", "monitor", "Hall 2"]'
  edit db2 '{tls_accept: 2, tls_psk_identity: "db2", tls_psk: ("ab" * 16)}'
  expect 0 apply --prune one
  expect 1 sync undo --journal journal
  assert_records '.[0].current | contains("pre-shared key")'
  expect 1 sync check --interfaces snmp two
  assert_records 'map(select(.status == "fail") | [.target, .check]) == [["db2", "monitored"]]'
  proved "${zabbix##*/}: a pruned host comes back with its settings, disabled if its key is lost; a disabled host is a finding"

  expect 0 apply --prune one
  template=$(api template.create '{"host": "Disks", "groups": [{"groupid": 1}]}' | jq -r '.templateids[0]')
  api item.create "{\"hostid\": $template, \"name\": \"Free\", \"key_\": \"disk.free\", \"type\": 2, \"value_type\": 3}" >/dev/null
  expect 0 apply --template Disks one
  expect 1 apply one
  assert_records 'map(.action // .current) == ["update", "item disk.free"]'
  expect 1 sync check --interfaces snmp one
  api item.delete "$(api item.get '{"host": "db1"}' | jq -c 'map(.itemid)')" >/dev/null
  expect 0 sync check --interfaces snmp one
  proved "${zabbix##*/}: the items of an unlinked template keep their history, and are a finding until they are deleted"

  hosts db1 db3 | expect 0 apply
  jq 'del(.target, .moves[].read_back)' journal >old
  touch -d '2 days ago' old
  expect 1 sync undo --journal old
  assert_records '.[0].error == "other-target"'
  api item.create "$(api host.get '{"filter": {"host": "db3"}}' | jq -c '.[0] | {hostid, name: "Own", key_: "own", type: 2, value_type: 3}')" >/dev/null
  expect 1 sync undo --journal journal
  assert_records '.[0].current == "added by hand since: item own"'
  proved "${zabbix##*/}: undo deletes no host that has an item of its own, or that an old journal cannot have created"
done

conformance zbx-sync
