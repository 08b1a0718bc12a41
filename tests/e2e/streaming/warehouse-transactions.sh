#!/bin/bash
# Readers of the warehouse see whole transactions of the source, also while its step is killed, works off a large backlog, or
# cannot write a third table.
# Weight: 1.5
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
need_capture || skip "a required server or oracle is missing"
JOBS=()
end_jobs() { for pid in "${JOBS[@]}"; do end_job "$pid"; done; JOBS=(); }
trap 'status=$?; end_jobs; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
pg 'CREATE TABLE orders (id int PRIMARY KEY, total int); CREATE TABLE items (id int PRIMARY KEY, parent int, amount int, note text);
  CREATE TABLE audit (id int PRIMARY KEY)'
describe_database "postgres://app@127.0.0.1:$(cat pg/port)/postgres"
load() { exec warehouse-load apply --pipeline pipeline.yaml --step warehouse "$@"; }
expect 0 run_source && (load --until end)

write() {
  local id
  for id in $(seq 1 20000); do
    echo "BEGIN; INSERT INTO items VALUES ($id, $id, 5); INSERT INTO orders VALUES ($id, 5); INSERT INTO audit VALUES ($id);
      UPDATE orders SET total = total + 1 WHERE id = $id - 1; UPDATE items SET amount = amount + 1 WHERE id = $id - 1;
      DELETE FROM orders WHERE id = $id - 50; DELETE FROM items WHERE id = $id - 50; COMMIT; SELECT pg_sleep(0.005);"
  done | postgres_do pg -f - >/dev/null
}
STATE_QUERY='SELECT count(*) FILTER (WHERE total IS DISTINCT FROM amount), max(id) FROM orders FULL JOIN items USING (id)'
read_often() { for _ in $(seq "$1"); do echo "$STATE_QUERY; SELECT pg_sleep(0.03);"; done | postgres_do pg -Atd warehouse -f - | grep . >>reads; }
assert_whole() { ! grep -v '^0|' reads >"$OUT" || fail "$(wc -l <"$OUT") of $(wc -l <reads) reads have found a part of a transaction"; }

job write && JOBS+=("$JOB")
job exec db-capture run --pipeline pipeline.yaml 2>source.log && JOBS+=("$JOB")
for round in 1 2 3; do
  job load 2>>sink.log
  [ $round != 3 ] || warehouse 'ALTER TABLE audit RENAME id TO other'
  read_often 150
  kill -KILL "$JOB" && { wait "$JOB" 2>/dev/null || true; }
done
end_jobs
assert_whole
[ "$(sort -u reads | wc -l)" -ge 5 ] || fail "the readers have seen too few commits"
grep -q 'audit is stopped' sink.log || fail "the third table has not failed"
proved "$(wc -l <reads) reads of $(sort -u reads | wc -l) states have found whole transactions"

pg "INSERT INTO items SELECT n, n, 1, repeat(md5(n::text), 100) FROM generate_series(100001, 115000) n; INSERT INTO orders SELECT n, 1 FROM generate_series(100001, 115000) n"
expect 0 run_source
job load --until end 2>>sink.log
while ! has_exited "$JOB"; do read_often 10; done
wait "$JOB"
assert_whole
[ "$(warehouse "$STATE_QUERY")" = '0|115000' ] || fail "the backlog has not arrived"
proved "a transaction that is larger than the step's memory appears at once"
