#!/bin/bash
# es-setup creates the shippers' user in a real Elasticsearch, and leaves the users of others alone.
# Weight: 0.75
# Needs: need_elastic_users
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elastic_users || skip "Elasticsearch is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
elastic_up "$WORK" || fail "Elasticsearch does not come up"
port=$(free_port)
python3 "$ROOT/tests/standins/lifecycles.py" "$port" "$ELASTIC" elastic/tls/ca.crt &
within 20 is_listening "$port"
export PASSWORD=elastic-secret SHIPPER=first-secret
# setup VERB DOCUMENT USER [OPTION…]
setup() {
  echo "{version: 1, name: $2, streams: {$2: {names: [logs-$2-x], replicas: 0}}, shipper: {user: $3, password: 'env:SHIPPER'}}" >logs.yaml
  es-setup "$1" --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD "${@:4}" logs.yaml
}
# post PATH…: prints the status of each request of the user `writer`.
post() { for path; do curl -s -o /dev/null -w '%{http_code} ' -u "writer:$SHIPPER" --json "${BODY:-{\"@timestamp\": 1\}}" "127.0.0.1:$port/$path"; done; }

expect 1 setup plan a writer
[ "$(post logs-a-x/_doc)" = "401 " ] || fail "the plan has created the user"
expect 0 setup apply a writer --journal undo
! grep $SHIPPER "$OUT" "$ERR" undo || fail "the password was printed or stored"
[ "$(post logs-{a,b}-x/_doc && BODY='{}' post logs-a-x/_search)" = "201 403 403 " ] || fail "the user has other rights"
expect 0 setup plan a writer
proved "the new user can only write, and only to the document's streams"

SHIPPER=second-secret
expect 1 setup check a writer
expect 2 setup apply b writer --journal undo
expect 0 setup apply a writer --journal undo
expect 0 setup apply b writer --journal undo
[ "$(post logs-{a,b}-x/_doc)" = "201 201 " ] || fail "the shared user cannot write"
proved "two documents share the user, and only the first changes its password"

elastic_do PUT /_security/user/foreign '{"password": "elastic-secret", "roles": ["shipper"]}' >/dev/null
expect 2 setup apply a foreign --journal undo
assert_stderr 'rejects the password'
for user in foreign ship; do SHIPPER=$PASSWORD expect 0 setup plan a $user; done
proved "users of others stay as they are, also in another realm"
