#!/bin/bash
# zbx-sync, zbx-lld and zbx-send beside real servers of Zabbix 6.0 and 7.0: what their API and history say is what counts.
# Weight: 0.5
# Needs: need_zabbix
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/6.0"; zabbix_down "$WORK/7.0"; end_test $status' EXIT
cd "$WORK" && chmod a+x .

# Debian's Zabbix takes no others.
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=zabbix \
  -addext 'subjectAltName=DNS:localhost' -keyout tls.key -out tls.crt 2>/dev/null
TLS=("TLSCAFile=$WORK/tls.crt" "TLSCertFile=$WORK/tls.crt" "TLSKeyFile=$WORK/tls.key")
zabbix_up "$WORK/6.0" 6.0 "${TLS[@]}" &
OTHER=$!
zabbix_up "$WORK/7.0" 7.0 "${TLS[@]}" || fail "Zabbix 7.0 does not come up"
wait "$OTHER" || fail "Zabbix 6.0 does not come up"
export PASSWORD=$ZABBIX_PASSWORD BMC=bmc-secret
WHO=(--user Admin --password env:PASSWORD)

# machine NAME: its metrics, with all that keys have to be quoted for; then, with a second word, without that much of them.
machine() {
  jq -nc --arg target "$1" --argjson complete "${2:-true}" '
    def of($name; $unit; $value; $id; $more): {record: "metric", $name, $target, $value, $unit,
      labels: {$id, name: "Fan"}, time: (now | todate), state: "enabled"} + $more;
    ("Fans/0", "Fan 1, left", "say \"hi\"", "\"both\", even", "Lüfter [2]", "[3", " 4", "a\\b", "a=b c=d" | of("fan_speed_rpm"; "rpm"; 4200.5; .; {})),
    of("fan_speed_rpm"; "rpm"; null; "unreadable"; {}), of("fan_speed_rpm"; "rpm"; null; "gone"; {state: "absent"}),
    of("temperature_celsius"; "celsius"; 90; "cpu"; {limits: {upper_critical: 80, upper_caution: null,
      lower_caution: null, lower_critical: null, lower_fatal: null, upper_fatal: null}}),
    of("part_health"; null; 2; "psu"; {}),
    {record: "scrape", $target, source: "redfish", $complete, error: null, why: null, missed: [], metrics: 13, requests: 1, elapsed_ms: 1, time: (now | todate)}'
}
host() { jq -nc --arg name "$1" '{cluster: "prod", $name, roles: ["worker", "etcd"], ip: "10.0.0.1", ip6: null, interface: null, priority: null,
  bmc: {address: "10.0.9.1", kind: "redfish"}, labels: {rack: "r7"}, os: null, kubernetes: "1.35.0", ssh: {user: null, port: 22, key: null}}'; }
{ host m1 && host m2; } >hosts
# What is much older Zabbix does not keep.
DAY=$(($(date +%s) - 86400))

for version in 6.0 7.0; do zabbix_template "$WORK/$version" $version || fail "the template does not go into $version"; done
proved "one template goes into 6.0 and 7.0"

# item DIR KEY: of the host m1, its history.
item() { zabbix_do "$1" item.get "$(jq -nc --arg key "$2" '{output: "extend", filter: {key_: [$key]}, host: "m1"}')" | jq -c '.[0]'; }
history() {
  item "$1" "$2" >its-item
  zabbix_do "$1" history.get "$(jq -c '{itemids: [.itemid], history: (.value_type | tonumber)}' its-item)" | jq -c "[sort_by(.clock, (.ns | tonumber)) | .[] | ${3:-.value}]"
}
has() { [ "$(history "$1" "$2")" = "$3" ]; }

