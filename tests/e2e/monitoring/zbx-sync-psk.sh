#!/bin/bash
# zbx-sync imports templates and sets a pre-shared key and SNMP v3, against the real API of Zabbix 6.0 and 7.0.
# Weight: 1
# Needs: need_zabbix
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/6.0"; zabbix_down "$WORK/7.0"; end_test $status' EXIT
cd "$WORK" && chmod a+x .
export ZABBIX_PASSWORD
FIRST=$(openssl rand -hex 32) SECOND=$(openssl rand -hex 16)
export FIRST SECOND
inventory select 'name=lb1 || name=cp1' "$ROOT/tests/fixtures/examples/platform.yaml" >hosts
zbx-lld --template >templates.yaml

sync() { zbx-sync "$1" --url "$(cat "$zabbix/url")" --user Admin --password env:ZABBIX_PASSWORD --request-timeout 2m "${@:2}"; }
with_key() { sync "$1" --import templates.yaml --template 'Bareplane checks' --bmc-template 'Bareplane machine' --psk-identity "lab-$2" --psk "env:$2" "${@:3}" hosts; }
assert_encryption() {
  [ "$(zabbix_sql "$zabbix" "SELECT tls_connect, tls_accept, tls_psk FROM hosts WHERE host = 'cp1'")" = "$1" ] || fail "$version: the encryption is not $1"
}

for version in 6.0 7.0; do
  zabbix=$WORK/$version journal=(--journal "$version.json")
  mkdir "$version" && zabbix_port >"$version/port"
  { zabbix_database "$zabbix" "$version" && zabbix_ui "$zabbix" "$version"; } || fail "Zabbix $version does not come up"
  expect 1 with_key plan FIRST
  assert_records 'any(.target == "template Bareplane machine" and .action == "create")'
  expect 0 with_key apply FIRST "${journal[@]}"
  ! grep -q "$FIRST" "$OUT" "$version.json" || fail "the key was printed or saved"
  assert_encryption "2|2|$FIRST"
  expect 0 with_key plan FIRST
  [ "$(zabbix_do "$zabbix" host.get '{"filter": {"host": ["lb1", "cp1"]}, "selectParentTemplates": "count", "sortfield": "host"}' | jq -c 'map(.parentTemplates | tonumber)')" = "[2,1]" ] ||
    fail "the BMC's template is not on the hosts with a BMC alone"
  proved "$version: templates and the key are set, once"

  zabbix_sql "$zabbix" "UPDATE hosts SET tls_accept = 3 WHERE host = 'cp1'"
  expect 1 with_key check FIRST
  expect 0 with_key apply SECOND "${journal[@]}"
  assert_encryption "2|2|$SECOND"
  expect 0 sync apply "${journal[@]}" --template 'Bareplane checks' --bmc-template 'Bareplane machine' hosts
  assert_encryption "1|1|"
  expect 0 sync undo "${journal[@]}" --psk-identity lab-SECOND --psk env:SECOND
  assert_encryption "2|2|$SECOND"
  proved "$version: unencrypted connections are noticed; the key is rotated, removed and restored"

  kept=(--interfaces snmp --template 'Bareplane checks' --bmc-template 'Bareplane machine')
  snmp=("${kept[@]}" --snmp-user monitor --snmp-auth sha256 --snmp-password env:FIRST --snmp-privacy aes256 --snmp-privacy-password env:SECOND)
  snmp_details() { zabbix_sql "$zabbix" 'SELECT DISTINCT version, securityname, securitylevel, authprotocol, privprotocol, authpassphrase FROM interface_snmp'; }
  expect 0 sync apply "${journal[@]}" "${snmp[@]}" hosts
  ! grep -q "$FIRST" "$OUT" || fail "the password was printed"
  [ "$(snmp_details)" = '3|monitor|2|3|3|{$BAREPLANE_SNMP_AUTH}' ] || fail "$version: the interfaces have $(snmp_details)"
  [ "$(zabbix_sql "$zabbix" "SELECT DISTINCT type, value FROM hostmacro WHERE macro = '{\$BAREPLANE_SNMP_AUTH}'")" = "1|$FIRST" ] || fail "$version: no secret macro"
  expect 0 sync plan "${snmp[@]}" hosts
  expect 0 sync apply "${journal[@]}" "${kept[@]}" hosts
  [[ $(snmp_details) = 2\|* ]] || fail "$version: the interfaces have $(snmp_details)"
  proved "$version: SNMP v3 is set once, with secret macros, and removed with its options"
done
