#!/bin/bash
# On a real Kafka, a paused relay resumes after another relay has taken over its transactional ID. It exits as fenced,
# and writes nothing.
# Weight: 0.5
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
MESSAGES=20000
zombie=
trap 'status=$?; [ -z "$zombie" ] || kill -KILL "$zombie" 2>/dev/null || true; kafka_down "$WORK"; end_test $status' EXIT
kafka_shared "$WORK" || fail "Kafka does not come up"
cd "$WORK"
for topic in V Z; do kafka_topic "$topic" 4; done

relay() { timeout 100 kafka-relay --brokers "$KAFKA" "$@"; }
read_committed() { kcat -b "$KAFKA" -C -t Z -e -q -X isolation.level=read_committed; }
seq "$MESSAGES" | awk '{printf "{\"id\":%d}\n", $1}' | relay --raw --key id --to topic:V
copy=(--from topic:V --to topic:Z --group zombies --eos --txn-id zombie)
kafka-relay --brokers "$KAFKA" "${copy[@]}" --commit-every 200ms -v 2>zombie.log &
zombie=$!
within 60 eval '[ "$(read_committed | wc -l)" = "$MESSAGES" ]'

# A coordinator failure can fence a group member by changing its member ID. A consumer with the same instance ID has the
# same effect.
timeout 100 kcat -b "$KAFKA" -G zombies -X group.instance.id=zombie -X enable.auto.commit=false -X enable.auto.offset.store=false V >/dev/null 2>&1 &
within 60 grep -q 'joining again' zombie.log
echo '{"id":"after"}' | relay --raw --key id --to topic:V
within 60 eval '[ "$(read_committed | grep -c after)" = 1 ]'
[ "$(read_committed | wc -l)" = $((MESSAGES + 1)) ] || fail "messages were copied twice"
proved "a relay that its group fences goes on if no other run has its transactional id"

kill -STOP "$zombie"
echo '{"id":0}' | relay --raw --key id --to topic:V
expect 0 relay "${copy[@]}" --until end -v
assert_stderr "1 in = 1 out"
kill -CONT "$zombie"
# The second run left the group cleanly, so the zombie learns that it is fenced only from its next message.
echo '{"id":-1}' | relay --raw --key id --to topic:V
wait_for 60 eval '! kill -0 "$zombie"' || fail "the zombie lives on: $(cat zombie.log)"
status=0
wait "$zombie" || status=$?
[ "$status" = 1 ] || fail "status $status, not 1, of the zombie: $(cat zombie.log)"
grep -q 'fenced' zombie.log || fail "the zombie does not say that it is fenced: $(cat zombie.log)"
within 20 eval '[ "$(read_committed | grep -c "\"id\":0}")" = 1 ]'
[ "$(read_committed | grep -c '"id":-1}')" = 0 ] || fail "the zombie has written"
proved "a zombie with the same transactional id is fenced: status 1"
