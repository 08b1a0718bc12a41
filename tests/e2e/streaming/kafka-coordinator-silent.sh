#!/bin/bash
# The group coordinator is silent during a commit, for longer than a session lasts. stream-agg and kafka-relay join their
# groups again, and process each message once.
# Weight: 0.5
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
STARTED=()
start() { job "$@" && STARTED=("$JOB" "${STARTED[@]}"); }
stop_all() { local pid && for pid in "${STARTED[@]}"; do end_job "$pid"; done; }
trap 'status=$?; stop_all; kafka_down "$WORK"; end_test $status' EXIT
port=$(free_port)
KAFKA_OPTIONS=advertised.listeners=PLAINTEXT://127.0.0.1:$port kafka_up "$WORK" || fail "Kafka does not start"
start python3 "$ROOT/tests/standins/kafka_coordinator.py" "$port" "${KAFKA##*:}" outage >>delayed
for topic in rows counts copies; do kafka_topic $topic 1; done

# rows FIRST LAST: prints a row for each of these minutes.
rows() { seq -f '{"at":"2026-05-04T08:%02g:30Z"}' "$1" "$2"; }
put() { rows "$@" | kcat -P -b "$KAFKA" -t rows; }
messages() { kcat -C -e -q -b "$KAFKA" -t "$1"; }
is_copied_up_to() { [ "$(messages copies)" = "$(rows 0 "$1")" ]; }
is_counted_up_to() { messages counts | jq_check -s "map([(.window_start[14:16] | tonumber), .n]) == [range($1) | [., 1]]"; }
are_both_committing() { [ "$(grep -c TxnOffsetCommit delayed)" -ge 2 ]; }

# Status 3 asks for a restart, as their units would do.
start retry -- kafka-relay --brokers "$KAFKA" --from topic:rows --to topic:copies --group copy --eos --txn-id copy
start retry -- stream-agg --brokers "$KAFKA" --from topic:rows --to topic:counts --group minutes --window tumbling:1m --time at \
  --agg n=count --watermark 1s
put 0 5
within 30 is_copied_up_to 5
within 30 is_counted_up_to 5

# A session, and the wait for a commit, each last 10 s. The commit at the revocation is refused in the first round, and
# times out in the second.
mkdir outage
last=5
for extra in 0 14; do
  : >delayed && touch outage/{Heartbeat,TxnOffsetCommit}
  put $((last + 1)) $((last += 5))
  within 30 are_both_committing
  sleep 13 && rm outage/Heartbeat
  sleep $extra && rm outage/TxnOffsetCommit
  within 60 is_copied_up_to $last
  within 60 is_counted_up_to $last
  proved "after $((13 + extra)) s without a commit, both continue from their last one"
done
