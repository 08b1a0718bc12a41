#!/bin/bash
# nifi-flow's flow, in a real NiFi between PostgreSQL and Kafka, gives the same rows as `db-extract | record-clean |
# kafka-relay`. That holds with NiFi's own processors and with record-clean embedded. A broker outage loses nothing, and
# changes are planned, applied once and undone.
# Weight: 1.25
# Needs: need_databases, need_kafka, need_hsqldb, need haproxy=haproxy
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases nifi
need_databases || skip "a database is missing"
need_kafka || skip "Kafka is missing"
need_hsqldb || skip "NiFi is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; nifi_down "$WORK/nifi"; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/maria"; end_test $status' EXIT
cd "$WORK"
# NiFi is slowest to start, so start the other servers meanwhile.
{ nifi_up "$WORK/nifi" && echo "$NIFI" >nifi.url; } &
startup_pid=$!
postgres_up "$WORK/pg"
mariadb_up "$WORK/maria"
kafka_up "$WORK/kafka"
for name in V V.reject W W.reject X X.reject Y ours.V ours.W; do kafka_topic "$name" 2; done
postgres_do "$WORK/pg" <<'END'
CREATE TABLE orders(id bigint PRIMARY KEY, customer text, amount numeric(12,2), price numeric, country text, card text, paid boolean, ts timestamptz);
INSERT INTO orders SELECT n, CASE n % 7 WHEN 0 THEN NULL WHEN 1 THEN '' ELSE ' "Ada", \' || n || E'\t{ü}' END, n + 0.5, n / 3.0,
  (ARRAY['DE','FR','XX','PL'])[n % 4 + 1], '4111-' || n || ',"card":"1"', n % 2 = 0, '2026-05-01T08:00:00.123456Z'::timestamptz + n * interval '1 s'
  FROM generate_series(1, 1000) n;
INSERT INTO orders VALUES (9007199254740993, 'max', 9999999999.99, 0.10000000000000000000000001, 'DE', NULL, NULL, '1999-12-31T23:59:59Z');
CREATE TABLE "Odd"("Größe" int PRIMARY KEY, note text);
INSERT INTO "Odd" VALUES (1, '${now()} #{A.password} ''; DROP TABLE orders; --');
INSERT INTO "Odd" VALUES (0, 'x' || repeat('ü', 600000));
CREATE TABLE lists(id int PRIMARY KEY, tags text[]);
INSERT INTO lists VALUES (1, '{a}');
GRANT SELECT ON ALL TABLES IN SCHEMA public TO app;
END
mariadb_do "$WORK/maria" shop -e 'CREATE TABLE `order`(`key` int PRIMARY KEY, note varchar(20), n decimal(8,3)); INSERT INTO `order` VALUES (1, "ü", 1.500), (2, NULL, 7)'
wait "$startup_pid" || fail "NiFi does not start"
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
     engine: nifi, safe_because: one writer, clean: [$3]}
YAML
}
document native V '{drop: [card]}, {require: [customer, amount]}, {discard: {country: [PL]}}, {one_of: {country: [DE, FR]}}, {rename: {id: order_id}}, {default: {paid: false}}' '' >native.yaml
cat >>native.yaml <<'YAML'
  - {name: odd, from: A, table: Odd, mode: incremental, cursor: [Größe], safe_because: one writer, to: X, engine: nifi}
  - {name: maria, from: M, table: order, mode: incremental, cursor: [key], safe_because: one writer, to: Y, engine: nifi}
YAML
document full W '{require: [customer]}, {trim: [customer]}, {cast: {ts: timestamp, amount: "decimal(12,2)"}}, {range: {amount: "10..900"}}, {mask: {card: 4}}, {rename: {id: order_id}}, {dedupe: {key: [country, paid], last: 1000}}' ', ts' >full.yaml

