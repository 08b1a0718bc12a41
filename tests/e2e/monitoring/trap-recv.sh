#!/bin/bash
# trap-recv against net-snmp's snmptrap and snmpinform. Covers traps and informs of every version, SNMPv3
# authentication, Zabbix's trapper file, rate limiting, and reloading users.
# Weight: 0.5
# Needs: need_net_snmp
. "$(dirname "$0")/../lib.sh"
uses oracles
need_net_snmp || skip "net-snmp is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; { kill $(jobs -p); wait; } 2>/dev/null || true; end_test $status' EXIT
export MIBS='' SNMP_PERSISTENT_DIR=$WORK/sender AUTH=authpass123 PRIVACY=privpass123
LINK_DOWN=1.3.6.1.6.3.1.1.5.3

# start_receiver OPTION…: starts trap-recv. Sets `receiver` to its PID and `address` to its listen address.
start_receiver() {
  : >"$ERR"
  trap-recv -v --listen 127.0.0.1:0 "$@" >"$OUT" 2>"$ERR" &
  receiver=$!
  within 20 grep -q 'listening on' "$ERR"
  address=127.0.0.1:$(sed -n 's/.*listening on .*://p' "$ERR")
}
# Stops trap-recv with SIGTERM, and asserts that it exits with 0.
stop_receiver() {
  kill -TERM "$receiver"
  wait "$receiver" || fail "status $? after SIGTERM"
}
# has_records FILTER NUMBER: succeeds if exactly NUMBER records match the jq filter.
has_records() { [ "$(jq -s "map(select($1)) | length" "$OUT")" = "$2" ]; }
refuses_public() { ! snmpinform -v2c -c public -r0 -t1 "$address" 7 $LINK_DOWN >/dev/null 2>&1; }
send_v3() { "$1" -v3 -u bmc -l "${4:-authPriv}" -a SHA-256 -A "${3:-$AUTH}" -x AES -X "$PRIVACY" "${@:5}" "$address" '' "$2" 1.3.6.1.2.1.2.2.1.1.3 i 3; }

expect 2 timeout 20 trap-recv --listen 127.0.0.1:0 --listen 0.0.0.0:0
assert_stderr 'no --users given.* 0.0.0.0:0'
proved "without a file of users, it listens only on loopback"

cat >users.yaml <<'END'
version: 1
users:
  bmc: {auth: sha256, password: env:AUTH, privacy: aes128, privacy_password: env:PRIVACY}
END
expect 2 trap-recv --listen 127.0.0.1:0 --users users.yaml
assert_stderr 'communities: missing'
echo 'communities: []' >>users.yaml
start_receiver --users users.yaml
refuses_public || fail "a community was accepted, although the file has none"
send_v3 snmpinform $LINK_DOWN || fail "an inform of v3 is not acknowledged"
stop_receiver
proved "a file with users accepts only the communities that it lists"

export PUBLIC=public
sed -i 's/^communities: .*/communities: [env:PUBLIC]/' users.yaml
start_receiver --users users.yaml --reject odd --zabbix-file traps --metrics counts
snmptrap -v1 -c public "$address" 1.3.6.1.4.1.3183.1.1 10.9.8.7 6 65801 7 1.3.6.1.4.1.3183.1.1.1 x 00ff
snmptrap -v2c -c public "$address" 7 $LINK_DOWN 1.3.6.1.2.1.2.2.1.2.3 s 'eth0
x ZBXTRAP y'
within 20 has_records 'true' 2
assert_records '.[0] | .version == "1" and .oid == "1.3.6.1.4.1.3183.1.1.0.65801" and .agent == "10.9.8.7" and .uptime_ms == 70'
assert_records '.[0].variables == [{oid: "1.3.6.1.4.1.3183.1.1.1", type: "hex", value: "00ff"}]'
assert_records ".[1] | .version == \"2c\" and .oid == \"$LINK_DOWN\" and .from == \"127.0.0.1\" and .inform == false"
send_v3 snmptrap $LINK_DOWN "$AUTH" authPriv -e 0x8000000001020304
within 20 has_records '.version == "3" and .user == "bmc"' 1
proved "a trap of each version is a record"

snmpinform -v2c -c public "$address" 7 $LINK_DOWN || fail "an inform of v2c is not acknowledged"
send_v3 snmpinform $LINK_DOWN || fail "an inform of v3 is not acknowledged"
has_records '.inform' 2 || fail "an inform was acknowledged before its record was out"
proved "informs are acknowledged only after their record is written"

