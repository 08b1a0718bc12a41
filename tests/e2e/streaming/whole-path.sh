#!/bin/bash
# Generated tables go from every database by every path into every sink, while they change and commands are killed; source and sink are compared value by value.
#
# Commands: db-extract, record-clean, kafka-topics, kafka-relay, lake-sink, warehouse-load, nosql-put.
#
# It takes a minute, and with SOAK=1 (`just soak streaming`) an hour and a half. By itself, for
# as long as one likes:
#
#   SEED=7 MINUTES=120 tests/e2e/streaming/whole-path.sh
#
# What differs is told with its seed and the number of its round; KEEP=DIR keeps its folder there,
# and ONLY=ROUND runs that one again.
# Weight: 1.25
# Needs: need_databases, need_duckdb, need_kafka, need_redis, need_mongodb, need_mysql
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles databases kafka stores
{ need_databases && need_duckdb && need_kafka && need_redis && need_mongodb && need_mysql; } || skip "a partner is missing"
export BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}
PATH=$BAREPLANE_BIN:$PATH
if [ -z "${MINUTES:-}" ]; then [ -n "${SOAK:-}" ] && MINUTES=90 || MINUTES=0.6; fi
KEEP=${KEEP:-$WORK}
mkdir -p "$KEEP"
trap 'ended=$?; mongodb_down "$WORK"; redis_down "$WORK"; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/my"; mariadb_down "$WORK/mysql"; end_test $ended' EXIT
cd "$WORK"
postgres_up "$WORK/pg"
mariadb_up "$WORK/my"
mysql_up "$WORK/mysql"
# However busy the machine is, clients may take their time.
for dir in my mysql; do mariadb_do "$dir" -e 'SET GLOBAL connect_timeout = 600'; done
redis_up "$WORK"
mongodb_up "$WORK"
kafka_shared "$WORK/kafka" || fail "Kafka does not come up"
words=(--postgres "$WORK/pg" --mariadb "$WORK/my" --mysql "$WORK/mysql" --kafka "$KAFKA" --redis "$(cat redis.port)" --mongo "$(cat mongo/port)"
  --work "$KEEP" --minutes "$MINUTES" --seed "${SEED:-1}")
[ -z "${ONLY:-}" ] || words+=(--only "$ONLY")
# One Python with both clients.
PYTHONPATH=$(echo "${PYMONGO%/bin/python}"/lib/python3*/site-packages) "$DUCKDB" "$ROOT/tests/oracles/whole_path" "${words[@]}" || fail "a sink is not its source"
proved "every sink has what its source has"
