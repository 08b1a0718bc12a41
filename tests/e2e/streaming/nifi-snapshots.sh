#!/bin/bash
# A real NiFi writes each snapshot between its marks: with many transactions, without rows, and one after the other. A
# failed reading has no marks. A running flow of release 0.3.0 is updated. sqlite3 is the oracle, and kcat reads the topics.
# Weight: 1.25
# Needs: need_kafka, need_nifi, need sqlite3=sqlite3
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka nifi
need_kafka || skip "Kafka is missing"
need_nifi || skip "NiFi is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; nifi_down "$WORK/nifi"; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
nifi_up "$WORK/nifi" || fail "NiFi does not start"
kafka_shared "$WORK/kafka"
for name in plain keyed masked stored-all stored-new; do
  kafka_topic "$name" 1
  kafka_topic "$name.reject" 1
done

fill() { # fill ROWS NOTE
  sqlite3 -cmd '.timeout 30000' s.db "BEGIN; DELETE FROM items; WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $1)
    INSERT INTO items SELECT i, $2 FROM n WHERE i <= $1; COMMIT"
}
# The view fails at the row with the note `bad`, since that number has no absolute value.
sqlite3 s.db "CREATE TABLE items(id integer PRIMARY KEY, note text);
  CREATE VIEW fragile AS SELECT id, note FROM items WHERE abs(-9223372036854775807 - (note IS 'bad')) > 0"
cat >shop.yaml <<END
version: 1
name: shop
databases: {S: {url: "sqlite:$WORK/s.db"}}
kafka: {brokers: ["$KAFKA"]}
topics: {plain: {}, keyed: {key: [id]}, masked: {}}
sources:
  - {name: plain, engine: nifi, from: S, table: fragile, every: 1s, to: plain}
  - {name: keyed, engine: nifi, from: S, table: items, to: keyed, clean: [{require: [note]}]}
  - {name: masked, engine: nifi, from: S, table: items, to: masked, columns: [id, note], clean: [{require: [note]}, {mask: {note: 0}}]}
END
server=(--url "$NIFI" --timeout 4m)
apply() { nifi-flow apply --pipeline "$1" "${server[@]}" --drivers "$NIFI_DRIVERS" --keep "$WORK/keep"; }
run() { nifi-flow run shop "${server[@]}" "$@"; }
messages() { kcat -b "$KAFKA" -Ceq -t "$1" -J; }

# Prints the IDs in each snapshot of a topic. Fails unless all are complete, numbered, and follow each other.
snapshots() {
  messages "$1" | jq -sc 'map(select(.headers) | . + (.headers[1] / " " | {id: (.[1] | tonumber), number: (.[2] | tonumber), last: .[3]}))
    | if . != sort_by(.id, .number) then error("out of order") else . end
    | group_by(.id)[]
    | if [.[0, -1] | .key, .payload] != ["bareplane.mark", null, "bareplane.mark", null] or .[0].number != 0
        or map(.last) != [(range(length - 1) | null), "end"] or (unique_by(.number) | length) != length
      then error("bad marks in \(.[0].id)") else . end
    | .[1:-1] | map(.payload | fromjson.id)'
}
assert_last_snapshot() { # assert_last_snapshot TOPIC CONDITION
  snapshots "$1" >found || fail "the marks of $1 are wrong"
  [ "$(tail -n 1 found)" = "$(sqlite3 s.db "SELECT json_group_array(id) FROM items WHERE $2")" ] ||
    fail "the last snapshot in $1 has $(tail -n 1 found | cut -c-200)"
}
assert_all_snapshots() { # assert_all_snapshots COUNT
  assert_last_snapshot plain true
  assert_last_snapshot keyed 'note IS NOT NULL'
  assert_last_snapshot masked 'note IS NOT NULL'
  [ "$(wc -l <found)" = "$1" ] || fail "there are $(wc -l <found) snapshots instead of $1"
}

expect 0 nifi-flow check --pipeline shop.yaml --manifests "$NIFI_LIB"
expect 0 apply shop.yaml
expect 0 nifi-flow plan --pipeline shop.yaml "${server[@]}" --drivers "$NIFI_DRIVERS"
fill 700 "nullif('n' || (i % 7), 'n0')"
expect 0 run
assert_all_snapshots 1
expect 0 messages keyed && assert_records '.[1:-1] | all(.key == (.payload | fromjson.id | tostring))'
expect 0 messages plain && assert_records '(.[1:-1] | all(.key == null)) and all(.headers[1] | startswith("shop.plain "))'
proved "a snapshot is between its marks, with keys and with either kind of cleaning"

fill 3 NULL
expect 0 run
assert_all_snapshots 2
expect 0 messages keyed.reject
assert_records 'length == 103 and all(.headers | index("shop.keyed keyed.reject"))'
fill 0 NULL
expect 0 run
assert_all_snapshots 3
proved "a snapshot has its marks if all rows are rejected, and if the table is empty"

fill 12000 "iif(i = 11000, 'bad', 'n')"
expect 1 run --step plain
[ "$(snapshots plain | wc -l)" = 3 ] || fail "a failed reading has left messages"
fill 12000 "'n'"
expect 0 run --step plain
assert_last_snapshot plain true
messages plain | tail -n 12002 >large
jq_check -s '.[-1].offset - .[0].offset > length' large >/dev/null || fail "the snapshot is one transaction"
proved "a failed reading has no marks, and the end of a large snapshot follows all of its transactions"

fill 600 "'n'"
has_started() { [ "$(messages "$1" | grep -c ' 0"\]')" -ge "$2" ]; }
expect 0 nifi-flow start shop "${server[@]}"
within 120 has_started plain 8
expect 0 nifi-flow stop shop "${server[@]}"
assert_last_snapshot plain true
proved "the snapshots of a running flow do not interleave"

fill 5 "'n'"
localize() { sed "s|/DIRECTORY|$WORK|; s|BROKER:9092|$KAFKA|; s|/opt/nifi/drivers|$NIFI_DRIVERS|" "$ROOT/tests/fixtures/nifi/$1"; }
localize pipeline.yaml | sed 's/cursor: .id./&, safe_because: one writer/' >stored.yaml
root=$(curl -sf "$NIFI/nifi-api/process-groups/root" | jq -r .id)
localize flow-0.3.0.json |
  jq --arg root "$root" '{groupId: $root, groupName: "stored", positionDTO: {x: 0, y: 0}, revisionDTO: {version: 0}, flowSnapshot: .}' |
  curl -sf -o /dev/null --json @- "$NIFI/nifi-api/process-groups/$root/process-groups/import" || fail "the stored flow is not imported"
has_rows() { [ "$(messages "$1" | wc -l)" -ge "$2" ]; }
expect 0 nifi-flow start stored "${server[@]}"
within 60 has_rows stored-new 5
within 60 has_rows stored-all 5
expect 0 apply stored.yaml
fill 7 "'n'"
within 60 has_rows stored-new 7
within 60 has_started stored-all 2
expect 0 nifi-flow status stored "${server[@]}"
expect 0 nifi-flow stop stored "${server[@]}"
assert_last_snapshot stored-all true
expect 0 messages stored-new && assert_records 'map(.payload | fromjson.id) == [range(1; 8)]'
proved "a running flow of release 0.3.0 runs on with marks, and keeps its cursor"
