#!/bin/bash
# snmp-metrics against net-snmp's agent and snmpsim's recordings of real devices. Covers walks (compared with
# snmpbulkwalk), profiles, every SNMPv3 algorithm, and authentication errors.
# Weight: 0.5
# Needs: need_net_snmp, need_snmpsim
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
uses oracles
need_net_snmp || skip "net-snmp is missing"
need_snmpsim || skip "snmpsim is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; { kill $(jobs -p); wait; } 2>/dev/null || true; end_test $status' EXIT
export MIBS='' SNMP_PERSISTENT_DIR=$WORK/agent AUTH=authpass123 PRIVACY=privpass123 WRONG=authpass124
snmp_oracle() { python3 "$ROOT/tests/oracles/snmp.py" "$@"; }
is_udp_listening() { grep -q ":$(printf %04X "$1") " /proc/net/udp; }
# background NAME COMMAND…: starts the command with its output in NAME.log.
background() { "${@:2}" >"$1.log" 2>&1 </dev/null & }

agent=127.0.0.1:$(free_port)
{
  echo "agentAddress udp:$agent"
  echo 'rocommunity public 127.0.0.1'
  while read -r user auth privacy; do
    echo "createUser $user $auth $AUTH $privacy $PRIVACY"
    echo "rouser $user authpriv"
  done <<'END'
one MD5 DES
two SHA AES
three SHA-224 AES-192
four SHA-256 AES-256
five SHA-384 AES
six SHA-512 AES-256
seven SHA AES-256
END
  echo "createUser signs SHA $AUTH"
  echo 'rouser signs auth'
} >snmpd.conf
background snmpd snmpd -f -Lo -C -c snmpd.conf
within 20 snmpget -v2c -c public -r0 "$agent" 1.3.6.1.2.1.1.3.0 >/dev/null 2>&1

scrape() { snmp-metrics --target "$agent" "$@"; }
get_uptime() { scrape --walk 1.3.6.1.2.1.1.3.0 "$@"; }
expect 0 scrape
assert_records 'map(select(.name == "link_up" and .labels.id == "interfaces/port/lo" and .value == 1)) | length == 1'
assert_records '.[-1] | .record == "scrape" and .complete'
received=$(snmpget -v2c -c public -Oqv "$agent" 1.3.6.1.2.1.31.1.1.1.6.1)
expect 0 scrape --profile interfaces
assert_records "map(select(.name == \"interface_received_bytes\" and .labels.name == \"lo\"))[0].value >= $received"
proved "a host's metrics are detected and scraped completely"

while read -r -u 3 user auth privacy; do
  expect 0 get_uptime --user "$user" --auth "$auth" --password env:AUTH --privacy "$privacy" --privacy-password env:PRIVACY
  assert_records '.[0].type == "ticks" and .[0].value > 0'
done 3<<'END'
one md5 des
two sha1 aes128
three sha224 aes192
four sha256 aes256
five sha384 aes128
six sha512 aes256
seven sha1 aes256
END
expect 0 get_uptime --user signs --password env:AUTH
proved "SNMPv3 users authenticate with every algorithm"

expect 2 get_uptime --user two --password env:WRONG --privacy-password env:PRIVACY
assert_records '.[-1].error == "auth"'
assert_stderr "wrong password of two"
expect 2 get_uptime --user two --password env:AUTH --privacy-password env:WRONG --request-timeout 300ms
assert_records '.[-1].error == "auth"'
assert_stderr "check --privacy-password"
expect 2 get_uptime --user nobody --password env:AUTH
assert_stderr "it has no user nobody"
expect 2 get_uptime --user two --password env:AUTH
assert_records '.[-1].error == "forbidden"'
expect 3 get_uptime --community env:WRONG --request-timeout 300ms
assert_records '.[-1].error == "timeout"'
assert_stderr "the community"
expect 3 snmp-metrics --target "127.0.0.1:$(free_port)"
assert_records '.[-1].error == "refused"'
! grep -rE 'authpass|privpass' "$OUT" "$ERR" || fail "a secret was printed"
proved "each authentication failure is reported with its cause"

# Drop the recorded values that snmpsim varies over time.
mkdir data cache
grep -v ':numeric|' "$SNMP_RECORDINGS/UPS/apc-8932.snmprec" >data/pdu.snmprec
for machine in eaton-93e-80 eastpower-istars-swv053; do
  bzcat "$SNMP_RECORDINGS/UPS/$machine.snmprec.bz2" | grep -v ':numeric|' >"data/$machine.snmprec"
