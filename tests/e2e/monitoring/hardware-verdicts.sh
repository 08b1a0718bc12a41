#!/bin/bash
# From a Redfish tree to thresh's findings: each fault is found, and placeholders raise no alarm.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
uses redfish-tree
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
printf 'version: 1\nlimits:\n- from: machine\n' >limits.yaml

# assert_findings FILTER [FINDING…]: the tree that FILTER edits has exactly these findings, each "STATUS NAME".
assert_findings() {
  redfish_tree bmc "$1"
  expect 0 redfish-metrics --replay bmc
  thresh limits.yaml "$OUT" --findings-only >findings || [ $? = 1 ]
  diff <(printf '%s\n' "${@:2}" | grep . | sort) <(jq -r '"\(.status) \(.target | ltrimstr("bmc/"))"' findings | sort) || fail "other findings for: $1"
}
# subsystem NAME FIELDS, sensors FIELDS…: print filters that add resources of the current schemas.
subsystem() { echo ".[\"/Chassis/1\"].$1 = link(\"/Chassis/1/$1\") | .[\"/Chassis/1/$1\"] = $2"; }
sensors() {
  echo "[$(IFS=, && echo "$*")] as \$sensors | $(subsystem Sensors 'members("/Chassis/1/Sensors/\($sensors | keys[])")')
    | reduce (\$sensors | to_entries[]) as \$sensor (.; .[\"/Chassis/1/Sensors/\(\$sensor.key)\"] = {Status: ok} + \$sensor.value)"
}

assert_findings .
assert_findings '.["/Chassis/1/Thermal"].Fans[1] += {Reading: 0, Status: {State: "Absent", Health: "Critical"}}'
assert_findings '.["/Chassis/1/Thermal"].Fans[1] += {Reading: 0, Status: {State: "UnavailableOffline", Health: "Critical"}}' 'fail Fan 2'
proved "a failed fan that is offline is critical; an empty slot is not"

assert_findings "$(subsystem ThermalSubsystem '{LeakDetection: link("/Chassis/1/ThermalSubsystem/LeakDetection")}')"'
  | "/Chassis/1/ThermalSubsystem/LeakDetection" as $leak | .[$leak] = {LeakDetectors: link("\($leak)/LeakDetectors")}
  | .["\($leak)/LeakDetectors"] = members("\($leak)/LeakDetectors/1")
  | .["\($leak)/LeakDetectors/1"] = {Name: "Tray", DetectorState: "Critical", Status: (ok | .Health = "Critical")}' 'fail Tray'
assert_findings "del(.[\"/Chassis/1\"].Power) | $(subsystem PowerSubsystem '{PowerSupplyRedundancy: [{Status: (ok | .Health = "Warning")}]}')" \
  'warn PowerSupplyRedundancy 0'
assert_findings '.["/Systems/1/Storage/0/Drives/1"].FailurePredicted = true' 'warn Drive 1'
assert_findings '.[""].UpdateService = link("/UpdateService") | "/UpdateService/FirmwareInventory" as $inventory
  | .["/UpdateService"] = {FirmwareInventory: link($inventory)} | .[$inventory] = members("\($inventory)/BIOS")
  | .["\($inventory)/BIOS"] = {Name: "BIOS", Status: (ok | .Health = "Warning")}' 'warn BIOS'
proved "a leak, lost redundancy, a predicted drive failure and damaged firmware are findings"

assert_findings "$(sensors '{Name: "Input", ReadingType: "Current", ReadingUnits: "W", Reading: 700}' \
  '{Name: "Exhaust", ReadingUnits: "Cel", Reading: 40, Thresholds: {UpperCritical: {Reading: -1}, LowerCritical: {Reading: 65535}}}' \
  '{Name: "Board", ReadingUnits: "Cel", Reading: 40, Thresholds: {UpperCritical: {Reading: 30, Activation: "Disabled"}}}')"
assert_records 'map(select(.value == 700) | .name) == ["power_watts"]'
proved "the stated unit wins, and placeholders and disabled thresholds are no limits"

redfish_tree bmc 'del(.["/Systems/1/Storage/0/Drives/1"])'
expect 1 redfish-metrics --replay bmc
assert_records '.[-1] | (.complete | not) and (.missed | map(.id)) == ["/redfish/v1/Systems/1/Storage/0/Drives/1"]'
BMC=secret expect 3 redfish-metrics --target dead=http://127.0.0.1:1 --user root --password env:BMC --tries 1
cp "$OUT" dead
expect 1 thresh limits.yaml dead --findings-only
assert_records 'length == 1 and .[0].status == "fail" and (.[0].target | startswith("dead"))'
proved "a listed drive that is missing makes the scrape incomplete, and a dead machine is critical"

printf 'version: 1\nmissing: 10m\nlimits:\n- from: machine\n' >missing.yaml
# check_at MINUTE RECORDS
check_at() { jq -nc --arg time "2026-03-01T12:$1:00Z" "$2 | {record: \"metric\", name: \"fan_speed_rpm\", unit: \"rpm\", labels: {id: \"1\"}, \$time} + ." |
  thresh missing.yaml --state state --at "2026-03-01T12:$1:00Z" --findings-only; }
expect 0 check_at 00 '({target: ("removed", "silent", "renamed"), value: 5400})'
expect 1 check_at 15 '({target: "removed", value: null, state: "absent"}, {target: "renamed", value: 5400, labels: {id: "1", name: "Rear"}})'
assert_records 'length == 1 and .[0].status == "unknown" and (.[0].target | startswith("silent"))'
expect 2 thresh limits.yaml <(head -c 17M /dev/zero | tr '\0' x)
proved "only a series that stops without a reason is missing, and an endless line is refused"

flow=("$ROOT/scripts/monitor-bmc" --server 127.0.0.1:1 --state flow)
expect 2 "${flow[@]}" </dev/null
expect 2 "${flow[@]}" <<<'{"name": "cp1", "address": "127.0.0.1:1", "kind": "idrac"}'
assert_stderr 'cp1 (idrac)'
proved "monitor-bmc refuses an empty list, and names a BMC of an unknown kind"

echo 'limits: [' >broken.yaml
expect 3 "${flow[@]}" --limits broken.yaml <<<'{"name": "cp1", "address": "http://127.0.0.1:1"}'
jq_check -s 'any(.check == "hardware-not-checked" and .status == "unknown")' flow/findings || fail "the saved findings are: $(cat flow/findings)"
proved "if the limits cannot be checked, the findings that monitor-bmc saves say so"
