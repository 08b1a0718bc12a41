#!/bin/bash
# Nexmark's queries, as steps between topics, give the rows of DuckDB. Each job runs twice, on half of the events, so its
# state must outlast a restart. Commands: kafka-topics, spark-render.
#
#   SEED=7 QUERIES='q5 q7' tests/e2e/streaming/nexmark.sh
# Weight: 2
# Needs: need_duckdb, need_kafka, need_postgres, need_spark, need_spark_jars jdbc
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases spark
{ need_duckdb && need_kafka && need_postgres && need_spark && need_spark_jars jdbc; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH SPARK_JARS+=,$(jars_in "$ORACLES_CACHE/spark-jdbc")
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_up "$WORK/kafka"
postgres_up "$WORK/pg"
export SITE_PASSWORD=app-secret
nexmark() { "$DUCKDB" "$ROOT/tests/oracles/nexmark.py" "$@"; }

nexmark events "${SEED:-1}"
postgres_do pg -q -c 'SET ROLE app; CREATE TABLE side AS SELECT id, md5(id::text) label FROM generate_series(0, 89) id' -c 'COPY side TO STDOUT CSV HEADER' >side.csv
nexmark document "$ROOT/tests/fixtures/nexmark/spark.sql" | jq --arg url "postgres://app@127.0.0.1:$(cat pg/port)/postgres" \
  '{version: 1, name: "nexmark", kafka: {brokers: [env.KAFKA]}, databases: {site: {$url, password: "env:SITE_PASSWORD"}}} + .' >pipeline.yaml
expect 0 kafka-topics apply pipeline.yaml
read -ra names <<<"${QUERIES:-$(jq -r '[.queries[].name] | join(" ")' pipeline.yaml)}"
for name in "${names[@]}"; do spark-render --pipeline pipeline.yaml --step "$name" >"$name.py"; done
for half in 1 2; do
  for topic in person auction bid; do split -n "l/$half/2" $topic | kcat -b "$KAFKA" -P -t $topic -X sticky.partitioning.linger.ms=0; done
  expect 0 run_spark_jobs "${names[@]/%/.py}"
done
for name in "${names[@]}"; do kcat -b "$KAFKA" -C -e -q -J -t "$name" >"$name.ndjson"; done
expect 0 nexmark judge "$ROOT/tests/fixtures/nexmark/duckdb.sql" "${names[@]}"
proved "${#names[@]} queries equal DuckDB: $(paste -sd, "$OUT")"