connection=(--url "$NIFI" --timeout 4m)
drivers=(--drivers "$NIFI_DRIVERS")
clean=(--record-clean "$(command -v record-clean)" --document "$WORK/full.yaml")
nifi-flow check --pipeline native.yaml --manifests "$NIFI_LIB" >"$OUT" || fail "NiFi's own manifests object"
nifi-flow check --pipeline full.yaml "${clean[@]}" --manifests "$NIFI_LIB" >"$OUT" || fail "NiFi's own manifests object"
proved "NiFi's manifests accept both flows"

rows() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed -f '%k %s\n' | sort; }
# Runs the same document through Bareplane's own commands, for the expected rows and rejects.
run_reference() { # run_reference NAME TOPIC
  db-extract --pipeline "$1.yaml" --step orders >"$1.rows"
  record-clean --pipeline "$1.yaml" --step orders --reject "$1.bad" "$1.rows" 2>/dev/null |
    kafka-relay --raw --to "topic:ours.$2" --key order_id --brokers "$KAFKA"
}
apply_and_run() { # apply_and_run NAME [OPTION…]
  local name=$1
  shift
  nifi-flow apply --pipeline "$name.yaml" "${connection[@]}" "${drivers[@]}" --keep "$WORK/keep" "$@" >"$OUT" 2>"$ERR" || fail "apply $name"
  nifi-flow run "$name" "${connection[@]}" >"$OUT" 2>"$ERR" || fail "run $name"
}

run_reference native V
apply_and_run native
diff <(rows ours.V) <(rows V) >"$OUT" || fail "the rows differ"
[ "$(rows V | wc -l)" -gt 200 ] || fail "there is next to nothing to compare"
diff <(jq .row.id native.bad | sort) <(rows V.reject | jq .id | sort) >"$OUT" || fail "other rows are rejected"
kcat -b "$KAFKA" -C -t V.reject -e -q -f '%h\n' | grep -o 'error=[^,]*' | sort -u >"$OUT"
diff "$OUT" <(printf 'error=clean[%s\n' '1].require' '3].one_of') || fail "a reason is missing"
proved "NiFi's processors make the same rows, byte for byte and key for key, and reject the same"

# shellcheck disable=SC2016 # NiFi expressions, not shell variables
rows X | grep -qxF ' {"Größe":1,"note":"${now()} #{A.password} '"'; DROP TABLE orders; --\"}" || fail "a value became code: $(rows X)"
proved "names keep their case, and no value is evaluated as code"
[ "$(kcat -b "$KAFKA" -C -t X.reject -e -q -f '%h,%S' | tr , '\n' | sort | xargs)" = '1024 bareplane.step=native.odd X.reject error=too_large' ] ||
  fail "the rejected rows are: $(rows X.reject | wc)"
expect 1 kafka-lag --step odd native.yaml
assert_records 'map(select(.status == "fail") | [.check, .current]) == [["rows-rejected", "1 rows"]]'
proved "a row that is too large for Kafka blocks no others, and raises an alarm"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=nifi -addext subjectAltName=IP:127.0.0.1 \
  -addext basicConstraints=CA:FALSE -keyout front.pem -out front.crt 2>/dev/null && cat front.crt >>front.pem
