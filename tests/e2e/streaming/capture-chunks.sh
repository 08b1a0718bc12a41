#!/bin/bash
# A large table is copied in chunks while it changes. The snapshot continues after a kill, and gives way to a migration.
# Weight: 1
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture
need_capture || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/maria"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/maria"
ROWS=400000
RANDOM=7
sql() { if [ "$SOURCE" = pg ]; then postgres_do pg -At; else mariadb_do maria shop -N | tr '\t' '|'; fi; }
change_rows() {
  local round key
  for round in {1..6000}; do
    key=$(((RANDOM * 32768 + RANDOM) % ROWS))
    echo "UPDATE big SET note = '$round' WHERE id IN ($key, $ROWS - $key); DELETE FROM big WHERE id = $key + 1;
      UPDATE big SET id = $((round % 2 ? -round : ROWS + round)) WHERE id = $key + 2;"
    sleep 0.02
  done | sql
}
operations() { kcat -b "$KAFKA" -Ceq -t "$SOURCE.big" | cut -d'"' -f8; }
committed_position() { kcat -b "$KAFKA" -Ceq -t "$SOURCE.big" -o -3000 -f '%o\n' 2>/dev/null | tail -1; }
has_passed() { [ "$(committed_position)" -gt "$1" ] 2>/dev/null; }
assert_copied() {
  expect 0 run_source && expect 0 warehouse-load apply --pipeline pipeline.yaml --step warehouse --until end
  local query='SELECT id, note FROM big ORDER BY id'
  diff <(sql <<<"$query") <(warehouse "${query/big/${SOURCE}_big}") >"$OUT" || fail "the copy differs"
}

pg "CREATE TABLE big (id int PRIMARY KEY, note text); INSERT INTO big SELECT n, md5(n::text) FROM generate_series(1, $ROWS) n"
describe_database "postgres://app@127.0.0.1:$(cat pg/port)/postgres"
publish_new_tables
for SOURCE in pg maria; do
  if [ $SOURCE = maria ]; then
    sql <<<"CREATE TABLE big (id int PRIMARY KEY, note text); INSERT INTO big SELECT seq, md5(seq) FROM seq_1_to_$ROWS"
    sed -i "/^  shop:/s|postgres://[^\"]*/postgres|mysql://app@127.0.0.1:$(cat maria/port)/shop|" pipeline.yaml
  fi
  sed -i "s/^name: .*/name: $SOURCE/; /prefix:/d; /^    from: shop/a\\    prefix: $SOURCE." pipeline.yaml
  job change_rows && load=$JOB
  position=0
  for _ in 1 2; do
    job exec db-capture run --pipeline pipeline.yaml 2>>"$SOURCE.log"
    within 60 has_passed $((position + 1000))
    kill -KILL "$JOB" && position=$(committed_position)
  done
  expect 0 run_source && assert_stderr 'its snapshot continues'
  end_job "$load" && assert_copied
  operations | sort | uniq -c >counts
  awk -v rows=$ROWS '$2 == "t" && $1 != 1 || $2 == "r" && $1 > rows {exit 1}' counts || fail "rows were read again: $(cat counts)"
  proved "$SOURCE: after two kills, the snapshot of a changing table continues, and its copy is equal"

  # A text key has no chunks, so one transaction reads the whole table.
  sql <<<"CREATE TABLE names (id varchar(40) PRIMARY KEY); INSERT INTO names SELECT md5(concat(id, n)) FROM big, (SELECT 1 n UNION SELECT 2) twice"
  [ $SOURCE = maria ] || sql <<<'ALTER TABLE names OWNER TO app'
  job exec db-capture run --pipeline pipeline.yaml 2>"$SOURCE.log"
  within 60 grep -q 'copying names' "$SOURCE.log"
  started=$EPOCHREALTIME
  sql <<<'ALTER TABLE names ADD later int'
  record_time "$SOURCE: a migration behind a snapshot" "$(jq -n "$EPOCHREALTIME - $started | . * 100 | round / 100")" 2
  within 60 grep -q 'given way' "$SOURCE.log"
  end_job "$JOB" && sql <<<'DROP TABLE names'
  proved "$SOURCE: a snapshot gives way to a migration"
done