done
# A UPS management card that returns -1 when the remaining minutes are unknown.
sed 's/^\(1\.3\.6\.1\.2\.1\.33\.1\.2\.3\.0|2|\).*/\1-1/' data/eaton-93e-80.snmprec >data/card.snmprec
# Servers with the quirks of real ones: drives without a temperature sensor, limits of -99, millivolts, power supplies
# whose state is a bit mask, and sensors of an empty socket.
{
  while read -r oid value; do
    # shellcheck disable=SC2015 # the first echo cannot fail
    [[ $value =~ ^-?[0-9]+$ ]] && echo "1.3.6.1.4.1.$oid|2|$value" || echo "1.3.6.1.4.1.$oid|4|$value"
  done <<'END'
232.3.2.5.1.1.37.0.2 2
232.3.2.5.1.1.57.0.2 3
232.3.2.5.1.1.64.0.2 Port 1I Box 1 Bay 2
232.3.2.5.1.1.70.0.2 -1
232.6.1.3.0 3
232.6.2.6.7.1.4.0.1 2
232.6.2.6.7.1.9.0.1 1
232.6.2.6.7.1.12.0.1 0
232.6.2.6.8.1.3.0.15 15
232.6.2.6.8.1.4.0.15 36
232.6.2.6.8.1.5.0.15 -99
232.6.2.6.8.1.6.0.15 2
232.6.2.15.3.1 314
674.10892.5.2.1.0 3
674.10892.5.4.600.12.1.4.1.1 242
674.10892.5.4.600.12.1.5.1.1 3
674.10892.5.4.600.12.1.8.1.1 PS1 Status
674.10892.5.4.600.20.1.4.1.31 2
674.10892.5.4.600.20.1.5.1.31 3
674.10892.5.4.600.20.1.6.1.31 236000
674.10892.5.4.600.20.1.8.1.31 PS1 Voltage 1
674.10892.5.4.700.20.1.4.1.1 2
674.10892.5.4.700.20.1.5.1.1 3
674.10892.5.4.700.20.1.6.1.1 250
674.10892.5.4.700.20.1.8.1.1 System Board Inlet Temp
674.10892.5.4.700.20.1.10.1.1 470
END
  # A reading and its limits, in the format of Supermicro's BMC.
  while read -r row reading low lower high higher name; do
    printf "1.3.6.1.4.1.21317.1.3.1.%s.$row|4|%s\n" 2 "$reading" 5 "$low" 6 "$lower" 8 "$high" 9 "$higher" 13 "$name"
  done <<'END'
1 38.000 0.000 0.000 85.000 90.000 CPU1 Temp
2 0.000 0.000 0.000 0.000 0.000 CPU2 Temp
6 71.000 5.000 0.000 95.000 100.000 Vcpu1VRM Temp
21 0.000 300.000 300.000 25300.000 25400.000 FAN2
22 0.000 0.000 0.000 0.000 0.000 FAN3
33 0.144 0.144 0.144 0.144 0.144 Vcpu2
42 1.059 0.942 0.897 1.194 1.221 1.05V PCH
END
} | sort -V >data/servers.snmprec
# A switch with only 32-bit counters, a port of unknown speed, and no hardware that a profile reads.
printf '1.3.6.1.2.1.2.2.1.%s\n' '2.1|4|eth0' '5.1|66|0' '7.1|2|1' '8.1|2|1' '10.1|65|1234' '16.1|65|5678' >data/switch.snmprec
recorded=127.0.0.1:$(free_port)
background snmpsim "$SNMPSIM" --data-dir=data --cache-dir=cache \
  --agent-udpv4-endpoint="$recorded"
within 60 snmpget -v2c -c pdu -r0 "$recorded" 1.3.6.1.2.1.1.3.0 >/dev/null 2>&1
while read -r -u 3 machine subtree; do
  MACHINE=$machine expect 0 snmp-metrics --target "$recorded" --community env:MACHINE --walk "$subtree" --timeout 10m
  cp "$OUT" ours
  snmpbulkwalk -t 10 -v2c -c "$machine" -On -Ot -Oe -Ox "$recorded" "$subtree" >theirs
  snmp_oracle same ours theirs || fail "$machine: the walk differs from snmpbulkwalk"
done 3<<'END'
pdu 1.3.6.1.4.1.318.1.1.26
eaton-93e-80 1.3.6.1
eastpower-istars-swv053 1.3.6.1
END
proved "a walk has every value that snmpbulkwalk has"

