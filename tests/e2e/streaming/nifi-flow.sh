#!/bin/bash
# The rendered flow in a real NiFi, from PostgreSQL to Kafka: the rows of db-extract | record-clean | kafka-relay, by NiFi's own processors and with record-clean in it; nothing is lost without a broker; changes are seen, made once, taken back.
# Weight: 1.25
# Needs: need_databases, need_kafka, need_nifi
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases nifi
need_databases || skip "a database is missing"
need_kafka || skip "Kafka is missing"
need_nifi || skip "NiFi is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; nifi_down "$WORK/nifi"; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/maria"; end_test $status' EXIT
cd "$WORK"
# NiFi takes longest: the others come up meanwhile.
{ nifi_up "$WORK/nifi" && echo "$NIFI" >nifi.url; } &
starting=$!
postgres_up "$WORK/pg"
mariadb_up "$WORK/maria"
kafka_up "$WORK/kafka"
for name in V V.reject W W.reject X Y ours.V ours.W; do kafka_topic "$name" 2; done
postgres_do "$WORK/pg" <<'END'
CREATE TABLE orders(id bigint PRIMARY KEY, customer text, amount numeric(12,2), price numeric, country text, card text, paid boolean, ts timestamptz);
INSERT INTO orders SELECT n, CASE n % 7 WHEN 0 THEN NULL WHEN 1 THEN '' ELSE ' "Ada", \' || n || E'\t{ü}' END, n + 0.5, n / 3.0,
  (ARRAY['DE','FR','XX','PL'])[n % 4 + 1], '4111-' || n || ',"card":"1"', n % 2 = 0, '2026-05-01T08:00:00.123456Z'::timestamptz + n * interval '1 s'
  FROM generate_series(1, 1000) n;
INSERT INTO orders VALUES (9007199254740993, 'max', 9999999999.99, 0.10000000000000000000000001, 'DE', NULL, NULL, '1999-12-31T23:59:59Z');
CREATE TABLE "Odd"("Größe" int PRIMARY KEY, note text);
INSERT INTO "Odd" VALUES (1, '${now()} #{A.password} ''; DROP TABLE orders; --');
CREATE TABLE lists(id int PRIMARY KEY, tags text[]);
INSERT INTO lists VALUES (1, '{a}');
GRANT SELECT ON ALL TABLES IN SCHEMA public TO app;
END
mariadb_do "$WORK/maria" shop -e 'CREATE TABLE `order`(`key` int PRIMARY KEY, note varchar(20), n decimal(8,3)); INSERT INTO `order` VALUES (1, "ü", 1.500), (2, NULL, 7)'
wait "$starting" || fail "NiFi does not start"
NIFI=$(cat nifi.url)
export DB_PASSWORD=app-secret

document() { # document NAME TOPIC RULES MORE-COLUMNS
  cat <<YAML
version: 1
name: $1
databases:
  A: {url: "postgres://app@127.0.0.1:$(cat pg/port)/postgres", password: env:DB_PASSWORD}
  M: {url: "mysql://app@127.0.0.1:$(cat maria/port)/shop", password: env:DB_PASSWORD}
kafka: {brokers: ["$KAFKA"]}
topics: {$2: {key: [order_id]}, X: {}, Y: {}}
sources:
  - {name: orders, from: A, table: public.orders, columns: [id, customer, amount, price, country, card, paid$4], mode: incremental, cursor: [id], to: $2,
     clean: [$3]}
YAML
}
document native V '{require: [customer, amount]}, {discard: {country: [PL]}}, {one_of: {country: [DE, FR]}}, {drop: [card]}, {rename: {id: order_id}}, {default: {paid: false}}' '' >native.yaml
cat >>native.yaml <<'YAML'
  - {name: odd, from: A, table: Odd, mode: incremental, cursor: [Größe], to: X}
  - {name: maria, from: M, table: order, mode: incremental, cursor: [key], to: Y}
