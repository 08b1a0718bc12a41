#!/bin/bash
# efk-ship and es-query fail over between several addresses of a real Elasticsearch: no document is lost or doubled.
# Weight: 0.75
# Needs: need_elasticsearch
# Shares: elastic
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
requires python3 jq curl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
PIDS=()
trap 'status=$?; kill "${PIDS[@]}" 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
elastic_shared "$WORK" || fail "Elasticsearch does not come up"
export PASSWORD=elastic-secret
LOGIN=(--user admin --password env:PASSWORD --ca-file elastic/tls/ca.crt)

# start_dying_node N: starts a node that forwards requests, and exits after the Nth without responding. Sets NODE.
start_dying_node() {
  local port
  port=$(free_port)
  PYTHONPATH=$ROOT/tests/standins python3 -B - "$port" "$ELASTIC" "$1" <<'END' &
import http_stub, itertools, os, ssl, sys

count = itertools.count(1)
tls = ssl.create_default_context(cafile="elastic/tls/ca.crt")

class Handler(http_stub.Handler):
    def do_POST(self):
        status, text, _ = self.forward(sys.argv[2], self.read_body(), {name: self.headers[name] for name in ("authorization", "content-type")}, tls)
        if next(count) == int(sys.argv[3]):
            os._exit(0)
        self.respond(status, text)

http_stub.Server(sys.argv[1], Handler).serve_forever()
END
  PIDS+=($!)
  within 20 is_listening "$port"
  NODE=http://127.0.0.1:$port
}

seq 3500 | jq -c '{"@timestamp": (1800000000 + . | todate), n: .}' >rows
start_dying_node 3 && first=$NODE
start_dying_node 4
expect 0 efk-ship "${LOGIN[@]}" --url "http://127.0.0.1:1,$first" --url "$NODE,$ELASTIC" --index logs-failover-x --bulk 10KiB -v rows
assert_stderr "3500 in = [0-9]* put + [1-9][0-9]* there already + 0 rejected + 0 not sent"
for pid in "${PIDS[@]}"; do wait_child 20 "$pid" || fail "a node did not die"; done
elastic_do POST /logs-failover-x/_refresh >/dev/null
expect 0 es-query "${LOGIN[@]}" --url "$first,$ELASTIC" --index logs-failover-x
assert_records 'map(.n) == [range(1; 3501)]'
proved "two nodes died after storing a request and before responding: each of 3,500 events is stored once"

start_dying_node 1
expect 0 es-query "${LOGIN[@]}" --url "$NODE,$ELASTIC" --index logs-failover-x
assert_records 'map(.n) == [range(1; 3501)]'
start_dying_node 2
expect 3 es-query "${LOGIN[@]}" --url "$NODE,$ELASTIC" --index logs-failover-x
assert_records 'map(.n) == [range(1; 1001)]'
proved "es-query repeats a search on the next node, and fails instead of skipping a page whose response was lost"
