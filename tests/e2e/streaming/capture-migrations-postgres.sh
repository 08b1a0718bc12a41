#!/bin/bash
# Every form of PostgreSQL's ALTER TABLE, between random writes: db-capture, record-clean, lake-sink, warehouse-load and
# kafka-lag. Each copy equals its source or has an alarm, and no private value reaches a topic. SEED, MINUTES and FORMS vary it.
# Weight: 1.5
# Needs: need_capture, need_recent_postgres
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture-histories
{ need_capture && need_recent_postgres; } || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg"
SOURCE=pg
describe_history "postgres://app@127.0.0.1:$(cat pg/port)/postgres"
drive migrations || fail "the migrations of SEED=$SEED"
proved "no form of ALTER TABLE leaves a wrong copy without an alarm, or publishes a private value"