YAML
document full W '{require: [customer]}, {trim: [customer]}, {cast: {ts: timestamp, amount: "decimal(12,2)"}}, {range: {amount: "10..900"}}, {mask: {card: 4}}, {rename: {id: order_id}}, {dedupe: {key: [country, paid], last: 1000}}' ', ts' >full.yaml

at=(--url "$NIFI" --timeout 4m)
drivers=(--drivers "$NIFI_DRIVERS")
clean=(--record-clean "$(command -v record-clean)" --document "$WORK/full.yaml")
nifi-flow check --pipeline native.yaml --manifests "$NIFI_LIB" >"$OUT" || fail "NiFi's own manifests object"
nifi-flow check --pipeline full.yaml "${clean[@]}" --manifests "$NIFI_LIB" >"$OUT" || fail "NiFi's own manifests object"
proved "NiFi's manifests take both flows"

rows() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed -f '%k %s\n' | sort; }
# What our own pipe makes of the same document, and what it rejects.
ours() { # ours NAME TOPIC
  db-extract --pipeline "$1.yaml" --step orders >"$1.rows"
  record-clean --pipeline "$1.yaml" --step orders --reject "$1.bad" "$1.rows" 2>/dev/null |
    kafka-relay --raw --to "topic:ours.$2" --key order_id --brokers "$KAFKA"
}
once() { # once NAME [OPTION…]: applied and run
  local name=$1
  shift
  nifi-flow apply --pipeline "$name.yaml" "${at[@]}" "${drivers[@]}" --keep "$WORK/keep" "$@" >"$OUT" 2>"$ERR" || fail "apply $name"
  nifi-flow run "$name" "${at[@]}" >"$OUT" 2>"$ERR" || fail "run $name"
}

ours native V
once native
diff <(rows ours.V) <(rows V) >"$OUT" || fail "the rows are others"
[ "$(rows V | wc -l)" -gt 200 ] || fail "there is next to nothing to compare"
diff <(jq .row.id native.bad | sort) <(rows V.reject | jq .id | sort) >"$OUT" || fail "other rows are rejected"
kcat -b "$KAFKA" -C -t V.reject -e -q -f '%h\n' | sort -u >"$OUT"
diff "$OUT" <(printf 'error=clean[%s\n' '0].require' '2].one_of') || fail "a reason is missing"
proved "NiFi's processors make the same rows, byte for byte and key for key, and reject the same"

# shellcheck disable=SC2016 # they are no variables
rows X | grep -qxF ' {"Größe":1,"note":"${now()} #{A.password} '"'; DROP TABLE orders; --\"}" || fail "a value became code: $(rows X)"
proved "names have their case, and no value becomes code"

sed 's/^name: .*/name: lists/; s/table: Odd, mode: incremental, cursor: .Größe./table: lists/; /name: orders/,/clean:/d; /name: maria/d' native.yaml >lists.yaml
nifi-flow apply --pipeline lists.yaml "${at[@]}" "${drivers[@]}" --keep "$WORK/keep" >"$OUT" 2>"$ERR" || fail "apply lists"
status=0
nifi-flow run lists "${at[@]}" >"$OUT" 2>"$ERR" || status=$?
[ "$status" = 1 ] || fail "NiFi cannot read arrays, and run answers $status"
grep -q '"target":"lists/Read","check":"bulletin","status":"fail"' "$OUT" || fail "run does not say why"
proved "what NiFi complains about is no yes"

ours full W
once full "${clean[@]}"
diff <(rows ours.W) <(rows W) >"$OUT" || fail "the rows are others"
diff <(jq .row.id full.bad | sort) <(rows W.reject | jq .row.id | sort) >"$OUT" || fail "other rows are rejected"
proved "with record-clean in it, too"

