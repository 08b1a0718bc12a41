#!/bin/bash
# MariaDB switches over, stops replicating, fails over by GTID, is restored from a copy of its disk, and logs an incident,
# between random writes. The copies of db-capture equal their source or have an alarm. SEED varies it.
# Weight: 1
# Needs: need_capture
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture-histories
need_capture || skip "a required server or oracle is missing"
trap 'status=$?; stop_services; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; for each in a b; do mariadb_down "$WORK/$each"; done; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/a" && mariadb_up "$WORK/b" --server-id=2 --log-slave-updates
SOURCE=$WORK/a REPLICA=$WORK/b
on() { mariadb_do "$1" shop -Ne "$2"; }
describe_history "mysql://app@127.0.0.1:$(cat a/port)/shop"
drive create

restart() { mariadb_stop "$SOURCE" && "$@" && mariadb_start "$SOURCE"; }
follow_primary() {
  on "$REPLICA" "SET GLOBAL read_only = ON, GLOBAL gtid_slave_pos = @@gtid_binlog_pos; CHANGE MASTER TO MASTER_HOST = '127.0.0.1',
    MASTER_PORT = $(cat "$SOURCE/port"), MASTER_USER = 'app', MASTER_PASSWORD = 'app-secret', MASTER_USE_GTID = slave_pos; START SLAVE"
}
build_replica() {
  mariadb_down "$REPLICA" && rm -r "$REPLICA/data"
  restart cp -a "$SOURCE/data" "$REPLICA/data"
  mariadb_start "$REPLICA" && follow_primary
}
has_replicated() { [ "$(on "$REPLICA" "SELECT master_gtid_wait('$(on "$SOURCE" 'SELECT @@gtid_binlog_pos')', 1)")" = 0 ]; }
promote() {
  local former=$SOURCE
  on "$REPLICA" 'STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF'
  SOURCE=$REPLICA REPLICA=$former
}

# list_hosts FIRST SECOND: the URL gets these servers. The capture reads the first that answers.
list_hosts() { sed -i "s|mysql://app@[^/]*|mysql://app@127.0.0.1:$(cat "$1/port"),127.0.0.1:$(cat "$2/port")|" initial.yaml pipeline.yaml; }

# switch_over NAME [--allow-outage]: the primary keeps running, as a replica without log_slave_updates.
switch_over() {
  sed -i /log-slave-updates/d "$SOURCE/flags" && build_replica
  begin_event "$1" --services
  on "$SOURCE" 'SET GLOBAL read_only = ON' && within 60 has_replicated
  promote && follow_primary
  write_rows promoted && within 60 has_replicated
  catch_up "${@:2}"
  mariadb_stop "$REPLICA" && echo --log-slave-updates >>"$REPLICA/flags"
}

switch_over 'a switchover demotes the only host of the URL' --allow-outage
list_hosts "$SOURCE" "$REPLICA"
end_event
switch_over 'a switchover to the other host of the URL'
end_event

build_replica && list_hosts "$REPLICA" "$SOURCE"
begin_event 'the first host of the URL is a replica, and stops replicating' --services
on "$REPLICA" 'STOP SLAVE'
write_rows unreplicated && catch_up --allow-outage
on "$REPLICA" 'START SLAVE' && within 60 has_replicated
end_event

for round in $(seq "$(repetitions)"); do
  for loss in nothing 'published changes'; do
    build_replica && list_hosts "$SOURCE" "$REPLICA"
    begin_event "failover $round: the replica lacks $loss"
    [ "$loss" = nothing ] || { within 60 has_replicated && on "$REPLICA" 'STOP SLAVE'; }
    write_rows published && catch_up
    write_rows unread
    [ "$loss" != nothing ] || within 60 has_replicated
    mariadb_stop "$SOURCE" KILL && promote
    for count in 1 2 3; do write_rows "promoted $count"; done
    catch_up
    [ "$loss" != nothing ] || assert_no_snapshot
    end_event
  done

  for writes in 0 4; do
    begin_event "restore $round of a disk, with $writes rounds of writes before the capture returns"
    restart cp -a "$SOURCE/data" "$SOURCE/backup"
    write_rows lost && catch_up
    [ -z "$SERVICES" ] || kill -STOP -- "-$SERVICES"
    mariadb_stop "$SOURCE" KILL && rm -r "$SOURCE/data" && mv "$SOURCE/backup" "$SOURCE/data" && mariadb_start "$SOURCE"
    for count in $(seq "$writes"); do write_rows "restored $count"; done
    [ -z "$SERVICES" ] || kill -CONT -- "-$SERVICES"
    catch_up
    end_event
  done
done

on "$SOURCE" 'ALTER TABLE t1_public ENGINE = MyISAM'
begin_event 'an incident event stands for changes that the binlog lacks'
on "$SOURCE" 'SET GLOBAL binlog_stmt_cache_size = 4096, GLOBAL max_binlog_stmt_cache_size = 4096'
expect 1 on "$SOURCE" "INSERT INTO t1_public SELECT seq, 0, repeat('x', 1000) FROM seq_1000_to_1100"
on "$SOURCE" 'SET GLOBAL binlog_stmt_cache_size = DEFAULT, GLOBAL max_binlog_stmt_cache_size = DEFAULT'
expect 0 on "$SOURCE" "SHOW BINLOG EVENTS IN '$(on "$SOURCE" 'SHOW MASTER STATUS' | cut -f1)'"
grep -q LOST_EVENTS "$OUT" || fail "the server has logged no incident"
: >"$OUT"
write_rows after && catch_up
end_event
assert_no_faults
