#!/bin/bash
# A whole PostgreSQL database goes through its migrations: db-capture, record-clean, lake-sink, warehouse-load, kafka-lag and
# copy-diff. psql and PyIceberg read the copies.
# Weight: 1
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
need_capture || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
SOURCE=pg LONG="(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 500) n)"
pg "CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE empty (id int PRIMARY KEY);
  CREATE TABLE orders (id int PRIMARY KEY, amount numeric(8,2), note text); INSERT INTO orders SELECT n, n / 7.0, $LONG FROM generate_series(1, 30) n;
  CREATE TABLE kinds (id text PRIMARY KEY, doc jsonb, tags int[], at timestamp, uid uuid, raw bytea, exact numeric, ratio float8, mood mood);
  INSERT INTO kinds VALUES (e'a\\t''\\\\N', '30', '{1}', now(), gen_random_uuid(), 'ab', 1.5, 1e-9, 'sad'), ('b', '\"{}\"', '{}', NULL, NULL, '', 0, 0, NULL);
  CREATE TABLE ranks (id int PRIMARY KEY DEFERRABLE, was int); ALTER TABLE ranks REPLICA IDENTITY FULL; INSERT INTO ranks VALUES (1, 1), (2, 2);
  CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE part1 PARTITION OF parts FOR VALUES IN (1); INSERT INTO parts VALUES (1);
  CREATE TABLE keyless (n int); INSERT INTO keyless VALUES (1), (1)"
URL=postgres://app@127.0.0.1:$(cat pg/port)/postgres
postgres_do pg -c 'ALTER ROLE app NOREPLICATION'
expect 0 env P=app-secret bareplane init pipeline --url "$URL" --password env:P --out -
assert_stderr 'ALTER ROLE "app" REPLICATION' && grep -q 'mode: snapshot' "$OUT"
postgres_do pg -c 'ALTER ROLE app REPLICATION'
describe_database "$URL" && publish_new_tables
assert_failing 'step-silent database' 'step-silent copy' 'step-silent warehouse'
copy_again empty keyless kinds orders parts ranks
pg "UPDATE orders SET amount = -amount; UPDATE orders SET id = id + 100 WHERE id < 5; DELETE FROM orders WHERE id % 3 = 0;
  INSERT INTO orders VALUES (3, 0, $LONG); UPDATE orders SET id = 6 WHERE id = 3; UPDATE ranks SET id = 3 - id; UPDATE keyless SET n = 2;
  UPDATE kinds SET doc = '{\"b\": [1]}', tags = '{{1},{2}}', exact = 1e-15 WHERE id <> 'b';
  CREATE TABLE part2 PARTITION OF parts FOR VALUES IN (2); INSERT INTO parts VALUES (2); INSERT INTO empty VALUES (1); TRUNCATE empty;
  ALTER TABLE orders ADD coupon text, ADD unused date; UPDATE orders SET coupon = 'a' WHERE id = 7"
copy_again keyless
assert_equal_except
assert_failing && assert_records 'map(select(.status == "warn").target) == ["database/keyless", "verify.database"]'
expect 0 lake-sink --check --pipeline pipeline.yaml --step copy
expect 0 copy-diff --wait 0s pipeline.yaml && assert_records 'length == 12'
[ "$(pg 'SELECT count(*) FROM pg_replication_slots')" = 1 ] || fail "there is not one slot"
proved "one slot serves all tables; new columns need no snapshot; a table without a key can still be updated"

warehouse 'CREATE VIEW report AS SELECT id, coupon FROM orders'
pg "ALTER TABLE orders ALTER amount TYPE numeric(12,3), DROP coupon; ALTER TABLE ranks ADD level int DEFAULT 5; ALTER TABLE ranks ALTER level DROP DEFAULT;
  ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; DROP TABLE part1, keyless; CREATE TABLE added (id int PRIMARY KEY, n int); INSERT INTO added VALUES (1, 1)"
copy_again added kinds orders parts ranks
postgres_do pg -c 'VACUUM FULL kinds'
pg 'ALTER TABLE added ALTER n TYPE int USING n + 1; CREATE TABLE part3 (id int PRIMARY KEY); INSERT INTO part3 VALUES (3)'
pg 'ALTER TABLE parts ATTACH PARTITION part3 FOR VALUES IN (3)'
copy_again added parts
assert_equal_except && assert_failing
warehouse 'TABLE report; TABLE keyless' >/dev/null
proved "migrations that are not in the log are followed, and a view and a dropped table's copy stay"

pg "ALTER TABLE added RENAME id TO number; ALTER TABLE orders ALTER amount TYPE text; INSERT INTO empty VALUES (2)"
copy_again && assert_equal_except added orders
expect 1 lake-sink --check --pipeline pipeline.yaml --step copy
assert_failing 'table-stopped database/added' 'table-stopped database/orders'
remedies <"$OUT" | sh -e
copy_again added orders && assert_equal_except && assert_failing
proved "other migrations stop their table alone, until the command that the health check names"

