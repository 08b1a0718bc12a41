#!/bin/bash
# One file of logins serves Redfish, IPMI and SNMP targets that each have their own password and certificate. Redfish
# is asked through a real proxy where it must be, and directly at private addresses.
# Weight: 0.5
# Needs: root, need_proxy, need_net_snmp, need ipmitool=ipmitool ipmi_sim=openipmi
. "$(dirname "$0")/../lib.sh"
uses oracles ipmi proxy
requires tinyproxy ipmitool ipmi_sim
need_net_snmp || skip "net-snmp is missing"
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
PATH=$BAREPLANE_BIN:$PATH
SERVERS=()
trap 'status=$?; proxy_down; ipmi_down "$WORK"; { kill "${SERVERS[@]}"; wait "${SERVERS[@]}"; } 2>/dev/null || true; end_test $status' EXIT
cd "$WORK"
proxy_up "$WORK"

# bmc PORT [OPTION=VALUE…]
bmc() {
  python3 "$ROOT/tests/standins/bmc.py" "$@" listen=0.0.0.0 >"bmc-$1.log" 2>&1 &
  SERVERS+=($!)
  within 20 is_listening "$1"
}
request() { openssl req -newkey rsa:2048 -nodes -keyout "$1.key" -subj "/CN=$1" "${@:2}" 2>/dev/null; }
fingerprint() { openssl x509 -noout -fingerprint -sha256 -in "$1" | cut -d= -f2; }
assert_errors() { assert_records "map(select(.record == \"scrape\") | {(.target): .error}) | add == $1"; }

request factory -x509 -days 2 -out factory.pem -addext basicConstraints=critical,CA:TRUE
request ca -x509 -days 2 -out ca.pem
request old -out old.csr
openssl x509 -req -in old.csr -signkey old.key -days 2 -out old.pem 2>/dev/null
request client | openssl x509 -req -CA ca.pem -CAkey ca.key -days 2 -out client.pem -extfile <(echo extendedKeyUsage=clientAuth) 2>/dev/null
request site | openssl x509 -req -CA ca.pem -CAkey ca.key -days 2 -out site.pem \
  -extfile <(echo "subjectAltName=DNS:$FAR_HOST,IP:$NEAR_ADDRESS,IP:127.0.0.1") 2>/dev/null
openssl x509 -in old.pem -noout -text | grep -q 'Version: 1' || note_missing_oracle "an OpenSSL that writes X.509 version 1"
bmc 443 tls=factory user=ADMIN password=first-secret
bmc 8002 tls=old user=operator password=second-secret
bmc 8003 tls=site
bmc 8004 tls=site clients=ca.pem
printf first-secret >first
export SECOND=second-secret SHARED=calvin

cat >logins.yaml <<END
version: 1
targets:
  factory: {user: ADMIN, password: "file:first", fingerprint: "$(fingerprint factory.pem)"}
  old: {user: operator, password: "env:SECOND", ca_file: old.pem}
  old-pinned: {user: operator, password: "env:SECOND", fingerprint: ["$(fingerprint site.pem)", "$(fingerprint old.pem)"]}
  old-insecure: {user: operator, password: "env:SECOND", insecure: true}
  "127.0.0.1:8004": {cert_file: client.pem, key_file: client.key}
  swapped: {user: operator, password: "env:SECOND", fingerprint: "$(fingerprint factory.pem)"}
  unreadable: {user: root, password: "file:nowhere"}
  admin: {user: admin, password: "env:IPMI_ADMIN"}
  community: {snmp: {community: "env:COMMUNITY"}}
  usm: {snmp: {user: reader, auth: sha256, password: "env:AUTH", privacy_password: "env:PRIVACY"}}
END
redfish=(redfish-metrics --groups system --tries 1)
shared=(--user root --password env:SHARED --ca-file ca.pem)
expect 0 "${redfish[@]}" "${shared[@]}" --logins logins.yaml --target factory=127.0.0.1 --target site=127.0.0.1:8003 \
  --target mutual=127.0.0.1:8004 --target={old,old-pinned,old-insecure}=127.0.0.1:8002
assert_records 'map(select(.name == "power_on")) | length == 6'
assert_stderr 'old-insecure: .*not verified'
expect 1 "${redfish[@]}" "${shared[@]}" --logins logins.yaml --target={site,unreadable}=127.0.0.1:8003 \
  --target={swapped,unlisted}=127.0.0.1:8002
assert_errors '{site: null, unreadable: "invalid", swapped: "certificate", unlisted: "certificate"}'
assert_stderr "^hint: .*--fingerprint $(fingerprint old.pem)"
! grep -e -secret "$OUT" "$ERR" || fail "a password was printed"
expect 2 "${redfish[@]}" "${shared[@]}" --target 127.0.0.1:8004
proved "each Redfish target has its own login, certificate and client certificate, and one bad entry affects no other"

