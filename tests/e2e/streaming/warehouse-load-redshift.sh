#!/bin/bash
# warehouse-load into Redshift. sqlglot parses the SQL, and a real PostgreSQL runs it behind a stand-in for the Data API
# that loses responses, copies half the rows and aborts. Kills cause no duplicates.
# Weight: 0.75
# Needs: need_databases, need_moto, need_duckdb, need_sqlglot
. "$(dirname "$0")/../lib.sh"
uses oracles s3 databases redshift
need_databases || skip "PostgreSQL is missing"
need_moto || skip "moto is missing"
need_duckdb || skip "DuckDB is missing"
need_sqlglot || skip "sqlglot is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; redshift_down "$WORK"; postgres_down "$WORK/pg"; s3_down "$WORK"; end_test $status' EXIT
postgres_up "$WORK/pg"
s3_up "$WORK"
s3_bucket lake
redshift_up "$WORK" "$WORK/pg"
pg() { postgres_do "$WORK/pg" -At "$@"; }
load() { warehouse-load "$1" --url redshift://app@prod/shop --lake s3://lake/agg --topic P "${@:2}"; }
merge() { load apply --table orders --mode merge --key id "$@"; }
set_faults() { redshift_faults "$WORK" "$@"; }
pg -c 'SET ROLE app' -c 'CREATE TABLE orders(made timestamp DEFAULT now(), note super, id bigint, country varchar(2), amount numeric(12,2), ts timestamptz, d date, ok boolean)' \
  -c 'CREATE TABLE events(id bigint NOT NULL, country text, amount numeric(12,2), ts timestamp, d date, ok boolean, note text)'
echo '{"id":"int","country":"string","amount":"decimal(18,2)","ts":"timestamp","d":"date","ok":"bool","note":"json"}' >row-schema
# part FROM TO: prints rows whose keys repeat modulo 900.
part() {
  python3 - "$@" <<'END'
import json, sys
for n in range(int(sys.argv[1]), int(sys.argv[2])):
    print(json.dumps({"id": n % 900, "country": "DEFRIT"[n % 3 * 2:][:2], "amount": float(f"-{n % 100}.{n % 10}5"), "ts": f"2026-01-0{n % 3 + 1}T10:00:00.00{n % 10}Z",
                      "d": None if n % 7 == 0 else "2026-02-28", "ok": n % 2 == 0, "note": {"n": n, "é": ["\"'\\", None, ""]}}, ensure_ascii=False))
END
}
commits=0
commit() {
  part "$1" "$2" >"lines-$commits"
  expect 0 lake-sink --lake s3://lake/agg --topic P --row-schema row-schema --partition 'dt=day(ts),country' --spool "$WORK" --source "s$commits" --in "lines-$commits"
  commits=$((commits + 1))
}
got() {
  pg -c "SET TimeZone = 'UTC'" -c "SELECT json_build_object('id', id, 'country', country, 'amount', amount, 'ts', to_char(ts, 'YYYY-MM-DD\"T\"HH24:MI:SS.MS\"Z\"'), 'd', d, 'ok', ok, 'note', note::jsonb) FROM $1" |
    jq -Sc . | sort
}
# Prints the source's newest row of each key.
want() { cat lines-* | jq -nSc 'reduce inputs as $row ({}; if .[$row.id | tostring].note.n > $row.note.n then . else .[$row.id | tostring] = $row end) | .[]' | sort; }

commit 0 800
expect 1 load plan --table orders --mode merge --key id
assert_records 'length == 1 and (.[0] | .record == "load-plan" and .rows == 800 and (.sql | length) > 8)'
cp "$OUT" plan
expect 1 load plan --table orders --mode merge --key id --version-field ts --role arn:aws:iam::123456789012:role/reads-the-lake
cat "$OUT" >>plan
expect 1 load plan --table events
cat "$OUT" >>plan
expect 1 load plan --table missing
cat "$OUT" >>plan
[ "$(pg -c "SELECT count(*) FROM pg_tables WHERE tablename = 'bareplane_loads'")" = 0 ] || fail "plan made a ledger"
"$SQLGLOT" - plan <<'END' || fail "not valid Redshift SQL: $(cat plan)"
import json, sys, sqlglot
from sqlglot import exp
kinds = set()
for line in open(sys.argv[1]):
    for sql in json.loads(line)["sql"]:
        # sqlglot cannot parse LOCK. Redshift's manual gives the syntax as LOCK [TABLE] NAME.
        if sql.startswith('LOCK TABLE "public"."'):
            continue
        tree = sqlglot.parse_one(sql, read="redshift", error_level=sqlglot.ErrorLevel.RAISE)
        kinds.add(type(tree))
        assert not tree.find(exp.Command), sql
assert kinds == {exp.Copy, exp.Create, exp.Delete, exp.Insert, exp.Merge, exp.Select}, kinds
END
proved "plan prints SQL that Redshift's grammar reads, and touches nothing"

expect 0 merge
assert_records 'length == 1 and (.[0] | .rows == 800 and .inserted == 800 and .updated == 0 and .already == false)'
commit 800 1700
expect 0 merge
assert_records 'length == 1 and (.[0] | .inserted == 100 and .updated == 800)'
expect 0 merge
[ ! -s "$OUT" ] || fail "unexpected load: $(cat "$OUT")"
want >source
got orders >table
cmp source table || fail "the table differs from the source: $(diff source table | head -4)"
expect 0 load apply --table events
assert_records 'map(.inserted) == [1700]'
[ "$(got events | uniq | wc -l)" = 1700 ] || fail "events has $(pg -c 'SELECT count(*) FROM events') rows"
expect 0 load plan --table events
manifests() { rm -rf bucket && s3_get lake bucket && find bucket/agg/p/_load -type f 2>/dev/null | wc -l; }
[ "$(manifests)" = 0 ] || fail "a manifest was left"
proved "new commits are merged or appended, every value arrives, and a repeat changes nothing"

# One commit has two rows with the same key, in no defined order.
commit 1700 2700
expect 0 merge --version-field note
assert_records '.[0] | .rows == 1000 and .superseded == 100 and .inserted == 0 and .updated == 900'
proved "of two rows with the same key, the newer one wins if --version-field is given"

# Faults of Redshift and its Data API.
commit 2700 3500
set_faults half
expect 1 merge
assert_stderr "counts differ: the lake has 800 rows, [0-9]* were copied; nothing was loaded"
[ ! -s "$OUT" ] || fail "a load whose counts differ was reported as loaded"
pg -c "INSERT INTO sys_load_error_detail SELECT q, now(), 's3://lake/agg/x.parquet', 7, 'amount', 1207, 'Invalid digit' FROM generate_series(1, 1000) q"
set_faults bad-file
expect 2 merge
assert_stderr "load_errors: ERROR: Load into table"
assert_stderr "s3://lake/agg/x.parquet line 7: amount: Invalid digit (1207)"
set_faults aborted
expect 3 merge
assert_stderr "was cancelled"
[ "$(pg -c 'SELECT count(*) FROM bareplane_loads')" = 4 ] || fail "the ledger has $(pg -c 'SELECT count(*) FROM bareplane_loads') loads"
before=$(redshift_batch_count "$WORK")
set_faults lost throttled
expect 0 merge
assert_records 'length == 1 and .[0].updated == 800'
set_faults
[ "$(redshift_batch_count "$WORK")" = $((before + 1)) ] || fail "a lost response caused a second load"
set_faults throttled
expect 3 merge --tries 0
assert_stderr "throttled: ThrottlingException"
set_faults
proved "a partial COPY is detected and rolled back, load errors are shown, and a lost response runs nothing twice"

# Schema drift, null keys, and numbers that would be rounded.
pg -c 'SET ROLE app' -c 'CREATE TABLE narrow(id int, country text, amount numeric(12,1), ts timestamp, d date, ok boolean, note text)' \
  -c 'CREATE TABLE other(id bigint, amount text, must text NOT NULL)' -c 'CREATE TABLE twice AS TABLE orders' -c 'INSERT INTO twice TABLE orders'
expect 2 load apply --table narrow
assert_stderr "rows have numbers that the table's columns would round"
expect 2 load apply --table other --fixed-columns
assert_stderr "country: schema_changed: the table has no such column"
assert_stderr "amount: schema_changed: the column holds text, the lake decimal"
assert_stderr "must: the column does not allow nulls"
expect 2 load apply --table by_day --mode merge --key d --version-field ts
assert_stderr "the key of [0-9]* rows is null"
expect 2 load apply --table twice --mode merge --key id --version-field note
assert_stderr duplicate_key
expect 2 load apply --table nowhere --fixed-columns
assert_stderr no_such_table
[ "$(pg -c 'SELECT count(*) FROM narrow')" = 0 ] || fail "half a load is there"
proved "rows that do not fit the table are reported, and nothing is loaded"

# Load by a pipeline document, with kills at random moments. Submitted statements keep running in Redshift after a kill.
cat >pipeline.yaml <<'END'
version: 1
name: shop
kafka: {brokers: ["127.0.0.1:9092"]}
topics: {P: {}}
sinks:
  - {kind: lake, name: lake, from: [P], url: "s3://lake/agg"}
  - {kind: warehouse, name: wh, from: lake, url: "redshift-serverless://wg/shop", role: default, table: orders, key: [id], version_field: note}
END
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
killed=0
step() { warehouse-load apply --pipeline pipeline.yaml --step wh; }
next_commit() { commit $((commits * 1000)) $((commits * 1000 + 300)); }
next_commit
for ((max_delay_ms = 100; ; max_delay_ms += max_delay_ms / 3)); do
  step >"$OUT" 2>"$ERR" &
  pid=$!
  random_sleep "$max_delay_ms"
  command=$(pgrep -P "$pid" -x warehouse-load || true)
  [ -z "$command" ] || kill -KILL "$command" 2>/dev/null || true
  status=0
  wait "$pid" 2>/dev/null || status=$?
  case $status in
    0)
      [ "$killed" -lt "$ROUNDS" ] || break
      next_commit
      max_delay_ms=$((max_delay_ms / 3 + 1))
      ;;
    137) killed=$((killed + 1)) ;;
    *) fail "status $status" ;;
  esac
