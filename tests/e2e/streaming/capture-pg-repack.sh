#!/bin/bash
# pg_repack rebuilds public, masked and excluded tables while rows change, and db-capture sees its log and shadow tables.
# Each copy equals its source or has an alarm, and no private value reaches a topic.
# Weight: 1
# Needs: need_capture, need pg_repack=postgresql-*-repack
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture-histories
{ need_capture && need "pg_repack=postgresql-$(postgres_bin | cut -d/ -f5)-repack"; } || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
SOURCE=pg
# Without this role, the capture could not read the tool's tables.
postgres_do pg -c 'CREATE EXTENSION pg_repack' -c 'GRANT pg_read_all_data TO app'
describe_history "postgres://app@127.0.0.1:$(cat pg/port)/postgres"
drive rebuild || fail "the rebuilds of SEED=$SEED"
proved "pg_repack leaves no wrong copy without an alarm, and publishes no private value"
