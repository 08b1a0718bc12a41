# Weight: 0.5
# Needs: need ipmitool=ipmitool ipmi_sim=openipmi
# shellcheck shell=bash
# Machines over IPMI: every value, limit, state and log entry as ipmitool has it, from a real
# simulator and over both cipher suites; then from controllers with the faults real ones have. None
# keeps a session of ours.
. "$(dirname "$0")/../lib.sh"
uses ipmi
requires ipmitool ipmi_sim jq python3
trap 'status=$?; ipmi_down "$WORK"; end_test "$status"' EXIT
cd "$WORK"
export MONITOR=monpw WRONG=wrong

# ask ADDRESS OPTION…
ask() { ipmi-metrics --target "m=$1" --user monitor --password env:MONITOR "${@:2}"; }

# Sensors that measure: name, value, health, and all limits from the lowest on.
measured_by_ipmitool() {
  ipmi_tool "$1" sensor 2>/dev/null | jq -Rc '
    split("|") | map(gsub("^ +| +$"; "")) | select(.[2] != "discrete")
    | {ok: "ok", nc: "warning", cr: "critical", nr: "critical"} as $health
    | [.[0], (.[1] | tonumber? // null), $health[.[3]], (.[4:10][] | tonumber? // null)]' | sort
}
measured_by_us() {
  jq -c 'select(.record == "metric" and .name != "part_health" and (.labels.id | startswith("0x")) and (.labels.name != "PSU3"))
    | .limits as $of | [.labels.name, .value, .health, ("lower_fatal", "lower_critical", "lower_caution",
      "upper_caution", "upper_critical", "upper_fatal" | $of[.]? // null)]' "$OUT" | sort
}
# Those with states: ipmitool's words in ours.
stated_by_ipmitool() {
  ipmi_tool "$1" sdr elist 2>/dev/null | awk -F ' *[|] *' '$1 ~ /PSU[12] Status|Intrusion|Drive/ {print $1 ": " $5}' |
    sed 's/Presence detected/present/; s/Power Supply AC lost/input_lost/; s/Drive Present/present/; s/, /,/; s/^\(Intru.*\): $/\1: enabled/; s/: $/: absent/'
}
stated_by_us() {
  jq -r 'select(.name == "part_health" and (.labels.name | test("PSU[12] Status|Intrusion|Drive"))) | "\(.labels.name): \(.state)"' "$OUT"
}
logged_by_ipmitool() {
  ipmi_tool "$1" -c sel elist 2>/dev/null | awk -F , '{printf "%s %s\n", $1, /Deasserted/ ? "ok" : "bad"}'
}
logged_by_us() {
  jq -r 'select(.record == "hardware-event") | "\(.id | ltrimstr("0x") | sub("^0+"; "")) \(if .severity == "ok" then "ok" else "bad" end)"' "$OUT"
}
same() {
  "$1_by_ipmitool" "$2" >theirs
  "$1_by_us" >ours
  [ -s theirs ] || fail "ipmitool says nothing of what is $1"
  diff theirs ours || fail "ipmitool has other values for what is $1"
}
all_same() {
  same measured "$1"
  same stated "$1"
  same logged "$1"
}

ipmi_up "$WORK"
expect 0 ask "$IPMI" --groups sensors,power,system,logs
all_same "$IPMI"
assert_records 'any(.labels.name == "Riser Temp" and .value == 31)'
assert_records '.[-1] | .record == "scrape" and .complete and .missed == []'
proved "all sensors, limits, states and log entries are those of ipmitool, also behind another controller"

expect 0 ask "$IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 5'
expect 0 ask "$IPMI" --groups logs --state state
assert_records 'length == 1'
echo '0x04 0x04 0x04 0x01 0x52 0x00 0xff # a fan' >event
admin() { IPMI_USER=admin IPMI_PASSWORD=adminpw IPMI_LEVEL=administrator ipmi_tool "$IPMI" "$@" >said 2>&1 || fail "ipmitool $*: $(cat said)"; }
admin sel add event
expect 0 ask "$IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 1 and .[0].message == "fan: lower critical going low" and .[0].severity == "critical"'
admin sel clear
admin sel add event
expect 0 ask "$IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 1'
rm state
ipmi_faulty_up "$WORK" repeats
expect 0 ask "$FAULTY_IPMI" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 5'
ipmi_faulty_up "$WORK" forgets
expect 0 ask "$FAULTY_IPMI" --groups logs --state state
assert_records 'length == 1'
proved "each log entry is told once, also after the log was cleared, or hid one for a moment"

ipmi_faulty_up "$WORK" only-17
expect 0 ask "$FAULTY_IPMI" --groups sensors,power,system,logs
CIPHER=17 all_same "$FAULTY_IPMI"
assert_records 'any(.labels.id == "dcmi" and .name == "power_watts" and .value == 285)'
CIPHER=17 ipmi_tool "$FAULTY_IPMI" dcmi power reading | grep -q 'Instantaneous power reading: *285 Watts' || fail "ipmitool has another power"
assert_records 'any(.labels.name == "Cooler2" and .state == "redundancy_lost" and .health == "warning")'
assert_records 'map(select(.labels.name == "PSU3") | .value) == [2, 110]'
assert_records 'any(.labels.name == "Vendor" and .value == null and .state == "state_1" and .health == null)'
assert_records 'map(select(.labels.name? // "" | test("(Absent|Asleep|Disabled) Temp")) | [.value, .state]) == [[null, "absent"], [null, "unavailable"], [null, "disabled"]]'
proved "the same over cipher suite 17, with DCMI; what is absent, asleep or the maker's own has no value"

# fault STATUS FILTER FAULT… [-- OPTION…]: what is said of a controller with these faults.
fault() {
  local status=$1 filter=$2 faults=()
  shift 2
  while [ $# -gt 0 ] && [ "$1" != -- ]; do faults+=("$1") && shift; done
  ipmi_faulty_up "$WORK" "${faults[@]}"
  expect "$status" ask "$FAULTY_IPMI" --attempt 500ms "${@:2}"
  assert_records ".[-1] | $filter"
  [ "$(cat sessions)" = 0 ] || fail "a session is left: ${faults[*]}"
}
whole='.complete and .metrics == 27'
for faults in only-3 deaf-17 pieces cuts "pieces shared" lossy twice busy forged; do
  # shellcheck disable=SC2086 # a word each
  fault 0 "$whole" $faults
done
proved "lists in pieces, lost, doubled and forged datagrams, and a busy controller cost no value"

fault 3 '.error == "busy"' full
fault 3 '.error == "timeout"' half
fault 2 '.error == "protocol"' old
fault 2 '.error == "auth"' kg
assert_stderr '--kg'
echo 'the key' >kg
fault 0 "$whole" kg -- --kg file:kg
fault 1 '(.complete | not) and .error == null and .metrics == 26 and [.missed[].id] == ["0x05"]' stuck
expect 2 ipmi-metrics --target "m=$FAULTY_IPMI" --user monitor --password env:WRONG
assert_records '.[-1].error == "auth"'
assert_stderr 'wrong password'
expect 2 ipmi-metrics --target "m=$FAULTY_IPMI" --user nobody --password env:MONITOR
assert_stderr 'unknown user'
[ "$(cat sessions)" = 0 ] || fail "a refused login left a session"
expect 3 ask "127.0.0.1:$(ipmi_port)"
assert_records '.[-1].error == "refused"'
proved "a wrong password, a dead host, a full, an old and a stuck controller are told apart"

# What hangs is the fifth sensor: those before it are there.
expect 1 ask "$FAULTY_IPMI" --groups sensors --attempt 1h --timeout 8s
assert_records '.[-1] | .error == "deadline" and .metrics == 4'
[ "$(cat sessions)" = 0 ] || fail "the deadline left a session"
ask "$FAULTY_IPMI" --groups sensors --attempt 1h --timeout 1h >"$OUT" 2>"$ERR" &
within 30 grep -q 1 sessions
# The function is a shell of its own, and the command a child of it.
pkill -TERM -P $! -x ipmi-metrics || kill -TERM $!
status=0 && wait $! || status=$?
[ "$status" = 1 ] || [ "$status" = 3 ] || fail "status $status after SIGTERM"
assert_records '.[-1].error == "interrupted"'
[ "$(cat sessions)" = 0 ] || fail "SIGTERM left a session"
proved "a deadline and a signal keep what was read, and leave no session"

ipmi_faulty_up "$WORK"
mapfile -t machines < <(for n in $(seq 40); do printf -- '--target\nm%s=%s\n' "$n" "$FAULTY_IPMI"; done)
expect 1 ipmi-metrics "${machines[@]}" --target "dead=127.0.0.1:$(ipmi_port)" --user monitor --password env:MONITOR
assert_records 'map(select(.record == "scrape" and .complete)) | length == 40'
assert_records 'map(select(.record == "scrape" and .error != null) | .target) == ["dead"]'
[ "$(cat sessions)" = 0 ] || fail "one of many left a session"
expect 0 ask "$FAULTY_IPMI" --format prometheus
grep -q '^bareplane_fan_speed_rpm{target="m",id="0x04",name="Fan 2"} 240$' "$OUT" || fail "no fan for Prometheus"
[ -z "$(grep -v '^#' "$OUT" | sed 's/ [^ ]*$//' | sort | uniq -d)" ] || fail "two series have the same labels"
proved "forty machines at once, one of them dead; numbers for Prometheus, each series once"
