#!/bin/bash
# logs-up of the previous release ships a rotating log, and today's continues. Round by round, Elasticsearch has the
# events of a twin that stays on that release.
# Weight: 0.75
# Needs: need_previous_release, need_elastic_users
# Shares: elastic
. "$(dirname "$0")/../lib.sh"
uses previous-release databases elastic
{ need_previous_release && need_elastic_users; } || skip "a component is missing"
trap 'status=$?; elastic_down "$WORK"; end_test $status' EXIT
elastic_shared "$WORK"
export ELASTIC_PASSWORD=elastic-secret
server=(--url "$ELASTIC" --user admin --password env:ELASTIC_PASSWORD --ca-file "$WORK/elastic/tls/ca.crt")

# write_lines ROUND: 300 events, in the formats of docs/logging.md.
write_lines() {
  mkdir -p logs
  for n in {1..100}; do
    printf '%s\n' "{\"level\":\"info\",\"msg\":\"order $1.$n\",\"ms\":$n}" "level=warn msg=\"order $1.$n is slow\"" \
      "E0131 12:00:00.4 1 db.go:7] order $1.$n is lost"
  done >>logs/shop.log
}
has_events() { es-query "${server[@]}" --index "twin-$TWIN" --expect "$1" --timeout 1s message:order; }
# ship COUNT SIGNAL: runs logs-up until that many events have arrived.
ship() {
  job logs-up "${server[@]}" --index "twin-$TWIN" --state state "$PWD/logs/*.log" >&2
  local status=0
  wait_for 60 has_events "$1" || status=$?
  { kill "-$2" -- "-$JOB" && wait_child 60 "$JOB" 2>/dev/null; } || true
  return $status
}
events() {
  es-query "${server[@]}" --index "twin-$TWIN" --limit 10000 message:order | jq -cS '{fields: keys, message, level: ."log.level", app}' | sort
}
rounds=0
# round SIGNAL
round() {
  both 0 write_lines $((++rounds))
  both 0 ship $((rounds * 300)) "$1"
  both 0 events
  [ "$(sort -u "$OUT" | wc -l) $(wc -l <"$OUT")" = "$((rounds * 300)) $((rounds * 300))" ] || fail "an event is lost or repeated"
}

round TERM
round KILL
upgrade_twin
round TERM
proved "today's commands continue after the previous release was killed"

both 0 write_lines $((++rounds))
both 0 mv logs/shop.log logs/shop.log.1
round KILL
round TERM
proved "they follow a rotation that has happened while they were stopped, and a kill"

# read_logs LIMIT COUNT: adds a line to the first logs, and reads all with this limit on open files.
read_logs() {
  mkdir -p quiet && for n in $(seq "$2"); do echo "line $n" >>"quiet/$n.log"; done
  (ulimit -n "$1" && log-tail --state quiet.state --until end 'quiet/*.log') | wc -l
}
both 0 read_logs 1024 300
both 0 read_logs 256 10
proved "the state of many quiet logs continues under a lower limit on open files"