! send_v3 snmpinform $LINK_DOWN authpass124 >sender.log 2>&1 || fail "a wrong password was accepted"
send_v3 snmptrap $LINK_DOWN "$AUTH" authNoPriv -e 0x8000000001020304
printf 'GET / HTTP/1.0\r\n\r\n' >"/dev/udp/${address%:*}/${address#*:}"
within 20 grep -q 474554202f odd
grep -q 'signature is wrong' odd || fail "a wrong signature was not reported"
grep -q 'security level is lower' odd || fail "a message that is not encrypted was taken"
has_records 'true' 5 || fail "an invalid message was accepted"
proved "unauthenticated and invalid messages go to the reject file, with the reason"

[ "$(grep -c ZBXTRAP traps)" = 5 ] || fail "the trapper's file does not have one entry per trap"
grep -q '^1.3.6.1.2.1.2.2.1.2.3 = eth0 x ZBX-TRAP y$' traps || fail "a value could forge an entry"
grep -qE '^[0-9:]{8} [0-9/]{10} ZBXTRAP 10.9.8.7$' traps || fail "the head of an entry has another form"
mv traps traps.1
snmpinform -v2c -c public "$address" 7 $LINK_DOWN
[ "$(grep -c ZBXTRAP traps)" = 1 ] || fail "the next entry is not in the new file"
proved "Zabbix's file grows by whole entries, also after a rotation"

sed -i 's/env:PUBLIC/env:AUTH/' users.yaml
kill -HUP "$receiver"
within 20 refuses_public
echo 'nonsense: 1' >>users.yaml
kill -HUP "$receiver"
within 20 grep -q 'unknown key' "$ERR"
snmpinform -v2c -c "$AUTH" "$address" 7 $LINK_DOWN || fail "a wrong file took the users away"
proved "SIGHUP reads the users again, and a wrong file changes nothing"

stop_receiver
sum=$(awk '!/^#/ {sub(/.*traps_/, ""); n[$1] = $2} END {print n["received_total"] - n["printed_total"] - n["rejected_total"] - n["answered_total"] - n["filtered_total"]}' counts)
[ "$sum" = 0 ] || fail "the counts do not add up: $(cat counts)"
! grep -rE 'authpass|privpass' "$OUT" "$ERR" traps || fail "a secret was printed"

echo '{version: 1, communities: [env:PUBLIC]}' >public.yaml
start_receiver --listen 0.0.0.0:0 --users public.yaml
port=$(sed -n 's/.*listening on 0.0.0.0://p' "$ERR")
# A connected socket drops a response from another address. The inform has a Counter32 of five bytes, then a text.
python3 - "$port" <<'END' || fail "the inform is not acknowledged from the address that it was sent to"
import socket, sys

def tlv(tag, content):
    return bytes([tag, len(content)]) + content

def binding(oid, tag, value):
    return tlv(0x30, tlv(6, bytes.fromhex(oid)) + tlv(tag, value))

bindings = binding("2b06010201010300", 0x43, b"\7") + binding("2b060106030101040100", 6, bytes.fromhex("2b0601060301010503"))
bindings += binding("2b060101", 0x41, bytes([1, 0, 0, 0, 5])) + binding("2b060102", 4, b"eth0")
sender = socket.socket(type=socket.SOCK_DGRAM)
sender.settimeout(30)
sender.connect(("127.0.0.2", int(sys.argv[1])))
sender.send(tlv(0x30, tlv(2, b"\1") + tlv(4, b"public") + tlv(0xA6, tlv(2, b"\1") + tlv(2, b"\0") * 2 + tlv(0x30, bindings))))
sender.recv(512)
END
stop_receiver
assert_records '.[0].variables | map(.value) == [5, "eth0"]'
proved "a counter that is too wide wraps, and an inform to a second address is acknowledged from it"

start_receiver --rate 5/1h
for _ in $(seq 8); do snmptrap -v2c -c public "$address" 7 $LINK_DOWN; done
within 20 has_records 'true' 5
stop_receiver
assert_stderr "3 messages from 127.0.0.1 were left out"
proved "an address that exceeds --rate is limited, and the dropped messages are counted"

start_receiver --zabbix-file /dev/full
snmptrap -v2c -c public "$address" 7 $LINK_DOWN
within 20 has_records 'true' 1
! snmpinform -v2c -c public -r0 "$address" 7 $LINK_DOWN 2>/dev/null || fail "an entry that is not written was acknowledged"
kill -TERM "$receiver"
status=0
wait "$receiver" || status=$?
[ "$status" = 1 ] || fail "status $status, though entries are missing"
assert_stderr 'No space left on device'
proved "with a full disk, Zabbix's entries are lost but the records are still printed"

start_receiver --metrics /dev/full
within 20 grep -q 'writing metrics' "$ERR"
snmptrap -v2c -c public "$address" 7 $LINK_DOWN
within 20 has_records 'true' 1
kill -KILL "$receiver"
proved "it goes on while the disk of its metrics is full"