plan() { nifi-flow "$@" --pipeline native.yaml "${at[@]}" "${drivers[@]}"; }
nothing() { "$@" >"$OUT" && [ ! -s "$OUT" ]; }
nothing plan plan || fail "a second apply would change something"
nothing plan diff || fail "diff has noise"
sed 's/one_of: {country: \[DE, FR\]}/one_of: {country: [DE]}/' native.yaml >changed.yaml && mv changed.yaml native.yaml
[ "$(plan diff | jq -r .path)" = 'orders/Clean 3: one_of.clean[2].one_of' ] || fail "diff tells something else"
plan apply --keep "$WORK/keep" >"$OUT" || fail "the change is not made"
plan plan >"$OUT" || fail "the change is made, and planned again"
postgres_do "$WORK/pg" -c "INSERT INTO orders VALUES (9007199254740994, 'new', 1, 1, 'DE', '1', true, now()), (1001, 'new', 1, 1, 'FR', '1', true, now())"
nifi-flow run native "${at[@]}" >"$OUT" 2>"$ERR" || fail "run again"
diff <(rows V | grep -v '"new"') <(rows ours.V) >"$OUT" || fail "old rows come again"
[ "$(rows V | grep -c '"new"')" = 1 ] || fail "not one new row"
diff <(rows Y) <(db-extract --pipeline native.yaml --step maria | sed 's/^/ /') >"$OUT" || fail "the rows of MariaDB are others, or come again"
proved "a change is seen, made once, and tables go on where they were"

nifi-flow start native "${at[@]}" >"$OUT" || fail "start"
nifi-flow status native "${at[@]}" >"$OUT" || fail "what runs is not well"
sed -i 's/paid: false/paid: true/' native.yaml
plan apply --keep "$WORK/keep" >"$OUT" || fail "a running flow is not changed"
nifi-flow status native "${at[@]}" >"$OUT" || fail "after a change it does not run on"
postgres_do "$WORK/pg" -c "INSERT INTO orders VALUES (9007199254740995, 'live', 1, 1, 'DE', '1', NULL, now())"
nifi-flow stop native "${at[@]}" >"$OUT" || fail "stop"
! nifi-flow status native "${at[@]}" >"$OUT" || fail "what is stopped is well"
nifi-flow run native "${at[@]}" >"$OUT" 2>"$ERR" || fail "run after stop"
[ "$(rows V | grep '"live"')" = '9007199254740995 {"order_id":9007199254740995,"customer":"live","amount":1.00,"price":1,"country":"DE","paid":true}' ] ||
  fail "the row is not there once, by the new rule"
proved "a running flow is changed and runs on; stopping loses nothing"

plan undo --keep "$WORK/keep" >"$OUT" || fail "undo"
[ "$(plan diff | jq -r .path)" = 'orders/Clean 6: default.Replacement Value' ] || fail "undo put back something else"
plan apply --keep "$WORK/keep" >"$OUT" || fail "apply after undo"
nothing plan plan || fail "apply after undo left something to change"
nifi-flow run native "${at[@]}" >"$OUT" 2>"$ERR" || fail "run after undo and apply"
proved "undo puts the flow back, and what it took away can be applied and run again"

kafka_kill "$WORK/kafka" 1
postgres_do "$WORK/pg" -c "INSERT INTO orders VALUES (9007199254740996, 'late', 1, 1, 'DE', '1', true, now())"
status=0
nifi-flow run native --url "$NIFI" --timeout 15s >"$OUT" 2>"$ERR" || status=$?
[ "$status" = 3 ] || fail "without a broker it answers $status"
# How many processors run: the state tells how many do not, of how many.
working() {
  nifi-flow status native "${at[@]}" >found || true
  jq -es 'all(.check != "stopped" or (.current | split(" ") | .[0] != .[2]))' found >/dev/null
}
nifi-flow run native "${at[@]}" >"$OUT" 2>"$ERR" &
pid=$!
within 30 working
kill -TERM "$pid"
within 60 eval '! kill -0 "$pid" 2>/dev/null'
status=0
wait "$pid" || status=$?
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
assert_stderr interrupted
! working || fail "the flow runs on after a signal: $(cat found)"
proved "who is told to end leaves nothing running"
kafka_start "$WORK/kafka" 1
wait_for 60 kafka_ready 1
nifi-flow run native "${at[@]}" >"$OUT" 2>"$ERR" || true
[ "$(rows V | grep -c '"late"')" = 1 ] || fail "a row is lost, or there twice"
proved "a broker that is gone costs no row"
