#!/bin/bash
# The names and patterns of a capture are compared with a real PostgreSQL, MariaDB and SQLite. What an entry may be meant to
# hide reaches no topic, also after a rename, and the other tables flow. Commands: db-capture, record-clean.
# Weight: 1
# Needs: need_kafka, need_databases, need sqlite3=sqlite3
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka databases
{ need_kafka && need_databases && need sqlite3=sqlite3; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/my"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/my"
export SHOP_PASSWORD=app-secret

# use_database KIND
use_database() {
  KIND=$1 MODE=cdc
  case $1 in
    postgres) SCHEMA=public URL=postgres://app@127.0.0.1:$(cat pg/port)/postgres ;;
    mysql) SCHEMA=shop URL=mysql://app@127.0.0.1:$(cat my/port)/shop ;;
    sqlite) SCHEMA=main URL=sqlite:shop.db MODE=snapshot ;;
  esac
}
sql() {
  case $KIND in
    postgres) postgres_do "$WORK/pg" -Atc "SET ROLE app; $1" ;;
    mysql) mariadb_do my shop -e "$1" ;;
    sqlite) sqlite3 shop.db "$1" ;;
  esac
}
# document TABLES [RULES]
document() {
  cat >pipeline.yaml <<END
version: 1
name: $KIND
databases: {shop: {url: "$URL", password: "env:SHOP_PASSWORD"}}
kafka: {brokers: ["$KAFKA"]}
captures: [{name: all, from: shop, mode: $MODE, on_new_table: publish, prefix: $KIND-, tables: [$1], rules: {${2:-}}}]
END
}
# assert_check PUBLISHED FAILING WARNINGS TABLES [RULES]: the tables that are published and that fail, and the number of warnings.
assert_check() {
  local got
  document "${@:4}"
  expect $((${#2} > 0)) db-capture check --pipeline pipeline.yaml
  got=$(jq -rs 'def names(f): map(select(.check == "table" and f).target[4:]) | join(" ");
    [names(.status == "pass" and (.current | startswith("published"))), names(.status == "fail"), (map(select(.status == "warn" and .check == "entry")) | length)] | join("|")' "$OUT")
  [ "$got" = "$1|$2|$3" ] || fail "$KIND: ${*:4}: expected $1|$2|$3, got $got"
}
# run_capture STOPPED…: a run must stop exactly these tables, and publish nothing private.
run_capture() {
  local topic
  expect 0 db-capture run --pipeline pipeline.yaml --until now
  [ "$(sed -n 's/^db-capture: \(.*\) is stopped: .*/\1/p' "$ERR" | sort -u)" = "$(printf '%s\n' "$@" | sort)" ] || fail "$KIND: expected stops of: $*"
  for topic in $(kafka_user_topics | grep "^$KIND-"); do kcat -b "$KAFKA" -Ceq -t "$topic" -f '%t %k %s\n'; done >messages
  ! grep private messages || fail "$KIND: a private value is published"
}
# assert_refused TABLES [RULES]: the check must fail, and a first run must publish nothing.
assert_refused() {
  document "$@"
  expect 1 db-capture check --pipeline pipeline.yaml
  assert_records 'any(.check == "first-run" and .status == "fail")'
  expect 2 db-capture run --pipeline pipeline.yaml --until now
  assert_stderr 'matches no table, so the one that it means would be published'
  ! kafka_user_topics | grep "^$KIND-" || fail "$KIND: a refused run has created a topic"
}
assert_published() { grep -q "^$KIND-$1 .*$2" messages || fail "$KIND: $1 lacks $2"; }

postgres_do "$WORK/pg" -c 'GRANT CREATE ON DATABASE postgres TO app'
for kind in postgres mysql sqlite; do
  use_database $kind
  sql "CREATE TABLE items (id int PRIMARY KEY, label text); INSERT INTO items VALUES (1, 'open');
    CREATE TABLE bonuses (id int PRIMARY KEY, sum text); INSERT INTO bonuses VALUES (1, 'private');
    CREATE TABLE log_7 (id int PRIMARY KEY, line text); INSERT INTO log_7 VALUES (1, 'private');
    CREATE TABLE users (id int NOT NULL PRIMARY KEY, age int, phone text, iban text); INSERT INTO users VALUES (1, 9, 'private', 'private'), (2, 200, 'private', 'private')"
  for entry in bonuses $SCHEMA.bonuses '"bonuses"' "\`$SCHEMA\`.\`bonuses\`" 'bonuse?' '[a-c]*' '[!ilu]*' "$SCHEMA.b*"; do
    assert_check 'items log_7 users' '' 0 "'*', '!$entry'"
  done
  for entry in Bonuses bonsues bonus other.bonuses '[bonuses]' ' bonuses' 'BON*' 'bon%' '*.bonuses' "${SCHEMA^^}.BONUSES"; do
    assert_check 'items log_7 users' bonuses 1 "'*', '!$entry'"
  done
  for entry in 'items_*' 'payroll*' 'archive.*' '*.*'; do assert_check 'bonuses items log_7 users' '' 1 "'*', '!$entry'"; done
  for entry in 'log_.*' 'logs_[0-9]'; do assert_check 'bonuses items users' log_7 1 "'*', '!$entry'"; done
  assert_check 'bonuses items log_7 users' '' 1 "'*', '!Bonuses', bonuses"
  assert_check 'items log_7' 'Users itmes' 1 "$SCHEMA.items, 'log_[0-9]', itmes, Users, 'x*'"
  proved "$kind: an exclusion matches with a schema, quotes and classes, and one that matches nothing stops only what it may mean"

  for entry in items_old log_8 payroll; do assert_refused "'*', '!$entry'"; done
  assert_refused "'*'" 'payroll: {clean: [{drop: [sum]}]}'
  assert_check items '' 1 "items, '!payroll'"
  proved "$kind: a hidden name that resembles no table stops the first run, if a pattern selects any"

  MASK='{columns: [id, age, iban], clean: [{mask: {iban: 0}}]}'
  assert_check users '' 0 "'u*'" "users: $MASK"
  assert_records '.[-1].current == "published: id, age; masked: iban; left out: phone"'
  assert_check items 'Users users' 0 "'[iuU]*'" "Users: {clean: [{drop: [phone]}]}"
  assert_check items 'user* users' 0 "'[iu]*'" "'user*': {columns: [id]}"
  assert_check items 'clients users' 0 "'[ciu]*'" "clients: ${MASK/age/absent}"
  assert_check '' users 0 "'*', '![bil]*'" "users: {}, $SCHEMA.users: $MASK"
  for rules in "${MASK/age/absent}" "${MASK/iban: 0/account: 0}" "${MASK/iban: 0/after.id: 0}" '{clean: [{drop: [Phone]}]}' \
    '{clean: [{drop: [/phnoe]}]}' '{clean: [{drop: [phone_no]}]}' '{clean: [{drop: [tel]}]}' '{clean: [{discard: {kind: [test]}}]}'; do
    assert_check '' users 0 users "users: $rules"
  done
  assert_check users '' 2 users 'users: {clean: [{drop: [/fax]}, {trim: [note]}, {rename: {iban: k}}, {drop: [k]}]}'
  proved "$kind: the check lists each column, and fails for rules that would miss theirs"

  RULES="$SCHEMA.users: {clean: [{range: {age: '0..150'}}, {drop: [phone, iban]}]}"
  document "'*', '!$SCHEMA.bonuses', '!Log_[0-9]', '!later*'" "$RULES"
  run_capture log_7
  assert_stderr '.!later\*. in .tables. matches no table'
  assert_published items open && assert_published users '"age":9' && assert_published users.reject '"age":200'
  sql "ALTER TABLE bonuses RENAME TO extras; ALTER TABLE users RENAME COLUMN phone TO mobile;
    CREATE TABLE later (n int PRIMARY KEY, note text); INSERT INTO later VALUES (1, 'private'); CREATE TABLE fresh (n int PRIMARY KEY); INSERT INTO fresh VALUES (5)"
  run_capture extras log_7 users && assert_published fresh '"n":5'
  expect 0 db-capture resnapshot --pipeline pipeline.yaml --table users
  run_capture extras log_7 users
  document "'*', '!extras', '!log_7', '!later', '!absent'" "${RULES/phone/mobile}"
  run_capture
  sql 'ALTER TABLE users RENAME TO people'
  run_capture people "$SCHEMA.users"
  proved "$kind: a run keeps hidden values out of all topics, also rejected ones and those of a renamed table or column"
done

use_database postgres
sql 'DROP TABLE extras, people, log_7, later, fresh; CREATE SCHEMA hr; CREATE TABLE hr.items (id int); CREATE TABLE hr."Pay" (id int);
  CREATE TABLE visits (id int) PARTITION BY LIST (id); CREATE TABLE visits_1 PARTITION OF visits FOR VALUES IN (1);
  CREATE TABLE visits_2 PARTITION OF visits FOR VALUES IN (2); CREATE TABLE base (id int); CREATE TABLE child () INHERITS (base)'
assert_check 'base child items' '' 0 "'*', '!visits', '!hr.*'"
assert_check 'base child items' visits 0 "'*', '!visits_1', '!*.*'"
assert_check 'base child items visits_2' '' 0 "'*', '!visits', visits_2, '!hr.\"Pay\"', '!hr.items'"
assert_check 'hr.items items' 'child hr.Pay' 1 "'*', '!visits', '!base', '!pay'"
assert_check 'hr.items visits' base 0 "'*', '!child', '!items', '!hr.Pay'"
assert_check items 'hr.Pay hr.items' 1 "'hr.*', items, '!hr'"
proved "neither a partition, a parent nor another schema publishes excluded rows"

use_database postgres
mkdir elsewhere && echo 0123456789abcdef0123 >hash.key
sql "CREATE TABLE cards (id int PRIMARY KEY, holder text); INSERT INTO cards VALUES (1, 'private')"
document cards 'cards: {columns: [id, holder], clean: [{hash: {fields: [holder], key: "file:hash.key"}}]}'
expect 0 db-capture run --pipeline pipeline.yaml --until now
sql "INSERT INTO cards VALUES (2, 'private')"
expect 0 env -C elsewhere db-capture run --pipeline ../pipeline.yaml --until now
expect 0 kcat -b "$KAFKA" -Ceq -t postgres-cards
assert_records 'map(.after // empty) | map(.id) == [1, 2] and .[0].holder == .[1].holder and .[0].holder != "private"'
proved "a hash key is found beside the document, and another working directory starts no snapshot"