done
expect 0 step
[ ! -s "$OUT" ] || fail "unexpected load: $(cat "$OUT")"
want >source
got orders >table
cmp source table || fail "the table differs from the source after $killed kills"
loaded_rows() { pg -c "SELECT sum(rows) FROM bareplane_loads WHERE target = 'public.orders'"; }
[ "$(loaded_rows)" = "$(cat lines-* | wc -l)" ] || fail "the ledger has unexpected loads"
[ "$(manifests)" = 0 ] || fail "killed runs left manifests"
proved "killed $killed times: the table matches the source, each row of $commits commits is in the ledger once"

# A signal cancels the running statement.
rows_before=$(loaded_rows)
next_commit
set_faults slow
before=$(redshift_batch_count "$WORK")
step >"$OUT" 2>"$ERR" &
pid=$!
within 20 eval '[ "$(redshift_batch_count "$WORK")" -gt '"$before"' ]'
kill "$(pgrep -P "$pid" -x warehouse-load)"
status=0
wait "$pid" || status=$?
set_faults
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
assert_stderr interrupted
[ "$(loaded_rows)" = "$rows_before" ] || fail "a cancelled load is there"
# moto is an independent implementation of the API's names and signatures. It accepts statements but never finishes
# them.
AWS_ENDPOINT_URL_REDSHIFT_DATA=$S3 expect 3 load plan --table orders --timeout 1s
assert_stderr "deadline: --timeout reached"
proved "a signal or the timeout cancels the statement"
