# Weight: 0.5
# Needs: need ipmitool=ipmitool ipmi_sim=openipmi cc=gcc
# shellcheck shell=bash
# ipmi-metrics reports the same values, limits, states and log entries as ipmitool, from OpenIPMI's simulator and over
# both cipher suites. It then handles stand-in BMCs with the faults of real ones, and never leaves a session open.
. "$(dirname "$0")/../lib.sh"
uses ipmi
requires cc ipmitool ipmi_sim jq python3
trap 'status=$?; ipmi_down "$WORK"; end_test "$status"' EXIT
cd "$WORK"
export MONITOR=monpw WRONG=wrong

# scrape ADDRESS OPTION…
scrape() { ipmi-metrics --target "m=$1" --user monitor --password env:MONITOR "${@:2}"; }

# Prints each threshold sensor: name, value, health, and its limits from lowest to highest.
readings_by_ipmitool() {
  ipmi_tool "$1" sensor 2>/dev/null | jq -Rc '
    split("|") | map(gsub("^ +| +$"; "")) | select(.[2] != "discrete")
    | {ok: "ok", nc: "warning", cr: "critical", nr: "critical"} as $health
    | [.[0], (.[1] | tonumber? // null), $health[.[3]], (.[4:10][] | tonumber? // null)]' | sort
}
readings_by_ipmi_metrics() {
  jq -c 'select(.record == "metric" and .name != "part_health" and (.labels.id | startswith("0x")) and (.labels.name != "PSU3"))
    | .limits as $limits | [.labels.name, .value, .health, ("lower_fatal", "lower_critical", "lower_caution",
      "upper_caution", "upper_critical", "upper_fatal" | $limits[.]? // null)]' "$OUT" | sort
}
# Prints each discrete sensor, with ipmitool's state names translated to those of ipmi-metrics.
states_by_ipmitool() {
  ipmi_tool "$1" sdr elist 2>/dev/null | awk -F ' *[|] *' '$1 ~ /PSU[12] Status|Intrusion|Drive/ {print $1 ": " $5}' |
    sed 's/Presence detected/present/; s/Power Supply AC lost/input_lost/; s/Drive Present/present/; s/, /,/; s/^\(Intru.*\): $/\1: enabled/; s/: $/: absent/'
}
states_by_ipmi_metrics() {
  jq -r 'select(.name == "part_health" and (.labels.name | test("PSU[12] Status|Intrusion|Drive"))) | "\(.labels.name): \(.state)"' "$OUT"
}
events_by_ipmitool() {
  ipmi_tool "$1" -c sel elist 2>/dev/null | awk -F , '{printf "%s %s\n", $1, /Deasserted/ ? "ok" : "bad"}'
}
events_by_ipmi_metrics() {
  jq -r 'select(.record == "hardware-event") | "\(.id | ltrimstr("0x") | sub("^0+"; "")) \(if .severity == "ok" then "ok" else "bad" end)"' "$OUT"
}
assert_matches() {
  "$1_by_ipmitool" "$2" >expected
  "$1_by_ipmi_metrics" >actual
  [ -s expected ] || fail "ipmitool prints no $1"
  diff expected actual || fail "ipmitool has different $1"
}
assert_all_match() {
  assert_matches readings "$1"
  assert_matches states "$1"
  assert_matches events "$1"
}

ipmi_up "$WORK"
expect 0 scrape "$IPMI" --groups sensors,power,system,logs
assert_all_match "$IPMI"
assert_records 'any(.labels.name == "Riser Temp" and .value == 31)'
assert_records '.[-1] | .record == "scrape" and .complete and .missed == []'
proved "all sensors, limits, states and log entries match ipmitool, including a sensor behind another controller"

expect 0 scrape "$IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 5'
expect 0 scrape "$IPMI" --groups logs --state state
assert_records 'length == 1'
echo '0x04 0x04 0x04 0x01 0x52 0x00 0xff # a fan' >event
admin() { IPMI_USER=admin IPMI_PASSWORD=adminpw IPMI_LEVEL=administrator ipmi_tool "$IPMI" "$@" >admin.log 2>&1 || fail "ipmitool $*: $(cat admin.log)"; }
admin sel add event
expect 0 scrape "$IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 1 and .[0].message == "fan: lower critical going low" and .[0].severity == "critical"'
admin sel clear
admin sel add event
expect 0 scrape "$IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 1'
rm state
ipmi_faulty_up "$WORK" repeats
expect 0 scrape "$FAULTY_IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 5'
ipmi_faulty_up "$WORK" forgets
expect 0 scrape "$FAULTY_IPMI" --groups logs --state state
assert_records 'length == 1'
proved "each log entry is reported once, even after the log was cleared or briefly hid an entry"

ipmi_faulty_up "$WORK" only-17
expect 0 scrape "$FAULTY_IPMI" --groups sensors,power,system,logs
CIPHER=17 assert_all_match "$FAULTY_IPMI"
assert_records 'any(.labels.id == "dcmi" and .name == "power_watts" and .value == 285)'
CIPHER=17 ipmi_tool "$FAULTY_IPMI" dcmi power reading | grep -q 'Instantaneous power reading: *285 Watts' || fail "ipmitool has another power"
assert_records 'any(.labels.name == "Cooler2" and .state == "redundancy_lost" and .health == "warning")'
assert_records 'map(select(.labels.name == "PSU3") | .value) == [2, 110]'
assert_records 'any(.labels.name == "Vendor" and .value == null and .state == "state_1" and .health == null)'
assert_records 'map(select(.labels.name? // "" | test("(Absent|Asleep|Disabled) Temp")) | [.value, .state]) == [[null, "absent"], [null, "unavailable"], [null, "disabled"]]'
proved "the same holds over cipher suite 17 and with DCMI; absent, unavailable and OEM sensors have no value"

# check_faults STATUS FILTER FAULT… [-- OPTION…]: scrapes a BMC with these faults, and asserts the status, the last
# record and that no session is left open.
check_faults() {
  local status=$1 filter=$2 faults=()
  shift 2
  while [ $# -gt 0 ] && [ "$1" != -- ]; do faults+=("$1") && shift; done
  ipmi_faulty_up "$WORK" "${faults[@]}"
  expect "$status" scrape "$FAULTY_IPMI" --request-timeout 500ms "${@:2}"
  assert_records ".[-1] | $filter"
  [ "$(cat sessions)" = 0 ] || fail "a session is left: ${faults[*]}"
}
is_complete='.complete and .metrics == 27'
for faults in only-3 deaf-17 pieces cuts "pieces shared" lossy twice busy forged; do
  # shellcheck disable=SC2086 # split into separate faults
  check_faults 0 "$is_complete" $faults
done
proved "no value is lost to partial reads, a busy controller, or lost, duplicated and forged datagrams"

check_faults 3 '.error == "busy"' full
check_faults 3 '.error == "timeout"' half
check_faults 2 '.error == "protocol"' old
check_faults 2 '.error == "auth"' kg
assert_stderr '--kg'
echo 'the key' >kg
check_faults 0 "$is_complete" kg -- --kg file:kg
KG=0x$(printf 'the key' | od -An -tx1 | tr -d ' ')0000 check_faults 0 "$is_complete" kg -- --kg env:KG
check_faults 1 '(.complete | not) and .error == null and .metrics == 26 and [.missed[].id] == ["0x05"]' stuck
expect 2 ipmi-metrics --target "m=$FAULTY_IPMI" --user monitor --password env:WRONG
assert_records '.[-1].error == "auth"'
assert_stderr 'wrong password'
expect 2 ipmi-metrics --target "m=$FAULTY_IPMI" --user nobody --password env:MONITOR
assert_stderr 'unknown user'
[ "$(cat sessions)" = 0 ] || fail "a refused login left a session"
expect 3 scrape "127.0.0.1:$(free_port)"
assert_records '.[-1].error == "refused"'
proved "a wrong password, a dead host, and a full, an old and a stuck controller give distinct errors"

# The fifth sensor hangs, so the first four are reported.
expect 1 scrape "$FAULTY_IPMI" --groups sensors --request-timeout 1h --timeout 8s
assert_records '.[-1] | .error == "deadline" and .metrics == 4'
[ "$(cat sessions)" = 0 ] || fail "the deadline left a session"
scrape "$FAULTY_IPMI" --groups sensors --request-timeout 1h --timeout 1h >"$OUT" 2>"$ERR" &
within 30 grep -q 1 sessions
# The function runs in a subshell, so the command is a child of $!.
pkill -TERM -P $! -x ipmi-metrics || kill -TERM $!
status=0 && wait $! || status=$?
[ "$status" = 1 ] || [ "$status" = 3 ] || fail "status $status after SIGTERM"
assert_records '.[-1].error == "interrupted"'
[ "$(cat sessions)" = 0 ] || fail "SIGTERM left a session"
proved "after a deadline or a signal, the readings so far are printed and the session is closed"

ipmi_faulty_up "$WORK"
mapfile -t machines < <(for n in $(seq 40); do printf -- '--target\nm%s=%s\n' "$n" "$FAULTY_IPMI"; done)
expect 1 ipmi-metrics "${machines[@]}" --target "dead=127.0.0.1:$(free_port)" --user monitor --password env:MONITOR
assert_records 'map(select(.record == "scrape" and .complete)) | length == 40'
assert_records 'map(select(.record == "scrape" and .error != null) | .target) == ["dead"]'
[ "$(cat sessions)" = 0 ] || fail "one of many left a session"
expect 0 scrape "$FAULTY_IPMI" --format prometheus
grep -q '^bareplane_fan_speed_rpm{target="m",id="0x04",name="Fan 2"} 240$' "$OUT" || fail "no fan for Prometheus"
grep -q '^bareplane_part_health{target="m",id="0x04",name="Fan 2",part="sensor"} 2$' "$OUT" || fail "no health for Prometheus"
[ -z "$(grep -v '^#' "$OUT" | sed 's/ [^ ]*$//' | sort | uniq -d)" ] || fail "two series have the same labels"
proved "forty machines and a dead one are scraped at once; Prometheus output has each series once"

cc -shared -fPIC -o driver.so "$ROOT/tests/standins/ipmi_device.c"
python3 -B "$ROOT/tests/standins/ipmi_device.py" device >device.log 2>&1 &
echo $! >"ipmi-$!.pid"
within 20 test -S device
values() { jq -c 'select(.record != "scrape") | del(.time)' "$OUT"; }
expect 0 scrape "$FAULTY_IPMI" --groups sensors,power,system,logs
values >over-lan
expect 0 env IPMI_DEVICE=device LD_PRELOAD="$WORK/driver.so" ipmi-metrics --target m=/dev/ipmi0 --groups sensors,power,system,logs
diff over-lan <(values) || fail "in-band values differ"
expect 2 ipmi-metrics --target m=/dev/null
assert_stderr 'not a working IPMI device'
proved "in-band, without a login, the values are the same as over the network"
