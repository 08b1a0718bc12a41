#!/bin/bash
# The demo of monitoring: three machines in a real Zabbix, by the script that cron starts; an alarm comes and goes.
# Then what Zabbix's own pages show of them, as people read it.
# Weight: 0.5
# Needs: need_zabbix, need_snmpsim, need ipmitool=ipmitool ipmi_sim=openipmi
. "$(dirname "$0")/../lib.sh"
expect 2 "$ROOT/scripts/monitor-bmc"
assert_stderr "--server is missing"
cd "$WORK"
"$ROOT/tests/demo/monitor-demo" --stay >"$OUT" 2>"$ERR" &
demo=$!
trap 'status=$?; { kill $demo && wait_child 120 $demo; } 2>/dev/null || true; end_test $status' EXIT
stays() { grep -q '^Zabbix is at' "$OUT" || ! kill -0 $demo 2>/dev/null; }
within 600 stays
[ "$(grep -cE '^(web1|web2|pdu1): [0-9]{2} values' "$OUT")" = 3 ] || fail "a machine tells nothing"
grep -q 'upper critical limit of 70 °C$' "$OUT" || fail "no alarm"
grep -qx 'At 21 degrees: no alarm.' "$OUT" || fail "the alarm stays"
proved "three machines are in Zabbix, and an alarm comes and goes"

url=$(sed -n 's/^Zabbix is at \([^ ]*\): .*/\1/p' "$OUT")
# page PATH [NAME=TEXT…]: as a browser that has logged in gets it.
page() { curl -sSf -b cookies -c cookies -G "$url/$1" "${@:2}"; }
page index.php -d name=Admin -d password=zabbix --data-urlencode 'enter=Sign in' >/dev/null
# shows WORD PATTERN PATTERN: of the parts with this word, latest data has a name, when it was told, and its value.
shows() {
  page zabbix.php -d action=latest.view -d filter_set=1 --data-urlencode "name=$1" >page.html
  sed 's/<[^>]*>/ /g' page.html >text
  grep -Eq -- "$2 +[0-9hms ]+ +$3( |$)" text || fail "latest data does not show $2 as $3: $(grep -F -m 1 "$1" text | cut -c1-500)"
}
shows 'Fan 1' 'Fan 1: fan speed' '5640 rpm'
shows 'port 1' 'port 1: link up' 'yes \(1\)'
shows 'port 1' 'port 1: receive errors' '0 /s'
shows 'PSU2' 'Health of PSU2 Status' 'critical \(2\)'
shows 'Sensor 1 (main)' 'Sensor 1 \(main\): temperature' '21 °C'
proved "latest data has names, units and words that people read"

item=$(grep -oE 'showgraph[^"]*itemids[^"]*=[0-9]+' page.html | head -1 | grep -oE '[0-9]+$')
page chart.php -d "itemids[]=$item" -d from=now-5m -d to=now -d width=600 -d height=200 -d profileIdx=web.item.graph.filter >graph.png
# How many columns its green line runs through, and over how many rows.
php -r '$image = imagecreatefrompng("graph.png"); $at = [[], []];
  for ($x = 100; $x < imagesx($image); $x++) for ($y = 0; $y < imagesy($image); $y++) {
    $rgb = imagecolorat($image, $x, $y);
    if (($rgb >> 8 & 255) > 60 + max($rgb >> 16, $rgb & 255)) $at[0][$x] = $at[1][$y] = 1;
  }
  echo count($at[0]), " ", count($at[1]), "\n";' >line
read -r columns rows <line
((columns >= 100 && rows >= 50)) || fail "the graph has no line from 21 to 90 degrees: $columns columns, $rows rows"
proved "the graph has a line that has gone up and down"
