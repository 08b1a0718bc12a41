#!/bin/bash
# efk-ship loses no events when a real Elasticsearch is killed and restarted or its certificate expires, and it reports
# why it is waiting.
# Weight: 0.5
# Needs: need faketime=faketime, need_elasticsearch
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires jq curl openssl faketime
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; elastic_down "$WORK"; end_test $status' EXIT
elastic_up "$WORK" || fail "Elasticsearch does not come up"
export PASSWORD=elastic-secret
ship() { efk-ship --user ship --password env:PASSWORD --ca-file elastic/tls/ca.crt --url "$ELASTIC" "$@"; }
count() { elastic_do POST "/$1/_refresh" >/dev/null && elastic_do GET "/$1/_count" | jq .count; }
has_count() { [ "$(count "$1")" = "$2" ]; }
rows() { seq "$1" "$2" | sed 's/.*/{"n":&}/'; }

mkfifo pipe
ship --index logs-killed-x -v <pipe 2>"$ERR" &
shipper_pid=$!
exec 3>pipe
rows 1 20000 >&3
within 60 has_count logs-killed-x 20000
elastic_kill "$WORK"
rows 20001 60000 >&3
within 60 grep -q "accepts nothing" "$ERR"
elastic_start "$WORK" 3>&- || fail "Elasticsearch does not come back"
exec 3>&-
wait "$shipper_pid" || fail "status $?: $(tail -3 "$ERR")"
# A server that is starting may store a batch but time out, so the retry can count it as a duplicate.
assert_stderr "60000 in = .* + 0 rejected + 0 not sent"
has_count logs-killed-x 60000 || fail "$(count logs-killed-x) documents"
proved "after the server is killed and restarted, each of 60,000 documents is stored once"

# install_certificate DAYS [FAKETIME…]: issues a server certificate valid for DAYS, and waits until it is served.
# Elasticsearch polls for a new certificate every few seconds.
install_certificate() {
  "${@:2}" openssl x509 -req -in elastic/tls/server.csr -CA elastic/tls/ca.crt -CAkey elastic/tls/ca.key -days "$1" \
    -extfile <(printf 'subjectAltName=IP:127.0.0.1\n') -out new.crt 2>/dev/null
  cat new.crt >elastic/config/server.crt
  within 60 serves_new_certificate
}
serves_new_certificate() { cmp -s new.crt <(openssl s_client -connect "${ELASTIC#https://}" </dev/null 2>/dev/null | openssl x509); }
install_certificate 1 faketime -f -3d
rows 1 1000 >some
expect 2 ship --index logs-expired-x --spool kept <some
assert_stderr 'certificate.*expired'
install_certificate 2
expect 0 ship --index logs-expired-x --spool kept </dev/null
has_count logs-expired-x 1000 || fail "$(count logs-expired-x) documents"
proved "an expired certificate is reported, and events stay in the spool until it is renewed"
