#!/bin/bash
# zbx-sync, zbx-lld and zbx-send against real Zabbix 6.0 and 7.0 servers. Results are checked through Zabbix's API and
# history.
# Weight: 0.5
# Needs: need_zabbix
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/6.0"; zabbix_down "$WORK/7.0"; end_test $status' EXIT
cd "$WORK" && chmod a+x .

# Debian's Zabbix accepts only RSA certificates.
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=zabbix \
  -addext 'subjectAltName=DNS:localhost' -keyout tls.key -out tls.crt 2>/dev/null
TLS=("TLSCAFile=$WORK/tls.crt" "TLSCertFile=$WORK/tls.crt" "TLSKeyFile=$WORK/tls.key")
zabbix_up "$WORK/6.0" 6.0 "${TLS[@]}" &
ZABBIX_6_PID=$!
zabbix_up "$WORK/7.0" 7.0 "${TLS[@]}" || fail "Zabbix 7.0 does not come up"
wait "$ZABBIX_6_PID" || fail "Zabbix 6.0 does not come up"
export PASSWORD=$ZABBIX_PASSWORD BMC=bmc-secret
LOGIN=(--user Admin --password env:PASSWORD)

# machine NAME [COMPLETE]: prints a machine's metrics, with IDs that need every kind of quoting in item keys. With
# COMPLETE=false, the scrape is marked as partial.
machine() {
  jq -nc --arg target "$1" --argjson complete "${2:-true}" '
    def metric($name; $unit; $value; $id; $more): {record: "metric", $name, $target, $value, $unit,
      labels: {$id, name: "Fan"}, time: (now | todate), state: "enabled"} + $more;
    ("Fans/0", "Fan 1, left", "say \"hi\"", "\"both\", even", "Lüfter [2]", "[3", " 4", "a\\b", "a=b c=d" | metric("fan_speed_rpm"; "rpm"; 4200.5; .; {})),
    metric("fan_speed_rpm"; "rpm"; null; "unreadable"; {}), metric("fan_speed_rpm"; "rpm"; null; "gone"; {state: "absent"}),
    metric("temperature_celsius"; "celsius"; 90; "cpu"; {limits: {upper_critical: 80, upper_caution: null,
      lower_caution: null, lower_critical: null, lower_fatal: null, upper_fatal: null}}),
    metric("part_health"; null; 2; "psu"; {}),
    metric("temperature_celsius"; "celsius"; 110; "fatal"; {labels: {id: "fatal", name: "GPU"}, limits: {upper_fatal: 100}}),
    metric("temperature_celsius"; "celsius"; 45; "caution"; {labels: {id: "caution", name: "Inlet"}, limits: {upper_caution: 40}}),
    metric("fan_speed_rpm"; "rpm"; 600; "slow"; {labels: {id: "slow", name: "{$PLACE}"}, health: "warning"}),
    {record: "scrape", $target, source: "redfish", $complete, error: null, why: null, missed: [], metrics: 16, requests: 1, elapsed_ms: 1, time: (now | todate)}'
}
host() { jq -nc --arg name "$1" '{cluster: "prod", $name, roles: ["worker", "etcd"], ip: "10.0.0.1", ip6: null, interface: null, priority: null,
  bmc: {address: "10.0.9.1", kind: "redfish"}, labels: {rack: "r7"}, os: null, kubernetes: "1.35.0", ssh: {user: null, port: 22, key: null}}'; }
{ host m1 && host m2; } >hosts
# Zabbix does not keep much older values.
DAY=$(($(date +%s) - 86400))

for version in 6.0 7.0; do zabbix_template "$WORK/$version" $version || fail "the template does not go into $version"; done
proved "the same template imports into 6.0 and 7.0"

