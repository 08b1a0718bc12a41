#!/bin/bash
# trap-recv beside net-snmp's senders: traps and informs of every version, users who are believed and others, the
# file of Zabbix's trapper, a storm, and a change of users while it runs.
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

# begin WORD…: the command, and its port.
begin() {
  : >"$ERR"
  trap-recv -v --listen 127.0.0.1:0 "$@" >"$OUT" 2>"$ERR" &
  receiver=$!
  within 20 grep -q 'listening on' "$ERR"
  to=127.0.0.1:$(sed -n 's/.*listening on .*://p' "$ERR")
}
# end: it leaves when it is told to, well.
end() {
  kill -TERM "$receiver"
  wait "$receiver" || fail "status $? after SIGTERM"
}
# count FILTER NUMBER: so many records are like that.
count() { [ "$(jq -s "map(select($1)) | length" "$OUT")" = "$2" ]; }
refuses_public() { ! snmpinform -v2c -c public -r0 -t1 "$to" 7 $LINK_DOWN >/dev/null 2>&1; }
user() { "$1" -v3 -u bmc -l "${4:-authPriv}" -a SHA-256 -A "${3:-$AUTH}" -x AES -X "$PRIVACY" "${@:5}" "$to" '' "$2" 1.3.6.1.2.1.2.2.1.1.3 i 3; }

cat >users.yaml <<'END'
version: 1
users:
  bmc: {auth: sha256, password: env:AUTH, privacy: aes128, privacy_password: env:PRIVACY}
END
begin --users users.yaml --reject odd --zabbix-file traps --metrics counts
snmptrap -v1 -c public "$to" 1.3.6.1.4.1.3183.1.1 10.9.8.7 6 65801 7 1.3.6.1.4.1.3183.1.1.1 x 00ff
snmptrap -v2c -c public "$to" 7 $LINK_DOWN 1.3.6.1.2.1.2.2.1.2.3 s 'eth0
x ZBXTRAP y'
within 20 count 'true' 2
assert_records '.[0] | .version == "1" and .oid == "1.3.6.1.4.1.3183.1.1.0.65801" and .agent == "10.9.8.7" and .uptime_ms == 70'
assert_records '.[0].variables == [{oid: "1.3.6.1.4.1.3183.1.1.1", type: "hex", value: "00ff"}]'
assert_records ".[1] | .version == \"2c\" and .oid == \"$LINK_DOWN\" and .from == \"127.0.0.1\" and .inform == false"
user snmptrap $LINK_DOWN "$AUTH" authPriv -e 0x8000000001020304
within 20 count '.version == "3" and .user == "bmc"' 1
proved "a trap of each version is a record"

snmpinform -v2c -c public "$to" 7 $LINK_DOWN || fail "an inform of v2c is not acknowledged"
user snmpinform $LINK_DOWN || fail "an inform of v3 is not acknowledged"
count '.inform' 2 || fail "an inform was acknowledged before its record was out"
proved "informs are acknowledged when their record is out"

! user snmpinform $LINK_DOWN authpass124 >sender.log 2>&1 || fail "a wrong password is believed"
user snmptrap $LINK_DOWN "$AUTH" authNoPriv -e 0x8000000001020304
printf 'GET / HTTP/1.0\r\n\r\n' >"/dev/udp/${to%:*}/${to#*:}"
within 20 grep -q 474554202f odd
grep -q 'signature is wrong' odd || fail "nobody told of a wrong signature"
grep -q 'security level is lower' odd || fail "a message that is not encrypted was taken"
count 'true' 5 || fail "something was believed that should not be"
proved "what is not proved is put aside, with the reason"

[ "$(grep -c ZBXTRAP traps)" = 5 ] || fail "the trapper's file has not an entry each"
grep -q '^1.3.6.1.2.1.2.2.1.2.3 = eth0 x ZBX-TRAP y$' traps || fail "a value could be an entry"
grep -qE '^[0-9:]{8} [0-9/]{10} ZBXTRAP 10.9.8.7$' traps || fail "the head of an entry has another form"
mv traps traps.1
snmpinform -v2c -c public "$to" 7 $LINK_DOWN
[ "$(grep -c ZBXTRAP traps)" = 1 ] || fail "the next entry is not in the new file"
proved "Zabbix's file grows by whole entries, also after a rotation"

echo 'communities: [env:AUTH]' >>users.yaml
kill -HUP "$receiver"
within 20 refuses_public
echo 'nonsense: 1' >>users.yaml
kill -HUP "$receiver"
within 20 grep -q 'unknown key' "$ERR"
snmpinform -v2c -c "$AUTH" "$to" 7 $LINK_DOWN || fail "a wrong file took the users away"
proved "SIGHUP reads the users again, and a wrong file changes nothing"

end
sum=$(awk '!/^#/ {sub(/.*traps_/, ""); n[$1] = $2} END {print n["received_total"] - n["printed_total"] - n["rejected_total"] - n["answered_total"] - n["filtered_total"]}' counts)
[ "$sum" = 0 ] || fail "the counts do not add up: $(cat counts)"
! grep -rE 'authpass|privpass' "$OUT" "$ERR" traps || fail "a secret is told"

begin --rate 5/1h
for _ in $(seq 8); do snmptrap -v2c -c public "$to" 7 $LINK_DOWN; done
within 20 count 'true' 5
end
assert_stderr "3 messages from 127.0.0.1 were left out"
proved "one address that talks too much is cut off, and the number is told"

begin --zabbix-file /dev/full
snmptrap -v2c -c public "$to" 7 $LINK_DOWN
within 20 count 'true' 1
! snmpinform -v2c -c public -r0 "$to" 7 $LINK_DOWN 2>/dev/null || fail "an entry that is not written was acknowledged"
kill -TERM "$receiver"
status=0
wait "$receiver" || status=$?
[ "$status" = 1 ] || fail "status $status, though entries are missing"
assert_stderr 'No space left on device'
proved "a full disk costs Zabbix its entries, and nobody else the traps"
