#!/bin/bash
# The monitoring demo: scripts/monitor-bmc reports three machines to a real Zabbix, and an alarm is raised and resolved.
# The test then checks how Zabbix's web pages display the data.
# Weight: 0.5
# Needs: need_zabbix, need_snmpsim, need ipmitool=ipmitool ipmi_sim=openipmi
. "$(dirname "$0")/../lib.sh"
expect 2 "$ROOT/scripts/monitor-bmc"
assert_stderr "--server is missing"
cd "$WORK"
"$ROOT/tests/demo/monitor-demo" --stay >"$OUT" 2>"$ERR" &
demo=$!
trap 'status=$?; { kill $demo && wait_child 120 $demo; } 2>/dev/null || true; end_test $status' EXIT
is_ready_or_exited() { grep -q '^Zabbix is at' "$OUT" || ! kill -0 $demo 2>/dev/null; }
within 600 is_ready_or_exited
[ "$(grep -cE '^(web1|web2|pdu1): [0-9]{2} values' "$OUT")" = 3 ] || fail "a machine reports no values"
grep -q 'upper critical limit of 70 °C$' "$OUT" || fail "no alarm"
grep -qx 'At 21 degrees: no alarm.' "$OUT" || fail "the alarm stays"
proved "three machines are in Zabbix, and an alarm is raised and resolved"

url=$(sed -n 's/^Zabbix is at \([^ ]*\): .*/\1/p' "$OUT")
# page PATH [CURL_OPTION…]: fetches a page with the session cookie, as a browser would.
page() { curl -sSf -b cookies -c cookies -G "$url/$1" "${@:2}"; }
page index.php -d name=Admin -d password=zabbix --data-urlencode 'enter=Sign in' >/dev/null
# assert_latest_data FILTER NAME_PATTERN VALUE_PATTERN: asserts that "Latest data", filtered by name, has a row with the
# name, an age and the value.
assert_latest_data() {
  page zabbix.php -d action=latest.view -d filter_set=1 --data-urlencode "name=$1" >page.html
  sed 's/<[^>]*>/ /g' page.html >text
  grep -Eq -- "$2 +[0-9hms ]+ +$3( |$)" text || fail "latest data does not show $2 as $3: $(grep -F -m 1 "$1" text | cut -c1-500)"
}
assert_latest_data 'Fan 1' 'Fan 1: fan speed' '5640 rpm'
assert_latest_data 'port 1' 'port 1: link up' 'yes \(1\)'
assert_latest_data 'port 1' 'port 1: receive errors' '0 /s'
assert_latest_data 'PSU2' 'Health of PSU2 Status' 'critical \(2\)'
assert_latest_data 'Health of Sensor 1 (main)' 'Health of Sensor 1 \(main\)' 'ok \(0\)'
assert_latest_data 'Sensor 1 (main): temperature' 'Sensor 1 \(main\): temperature' '21 °C'
proved "Latest data shows readable names, units and value maps"

item=$(grep -oE 'showgraph[^"]*itemids[^"]*=[0-9]+' page.html | head -1 | grep -oE '[0-9]+$')
page chart.php -d "itemids[]=$item" -d from=now-5m -d to=now -d width=600 -d height=200 -d profileIdx=web.item.graph.filter >graph.png
# Count the pixel columns and rows that the graph's green line covers.
php -r '$image = imagecreatefrompng("graph.png"); $at = [[], []];
  for ($x = 100; $x < imagesx($image); $x++) for ($y = 0; $y < imagesy($image); $y++) {
    $rgb = imagecolorat($image, $x, $y);
    if (($rgb >> 8 & 255) > 60 + max($rgb >> 16, $rgb & 255)) $at[0][$x] = $at[1][$y] = 1;
  }
  echo count($at[0]), " ", count($at[1]), "\n";' >line
read -r columns rows <line
((columns >= 100 && rows >= 50)) || fail "the graph has no line from 21 to 90 degrees: $columns columns, $rows rows"
proved "the graph has a line that has gone up and down"
