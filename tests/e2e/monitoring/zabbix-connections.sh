#!/bin/bash
# zbx-send and zabbix_sender agree on the certificate of a real Zabbix server, made as its manual does: without a host
# name. The API is reached through a real proxy.
# Weight: 0.5
# Needs: root, need_zabbix, need_proxy, need socat=socat
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix proxy
need_zabbix || skip "Zabbix is missing"
requires tinyproxy socat
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; proxy_down; kill "${FRONT:-}" 2>/dev/null || true; zabbix_down "$WORK/server"; end_test $status' EXIT
cd "$WORK" && chmod a+x .
proxy_up "$WORK"

ORGANISATION='/DC=lan/O=Müller, Söhne/emailAddress=ops@example.com'
request() { openssl req -utf8 -newkey rsa:2048 -nodes -keyout "$1.key" -subj "$ORGANISATION/CN=$2" "${@:3}" 2>/dev/null; }
sign() { openssl x509 -req -CA ca.crt -CAkey ca.key -days 2 -out "$1.crt" "${@:2}" 2>/dev/null; }
request ca 'Signing CA' -x509 -days 2 -out ca.crt
# It has the same name as the real CA, so only the signature tells them apart.
request twin 'Signing CA' -x509 -days 2 -out twin.crt
request server 'Zabbix server' | sign server
request sender 'Zabbix sender' | sign sender
request front 'Zabbix frontend' | sign front -extfile <(echo "subjectAltName=DNS:$FAR_HOST")
zabbix_up "$WORK/server" 7.0 "TLSCAFile=$WORK/ca.crt" "TLSCertFile=$WORK/server.crt" "TLSKeyFile=$WORK/server.key" ||
  fail "Zabbix does not come up"
host=$(zabbix_do server host.create '{"host": "m1", "groups": [{"groupid": "2"}], "tls_accept": 4}' | jq -c '.hostids[0]')
zabbix_do server item.create "{\"hostid\": $host, \"name\": \"k\", \"key_\": \"k\", \"type\": 2, \"value_type\": 3}" >/dev/null

echo '{"host":"m1","key":"k","value":1}' >accepted
echo '{"host":"m1","key":"k","value":2}' >refused
send() { zbx-send --server "127.0.0.1:$(cat server/port)" --tries 1 --tls --cert-file sender.crt --key-file sender.key "$@"; }
send_by_zabbix() { zabbix_send server -s m1 -k k -o 3 --tls-connect cert --tls-cert-file sender.crt --tls-key-file sender.key --tls-ca-file "$@"; }
# both_accept CA OPTION…, both_refuse CA OPTION…
both_accept() {
  send_by_zabbix "$@" >"$OUT" 2>"$ERR" || fail "zabbix_sender refuses $*"
  expect 0 send --ca-file "$@" accepted
}
both_refuse() {
  ! send_by_zabbix "$@" >"$OUT" 2>"$ERR" || fail "zabbix_sender accepts $*"
  expect 2 send --ca-file "$@" refused
}
within 30 send_by_zabbix ca.crt
rest='EMAIL=ops@example.com,O=Müller\, Söhne,DC=lan'
both_accept ca.crt
both_accept ca.crt --tls-server-cert-issuer "CN=Signing CA,$rest" --tls-server-cert-subject "CN=Zabbix server,$rest"
both_refuse twin.crt
both_refuse twin.crt --tls-server-cert-subject "CN=Zabbix server,$rest"
both_refuse ca.crt --tls-server-cert-issuer "CN=Other CA,$rest"
both_refuse ca.crt --tls-server-cert-subject 'CN=Zabbix server'
assert_stderr "^hint: .*--tls-server-cert-subject 'CN=Zabbix server,"
proved "a certificate without a host name is checked by CA, issuer and subject, as zabbix_sender does"

fingerprint() { openssl x509 -noout -fingerprint -sha256 -in "$1" | cut -d= -f2; }
expect 2 send refused
assert_stderr "^hint: .*--fingerprint $(fingerprint server.crt)"
expect 0 send --fingerprint "$(fingerprint server.crt)" accepted
expect 2 send --fingerprint "$(fingerprint sender.crt)" refused
expect 0 send --ca-file server.crt accepted
expect 0 send --insecure accepted
assert_stderr 'not verified'
has_values() { [ "$(zabbix_sql "$WORK/server" "SELECT count(*) FROM history_uint JOIN items USING (itemid) WHERE key_ = 'k' AND value = $1")" = "$2" ]; }
within 30 has_values 1 5
has_values 2 0 || fail "a server that was refused got a value"
proved "the server's certificate can be pinned or waived, and a refused server gets no value"

url=$(cat server/url)
socat OPENSSL-LISTEN:8443,fork,bind=127.0.0.1,cert=front.crt,key=front.key,verify=0 "TCP:${url#http://}" 2>front.log &
FRONT=$!
within 10 is_listening 8443
export PASSWORD=$ZABBIX_PASSWORD
inventory nodes "$ROOT/tests/fixtures/examples/platform.yaml" | jq -c 'select(.name == "cp1")' >hosts
sync=(--url "https://$FAR_HOST:8443" --user Admin --password env:PASSWORD --ca-file ca.crt)
expect 3 without_proxy zbx-sync plan "${sync[@]}" --tries 1 hosts
expect 0 behind_proxy zbx-sync apply "${sync[@]}" --journal undo hosts
assert_proxied "$FAR_HOST:8443"
zabbix_do server host.get '{"filter": {"host": ["cp1"]}}' | jq_check 'length == 1' >/dev/null || fail "the host was not created"
proved "zbx-sync reaches the API through the proxy, with a CA file"
