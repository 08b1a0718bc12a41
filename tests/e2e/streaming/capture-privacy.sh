#!/bin/bash
# A history of migrations and edits plants markers in tables and columns that nobody has approved. No topic and no copy
# gets them before a person says so, and what an edit leaves behind is a finding.
# Weight: 1
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
need_capture || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
SOURCE=pg
export HASH_KEY=11111111111111111111111111111111

# assert_markers MARKER…: the topics, with their aborted transactions, and the warehouse have exactly these.
assert_markers() {
  local topic
  for topic in $(kafka_user_topics); do kcat -b "$KAFKA" -Ceq -X isolation.level=read_uncommitted -f '%k %h %s\n' -t "$topic"; done >bytes
  "$(postgres_bin)/pg_dump" -h "$WORK/pg" -p "$(cat pg/port)" -U app warehouse >>bytes
  [ "$(grep -ao 'marker-[a-z]*' bytes | sort -u | xargs)" = "$*" ] || fail "expected only the markers: $*"
}
resnapshot() { expect 0 db-capture resnapshot --pipeline pipeline.yaml "$@"; }

pg "CREATE TABLE users (id int PRIMARY KEY, email text, password text); INSERT INTO users VALUES (1, 'marker-email', 'marker-password');
  CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1); CREATE TABLE visits (page text)"
describe_database "postgres://app@127.0.0.1:$(cat pg/port)/postgres"
expect 0 db-capture check --pipeline pipeline.yaml
assert_records 'map(select(.check == "snapshots-only").target) == ["database/visits"]'
proved "the check names the table that only snapshots can copy"

pg 'DROP TABLE visits'
sed -i 's/# rules: .*/rules: {users: {clean: [{drop: [password, email]}]}}/' pipeline.yaml
copy_again orders users
pg "CREATE TABLE salaries AS SELECT 1 id, 'marker-salary' amount; ALTER TABLE orders ADD note text; UPDATE orders SET note = 'open'"
resnapshot --table users
pg "ALTER TABLE users ADD token text; UPDATE users SET token = 'marker-token'"
copy_again
resnapshot --stopped
copy_again
assert_failing 'table-stopped database/salaries' 'table-stopped database/users'
assert_markers
[ "$(warehouse 'TABLE orders')" = '1|open' ] || fail "the column of a table that hides nothing has not arrived"
proved "a new table and a new column wait, and neither an earlier request nor --stopped approves them"

resnapshot --waiting
pg "ALTER TABLE users ADD pin text DEFAULT 'marker-pin'"
copy_again salaries
assert_markers marker-salary
sed -i 's/drop: .password, /&pin, /' pipeline.yaml
resnapshot --waiting
copy_again salaries users
assert_markers marker-salary marker-token
assert_failing
proved "an approval covers only the columns that the alarm has named"

sed -i 's/rules: .*/rules: {users: {columns: [id, email], clean: [{hash: {fields: [email], key: "env:HASH_KEY"}}]}}/' pipeline.yaml
pg 'DROP TABLE salaries'
copy_again users
HASH_KEY=22222222222222222222222222222222
pg "INSERT INTO users VALUES (2, 'marker-email')"
copy_again users
copy_again
hash=$(printf marker-email | openssl dgst -sha256 -hmac "$HASH_KEY" -r | cut -d' ' -f1)
[ "$(warehouse 'SELECT email, count(*) FROM users GROUP BY 1')" = "$hash|2" ] || fail "one address has two hashes"
proved "a new hash key copies the table again, once"

left_overs() { kafka-lag pipeline.yaml | jq -r 'select(.check // "" | endswith("left-over")).target' | xargs; }
resnapshot --table orders
copy_again orders
sed -i 's/tables: \["\*"/&, "!orders"/' pipeline.yaml
copy_again
[ "$(left_overs)" = database/orders ] || fail "the excluded table is not named"
expect 0 kafka-topics apply pipeline.yaml
assert_records 'map(select(.check == "left-over").target) == ["database/orders"]'
expect 2 kafka-topics apply pipeline.yaml --remove database/users
expect 0 kafka-topics apply pipeline.yaml --remove database/orders
copy_again
[ -z "$(left_overs)" ] || fail "the finding outlasts its remedy"
[[ " $(kafka_user_topics | xargs) " != *' orders '* && -z $(warehouse "SELECT to_regclass('orders')") && -z $(find lake/orders -type f) ]] ||
  fail "something of the table is left"
proved "an excluded table is a finding, until one command has removed its topic and its copies"

sed -i 's/rules: .*/rules: {users: {columns: [id, email, pin]}}/' pipeline.yaml
expect 1 kafka-topics plan pipeline.yaml
assert_records 'map(select(.target == "database/users") | [.check, .current]) == [["table-copy", "its rules have changed"], ["now-visible", "email, pin"]]'
sed -i 's/email, pin/id/; s/id, id/id/; s/name: database/name: webshop/; s/capture: database/capture: webshop/' pipeline.yaml
expect 0 kafka-topics apply pipeline.yaml
assert_records 'any(.check == "step-renamed" and .target == "webshop") and all(.check != "now-visible" and .check != "left-over")'
copy_again users
pg 'INSERT INTO users VALUES (3)'
copy_again
[ "$(warehouse 'SELECT count(*) FROM users') $(pg 'SELECT count(*) FROM pg_replication_slots')" = '3 1' ] || fail "the renamed capture has not continued"
assert_failing
proved "the plan names the columns that an edit would show, and a renamed capture continues with its slot"

printf '%s\n' 'version: 1' 'name: shop' "kafka: {brokers: [\"$KAFKA\"]}" 'topics: {other: {}}' >pipeline.yaml
expect 0 kafka-topics apply pipeline.yaml
mapfile -t targets < <(jq -r 'select(.check == "left-over") | "--remove=\(.target)"' "$OUT" | sort -u)
[ "${#targets[@]}" = 3 ] || fail "expected the capture and two sinks"
expect 0 kafka-topics apply pipeline.yaml "${targets[@]}"
[[ $(pg 'SELECT count(*) FROM pg_replication_slots') = 0 && -z $(warehouse "SELECT to_regclass('users')") && -z $(find lake/users -type f) ]] ||
  fail "something of the steps is left"
expect 0 kafka-topics plan pipeline.yaml
[ ! -s "$OUT" ] || fail "the plan still has findings"
proved "the slot, the topics and the copies of removed steps go by their names"