# item DIR KEY: prints an item of the host m1. `history` prints its values.
item() { zabbix_do "$1" item.get "$(jq -nc --arg key "$2" '{output: "extend", filter: {key_: [$key]}, host: "m1"}')" | jq -c '.[0]'; }
history() {
  item "$1" "$2" >its-item
  zabbix_do "$1" history.get "$(jq -c '{itemids: [.itemid], history: (.value_type | tonumber)}' its-item)" | jq -c "[sort_by(.clock, (.ns | tonumber)) | .[] | ${3:-.value}]"
}
history_is() { [ "$(history "$1" "$2")" = "$3" ]; }

# check_server DIR: runs all checks against the server in DIR. Both versions are checked in parallel.
check_server() {
  local dir=$1 sync send tls id OUT=$1/out ERR=$1/err
  cd "$dir"
  cp ../hosts .
  sync=(--url "$(cat "$dir/url")" "${LOGIN[@]}" --template "Bareplane machine" --tag 'rack={rack}' --group 'Kubernetes/{role}'
    --macro '{$BMC}=env:BMC' --macro '{$PLACE}={rack}' --interfaces 'agent,ipmi,snmp')
  send=(zbx-send --server "127.0.0.1:$(cat "$dir/port")")

  expect 1 zbx-sync plan "${sync[@]}" hosts
  assert_records '[.[] | "\(.action) \(.target)"] == ["create m1", "create m2"]'
  expect 0 zbx-sync apply "${sync[@]}" --journal "$dir/undo" hosts
  expect 0 zbx-sync apply "${sync[@]}" --journal "$dir/undo" hosts
  assert_records 'length == 0'
  ! grep -r "$BMC" "$OUT" "$ERR" "$dir/undo" || fail "a secret was printed"
  zabbix_do "$dir" host.get '{"filter": {"host": ["m1"]}, "selectMacros": "extend", "selectTags": "extend"}' >there
  jq_check '.[0] | (.macros | map(select(.macro != "{$BAREPLANE_MANAGED}") | "\(.macro) \(.type) \(.value)") | sort) == ["{$BMC} 1 null", "{$PLACE} 0 r7"] and (.tags | length) == 2' there >/dev/null || fail "the host is not as wanted"
  proved "${dir##*/}: hosts are as the platform has them, with a secret, and a second apply changes nothing"

  machine m1 >m1.ndjson
  zbx-lld m1.ndjson | cmp - <(shuf m1.ndjson | jq -c 'if .value then .value += 1 else . end' | zbx-lld) || fail "another order gives another discovery"
  expect 1 zbx-lld <(machine m1 false)
  assert_stderr 'gave a partial reading'
  expect 0 zbx-lld --passthrough m1.ndjson
  cp "$OUT" everything
  expect 0 "${send[@]}" --discovery-timeout 60s -v everything
  assert_stderr '18 in .* = 18 taken .* 1 absent'
  for id in Fans/0 '"Fan 1, left"' 'say "hi"' '"\"both\", even"' '"Lüfter [2]"' '"[3"' '" 4"' 'a\b' 'a=b c=d'; do
    within 20 history_is "$dir" "bareplane[fan_speed_rpm,$id]" '["4200.5"]'
  done
  item "$dir" 'bareplane[fan_speed_rpm,unreadable]' | jq_check '.state == "1" and (.error | test("no value"))' >/dev/null || fail "an unreadable sensor is not marked as unsupported"
  proved "${dir##*/}: items are discovered and get their values, whatever their names are"

  "${send[@]}" m1.ndjson
  has_alarms() { zabbix_do "$dir" trigger.get '{"host": "m1", "filter": {"value": "1"}, "output": ["description"], "expandDescription": true}' | tee alarms | jq_check 'map(.description) | sort | length == 5
    and .[:4] == ["Fan is above its upper critical limit of 80 °C", "Fan is in a critical state", "GPU is above its upper critical limit of 100 °C",
      "Inlet is above its only upper limit of 40 °C"] and (.[4] | test("PLACE. is not well"))'; }
  within 20 has_alarms
  proved "${dir##*/}: a part's or sensor's health, and a critical, fatal or caution limit alone, raise alarms"

  # One batch has 500 valid values and two for unknown items. zabbix_sender must count the same.
  jq -nc --argjson day "$DAY" 'range(500) | {host: "m1", key: "bareplane[fan_speed_rpm,Fans/0]", value: ., clock: $day}, if . % 250 == 7 then {host: "m1", key: "no[\(.)]", value: 1} else empty end' >some
  expect 1 "${send[@]}" some
  assert_records 'map("\(.error) \(.key) \(.values)") == ["unknown no[257] 1", "unknown no[7] 1"]'
  is_stored_in_order() { history "$dir" 'bareplane[fan_speed_rpm,Fans/0]' "select(.clock == \"$DAY\") | .value" | jq_check --slurpfile some some '. == [$some[] | select(.clock) | .value | tostring]'; }
  within 20 is_stored_in_order
  ! grep -q 'duplicate key' "$dir/server.log" || fail "something was stored twice"
  # zabbix_sender repeats the timestamps within a second in each batch, so Zabbix loses half of its values. Only its
  # counts are compared.
  jq -r --argjson day "$DAY" '"\(.host) \(.key | tojson) \($day + 1) \(.value)"' some >theirs
  zabbix_send "$dir" -T -i theirs >counts || true
  [ "$(grep -oE '(processed|failed): [0-9]+' counts | awk '{sum[$1] += $2} END {print sum["processed:"], sum["failed:"]}')" = "500 2" ] || fail "zabbix_sender counts differently: $(cat counts)"
  proved "${dir##*/}: unknown items are reported, and the other values are stored once and in order"

  zabbix_do "$dir" host.get '{"filter": {"host": ["m1"]}}' | jq -c '.[0] | {hostid, name: "text", key_: "text[\"a b\"]", type: 2, value_type: 4}' >items
  zabbix_do "$dir" item.create "$(cat items)" >/dev/null
  # sender_lines CLOCK
  sender_lines() { printf '%s\n' "m1 \"text[\\\"a b\\\"]\" $1 plain words" "-  \"text[\\\"a b\\\"]\"	$(($1 + 1)) \"a \\\"b\\\"\\nc\\d\""; }
  expect 0 "${send[@]}" --host m1 --with-timestamps --discovery-timeout 60s <(sender_lines "$DAY")
  zabbix_send "$dir" -s m1 -T -i <(sender_lines $((DAY + 2))) >counts
  are_texts_equal() { history "$dir" 'text["a b"]' | jq_check 'length == 4 and .[:2] == .[2:] and .[0] == "plain words"'; }
  within 20 are_texts_equal
  proved "${dir##*/}: zabbix_sender's input lines give the same values as with zabbix_sender"

  jq -nc '{host: "m1", key: "bareplane[part_health,psu]", value: "well"}' >odd
  expect 1 "${send[@]}" --url "$(cat "$dir/url")" "${LOGIN[@]}" odd
  assert_records '.[0] | .error == "not_supported" and (.why | test("not suitable"))'
  proved "${dir##*/}: a value that Zabbix accepts but cannot use is reported"

  # Spool values while the server is unreachable, kill the sender, then send the rest. One item accepts only a few
  # hundred values a second, so use 200 items.
  zabbix_do "$dir" host.get '{"filter": {"host": ["m1"]}}' | jq -c '.[] | [range(200) as $n | {hostid, name: "i\($n)", key_: "i[\($n)]", type: 2, value_type: 0}]' >items
  zabbix_do "$dir" item.create "$(cat items)" >/dev/null
  jq -nc --argjson day "$DAY" 'range(60000) | {host: "m1", key: "i[\(. % 200)]", value: ., clock: ($day + .)}' >many
  expect 0 "${send[@]}" --discovery-timeout 60s <(jq -nc '{host: "m1", key: "i[199]", value: 0}')
  expect 3 zbx-send --server 127.0.0.1:1 --tries 1 --spool "$dir/spool" <(head -n 30000 many)
  assert_stderr '30000 values are in the spool'
  tail -n 30000 many >rest
  "${send[@]}" --spool "$dir/spool" rest >"$OUT" 2>"$ERR" &
  pause_when $! grep -qs "\"clock\":$((DAY + 59999))" -r --include='*.ndjson' "$dir/spool" || true
  { kill -KILL $! && wait $!; } 2>/dev/null || true
  expect 0 "${send[@]}" --spool "$dir/spool" /dev/null
  [ -z "$(find "$dir/spool" -name '*.ndjson')" ] || fail "something is left in the spool"
  is_stored_once() { [ "$(zabbix_sql "$dir" "SELECT count(*), count(DISTINCT clock), sum(value) FROM history JOIN items USING (itemid)
    WHERE key_ LIKE 'i[%' AND clock BETWEEN $DAY AND $((DAY + 59999))")" = '60000|60000|1799970000' ]; }
  within 60 is_stored_once
  proved "${dir##*/}: values spooled before a kill -9 arrive once"

  # Require a pre-shared key, then certificates.
  zabbix_do "$dir" host.get '{"filter": {"host": ["m2"]}}' | jq -r '.[0].hostid' >id
  openssl rand -hex 32 >psk
  zabbix_do "$dir" host.update "$(jq -nc --rawfile psk psk --rawfile id id '{hostid: ($id | rtrimstr("\n")), tls_accept: 2, tls_psk_identity: "m2", tls_psk: ($psk | rtrimstr("\n"))}')" >/dev/null
  zabbix_do "$dir" item.create "$(jq -nc --rawfile id id '{hostid: ($id | rtrimstr("\n")), name: "k", key_: "k", type: 2, value_type: 3}')" >/dev/null
  echo '{"host":"m2","key":"k","value":1}' >one
  send_with_psk() { "${send[@]}" --psk-identity m2 --psk file:psk one; }
  within 20 send_with_psk
  expect 1 "${send[@]}" one
  openssl rand -hex 32 >wrong
  expect 2 "${send[@]}" --psk-identity m2 --psk file:wrong --tries 1 one
  zabbix_do "$dir" host.update "$(jq -nc --rawfile id id '{hostid: ($id | rtrimstr("\n")), tls_accept: 4}')" >/dev/null
  tls=(zbx-send --tls --cert-file ../tls.crt --key-file ../tls.key)
  send_with_certificate() { "${tls[@]}" --server "localhost:$(cat "$dir/port")" --ca-file ../tls.crt --compress one; }
  within 20 send_with_certificate
  expect 2 "${tls[@]}" --server "localhost:$(cat "$dir/port")" one
  assert_stderr certificate
  expect 2 "${tls[@]}" --server "127.0.0.1:$(cat "$dir/port")" --ca-file ../tls.crt one
  expect 0 "${tls[@]}" --server "127.0.0.1:$(cat "$dir/port")" --ca-file ../tls.crt --tls-server-cert-subject CN=zabbix one
  proved "${dir##*/}: TLS works with a pre-shared key and with certificates, which are verified"

  host m1 | expect 1 zbx-sync plan "${sync[@]}" --prune
  assert_records 'map("\(.action) \(.target)") == ["delete m2"]'
  expect 1 zbx-sync undo "${sync[@]}" --journal "$dir/undo"
  assert_records '.[0].error == "changed-since"'
  zabbix_do "$dir" host.update "$(jq -nc --rawfile id id '{hostid: ($id | rtrimstr("\n")), tls_accept: 1}')" >/dev/null
  zabbix_do "$dir" item.delete "$(zabbix_do "$dir" item.get '{"output": ["itemid"], "group": "Kubernetes/worker", "inherited": false, "filter": {"flags": 0}}' | jq -c 'map(.itemid)')" >/dev/null
  expect 0 zbx-sync undo "${sync[@]}" --journal "$dir/undo"
  expect 1 zbx-sync check "${sync[@]}" hosts
  assert_records 'map(.status) == ["fail", "fail"]'
  proved "${dir##*/}: undo deletes the hosts once they have no manual changes"
}

check_server "$WORK/6.0" &
ZABBIX_6_PID=$!
check_server "$WORK/7.0"
wait "$ZABBIX_6_PID" || fail "the checks failed with Zabbix 6.0"