# NiFi's login providers are in no registry. This proxy issues the token, with NiFi's statuses.
front=127.0.0.1:$(free_port)
cat >front.cfg <<END
listen front
  mode http
  bind $front ssl crt front.pem
  option http-buffer-request
  acl is_login path /nifi-api/access/token
  http-request return status 201 content-type text/plain string a.b.c if is_login METH_POST { req.body_param(username) -m str ops } { req.body_param(password),url_dec(1) -m str "p&+ =" }
  http-request return status 400 content-type text/plain string "The supplied username and password are not valid." if is_login
  http-request return status 401 unless { req.hdr(authorization) -m str "Bearer a.b.c" }
  http-request del-header authorization
  server nifi ${NIFI#*//}
END
job haproxy -q -n 100 -f front.cfg && within 30 is_listening "${front#*:}"
run_with() { PASSWORD=$1 nifi-flow run native --url "https://$front" --ca-file front.crt --user ops --password env:PASSWORD; }
expect 2 run_with wrong
expect 0 run_with 'p&+ ='
end_job "$JOB"
proved "a run logs in with a password"

sed 's/^name: .*/name: lists/; s/table: Odd, mode: incremental, cursor: .Größe., safe_because: one writer/table: lists/; /name: orders/,/clean:/d; /name: maria/d' native.yaml >lists.yaml
nifi-flow apply --pipeline lists.yaml "${connection[@]}" "${drivers[@]}" --keep "$WORK/keep" >"$OUT" 2>"$ERR" || fail "apply lists"
status=0
nifi-flow run lists "${connection[@]}" >"$OUT" 2>"$ERR" || status=$?
[ "$status" = 1 ] || fail "NiFi cannot read arrays, and run exited with $status"
grep -q '"target":"lists/Read a snapshot","check":"bulletin","status":"fail"' "$OUT" || fail "run does not say why"
proved "an error bulletin from NiFi gives status 1"

run_reference full W
apply_and_run full "${clean[@]}"
diff <(rows ours.W) <(rows W) >"$OUT" || fail "the rows differ"
diff <(jq .row.id full.bad | sort) <(rows W.reject | jq .row.id | sort) >"$OUT" || fail "other rows are rejected"
rows W.reject | jq_check -s 'all(.row | has("card") | not)' >/dev/null || fail "a rejected row has the masked column"
proved "the same holds with record-clean embedded in the flow"

# Row 3 is too new to be read, since row 2 commits later with an earlier time. Each table stores its times differently.
insert_row() { # insert_row ID AGE
  postgres_do pg -c "INSERT INTO zoned VALUES ($1, now() - interval '$2 s'); INSERT INTO millis VALUES ($1, (extract(epoch FROM now()) - $2) * 1000)"
  mariadb_do maria shop -e "INSERT INTO plain VALUES ($1, NOW(6) - INTERVAL $2 SECOND)"
  sqlite3 s.db "INSERT INTO texts VALUES ($1, datetime('now', '-$2 seconds'))"
}
postgres_do pg -c 'SET ROLE app; CREATE TABLE zoned(id int, at timestamptz); CREATE TABLE millis(id int, at bigint)'
mariadb_do maria shop -e 'CREATE TABLE plain(id int, at datetime(6))'
sqlite3 s.db 'CREATE TABLE texts(id int, at text)'
kafka_topic Z 1
{
  document late Z '' '' | sed "/name: orders/,\$d; s/key: .order_id.//; /^kafka/i\\  S: {url: 'sqlite:$WORK/s.db'}"
  for table in A.zoned A.millis M.plain S.texts; do
    echo "  - {name: ${table#*.}, engine: nifi, from: ${table%.*}, table: ${table#*.}, mode: incremental, cursor: [at, id], overlap: 1h, to: Z}"
  done
} >late.yaml
insert_row 1 7200 && insert_row 3 60
apply_and_run late
[ "$(rows Z | jq -j .id)" = 1111 ] || fail "within the overlap, the topic has $(rows Z)"
insert_row 2 120
sed -i 's/overlap: 1h/overlap: 5s/' late.yaml
apply_and_run late
[ "$(rows Z | jq -j .id)" = 111122223333 ] || fail "after the overlap, the topic has $(rows Z)"
proved "with an overlap, a row that commits late is read once"

postgres_do pg -c "SET ROLE app; CREATE TABLE words(id int PRIMARY KEY, code char(3) COLLATE \"C\", raw text COLLATE \"C\");
  INSERT INTO words VALUES (1, 'abc', 'x'), (2, 'def', 'y')"
mariadb_do maria shop -e "CREATE TABLE words(id int PRIMARY KEY, code varchar(3) COLLATE utf8mb4_general_ci, raw text COLLATE utf8mb4_bin);
  INSERT INTO words VALUES (1, 'abc', 'x'), (2, 'def', 'y')"
CURSOR='mode: incremental, cursor: [id], never_edited: true, never_deleted: true, safe_because: one writer'
{
  document words unused '' '' | sed '/^topics/,$d'
  echo 'topics: {pg-all: {}, pg-new: {key: [id]}, my-all: {}, my-new: {key: [id]}, codes: {key: [code]}}'
  echo "sources:
  - {name: pg-all, engine: nifi, from: A, table: public.words, to: pg-all}
  - {name: pg-new, engine: nifi, from: A, table: words, columns: [id, raw], to: pg-new, $CURSOR}
  - {name: my-all, engine: nifi, from: M, table: shop.words, columns: [id, code], to: my-all}
  - {name: my-new, engine: nifi, from: M, table: words, to: my-new, $CURSOR}
queries:
  - {name: codes, from: {a: {topic: pg-all}, b: {topic: pg-new}, c: {topic: my-all}, d: {topic: my-new}}, to: codes,
     sql: 'SELECT DISTINCT d.code FROM a JOIN b USING (id) JOIN c USING (id) JOIN d USING (id)'}"
} >words.yaml
for name in pg-all pg-new my-all my-new; do kafka_topic "$name" 1; done
apply_and_run words
assert_described() { # assert_described TOPIC COLUMNS COLLATIONS
  expect 0 kcat -b "$KAFKA" -Ceq -t "$1" -J
  assert_records "map(select(.payload) | (.payload | fromjson | keys_unsorted) as \$names
    | .headers | .[index(\"avro.schema\") + 1] | fromjson | [\$names, (.fields | map(.name)), .collations]) == [range(2) | [$2, $2, $3]]"
}
assert_described pg-all '["id", "code", "raw"]' '{code: "postgres-padded C"}'
assert_described pg-new '["id", "raw"]' '{}'
assert_described my-all '["id", "code"]' '{code: "mysql utf8mb4_general_ci"}'
assert_described my-new '["id", "code", "raw"]' '{code: "mysql utf8mb4_general_ci", raw: "mysql utf8mb4_bin"}'
expect 0 nifi-flow plan --pipeline words.yaml "${connection[@]}" "${drivers[@]}"
proved "the messages that a query reads name the collations of their columns"

cat >Sales.java <<'END'
void main(String[] arguments) throws Exception {
  var statement = java.sql.DriverManager.getConnection(arguments[0], "app", "app-secret").createStatement();
  statement.execute("CREATE TABLE \"sales\" (\"id\" int, \"at\" timestamp(9))");
  statement.execute("INSERT INTO \"sales\" VALUES (1, timestamp '2026-05-01 08:00:00.123456789'), (2, localtimestamp)");
  statement.execute("SHUTDOWN");
}
END
expect 0 "$NIFI_JAVA" -cp "$HSQLDB_JAR" Sales.java "jdbc:hsqldb:file:$WORK/sales"
kafka_topic H 1
{
  document other H '' '' | sed "/name: orders/,\$d; s/key: .order_id.//
    /^kafka/i\\  H: {url: 'jdbc:hsqldb:file:$WORK/sales', driver: org.hsqldb.jdbc.JDBCDriver, user: app, password: env:DB_PASSWORD}"
  echo '  - {name: sales, engine: nifi, from: H, table: sales, mode: incremental, cursor: [at, id], overlap: 1h, to: H}'
} >other.yaml
apply_and_run other
[ "$(rows H | jq -j .id)" = 1 ] || fail "from HSQLDB, the topic has $(rows H)"
rows H | grep -qF ':00.123456789' || fail "a time has lost digits: $(rows H)"
proved "a source reads any database whose JDBC driver the document names, with all digits of its times"

native_flow() { nifi-flow "$@" --pipeline native.yaml "${connection[@]}" "${drivers[@]}"; }
prints_nothing() { "$@" >"$OUT" && [ ! -s "$OUT" ]; }
prints_nothing native_flow plan || fail "a second apply would change something"
prints_nothing native_flow diff || fail "diff has noise"
sed 's/one_of: {country: \[DE, FR\]}/one_of: {country: [DE]}/' native.yaml >changed.yaml && mv changed.yaml native.yaml
[ "$(native_flow diff | jq -r .path)" = 'orders/Clean 4: one_of.clean[3].one_of' ] || fail "unexpected diff"
native_flow apply --keep "$WORK/keep" >"$OUT" || fail "the change is not made"
native_flow plan >"$OUT" || fail "the change is made, and planned again"
postgres_do "$WORK/pg" -c "INSERT INTO orders VALUES (9007199254740994, 'new', 1, 1, 'DE', '1', true, now()), (1001, 'new', 1, 1, 'FR', '1', true, now())"
nifi-flow run native "${connection[@]}" >"$OUT" 2>"$ERR" || fail "run again"
diff <(rows V | grep -v '"new"') <(rows ours.V) >"$OUT" || fail "old rows come again"
[ "$(rows V | grep -c '"new"')" = 1 ] || fail "not one new row"
diff <(rows Y) <(db-extract --pipeline native.yaml --step maria | sed 's/^/ /') >"$OUT" || fail "the rows of MariaDB differ, or were repeated"
proved "a change is detected and applied once, and each table resumes from its cursor"

nifi-flow start native "${connection[@]}" >"$OUT" || fail "start"
nifi-flow status native "${connection[@]}" >"$OUT" || fail "status fails for a running flow"
sed -i 's/paid: false/paid: true/' native.yaml
native_flow apply --keep "$WORK/keep" >"$OUT" || fail "a running flow is not changed"
nifi-flow status native "${connection[@]}" >"$OUT" || fail "after a change it does not run on"
postgres_do "$WORK/pg" -c "INSERT INTO orders VALUES (9007199254740995, 'live', 1, 1, 'DE', '1', NULL, now())"
nifi-flow stop native "${connection[@]}" >"$OUT" || fail "stop"
! nifi-flow status native "${connection[@]}" >"$OUT" || fail "status passes for a stopped flow"
nifi-flow run native "${connection[@]}" >"$OUT" 2>"$ERR" || fail "run after stop"
[ "$(rows V | grep '"live"')" = '9007199254740995 {"order_id":9007199254740995,"customer":"live","amount":1.00,"price":1,"country":"DE","paid":true}' ] ||
  fail "the row is not there once, by the new rule"
proved "a running flow is changed and runs on; stopping loses nothing"

native_flow undo --keep "$WORK/keep" >"$OUT" || fail "undo"
[ "$(native_flow diff | jq -r .path)" = 'orders/Clean 6: default.Replacement Value' ] || fail "undo put back something else"
native_flow apply --keep "$WORK/keep" >"$OUT" || fail "apply after undo"
prints_nothing native_flow plan || fail "apply after undo left something to change"
nifi-flow run native "${connection[@]}" >"$OUT" 2>"$ERR" || fail "run after undo and apply"
proved "undo puts the flow back, and what it took away can be applied and run again"

kafka_kill "$WORK/kafka" 1
postgres_do "$WORK/pg" -c "INSERT INTO orders VALUES (9007199254740996, 'late', 1, 1, 'DE', '1', true, now())"
status=0
nifi-flow run native --url "$NIFI" --timeout 15s >"$OUT" 2>"$ERR" || status=$?
[ "$status" = 3 ] || fail "without a broker it exited with $status"
# Succeeds if any processor runs. The `stopped` check reports the stopped count and the total.
is_running() {
  nifi-flow status native "${connection[@]}" >found || true
  jq_check -s 'all(.check != "stopped" or (.current | split(" ") | .[0] != .[2]))' found >/dev/null
}
nifi-flow run native "${connection[@]}" >"$OUT" 2>"$ERR" &
pid=$!
within 30 is_running
kill -TERM "$pid"
within 60 eval '! kill -0 "$pid" 2>/dev/null'
status=0
wait "$pid" || status=$?
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
assert_stderr interrupted
! is_running || fail "the flow runs on after a signal: $(cat found)"
proved "after SIGTERM, no processor is left running"
kafka_start "$WORK/kafka" 1
wait_for 60 kafka_ready 1
nifi-flow run native "${connection[@]}" >"$OUT" 2>"$ERR" || true
[ "$(rows V | grep -c '"late"')" = 1 ] || fail "a row is lost, or there twice"
proved "a broker outage loses no row"
