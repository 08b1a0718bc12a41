#!/bin/bash
# The server is killed and comes back, and its certificate expires: nothing is lost, and who waits says for what.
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
holds() { [ "$(count "$1")" = "$2" ]; }
rows() { seq "$1" "$2" | sed 's/.*/{"n":&}/'; }

mkfifo pipe
ship --index logs-killed-x -v <pipe 2>"$ERR" &
shipping=$!
exec 3>pipe
rows 1 20000 >&3
within 60 holds logs-killed-x 20000
elastic_kill "$WORK"
rows 20001 60000 >&3
within 60 grep -q "accepts nothing" "$ERR"
elastic_start "$WORK" 3>&- || fail "Elasticsearch does not come back"
exec 3>&-
wait "$shipping" || fail "status $?: $(tail -3 "$ERR")"
# A server that is just starting may write a batch and not answer in time: then it is there already.
assert_stderr "60000 in = .* + 0 rejected + 0 not sent"
holds logs-killed-x 60000 || fail "$(count logs-killed-x) documents"
proved "the server was killed and came back: each of 60,000 documents is there once"

# It looks for a new certificate every few seconds.
# signed_for DAYS [FAKETIME…]: one that holds from then on for so long.
signed_for() {
  "${@:2}" openssl x509 -req -in elastic/tls/server.csr -CA elastic/tls/ca.crt -CAkey elastic/tls/ca.key -days "$1" \
    -extfile <(printf 'subjectAltName=IP:127.0.0.1\n') -out new.crt 2>/dev/null
  cat new.crt >elastic/config/server.crt
  within 60 shown
}
shown() { cmp -s new.crt <(openssl s_client -connect "${ELASTIC#https://}" </dev/null 2>/dev/null | openssl x509); }
signed_for 1 faketime -f -3d
rows 1 1000 >some
expect 2 ship --index logs-expired-x --spool kept <some
assert_stderr 'certificate.*expired'
signed_for 2
expect 0 ship --index logs-expired-x --spool kept </dev/null
holds logs-expired-x 1000 || fail "$(count logs-expired-x) documents"
proved "an expired certificate is named, and what was read waits on the disk for a new one"