sed "s|address: 10.78.0.21|address: $NEAR_ADDRESS, user: ADMIN, password: 'file:$WORK/first', fingerprint: '$(fingerprint factory.pem)'|
  /bmc_cidrs/d" "$ROOT/tests/fixtures/examples/platform.yaml" >platform.yaml
inventory nodes platform.yaml | jq -c 'select(.name == "cp1")' >hosts
expect 0 behind_proxy "${redfish[@]}" --targets-from hosts
expect 0 behind_proxy "${redfish[@]}" "${shared[@]}" --target "$NEAR_ADDRESS:8003"
assert_not_proxied
expect 0 behind_proxy "${redfish[@]}" "${shared[@]}" --target "$FAR_HOST:8003"
assert_proxied "$FAR_HOST:8003"
expect 0 without_proxy "${redfish[@]}" --targets-from hosts --proxy "$PROXY_URL"
assert_proxied "$NEAR_ADDRESS"
proved "the platform document gives a login and a fingerprint; only a public address or --proxy goes through the proxy"

bmc 8005 root=closed
bmc 8006 root=closed basic=no
for arguments in 8005 '8005 --auth basic' '8005 --auth session' 8006 '8006 --auth session'; do
  read -ra words <<<"http://127.0.0.1:$arguments"
  expect 0 "${redfish[@]}" --user root --password env:SHARED --target "${words[@]}"
  expect 2 "${redfish[@]}" --user root --password env:SECOND --target "${words[@]}"
  assert_stderr 'wrong user or password'
done
expect 2 "${redfish[@]}" --target http://127.0.0.1:8005
assert_stderr 'requires a login'
for port in 8005 8006; do curl -sSf "http://127.0.0.1:$port/counts" | jq_check '.sessions == 0' >/dev/null || fail "a session is left open"; done
proved "a service whose root needs a login is read with every method"

bmc 8007 tls=old ciphers=AES256-GCM-SHA384
bmc 8008 tls=site ciphers=ECDHE-RSA-AES256-SHA
cat >legacy.yaml <<END
version: 1
targets:
  rsa: {legacy_ciphers: true, fingerprint: "$(fingerprint old.pem)"}
  cbc: {legacy_ciphers: true}
  untrusted: {legacy_ciphers: true}
END
expect 1 "${redfish[@]}" "${shared[@]}" --logins legacy.yaml --parallel 4 --target={rsa,untrusted}=127.0.0.1:8007 --target={cbc,unlisted}=127.0.0.1:8008
assert_errors '{rsa: null, cbc: null, untrusted: "certificate", unlisted: "tls"}'
assert_stderr '^hint: .*legacy_ciphers'
proved "only the targets that allow it are read with RSA key exchange or CBC, and their certificates are verified"

bmc 8009 expire=12
has_counts() { curl -sSf http://127.0.0.1:8009/counts | jq_check "$1" >/dev/null || fail "not $1"; }
poll=("${redfish[@]}" --user root --password env:SHARED --target http://127.0.0.1:8009)
for _ in 1 2; do expect 0 "${poll[@]}" --state sessions; done
has_counts '.logins == 1 and .sessions == 1'
for _ in 1 2 3; do expect 0 "${poll[@]}" --state sessions; done
has_counts '.logins == 2 and .sessions == 1'
"${poll[@]}" --every 1s | grep -m 2 '"scrape"' >scrapes
has_counts '.logins <= 4 and .sessions == 1'
proved "a session is reused until it expires, and ends with a command that has no state"

ipmi_up "$WORK"
export IPMI_ADMIN=adminpw MONITOR=monpw
ipmi=(ipmi-metrics --groups system --logins logins.yaml "--target="{admin,other}"=$IPMI")
expect 1 "${ipmi[@]}" --user monitor --password env:IPMI_ADMIN
assert_records 'map(select(.record == "scrape" and .complete) | .target) == ["admin"]'
expect 0 "${ipmi[@]}" --user monitor --password env:MONITOR
expect 1 "${ipmi[@]}"
assert_errors '{admin: null, other: "invalid"}'
proved "an IPMI target logs in as its own user, and the others as that of the options"

export MIBS='' SNMP_PERSISTENT_DIR=$WORK/agent COMMUNITY=rack7 AUTH=authpass123 PRIVACY=privpass123
printf '%s\n' 'agentAddress udp:127.0.0.1:1161' "rocommunity $COMMUNITY 127.0.0.1" "createUser reader SHA-256 $AUTH AES $PRIVACY" \
  'rouser reader authpriv' >snmpd.conf
snmpd -f -Lo -C -c snmpd.conf >snmpd.log 2>&1 </dev/null &
SERVERS+=($!)
within 20 snmpget -v2c -c "$COMMUNITY" -r0 127.0.0.1:1161 1.3.6.1.2.1.1.3.0
for what in --walk=1.3.6.1.2.1.1.3.0 --profile=interfaces; do
  expect 1 snmp-metrics "$what" --logins logins.yaml --user nobody --target={community,usm,other}=127.0.0.1:1161
  assert_errors '{community: null, usm: null, other: "auth"}'
done
proved "SNMP targets have their own community or v3 user"
