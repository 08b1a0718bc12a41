#!/bin/bash
# Against a real Elasticsearch, es-setup passes the plan/apply/undo conformance checks, and efk-ship stores each event
# once.
# Weight: 1
# Needs: need_elasticsearch
# Shares: elastic
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic
need_elasticsearch || skip "Elasticsearch is missing"
cd "$WORK"
trap 'status=$?; kill $(jobs -p) 2>/dev/null || true; elastic_down "$WORK"; end_test $status' EXIT
elastic_shared "$WORK" || fail "Elasticsearch does not come up"
port=$(free_port)
export PASSWORD=elastic-secret ELASTIC_CA=$WORK/elastic/tls/ca.crt LIFECYCLES=http://127.0.0.1:$port SERVER_KIND=elasticsearch
python3 "$ROOT/tests/standins/lifecycles.py" "$port" "$ELASTIC" "$ELASTIC_CA" &
within 20 is_listening "$port"

conformance es-setup efk-ship