warehouse 'ALTER TABLE empty ADD CONSTRAINT lucky CHECK (id <> 13)'
pg "INSERT INTO empty SELECT generate_series(10, 20); INSERT INTO orders VALUES (50, '', repeat('x', 17000000)), (51, '', repeat('x', 2000000))"
echo just-a-test | kcat -b "$KAFKA" -P -t added
copy_again
assert_failing 'table-rejects database/orders' 'table-rejects copy/added' 'table-rejects warehouse/added' 'table-rejects warehouse/empty'
remedies <"$OUT" >repair
expect 0 kcat -b "$KAFKA" -Ceq -t empty.reject && assert_records 'map(.row.after.id) == [13]'
expect 1 copy-diff --wait 0s --step warehouse pipeline.yaml
assert_records 'map(select(.status == "fail").current | sub(".*; "; "")) == ["1 missing: {\"id\":13}", "1 missing: {\"id\":50}"]'
warehouse 'ALTER TABLE empty DROP CONSTRAINT lucky' && pg 'DELETE FROM orders WHERE id >= 50' && sh -e repair
copy_again added empty orders && assert_failing
proved "rows that a step cannot take are kept, counted and named, and the others flow"

pg 'INSERT INTO empty VALUES (30)' && expect 0 run_source
expire_topic empty && expire_topic kinds && kafka_admin delete-topic ranks
warehouse 'TRUNCATE ranks, parts' && rm -r lake/orders
copy_again
assert_failing 'copy-incomplete copy/empty' 'copy-incomplete warehouse/empty' 'copy-incomplete warehouse/ranks'
copy_again empty ranks && assert_equal_except && assert_failing
pg "SELECT pg_drop_replication_slot('bareplane_shop_database'); DELETE FROM empty"
copy_again added empty kinds orders parts ranks && assert_equal_except
proved "expired messages, emptied copies and a lost slot are repaired without a person; an idle table needs nothing"

sed -i 's/# rules:/rules:/' pipeline.yaml
pg "CREATE TABLE customers (id int PRIMARY KEY, name text, card text); INSERT INTO customers VALUES (1, 'a', 'private-1111')"
copy_again customers
pg "ALTER TABLE customers ADD iban text; UPDATE customers SET iban = 'private', card = 'private-2222'; CREATE TABLE backup AS TABLE customers;
  CREATE TABLE theirs (id int PRIMARY KEY); CREATE TABLE busy (id int PRIMARY KEY)"
warehouse 'CREATE TABLE theirs AS SELECT 7 id' && kafka_topic busy 1 && echo '{}' | kcat -b "$KAFKA" -P -t busy
copy_again theirs
assert_failing 'table-stopped database/backup' 'table-stopped database/busy' 'table-stopped warehouse/theirs'
[ "$(warehouse 'TABLE customers; TABLE theirs')" = $'1|a|********2222\n7' ] || fail "the warehouse has other rows"
expect 0 copy-diff --wait 0s --table customers pipeline.yaml
for topic in $(kafka_user_topics); do kcat -b "$KAFKA" -Ceq -t "$topic"; done >messages
expect 1 grep -c private messages
proved "neither a new column nor a backup of a masked table is published, and others' tables and topics are left alone"

pg 'DROP TABLE backup, busy, theirs'
echo 'watch: {slot_max: 1MiB}' >>pipeline.yaml
job pg "INSERT INTO empty VALUES (99); SELECT pg_sleep(600)"
is_open() { postgres_do pg -Atc "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'" | grep .; }
within 60 is_open
pg 'INSERT INTO added SELECT generate_series(100, 20000)' && expect 0 run_steps
assert_failing 'slot-size database'
postgres_do pg -c "SELECT pg_terminate_backend($(is_open))" >/dev/null
proved "a slot that retains too much raises an alarm"

job db-capture run --pipeline pipeline.yaml --metrics /dev/full 2>source.log && services=("$JOB")
job warehouse-load apply --pipeline pipeline.yaml --step warehouse --metrics /dev/full 2>sink.log && services+=("$JOB")
for name in source sink; do within 60 grep -q 'writing metrics' $name.log; done
pg 'INSERT INTO empty VALUES (1000)'
has_new_row() { warehouse 'SELECT id FROM empty' | grep -qx 1000; }
within 60 has_new_row
for service in "${services[@]}"; do end_job "$service"; done
proved "services go on while the disk of their metrics is full"

keep_writing() { while [ ! -e written ]; do pg 'INSERT INTO empty SELECT coalesce(max(id), 1000) + 1 FROM empty; UPDATE added SET n = random() * 99 WHERE number % 999 = 0'; done; }
job keep_writing && writer=$JOB
for name in db-capture lake-sink warehouse-load; do
  for _ in 1 2 3; do
    expect 0 db-capture resnapshot --pipeline pipeline.yaml --table added
    [ $name = db-capture ] || expect 0 run_source
    case $name in
      db-capture) job $name run --pipeline pipeline.yaml ;;
      lake-sink) job $name --pipeline pipeline.yaml --step copy --in topics --roll-age 1s ;;
      *) job $name apply --pipeline pipeline.yaml --step warehouse ;;
    esac
    random_sleep 4000
    kill -KILL -- "-$JOB"
    [ "$(warehouse 'SELECT count(*) FROM added')" = 19902 ] || fail "a reader sees a part of the table"
  done
done
touch written && wait_child 60 "$writer"
expect 0 run_steps && assert_equal_except customers
expect 0 kcat -b "$KAFKA" -Ceq -t empty
assert_records "map(.after.id | select(. > 1000)) == [range(1001; $(pg 'SELECT max(id) FROM empty') + 1)]"
proved "through kills and snapshots under load, each change is in its topic once, and readers keep a whole copy"
