#!/bin/bash
# Change records through a real Kafka: each partition alone, replayed in order, gives its part of the table, through key
# changes and a truncate. stream-agg counts the inserts, and does not go past other changes without being told.
# Weight: 0.75
# Needs: need_kafka
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; kafka_down "$WORK/one"; end_test $status' EXIT
kafka_shared "$WORK/one" || fail "Kafka does not start"

# Writes the same history as db-extract and as Debezium do: ids 1 to 20 are inserted and truncated, 21 to 40 inserted,
# 21 to 30 renumbered to 121 to 130, 121 and 31 updated, and 122 and 32 deleted.
python3 - <<'END'
import json
def row(id, n=1):
    return {"id": id, "n": n, "at": "2026-01-01T00:00:01Z"}
history = [("r", None, row(id)) for id in range(1, 21)] + [("t", None, None)]
history += [("c", None, row(id)) for id in range(21, 41)]
history += [("u", {"id": id}, row(id + 100)) for id in range(21, 31)]
history += [("u", None, row(id, 2)) for id in (121, 31)] + [("d", {"id": id}, None) for id in (122, 32)]
with open("native", "w") as native, open("debezium", "w") as debezium:
    for lsn, (op, before, after) in enumerate(history, 1):
        change = {"op": op, "before": before, "after": after}
        print(json.dumps({"record": "row_change", **change, "src": {"lsn": f"0/{lsn:X}"}}), file=native)
        print(json.dumps({"schema": None, "payload": {**change, "source": {"lsn": lsn}}}), file=debezium)
END
expected=$({ printf '%s:1\n' {33..40} {123..130} && printf '%s:2\n' 31 121; } | sort -n)
# Applies each partition on its own, and prints the rows of all.
replay() {
  kcat -b "$KAFKA" -C -t "$1" -e -q -J | jq -rs 'group_by(.partition)[] |
    reduce (.[] | {key} + (.payload | fromjson | .payload // .)) as $change ({};
      if $change.op == "t" then {} elif $change.op == "d" then del(.[$change.key]) else .[$change.key] = $change.after end
    ) | .[] | "\(.id):\(.n)"' | sort -n
}
aggregate() {
  stream-agg --brokers "$KAFKA" --from "topic:$format" --to "topic:$format.counts" --group "$format" --window tumbling:1m --time at \
    --watermark 1m --agg rows=count,sum:n --until end --at-eof flush "$@"
}
for format in native debezium; do
  kafka_topic "$format" 4 >/dev/null
  expect 0 kafka-relay --brokers "$KAFKA" --raw --key id --partitioner murmur2 --to "topic:$format" --eos --txn-id changes -v <"$format"
  assert_stderr '55 in + 13 added = 68 out'
  expect 0 kafka-relay --brokers "$KAFKA" --from "topic:$format" --until end
  assert_records 'map(select(.key == "21"))[-1].headers == [["__debezium.newkey", "{\"id\":121}"]]'
  assert_records 'map(select(.key == "121"))[0].headers == [["__debezium.oldkey", "{\"id\":21}"]]'
  [ "$(replay "$format")" = "$expected" ] || fail "$format: the partitions give $(replay "$format" | xargs)"
  proved "$format: the partitions give the table"

  kafka_topic "$format.counts" 1 >/dev/null
  expect 2 aggregate --reject "topic:$format.counts"
  assert_stderr 'cannot be taken out of a window'
  expect 0 aggregate --on-change skip
  assert_stderr '28 skipped'
  expect 0 kafka-relay --brokers "$KAFKA" --raw --from "topic:$format.counts" --until end
  assert_records 'map([.rows, .sum_n]) == [[40, 40]]'
  proved "$format: stream-agg refuses updates, or counts the 40 inserts without the halves of key changes"
done