# all DIR: everything with the server there; the two run side by side.
all() {
  local dir=$1 sync send tls id OUT=$1/out ERR=$1/err
  cd "$dir"
  cp ../hosts .
  sync=(--url "$(cat "$dir/url")" "${WHO[@]}" --template "Bareplane machine" --tag 'rack={rack}' --group 'Kubernetes/{role}'
    --macro '{$BMC}=env:BMC' --macro '{$PLACE}={rack}' --reach 'agent,ipmi,snmp')
  send=(zbx-send --server "127.0.0.1:$(cat "$dir/port")")

  expect 1 zbx-sync plan "${sync[@]}" hosts
  assert_records '[.[] | "\(.action) \(.target)"] == ["create m1", "create m2"]'
  expect 0 zbx-sync apply "${sync[@]}" --journal "$dir/undo" hosts
  expect 0 zbx-sync apply "${sync[@]}" --journal "$dir/undo" hosts
  assert_records 'length == 0'
  ! grep -r "$BMC" "$OUT" "$ERR" "$dir/undo" || fail "a secret is told"
  zabbix_do "$dir" host.get '{"filter": {"host": ["m1"]}, "selectMacros": "extend", "selectTags": "extend"}' >there
  jq -e '.[0] | (.macros | map(select(.macro != "{$BAREPLANE_MANAGED}") | "\(.macro) \(.type) \(.value)") | sort) == ["{$BMC} 1 null", "{$PLACE} 0 r7"] and (.tags | length) == 2' there >/dev/null || fail "the host is not as wanted"
  proved "${dir##*/}: hosts are as the platform has them, with a secret, and a second apply changes nothing"

  machine m1 >m1.ndjson
  zbx-lld m1.ndjson | cmp - <(shuf m1.ndjson | jq -c 'if .value then .value += 1 else . end' | zbx-lld) || fail "another order gives another discovery"
  expect 1 zbx-lld <(machine m1 false)
  assert_stderr 'gave a partial reading'
  expect 0 zbx-lld --pass m1.ndjson
  cp "$OUT" everything
  expect 0 "${send[@]}" --await-items 60s -v everything
  assert_stderr '15 in .* = 14 taken .* 1 absent'
  for id in Fans/0 '"Fan 1, left"' 'say "hi"' '"\"both\", even"' '"Lüfter [2]"' '"[3"' '" 4"' 'a\b' 'a=b c=d'; do
    within 20 has "$dir" "bareplane[fan_speed_rpm,$id]" '["4200.5"]'
  done
  item "$dir" 'bareplane[fan_speed_rpm,unreadable]' | jq -e '.state == "1" and (.error | test("no value"))' >/dev/null || fail "an unreadable sensor looks well"
  proved "${dir##*/}: items are discovered and get their values, whatever their names are"

  "${send[@]}" m1.ndjson
  alarm() { zabbix_do "$dir" trigger.get '{"host": "m1", "filter": {"value": "1"}, "output": ["description"]}' | jq -e 'map(.description) | sort == ["Fan has reached its upper critical limit of 80 °C", "Fan is in a critical state"]'; }
  within 20 alarm
  proved "${dir##*/}: the machine's own limits and health raise alarms"

  # Two of five hundred are unknown, in one batch; Zabbix's own sender counts.
  jq -nc --argjson day "$DAY" 'range(500) | {host: "m1", key: "bareplane[fan_speed_rpm,Fans/0]", value: ., clock: $day}, if . % 250 == 7 then {host: "m1", key: "no[\(.)]", value: 1} else empty end' >some
  expect 1 "${send[@]}" some
  assert_records 'map("\(.error) \(.key) \(.values)") == ["unknown no[257] 1", "unknown no[7] 1"]'
  stored() { history "$dir" 'bareplane[fan_speed_rpm,Fans/0]' "select(.clock == \"$DAY\") | .value" | jq -e --slurpfile some some '. == [$some[] | select(.clock) | .value | tostring]'; }
  within 20 stored
  ! grep -q 'duplicate key' "$dir/server.log" || fail "something was stored twice"
  # (Its values of one second get equal times in every batch anew: half of them are lost.)
  jq -r --argjson day "$DAY" '"\(.host) \(.key | tojson) \($day + 1) \(.value)"' some >theirs
  zabbix_send "$dir" -T -i theirs >counts || true
  [ "$(grep -oE '(processed|failed): [0-9]+' counts | awk '{sum[$1] += $2} END {print sum["processed:"], sum["failed:"]}')" = "500 2" ] || fail "zabbix_sender counts differently: $(cat counts)"
  proved "${dir##*/}: unknown items are named, and no value of the others comes twice or in another order"

  jq -nc '{host: "m1", key: "bareplane[part_health,psu]", value: "well"}' >odd
  expect 1 "${send[@]}" --url "$(cat "$dir/url")" "${WHO[@]}" odd
  assert_records '.[0] | .error == "not_supported" and (.why | test("not suitable"))'
  proved "${dir##*/}: a value that Zabbix takes and cannot use is told of"

  # Nobody there; killed; there again. (One item takes some hundred values a second.)
  zabbix_do "$dir" host.get '{"filter": {"host": ["m1"]}}' | jq -c '.[] | [range(200) as $n | {hostid, name: "i\($n)", key_: "i[\($n)]", type: 2, value_type: 0}]' >items
  zabbix_do "$dir" item.create "$(cat items)" >/dev/null
  jq -nc --argjson day "$DAY" 'range(60000) | {host: "m1", key: "i[\(. % 200)]", value: ., clock: ($day + .)}' >many
  expect 0 "${send[@]}" --await-items 60s <(jq -nc '{host: "m1", key: "i[199]", value: 0}')
  expect 3 zbx-send --server 127.0.0.1:1 --tries 1 --spool "$dir/spool" <(head -n 30000 many)
  assert_stderr '30000 values are in the spool'
  tail -n 30000 many >rest
  "${send[@]}" --spool "$dir/spool" rest >"$OUT" 2>"$ERR" &
  pause_when $! grep -qs "\"clock\":$((DAY + 59999))" -r --include='*.ndjson' "$dir/spool" || true
  { kill -KILL $! && wait $!; } 2>/dev/null || true
  expect 0 "${send[@]}" --spool "$dir/spool" /dev/null
  [ -z "$(find "$dir/spool" -name '*.ndjson')" ] || fail "something is left in the spool"
  whole() { [ "$(zabbix_sql "$dir" "SELECT count(*), count(DISTINCT clock), sum(value) FROM history JOIN items USING (itemid)
    WHERE key_ LIKE 'i[%' AND clock BETWEEN $DAY AND $((DAY + 59999))")" = '60000|60000|1799970000' ]; }
  within 60 whole
  proved "${dir##*/}: what was on disk before a kill -9 arrives once"

  # Only by a key both know; only by certificates.
  zabbix_do "$dir" host.get '{"filter": {"host": ["m2"]}}' | jq -r '.[0].hostid' >id
  openssl rand -hex 32 >psk
  zabbix_do "$dir" host.update "$(jq -nc --rawfile psk psk --rawfile id id '{hostid: ($id | rtrimstr("\n")), tls_accept: 2, tls_psk_identity: "m2", tls_psk: ($psk | rtrimstr("\n"))}')" >/dev/null
  zabbix_do "$dir" item.create "$(jq -nc --rawfile id id '{hostid: ($id | rtrimstr("\n")), name: "k", key_: "k", type: 2, value_type: 3}')" >/dev/null
  echo '{"host":"m2","key":"k","value":1}' >one
  psk() { "${send[@]}" --psk-identity m2 --psk file:psk one; }
  within 20 psk
  expect 1 "${send[@]}" one
  openssl rand -hex 32 >wrong
  expect 2 "${send[@]}" --psk-identity m2 --psk file:wrong --tries 1 one
  zabbix_do "$dir" host.update "$(jq -nc --rawfile id id '{hostid: ($id | rtrimstr("\n")), tls_accept: 4}')" >/dev/null
  tls=(zbx-send --tls --cert-file ../tls.crt --key-file ../tls.key)
  certified() { "${tls[@]}" --server "localhost:$(cat "$dir/port")" --ca-file ../tls.crt --compress one; }
  within 20 certified
  expect 2 "${tls[@]}" --server "localhost:$(cat "$dir/port")" one
  assert_stderr certificate
  expect 2 "${tls[@]}" --server "127.0.0.1:$(cat "$dir/port")" --ca-file ../tls.crt one
  proved "${dir##*/}: by a key both know, and by certificates, which are looked at"

  host m1 | expect 1 zbx-sync plan "${sync[@]}" --prune
  assert_records 'map("\(.action) \(.target)") == ["delete m2"]'
  expect 1 zbx-sync undo "${sync[@]}" --journal "$dir/undo"
  assert_records '.[0].error == "changed-since"'
  zabbix_do "$dir" host.update "$(jq -nc --rawfile id id '{hostid: ($id | rtrimstr("\n")), tls_accept: 1}')" >/dev/null
  zabbix_do "$dir" item.delete "$(zabbix_do "$dir" item.get '{"output": ["itemid"], "group": "Kubernetes/worker", "inherited": false, "filter": {"flags": 0}}' | jq -c 'map(.itemid)')" >/dev/null
  expect 0 zbx-sync undo "${sync[@]}" --journal "$dir/undo"
  expect 1 zbx-sync check "${sync[@]}" hosts
  assert_records 'map(.status) == ["fail", "fail"]'
  proved "${dir##*/}: undo takes the hosts away again, once they have nothing that was set by hand"
}

all "$WORK/6.0" &
OTHER=$!
all "$WORK/7.0"
wait "$OTHER" || fail "not with 6.0"
