#!/bin/bash
# Generated tables flow from every database by every path into every sink, while they change and commands are killed.
# Change capture also meets deletes, key changes, truncates, migrations while changes wait, and recreated tables and
# topics. Source and sink are compared value by value.
#
# Commands: db-extract, record-clean, kafka-topics, kafka-relay, lake-sink, warehouse-load, nosql-put.
#
# It takes a minute, and with SOAK=1 (`just soak streaming`) an hour and a half. To run it alone for a chosen time:
#
#   SEED=7 MINUTES=120 tests/e2e/streaming/whole-path.sh
#
# A mismatch is reported with its seed and round number. KEEP=DIR keeps the round's files in DIR, and ONLY=ROUND
# repeats that round. WAY='cdc kafka' selects the routes that have these words.
# Weight: 1.25
# Needs: need_databases, need_duckdb, need_kafka, need_redis, need_mongodb, need_mysql, need_pyiceberg
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles databases iceberg kafka stores
{ need_databases && need_duckdb && need_kafka && need_redis && need_mongodb && need_mysql && need_pyiceberg; } || skip "a required server or oracle is missing"
export BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}
PATH=$BAREPLANE_BIN:$PATH
if [ -z "${MINUTES:-}" ]; then [ -n "${SOAK:-}" ] && MINUTES=90 || MINUTES=0.6; fi
KEEP=${KEEP:-$WORK}
mkdir -p "$KEEP"
trap 'status=$?; mongodb_down "$WORK"; redis_down "$WORK"; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/my"; mariadb_down "$WORK/mysql"; end_test $status' EXIT
cd "$WORK"
postgres_up "$WORK/pg"
mariadb_up "$WORK/my"
mysql_up "$WORK/mysql"
# Allow slow connects on a busy machine.
for dir in my mysql; do mariadb_do "$dir" -e 'SET GLOBAL connect_timeout = 600'; done
# Without definitions in the log, a column that is migrated twice while changes wait needs a new snapshot.
for dir in my mysql; do mariadb_do "$dir" -e "SET GLOBAL binlog_row_metadata = 'FULL'"; done
redis_up "$WORK"
mongodb_up "$WORK"
kafka_shared "$WORK/kafka" || fail "Kafka does not come up"
options=(--postgres "$WORK/pg" --mariadb "$WORK/my" --mysql "$WORK/mysql" --kafka "$KAFKA" --redis "$(cat redis.port)" --mongo "$(cat mongo/port)"
  --pyiceberg "$PYICEBERG" --work "$KEEP" --minutes "$MINUTES" --seed "${SEED:-1}")
for word in ${WAY:-}; do options+=(--way "$word"); done
[ -z "${ONLY:-}" ] || options+=(--only "$ONLY")
# The oracle needs DuckDB and pymongo in one Python.
PYTHONPATH=$(echo "${PYMONGO%/bin/python}"/lib/python3*/site-packages) "$DUCKDB" "$ROOT/tests/oracles/whole_path" "${options[@]}" || fail "a sink differs from its source"
proved "every sink matches its source"
