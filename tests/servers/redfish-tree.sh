# shellcheck shell=bash
# The Redfish tree of a small healthy server, for `redfish-metrics --replay` and tests/standins/bmc.py:
#
#   redfish_tree DIR [FILTER]    writes it to DIR/redfish/v1. The jq FILTER edits an object of resources by path, and
#                                may use `link(PATH)`, `members(PATH…)` and `ok`.

redfish_tree() {
  local path resource
  rm -rf "$1"
  jq -nr '
    def link($path): {"@odata.id": "/redfish/v1\($path)"};
    def members(paths): {Members: [paths | link(.)]};
    def ok: {State: "Enabled", Health: "OK"};
    "/Systems/1/Storage/0" as $storage
    | {"": {Chassis: link("/Chassis"), Systems: link("/Systems")},
      "/Chassis": members("/Chassis/1"),
      "/Chassis/1": {Name: "Chassis", Status: ok, Thermal: link("/Chassis/1/Thermal"), Power: link("/Chassis/1/Power")},
      "/Chassis/1/Thermal": {
        Fans: [1, 2 | {Name: "Fan \(.)", Reading: 5400, ReadingUnits: "RPM", LowerThresholdCritical: 600, Status: ok}],
        Temperatures: ["Inlet", "CPU" | {Name: ., ReadingCelsius: 21, UpperThresholdCritical: 45, Status: ok}]},
      "/Chassis/1/Power": {Redundancy: [{Name: "Supplies", Status: ok}]},
      "/Systems": members("/Systems/1"),
      "/Systems/1": {Name: "System", Status: ok, Storage: link("/Systems/1/Storage")},
      "/Systems/1/Storage": members($storage),
      ($storage): {Name: "Controller", Status: ok, Drives: [0, 1 | link("\($storage)/Drives/\(.)")]}}
    + ([0, 1 | {"\($storage)/Drives/\(.)": {Name: "Drive \(.)", Status: ok, FailurePredicted: false}}] | add)
    | '"${2:-.}"' | to_entries[] | "/\(.key) \(.value + link(.key) | tojson)"' |
    while read -r path resource; do
      mkdir -p "$1/redfish/v1$path" && echo "$resource" >"$1/redfish/v1$path/index.json"
    done
}