MACHINE=pdu expect 0 snmp-metrics --target strip="$recorded" --community env:MACHINE
assert_records 'map(select(.name == "power_watts" and .labels.id == "apc-pdu/unit/1"))[0] | .value == 160 and .unit == "watts" and .health == "ok"'
assert_records 'map(select(.labels.id == "apc-pdu/sensor/1")) | length == 3 and all(.value == null and .state == "absent")'
assert_records 'map(select(.record == "metric") | [.name, .labels.id]) | length == (unique | length)'
MACHINE=eaton-93e-80 expect 0 snmp-metrics --target "$recorded" --community env:MACHINE --profile ups
assert_records 'map(select(.labels.id == "ups/battery") | {(.name): .value}) | add | .battery_charge_percent == 100 and .battery_runtime_seconds == 65520 and .voltage_volts == 521'
MACHINE=card expect 0 snmp-metrics --target "$recorded" --community env:MACHINE --profile ups
assert_records 'map(select(.name == "battery_runtime_seconds")) | length == 1 and .[0].value == null'
MACHINE=servers expect 0 snmp-metrics --target "$recorded" --community env:MACHINE
assert_metric() { assert_records "map(select(.name == \"$1\" and .labels.id == \"$2\"))[0] | $3"; }
assert_metric part_health hpe/system '.value == 1 and .health == "warning"'
assert_metric fan_speed_rpm hpe/fan/0.1 '.value == null and .state == "absent"'
assert_metric temperature_celsius hpe/temperature/0.15 '.value == 36 and .limits == null and .labels.context == "backplane"'
assert_metric power_watts hpe/power_meter/1 '.value == 314 and .labels.name == "power meter 1"'
assert_metric drive_failure_predicted hpe/drive/0.2 '.value == 1 and .labels.name == "Port 1I Box 1 Bay 2"'
assert_metric temperature_celsius hpe/drive/0.2 '.value == null'
assert_metric temperature_celsius dell/temperature/1.1 '.value == 25 and .limits.upper_critical == 47 and .labels.name == "System Board Inlet Temp"'
assert_metric part_health dell/power_supply/1.1 '.value == 0 and .labels.name == "PS1 Status"'
assert_metric voltage_volts dell/power_input/1.31 '.value == 236'
assert_metric temperature_celsius supermicro/temperature/1 '.value == 38 and .limits.upper_critical == 90'
assert_metric temperature_celsius supermicro/temperature/2 '.value == null and .state == "absent"'
assert_metric fan_speed_rpm supermicro/fan/21 '.value == 0 and .limits.lower_critical == 300'
assert_metric fan_speed_rpm supermicro/fan/22 '.state == "absent"'
assert_records 'map(select(.name == "voltage_volts" and (.labels.id | startswith("supermicro"))) | [.labels.name, .value]) == [["Vcpu2", null], ["1.05V PCH", 1.059]]'
printf 'version: 1\nlimits:\n- from: machine\n' >limits.yaml
for version_flag in '' --v1; do
  MACHINE=switch expect 0 snmp-metrics --target "$recorded" --community env:MACHINE ${version_flag:+"$version_flag"}
  assert_records 'map(select(.unit == "bytes") | .value) == [1234, 5678]'
  assert_stderr 'no profile reads its hardware'
  [ -z "$(thresh limits.yaml "$OUT" --findings-only)" ] || fail "a value that is not measured is a finding"
done
expect 1 scrape --profile ups
assert_records '.[-1].missed | length > 0 and all(.error == "absent")'
expect 1 snmp-metrics --target "$agent" --target "127.0.0.1:$(free_port)"
assert_records 'map(select(.record == "scrape") | .complete) | sort == [false, true]'
proved "profiles turn values into named metrics, and report missing ones"

narrow=$(free_port) circle=$(free_port)
background relay snmp_oracle relay "$narrow" "${recorded#*:}" 300
background circle snmp_oracle circle "$circle"
within 20 is_udp_listening "$narrow"
within 20 is_udp_listening "$circle"
MACHINE=eaton-93e-80 expect 0 snmp-metrics --target "127.0.0.1:$narrow" --community env:MACHINE --walk 1.3.6.1.2.1.33 --request-timeout 500ms
cp "$OUT" ours
snmpbulkwalk -v2c -c eaton-93e-80 -On -Ot -Oe -Ox "$recorded" 1.3.6.1.2.1.33 >theirs
snmp_oracle same ours theirs || fail "values were lost with the large responses"
MACHINE=eaton-93e-80 expect 0 snmp-metrics --target "127.0.0.1:$narrow" --community env:MACHINE --profile ups --request-timeout 500ms
expect 2 snmp-metrics --target "127.0.0.1:$circle" --walk 1.3.6.1
assert_records '.[-1].error == "loop"'
proved "a walk requests fewer values when large responses are lost, and stops at an OID loop; responses may come from another address"

simple=$(free_port)
background old snmp_oracle old "$simple" "${recorded#*:}"
within 20 is_udp_listening "$simple"
for version_flag in '' --v1; do
  # shellcheck disable=SC2086 # one option or none
  MACHINE=eaton-93e-80 expect 0 snmp-metrics --target "127.0.0.1:$simple" --community env:MACHINE $version_flag --walk 1.3.6.1.2.1.33 --request-timeout 500ms
  snmp_oracle same "$OUT" theirs || fail "the walk of an old agent differs"
done
proved "agents without GetBulk, or with only SNMPv1, give the same values"

WRONG=wrong snmp-metrics --target "$agent" --community env:WRONG --tries 100 --timeout 1h >"$OUT" 2>"$ERR" &
scraper_pid=$!
# Signal handling uses two sockets, so the third is the SNMP socket.
has_sockets() { [ "$(readlink "/proc/$scraper_pid"/fd/* | grep -c socket)" -ge 3 ]; }
within 10 has_sockets
kill -TERM "$scraper_pid"
status=0
wait "$scraper_pid" || status=$?
[ "$status" = 3 ] || fail "status $status after SIGTERM"
assert_records '.[-1].error == "interrupted"'
proved "SIGTERM stops the scrape, and the record reports the interruption"
