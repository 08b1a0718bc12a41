# shellcheck shell=bash
# A pipeline of `bareplane init` with a lake and a warehouse, which runs as the tasks of its DAG would. SOURCE is the
# directory of the database's server; the warehouse is in that of $WORK/pg.

uses oracles kafka databases iceberg
need_capture() { need_kafka && need_databases && need_pyiceberg; }

pg() { postgres_do "$WORK/pg" -Atc "SET ROLE app; $1"; }
warehouse() { psql -XqAt -v ON_ERROR_STOP=1 -h "$WORK/pg" -p "$(cat "$WORK/pg/port")" -U app warehouse -c "$1"; }

# describe_database URL
describe_database() {
  export SHOP_PASSWORD=app-secret SHOP_WAREHOUSE_PASSWORD=app-secret
  postgres_do "$WORK/pg" -c 'GRANT CREATE ON DATABASE postgres TO app' -c 'CREATE DATABASE warehouse OWNER app'
  bareplane init pipeline --name shop --url "$1" --password env:SHOP_PASSWORD --brokers "$KAFKA"
  sed -i "s|# - {kind: warehouse|- {kind: warehouse|; s|loader@wh.lan/reports|app@127.0.0.1:$(cat "$WORK/pg/port")/warehouse|" pipeline.yaml
}

publish_new_tables() { sed -i 's/^    mode: .*/&\n    on_new_table: publish/' pipeline.yaml; }

# shellcheck disable=SC2120 # tests pass options
run_source() { db-capture run --pipeline pipeline.yaml --until now "$@"; }
run_sinks() {
  lake-sink --pipeline pipeline.yaml --step copy --in topics --until end &&
    warehouse-load apply --pipeline pipeline.yaml --step warehouse --until end
}
run_steps() { run_source && run_sinks; }

differing_copies() { "$PYICEBERG" -B "$ROOT/tests/oracles/captured_tables.py" "$SOURCE" "$WORK/pg" lake; }

# copy_again TABLE…: runs the steps, which must take snapshots of exactly these tables.
copy_again() {
  expect 0 run_steps
  [ "$(sed -n 's/^db-capture: copying \([^:]*\):.*/\1/p' "$ERR" | LC_ALL=C sort -u | xargs)" = "$*" ] || fail "expected snapshots of: $*"
}

# assert_equal_except TABLE…
assert_equal_except() {
  expect 0 differing_copies
  [ "$(cut -d/ -f2 "$OUT" | LC_ALL=C sort -u | xargs)" = "$*" ] || fail "expected differences in: $*"
}

# assert_failing 'CHECK TARGET'…: the health check has exactly these failures.
assert_failing() {
  expect $(($# > 0)) kafka-lag pipeline.yaml
  diff <(jq -r 'select(.status == "fail") | "\(.check) \(.target)"' "$OUT") <(printf '%s\n' "$@" | grep .) || fail "other checks fail"
}

# Prints the commands that the failed findings on standard input name.
remedies() { jq -r 'select(.status == "fail").fix | match("db-capture resnapshot .*").string' | sort -u; }
