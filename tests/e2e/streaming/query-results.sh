#!/bin/bash
# Generated queries over the types and collations of PostgreSQL and MariaDB equal the databases' own results after each round
# of changes, or the plan and the job refuse them. Their topics expire between rounds. SEED varies it, and QUERIES is their number.
# Weight: 1.5
# Needs: need_capture, need_spark
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture spark
{ need_capture && need_spark; } || skip "a component is missing"
trap 'status=$?; spark_server_down; kafka_down "$WORK/kafka"; mariadb_down "$WORK/maria"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
spark_server_up && kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/maria"
export SHOP_PASSWORD=app-secret SPARK_SUBMIT=$WORK/spark-client
postgres_do pg -c 'GRANT CREATE ON DATABASE postgres TO app' -c 'CREATE EXTENSION citext'
generate() { python3 -B "$ROOT/tests/oracles/generated_queries.py" "${SEED:-1}" "$@"; }
change_rows() {
  { echo 'SET ROLE app;' && generate rows pg "$1"; } | postgres_do pg -f -
  generate rows my "$1" | mariadb_do maria --default-character-set=utf8mb4 shop
}

cat >pipeline.yaml <<END
version: 1
name: shop
databases:
  pg: {url: "postgres://app@127.0.0.1:$(cat pg/port)/postgres", password: "env:SHOP_PASSWORD"}
  my: {url: "mysql://app@127.0.0.1:$(cat maria/port)/shop", password: "env:SHOP_PASSWORD"}
kafka: {brokers: ["$KAFKA"]}
captures: [{name: pg, from: pg, tables: ["*"], prefix: pg_}, {name: my, from: my, tables: ["*"], prefix: my_}]
queries:
$(generate document "${QUERIES:-8}")
END
change_rows 0
expect 1 kafka-topics plan pipeline.yaml
assert_records 'map(select(.check == "query-sql")) | all(.status == "pass" or (.current | test("items[.][a-z]+, which Spark cannot do")))'
mapfile -t ACCEPTED < <(jq -r 'select(.check == "query-sql" and .status == "pass").target' "$OUT")
mapfile -t REFUSED < <(jq -r 'select(.check == "query-sql" and .status == "fail").target' "$OUT")
[ $((${#ACCEPTED[@]} + ${#REFUSED[@]})) = "${QUERIES:-8}" ] || fail "the plan has not analysed every query"
[ "${#ACCEPTED[@]}" -gt "${#REFUSED[@]}" ] || fail "most queries are refused"

{ echo 'topics:' && printf '  %s: {config: {cleanup.policy: delete}}\n' "${ACCEPTED[@]}"; } >>pipeline.yaml
expect 0 kafka-topics apply pipeline.yaml
run_query() { spark-render --pipeline pipeline.yaml --step "$1" >job.py && ./spark-client job.py --once --checkpoint "file:$WORK/checkpoints/$1"; }
equals_source() { kcat -b "$KAFKA" -CeqJ -t "$1" | generate compare "$1"; }

for round in $(seq 0 "${ROUNDS:-2}"); do
  [ "$round" = 0 ] || { change_rows "$round" && expire_topic "${ACCEPTED[round % ${#ACCEPTED[@]}]}"; }
  for name in pg my; do expect 0 run_source --step $name; done
  for name in "${ACCEPTED[@]}"; do
    expect 0 run_query "$name"
    ! grep -q 'differ from a fresh' "$ERR" || fail "$name has needed a repair"
    expect 0 equals_source "$name"
  done
done
for name in "${REFUSED[@]}"; do expect 1 run_query "$name" && assert_stderr 'which Spark cannot do'; done
proved "${#ACCEPTED[@]} queries equal their source in each round, and ${#REFUSED[@]} are refused"
