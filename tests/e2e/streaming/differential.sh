#!/bin/bash
# A table equals its source, or the run fails. Generated tables in PostgreSQL and MariaDB change their rows, keys and
# columns. db-extract and a real Debezium, with envelopes and flattened, feed Iceberg (in a directory, a REST catalog and
# SeaweedFS), PostgreSQL and Redis. Meanwhile the targets are rolled back, renamed, dropped, compacted and expired, and
# get neighbours and second writers. PyIceberg, Trino, psql and redis-cli read the results.
#
# Commands: db-extract, kafka-relay, lake-sink, warehouse-load, nosql-put.
#
# It runs 20 rounds, and with SOAK=1 for half an hour. To run it for a chosen time:
#
#   SEED=7 MINUTES=30 tests/e2e/streaming/differential.sh
#
# A difference is reported with its seed and round number. KEEP=DIR keeps the round's files in DIR, and ONLY=ROUND
# repeats that round. WAY='postgres flattened' selects the routes that have these words.
# Weight: 2
# Needs: need_databases, need_kafka, need_debezium, need_redis, need_seaweedfs, need_trino, need_pyiceberg, need_iceberg_catalog
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles databases kafka debezium stores s3 seaweedfs trino iceberg
{ need_databases && need_kafka && need_debezium && need_redis && need_seaweedfs && need_trino && need_pyiceberg && need_iceberg_catalog; } ||
  skip "a required server or oracle is missing"
PATH=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}:$PATH
KEEP=$(realpath -m "${KEEP:-$WORK}")
mkdir -p "$KEEP"
stop_servers() {
  trino_down
  debezium_down
  iceberg_catalog_down
  s3_down "$WORK"
  redis_down "$WORK"
  kafka_down "$WORK/kafka"
  postgres_down "$WORK/pg"
  mariadb_down "$WORK/my"
}
trap 'status=$?; stop_servers; end_test $status' EXIT
cd "$WORK"
seaweedfs_up "$WORK"
trino_start "$WORK/trino"
kafka_shared "$WORK/kafka" || fail "Kafka does not come up"
debezium_start "$WORK/connect"
postgres_up "$WORK/pg"
mariadb_up "$WORK/my" --connect-timeout=600
redis_up "$WORK"
iceberg_catalog_up "$WORK/catalog"
within 120 debezium_ready
within 180 trino_ready

options=(--postgres "$WORK/pg" --mariadb "$WORK/my" --kafka "$KAFKA" --connect "$CONNECT" --redis "$(cat redis.port)" --catalog "$CATALOG"
  --trino "$TRINO" --work "$KEEP" --seed "${SEED:-1}")
if [ -n "${MINUTES:-}${SOAK:-}" ]; then options+=(--minutes "${MINUTES:-30}"); else options+=(--rounds 20); fi
for word in ${WAY:-}; do options+=(--way "$word"); done
[ -z "${ONLY:-}" ] || options+=(--only "$ONLY")
"$PYICEBERG" -B "$ROOT/tests/oracles/whole_path/differential.py" "${options[@]}" || fail "a target differs from its source, or a run was refused without cause"
proved "every target equals its source, and its neighbours are untouched"
