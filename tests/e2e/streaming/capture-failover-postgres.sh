#!/bin/bash
# PostgreSQL fails over with and without synchronized slots, is restored from a copy of its disk, and limits its temporary
# files, between random writes. The copies of db-capture equal their source or have an alarm. SEED varies it.
# Weight: 1
# Needs: need_capture, need_recent_postgres
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture-histories
{ need_capture && need_recent_postgres; } || skip "a required server or oracle is missing"
trap 'status=$?; stop_services; kafka_down "$WORK/kafka"; for each in pg a b; do postgres_down "$WORK/$each"; done; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && postgres_up "$WORK/a" autovacuum=off
SOURCE=$WORK/a STANDBY=$WORK/b
on() { postgres_do "$1" -Atc "$2"; }
mkdir b && free_port >b/port
on a 'GRANT CREATE ON DATABASE postgres TO app'
describe_history "postgres://app@127.0.0.1:$(cat a/port),127.0.0.1:$(cat b/port)/postgres"
drive create

# Builds the standby anew, on its port in the URL.
build_standby() {
  local port
  port=$(cat "$STANDBY/port") && rm -r "$STANDBY"
  postgres_standby_up "$STANDBY" "$SOURCE" hot_standby_feedback=on "port=$port"
  echo "$port" >"$STANDBY/port"
}
has_replayed() { [ "$(on "$STANDBY" "SELECT pg_last_wal_replay_lsn() >= '$1'")" = t ]; }
replicate() { within 60 has_replayed "$(on "$SOURCE" 'SELECT pg_current_wal_flush_lsn()')"; }
# The standby keeps its copy of a slot only once the slot has passed the standby's oldest WAL and catalog rows.
has_synchronized_slot() {
  write_rows "slot $((++attempts))" && on "$SOURCE" 'SELECT pg_log_standby_snapshot()' && catch_up && replicate &&
    on "$STANDBY" 'SELECT pg_sync_replication_slots()' &&
    [ "$(on "$STANDBY" 'SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary')" = 1 ]
}
is_cut_off() { [ "$(on "$STANDBY" 'SELECT count(*) FROM pg_stat_wal_receiver')" = 0 ]; }
promote() {
  local former=$SOURCE
  postgres_stop "$SOURCE" immediate
  on "$STANDBY" 'SELECT pg_promote()' >/dev/null
  SOURCE=$STANDBY STANDBY=$former
}
restart() { postgres_stop "$SOURCE" && "$@" && postgres_start "$SOURCE"; }
restore_disk() { rm -r "$SOURCE/data" && mv "$SOURCE/backup" "$SOURCE/data"; }

for round in $(seq "$(repetitions)"); do
  for slot in synchronized missing; do
    for loss in nothing 'published changes'; do
      build_standby
      begin_event "promotion $round: the slot is $slot, and the standby lacks $loss"
      attempts=0
      [ $slot = missing ] || within 180 has_synchronized_slot
      if [ "$loss" != nothing ]; then
        on "$STANDBY" "ALTER SYSTEM SET primary_conninfo = ''" && on "$STANDBY" 'SELECT pg_reload_conf()' >/dev/null
        within 60 is_cut_off
      fi
      write_rows published && catch_up
      write_rows unread
      [ "$loss" != nothing ] || replicate
      promote
      write_rows promoted && write_rows 'past the old position' && catch_up
      # A service may have read a last commit that the standby never got, such as one of its own.
      [ "$slot $loss$SERVICES" != 'synchronized nothing' ] || assert_no_snapshot
      end_event
    done
  done

  for writes in 0 4; do
    begin_event "restore $round of a disk, with $writes rounds of writes before the capture returns"
    restart cp -a "$SOURCE/data" "$SOURCE/backup"
    write_rows lost && write_rows 'also lost' && catch_up
    [ -z "$SERVICES" ] || kill -STOP -- "-$SERVICES"
    postgres_stop "$SOURCE" immediate && restore_disk && postgres_start "$SOURCE"
    for count in $(seq "$writes"); do write_rows "restored $count"; done
    [ -z "$SERVICES" ] || kill -CONT -- "-$SERVICES"
    catch_up
    end_event
  done
done

# write_above_limit FIRST_ID
write_above_limit() {
  on "$SOURCE" "ALTER SYSTEM SET temp_file_limit = '1MB'" && on "$SOURCE" "ALTER SYSTEM SET work_mem = '64kB'" && restart true
  on "$SOURCE" "INSERT INTO t1_public SELECT id, 0, repeat(md5(id::text), 50) FROM generate_series($1, $1 + 1500) id"
  write_rows after
}
lift_limit() { on "$SOURCE" 'ALTER SYSTEM RESET temp_file_limit' && restart true; }

begin_event 'a transaction above temp_file_limit'
write_above_limit 10000 && catch_up
end_event

# A query of the slot stores each transaction in a temporary file, so here an alarm for the whole source is enough.
on "$SOURCE" 'ALTER SYSTEM SET max_wal_senders = 0' && lift_limit
begin_event 'a polled transaction above temp_file_limit' --services
write_above_limit 20000 && catch_up --allow-outage
lift_limit
end_event
assert_no_faults
